//! Homes of proxies: their own machines and listeners, to which no endpoint may lead them back.
//!
//! Whoever registers a Dataplane chooses its address. `127.0.0.1` there is not his own machine for the gateway that dials
//! it, but the gateway's: what listens there for its own machine alone, such as Envoy's admin interface, would be open to
//! every visitor.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Metadata services, by which clouds tell each machine its own secrets, besides link-local addresses: EC2 and Google's cloud
/// by IPv6, Azure, Alibaba's.
const METADATA: [IpAddr; 4] = [
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
];

/// The machines of proxies that share their configuration, and what they listen on themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalAddresses {
    /// Whether the proxies are at loopback addresses: then everything that they know is on one machine.
    pub loopback: bool,
    /// Addresses and ports that the proxies listen on themselves, as far as anything leads there.
    pub places: BTreeSet<(IpAddr, u32)>,
}

/// Why a proxy must not connect to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoopReason {
    /// The address means whichever machine dials it.
    Machine,
    /// The proxy listens there.
    Proxy,
}

impl LoopReason {
    /// In words, for whoever wrote the address.
    pub fn reason(self) -> &'static str {
        match self {
            Self::Machine => {
                "leads to the machine of the proxy that dials it: give the address by which others reach the service"
            }
            Self::Proxy => "is where the proxy that would dial it listens itself",
        }
    }
}

impl LocalAddresses {
    /// Whether a connection to this address and port would lead back. `host` is an IP address or a name; one that only DNS
    /// knows leads nowhere here.
    pub fn leads_back(&self, host: &str, port: u32) -> Option<LoopReason> {
        let ip = address_of(host)?;
        if ip.is_unspecified() || ip.is_loopback() && !self.loopback {
            return Some(LoopReason::Machine);
        }
        self.is_own(ip, port).then_some(LoopReason::Proxy)
    }

    /// The same for an address that a proxy has registered. Whoever runs one application chooses it, so it may not be one at which
    /// the machine that dials it is told its own secrets. (Who owns the mesh may lead applications there, by an ExternalService.)
    pub fn registered_leads_back(&self, host: &str, port: u32) -> Option<LoopReason> {
        self.leads_back(host, port).or_else(|| {
            let ip = address_of(host)?;
            let link_local = match ip {
                IpAddr::V4(ip) => ip.is_link_local(),
                IpAddr::V6(ip) => ip.is_unicast_link_local(),
            };
            (link_local || METADATA.contains(&ip)).then_some(LoopReason::Machine)
        })
    }

    /// Whether the proxies themselves listen there. For what is meant to be beside each proxy, as an agent that collects
    /// traces: there a loopback address is right.
    pub fn is_own_place(&self, host: &str, port: u32) -> bool {
        address_of(host).is_some_and(|ip| self.is_own(ip, port))
    }

    fn is_own(&self, ip: IpAddr, port: u32) -> bool {
        // What is not bound to one address answers at all of them, and an unspecified one is dialled as loopback.
        let dialled = if ip.is_unspecified() {
            IpAddr::V4(Ipv4Addr::LOCALHOST)
        } else {
            ip
        };
        self.places.contains(&(dialled, port))
    }
}

/// The address that a host is, without asking DNS: an IP address in any form that resolvers take, or a name that means the
/// own machine everywhere (RFC 6761, and what systems write into `/etc/hosts`).
pub fn address_of(host: &str) -> Option<IpAddr> {
    let host = host.strip_prefix('[').unwrap_or(host);
    let host = host.strip_suffix(']').unwrap_or(host);
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Some(canonical(ip));
    }
    let name = host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase();
    let local = matches!(
        name.as_str(),
        "localhost"
            | "localhost.localdomain"
            | "localhost4"
            | "localhost4.localdomain4"
            | "localhost6"
            | "localhost6.localdomain6"
            | "ip6-localhost"
            | "ip6-loopback"
    );
    if local || name.ends_with(".localhost") {
        return Some(IpAddr::V4(Ipv4Addr::LOCALHOST));
    }
    old_form(&name).map(IpAddr::V4)
}

/// IPv4 in the place of the IPv6 addresses that stand for it.
fn canonical(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(v6) => match v6.segments() {
            // `::a.b.c.d`, deprecated and still dialled; `::` and `::1` are IPv6's own.
            [0, 0, 0, 0, 0, 0, high, low] if high != 0 => {
                let [a, b] = high.to_be_bytes();
                let [c, d] = low.to_be_bytes();
                IpAddr::V4(Ipv4Addr::new(a, b, c, d))
            }
            _ => IpAddr::V6(v6),
        },
        v4 => v4,
    }
}

