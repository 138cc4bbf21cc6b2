//! Detects endpoints that would route a proxy back to its own host or listeners.
//!
//! A Dataplane's address is chosen by the client that registers it. To a gateway, `127.0.0.1` means
//! the gateway's own host, so such an endpoint would expose loopback-only services, such as Envoy's
//! admin interface, to all downstream clients.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Cloud metadata services outside the link-local ranges, which serve the host's credentials: EC2
/// (IPv6), Google Cloud (IPv6), Azure and Alibaba Cloud.
const METADATA_ADDRESSES: [IpAddr; 4] = [
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
];

/// The addresses that a proxy, or a group of proxies with shared configuration, listens on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalAddresses {
    /// Whether the proxies have loopback addresses, which implies a single-host deployment.
    pub loopback: bool,
    /// Addresses and ports that the proxies listen on. May omit those that no endpoint points to.
    pub listeners: BTreeSet<(IpAddr, u32)>,
}

/// Why a proxy must not connect to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoopReason {
    /// The address refers to the host of the connecting proxy.
    OwnHost,
    /// The proxy itself listens on the address.
    OwnListener,
}

impl LoopReason {
    /// Returns an explanation for the user, phrased to follow the address.
    pub fn reason(self) -> &'static str {
        match self {
            Self::OwnHost => {
                "refers to the connecting proxy's own host; use an address at which other hosts can reach the service"
            }
            Self::OwnListener => "is an address that the connecting proxy itself listens on",
        }
    }
}

impl LocalAddresses {
    /// Returns why a connection to `host` and `port` would loop back, if it would. `host` is an IP
    /// address or a hostname. Hostnames that need a DNS lookup are not checked.
    pub fn loop_reason(&self, host: &str, port: u32) -> Option<LoopReason> {
        let ip = parse_ip(host)?;
        if ip.is_unspecified() || ip.is_loopback() && !self.loopback {
            return Some(LoopReason::OwnHost);
        }
        self.listens_on(ip, port).then_some(LoopReason::OwnListener)
    }

    /// Like [`Self::loop_reason`] for an address that a Dataplane registered, but also rejects
    /// link-local and cloud metadata addresses. The owner of a single application chooses that
    /// address and must not gain access to the credentials of other hosts. A mesh operator can
    /// still route there with an ExternalService.
    pub fn registered_loop_reason(&self, host: &str, port: u32) -> Option<LoopReason> {
        self.loop_reason(host, port).or_else(|| {
            let ip = parse_ip(host)?;
            let link_local = match ip {
                IpAddr::V4(ip) => ip.is_link_local(),
                IpAddr::V6(ip) => ip.is_unicast_link_local(),
            };
            (link_local || METADATA_ADDRESSES.contains(&ip)).then_some(LoopReason::OwnHost)
        })
    }

    /// Returns whether the proxies themselves listen on `host` and `port`. Use this for
    /// destinations where a loopback address is valid, such as a local tracing agent.
    pub fn is_own_listener(&self, host: &str, port: u32) -> bool {
        parse_ip(host).is_some_and(|ip| self.listens_on(ip, port))
    }

    fn listens_on(&self, ip: IpAddr, port: u32) -> bool {
        // A connection to the unspecified address goes to loopback.
        let effective = if ip.is_unspecified() {
            IpAddr::V4(Ipv4Addr::LOCALHOST)
        } else {
            ip
        };
        self.listeners.contains(&(effective, port))
    }
}

/// Resolves `host` without DNS. Accepts an IP address in any form that resolvers accept, and the
/// names that always mean localhost (RFC 6761 and common `/etc/hosts` entries).
pub fn parse_ip(host: &str) -> Option<IpAddr> {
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
    parse_inet_aton(&name).map(IpAddr::V4)
}

/// Converts IPv4-mapped and IPv4-compatible IPv6 addresses to IPv4.
fn canonical(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(v6) => match v6.segments() {
            // `::a.b.c.d` is deprecated but still connects. `::` and `::1` are native IPv6
            // addresses.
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

/// Parses the legacy IPv4 forms that `inet_aton` accepts, such as `127.1`, `0x7f000001` and
/// `2130706433`.
fn parse_inet_aton(name: &str) -> Option<Ipv4Addr> {
    let parts: Option<Vec<u32>> = name.split('.').map(parse_number).collect();
    let parts = parts?;
    let (last, first) = parts.split_last()?;
    if first.len() > 3 || first.iter().any(|part| *part > 255) {
        return None;
    }
    // The last number fills all remaining bits.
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

fn parse_number(text: &str) -> Option<u32> {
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

    fn local_addresses(loopback: bool) -> LocalAddresses {
        LocalAddresses {
            loopback,
            listeners: BTreeSet::from([
                (IpAddr::V4(Ipv4Addr::LOCALHOST), 9901),
                ("10.0.0.1".parse().unwrap(), 8080),
            ]),
        }
    }

    #[test]
    fn all_forms_of_localhost_are_loops_for_non_loopback_proxy() {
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
            let reason = local_addresses(false).loop_reason(host, 80);
            assert_eq!(reason, Some(LoopReason::OwnHost), "{host}");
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
            assert_eq!(local_addresses(false).loop_reason(host, 80), None, "{host}");
        }
    }

    #[test]
    fn loopback_proxy_reaches_loopback_except_own_ports() {
        let addresses = local_addresses(true);
        assert_eq!(addresses.loop_reason("127.0.0.21", 5000), None);
        assert_eq!(addresses.loop_reason("127.0.0.1", 9902), None);
        for host in ["127.0.0.1", "localhost", "::ffff:127.0.0.1", "127.1"] {
            assert_eq!(
                addresses.loop_reason(host, 9901),
                Some(LoopReason::OwnListener),
                "{host}"
            );
        }
        assert_eq!(
            addresses.loop_reason("0.0.0.0", 5000),
            Some(LoopReason::OwnHost)
        );
    }

    #[test]
    fn own_listeners_are_rejected_and_local_agent_is_allowed() {
        let addresses = local_addresses(false);
        assert_eq!(
            addresses.loop_reason("::ffff:10.0.0.1", 8080),
            Some(LoopReason::OwnListener)
        );
        assert!(
            addresses.is_own_listener("localhost", 9901)
                && addresses.is_own_listener("0.0.0.0", 9901)
        );
        assert!(!addresses.is_own_listener("127.0.0.1", 8126));
    }

    #[test]
    fn metadata_addresses_are_rejected_for_dataplanes_only() {
        for addresses in [local_addresses(false), local_addresses(true)] {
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
                let reason = addresses.registered_loop_reason(host, 80);
                assert_eq!(reason, Some(LoopReason::OwnHost), "{host}");
                assert_eq!(
                    addresses.loop_reason(host, 80),
                    None,
                    "an ExternalService may use this address"
                );
            }
            assert_eq!(addresses.registered_loop_reason("10.0.0.2", 80), None);
        }
    }
}
