//! Decides which addresses the URLs of a tenant may reach. Pure: no I/O, clock or randomness.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::{Arc, LazyLock};

use ipnet::IpNet;
use torii_resource::edge::values;

/// What IANA's special-purpose registries list as not globally reachable, besides the IPv6 addresses
/// outside of `2000::/3`.
const NOT_PUBLIC: [&str; 19] = [
    "0.0.0.0/8",
    "10.0.0.0/8",
    "100.64.0.0/10",
    "127.0.0.0/8",
    // Azure's platform services.
    "168.63.129.16/32",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.0.0.0/24",
    "192.0.2.0/24",
    "192.88.99.0/24",
    "192.168.0.0/16",
    "198.18.0.0/15",
    "198.51.100.0/24",
    "203.0.113.0/24",
    "224.0.0.0/3",
    // Includes Teredo, which embeds an IPv4 address, as 6to4 does.
    "2001::/23",
    "2001:db8::/32",
    "2002::/16",
    "3fff::/20",
];

/// An invalid value of `--tenant-networks`.
#[derive(Debug, thiserror::Error)]
#[error("invalid --tenant-networks {value:?}: {cause}")]
pub struct InvalidNetwork {
    value: String,
    cause: String,
}

/// The private networks that the URLs of tenants may reach, besides the public internet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TenantNetworks(Arc<[IpNet]>);

impl TenantNetworks {
    /// Parses CIDRs and single addresses.
    ///
    /// # Errors
    /// Returns the first invalid value.
    pub fn parse(values: &[String]) -> Result<Self, InvalidNetwork> {
        let ranges = values.iter().map(|value| {
            values::range(value).map_err(|cause| InvalidNetwork {
                value: value.clone(),
                cause,
            })
        });
        ranges.collect::<Result<_, _>>().map(Self)
    }

    /// Returns whether a tenant's Service may lead to `address`. Its owner can list any endpoint, but must
    /// not reach the control plane's loopback or the metadata service of its cloud.
    pub(crate) fn allows_endpoint(&self, address: IpAddr) -> bool {
        const METADATA: Ipv6Addr = Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254);
        let address = destination(address);
        let is_local = match address {
            IpAddr::V4(address) => address.is_link_local(),
            IpAddr::V6(address) => address.is_unicast_link_local() || address == METADATA,
        };
        !(is_local || address.is_loopback() || address.is_unspecified()) || self.allows(address)
    }

    pub(crate) fn allows(&self, address: IpAddr) -> bool {
        let address = destination(address);
        is_public(address) || self.0.iter().any(|range| range.contains(&address))
    }
}

/// Returns the IPv4 address that an IPv4-mapped or NAT64 address (RFC 6052) stands for.
fn destination(address: IpAddr) -> IpAddr {
    const NAT64: Ipv6Addr = Ipv6Addr::new(0x64, 0xff9b, 0, 0, 0, 0, 0, 0);
    match address {
        IpAddr::V6(address) if address.octets()[..12] == NAT64.octets()[..12] => {
            let [.., a, b, c, d] = address.octets();
            Ipv4Addr::new(a, b, c, d).into()
        }
        _ => address.to_canonical(),
    }
}

fn is_public(address: IpAddr) -> bool {
    static RANGES: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
        NOT_PUBLIC
            .iter()
            .filter_map(|range| range.parse().ok())
            .collect()
    });
    let is_global_unicast = match address {
        IpAddr::V4(_) => true,
        IpAddr::V6(address) => address.segments()[0] >> 13 == 1,
    };
    is_global_unicast && !RANGES.iter().any(|range| range.contains(&address))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowed<'a>(networks: &TenantNetworks, addresses: &'a str) -> Vec<&'a str> {
        let all = addresses.split_whitespace();
        all.filter(|address| networks.allows(address.parse().unwrap()))
            .collect()
    }

    #[test]
    fn only_public_addresses_are_allowed_by_default() {
        let networks = TenantNetworks::default();
        let private = "0.0.0.0 10.1.2.3 100.127.0.1 127.0.0.2 169.254.169.254 172.31.0.1 240.0.0.1 \
            255.255.255.255 :: ::1 ::10.0.0.1 ::ffff:127.0.0.1 64:ff9b::10.0.0.1 64:ff9b:1::1 \
            2002:a00:1::1 fd00:ec2::254 fe80::1 ff02::1";
        assert_eq!(allowed(&networks, private), [""; 0]);
        for range in NOT_PUBLIC {
            assert!(
                !networks.allows(range.parse::<IpNet>().unwrap().broadcast()),
                "{range}"
            );
        }
        let public = "1.1.1.1 100.128.0.1 172.32.0.1 ::ffff:1.1.1.1 64:ff9b::1.1.1.1 2606:4700::1";
        assert_eq!(allowed(&networks, public).join(" "), public);
    }

    #[test]
    fn listed_networks_are_allowed() {
        let networks = TenantNetworks::parse(&["10.1.0.0/16".into(), "fd00::1".into()]).unwrap();
        assert_eq!(
            allowed(
                &networks,
                "10.1.0.1 10.2.0.1 ::ffff:10.1.0.1 fd00::1 fd00::2"
            ),
            ["10.1.0.1", "::ffff:10.1.0.1", "fd00::1"]
        );
        let error = TenantNetworks::parse(&["10.1.0.1/16".into()]).unwrap_err();
        assert!(error.to_string().contains("write 10.1.0.0/16"), "{error}");
    }
}