/// `127.1`, `0x7f000001`, `2130706433`: numbers that C libraries take for IPv4 addresses (`inet_aton`).
fn old_form(name: &str) -> Option<Ipv4Addr> {
    let parts: Option<Vec<u32>> = name.split('.').map(number).collect();
    let parts = parts?;
    let (last, first) = parts.split_last()?;
    if first.len() > 3 || first.iter().any(|part| *part > 255) {
        return None;
    }
    // The last number fills what the others leave.
    let bits = 32 - 8 * u32::try_from(first.len()).ok()?;
    if u64::from(*last) >= 1 << bits {
        return None;
    }
    let high = first
        .iter()
        .fold(0_u64, |all, part| all << 8 | u64::from(*part));
    u32::try_from(high << bits | u64::from(*last))
        .ok()
        .map(Ipv4Addr::from)
}

fn number(text: &str) -> Option<u32> {
    let (digits, radix) = match text.strip_prefix("0x") {
        Some(digits) => (digits, 16),
        None if text.len() > 1 && text.starts_with('0') => (&text[1..], 8),
        None => (text, 10),
    };
    if digits.starts_with('+') {
        return None;
    }
    u32::from_str_radix(digits, radix).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn home(loopback: bool) -> LocalAddresses {
        LocalAddresses {
            loopback,
            places: BTreeSet::from([
                (IpAddr::V4(Ipv4Addr::LOCALHOST), 9901),
                ("10.0.0.1".parse().unwrap(), 8080),
            ]),
        }
    }

    #[test]
    fn every_form_of_the_own_machine_leads_a_proxy_on_the_network_back() {
        for host in [
            "127.0.0.1",
            "127.9.9.9",
            "0.0.0.0",
            "::",
            "::1",
            "[::1]",
            "0:0:0:0:0:0:0:1",
            "::ffff:127.0.0.1",
            "::127.0.0.1",
            "::ffff:0.0.0.0",
            "localhost",
            "LocalHost.",
            "a.b.localhost",
            "ip6-loopback",
            "127.1",
            "0177.0.0.1",
            "0x7f.1",
            "2130706433",
            "0",
        ] {
            let found = home(false).leads_back(host, 80);
            assert_eq!(found, Some(LoopReason::Machine), "{host}");
        }
        for host in [
            "10.0.0.1",
            "10.0.0.2",
            "fd00::1",
            "web",
            "1.2.3.4.5",
            "256.1.1.1",
            "localhost.de",
        ] {
            assert_eq!(home(false).leads_back(host, 80), None, "{host}");
        }
    }

    #[test]
    fn a_site_on_loopback_addresses_reaches_itself_but_not_its_proxys_own_ports() {
        let site = home(true);
        assert_eq!(site.leads_back("127.0.0.21", 5000), None);
        assert_eq!(site.leads_back("127.0.0.1", 9902), None);
        for host in ["127.0.0.1", "localhost", "::ffff:127.0.0.1", "127.1"] {
            assert_eq!(
                site.leads_back(host, 9901),
                Some(LoopReason::Proxy),
                "{host}"
            );
        }
        assert_eq!(site.leads_back("0.0.0.0", 5000), Some(LoopReason::Machine));
    }

    #[test]
    fn the_own_listeners_are_no_backends_and_an_agent_beside_the_proxy_is_one() {
        let home = home(false);
        assert_eq!(
            home.leads_back("::ffff:10.0.0.1", 8080),
            Some(LoopReason::Proxy)
        );
        assert!(home.is_own_place("localhost", 9901) && home.is_own_place("0.0.0.0", 9901));
        assert!(!home.is_own_place("127.0.0.1", 8126));
    }

    #[test]
    fn nobody_registers_the_place_where_a_cloud_tells_a_machine_its_secrets() {
        for site in [home(false), home(true)] {
            for host in [
                "169.254.169.254",
                "::ffff:169.254.169.254",
                "2852039166",
                "fe80::1",
                "fd00:ec2::254",
                "fd20:ce::254",
                "168.63.129.16",
                "100.100.100.200",
            ] {
                let found = site.registered_leads_back(host, 80);
                assert_eq!(found, Some(LoopReason::Machine), "{host}");
                assert_eq!(site.leads_back(host, 80), None, "by an ExternalService");
            }
            assert_eq!(site.registered_leads_back("10.0.0.2", 80), None);
        }
    }
}
