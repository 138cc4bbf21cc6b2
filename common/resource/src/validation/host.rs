//! Host names, addresses and URLs (resources §3.2).

use std::net::{IpAddr, Ipv4Addr};

use torii_proto::kuma::mesh::v1alpha1::EnvoyAdmin;

use super::CANNOT_BE_EMPTY;
use crate::name::is_subdomain;
use crate::violation::Violations;

/// Longest host name that 2.13 takes.
const MAX_HOSTNAME: usize = 253;
/// Longest DNS name, dots not counted.
const MAX_DNS_NAME: usize = 255;
const MAX_LABEL: usize = 63;

/// Why this is not `*`, `*.` and a domain, or a domain. Lower case only: Envoy compares without case and refuses
/// duplicates (gateway-xds §11.2).
pub(crate) fn hostname(text: &str) -> Option<String> {
    if text == "*" {
        return None;
    }
    let (domain, reason) = text
        .strip_prefix("*.")
        .map_or((text, "invalid hostname"), |domain| {
            (domain, "invalid wildcard domain")
        });
    if !is_subdomain(domain) {
        let reason = if text.starts_with('*') {
            "invalid wildcard domain"
        } else {
            reason
        };
        return Some(reason.to_owned());
    }
    (text.len() > MAX_HOSTNAME).then(|| format!("must be at most {MAX_HOSTNAME} characters"))
}

/// Why this is not an address that a proxy can be reached at.
pub(crate) fn address(text: &str) -> Option<&'static str> {
    if text.is_empty() {
        Some("address can't be empty")
    } else if is_unspecified(text) {
        Some("must not be 0.0.0.0 or ::")
    } else if is_ip(text) || is_dns_name(text) {
        None
    } else {
        Some("address has to be valid IP address or domain name")
    }
}

/// However it is written.
fn is_unspecified(text: &str) -> bool {
    let ip = text.parse::<IpAddr>().map(|ip| ip.to_canonical());
    ip.is_ok_and(|ip| ip.is_unspecified())
}

/// Why other zones cannot connect to an ingress at the address that it tells them; `own`: where it listens.
pub(crate) fn unreachable(text: &str, own: &str) -> Option<&'static str> {
    let ip = |text: &str| text.parse::<IpAddr>().map(|ip| ip.to_canonical());
    let told = ip(text).ok()?;
    // Where it has such an address itself, machines do, and names have others (`--vip-range`).
    let is_for_names =
        |ip: IpAddr| matches!(ip, IpAddr::V4(ip) if [240, 244].contains(&ip.octets()[0]));
    let is_for_neighbours = match told {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    // Where it listens on a loopback address itself, all zones are on one machine.
    if told.is_loopback() && !ip(own).is_ok_and(|own| own.is_loopback()) {
        Some(
            "leads every machine to itself: give the address by which other zones reach this ingress",
        )
    } else if told.is_multicast() || is_for_neighbours {
        Some(
            "does not lead to one machine from everywhere: give the address by which other zones reach this ingress",
        )
    } else if is_for_names(told) && !ip(own).is_ok_and(is_for_names) {
        Some(
            "is for names, in every zone: give the address by which other zones reach this ingress",
        )
    } else {
        None
    }
}

/// Notes an address that a proxy cannot be reached at, at the path that Kuma gives it (resources §3.6).
pub(crate) fn optional_address(path: &str, text: &str, violations: &mut Violations) {
    if !text.is_empty()
        && let Some(reason) = address(text)
    {
        violations.add(format!("{path}.address"), reason);
    }
}

/// Checks the address of a zone proxy that others dial: one that cannot be dialled is an endpoint that Envoy refuses. Kuma lets
/// it pass.
pub(crate) fn dialled_address(address: Option<&str>) -> Violations {
    let mut violations = Violations::new();
    if address.is_none_or(str::is_empty) {
        violations.add("networking.address", CANNOT_BE_EMPTY);
    }
    violations
}

/// Notes an admin port that is also the port that a zone proxy listens on (resources §3.6).
pub(crate) fn check_admin_port(
    admin: Option<&EnvoyAdmin>,
    address: &str,
    port: u32,
    violations: &mut Violations,
) {
    if admin.is_some_and(|admin| admin.port == port) && is_local(address) {
        violations.add(
            "networking.admin.port",
            "must differ from networking.port: both are on the same address",
        );
    }
}

/// An IP literal as Go's `net.ParseIP` takes it.
pub(crate) fn is_ip(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
}

/// 127.0.0.1 or an unspecified address, however they are written: where the admin port listens.
pub(crate) fn is_local(text: &str) -> bool {
    let ip = text.parse::<IpAddr>().map(|ip| ip.to_canonical());
    ip.is_ok_and(|ip| ip.is_unspecified() || ip == IpAddr::V4(Ipv4Addr::LOCALHOST))
}

/// An IP literal or a DNS name.
pub(crate) fn is_host(text: &str) -> bool {
    is_ip(text) || is_dns_name(text)
}

/// Go's `net.SplitHostPort`: host and port, either may be empty, IPv6 in brackets.
pub(crate) fn split_host_port(text: &str) -> Option<(&str, &str)> {
    let (host, port) = text.rsplit_once(':')?;
    match host.strip_prefix('[') {
        Some(inner) => inner
            .strip_suffix(']')
            .filter(|inner| !inner.contains(['[', ']']))
            .map(|inner| (inner, port)),
        None => (!host.contains([':', '[', ']'])).then_some((host, port)),
    }
}

/// Kuma's `dns_name`: labels of letters, digits, `-` and `_`, a trailing dot or underscore allowed.
fn is_dns_name(text: &str) -> bool {
    let body = text.strip_suffix(['.', '_']).unwrap_or(text);
    let length = text.bytes().filter(|b| *b != b'.').count();
    !body.is_empty()
        && length <= MAX_DNS_NAME
        && body.split('.').all(|label| {
            let bytes = label.as_bytes();
            label.len() <= MAX_LABEL
                && bytes
                    .first()
                    .is_some_and(|b| b.is_ascii_alphanumeric() || *b == b'_')
                && bytes
                    .iter()
                    .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'))
        })
}

/// Kuma's `dns_name` without upper case, at most as long as one may be.
pub(crate) fn is_lower_dns_name(text: &str) -> bool {
    text.len() <= MAX_DNS_NAME && is_dns_name(text) && !text.bytes().any(|b| b.is_ascii_uppercase())
}

/// Go's `url.ParseRequestURI`: an absolute path or an absolute URL.
pub(crate) fn is_url_path(text: &str) -> bool {
    !text.bytes().any(|b| b.is_ascii_control() || b == b' ')
        && (text.starts_with('/')
            || scheme_and_rest(text).is_some_and(|(_, rest)| !rest.is_empty()))
        && valid_escapes(text)
}

/// `HOST:PORT`, both not empty, IPv6 in brackets.
pub(crate) fn is_host_port(text: &str) -> bool {
    split_host_port(text).is_some_and(|(host, port)| !host.is_empty() && !port.is_empty())
}

/// Why this is not a URL with an explicit port.
pub(crate) fn url_with_port(text: &str) -> Option<&'static str> {
    if text.is_empty() {
        return Some(CANNOT_BE_EMPTY);
    }
    let Some((_, rest)) = scheme_and_rest(text) else {
        return Some("invalid URL");
    };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = authority.rsplit('@').next().unwrap_or_default();
    let port_good = host
        .rsplit_once(':')
        .is_some_and(|(_, port)| !port.is_empty() && port.bytes().all(|b| b.is_ascii_digit()));
    if text.bytes().any(|b| b.is_ascii_control() || b == b' ') || !valid_escapes(text) {
        Some("invalid URL")
    } else if port_good {
        None
    } else {
        Some("port has to be explicitly specified")
    }
}

fn scheme_and_rest(text: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = text.split_once("://")?;
    let bytes = scheme.as_bytes();
    (bytes.first().is_some_and(u8::is_ascii_alphabetic)
        && bytes
            .iter()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'+' | b'-' | b'.')))
    .then_some((scheme, rest))
}

/// Every `%` is followed by two hex digits.
fn valid_escapes(text: &str) -> bool {
    text.split('%')
        .skip(1)
        .all(|rest| rest.len() >= 2 && rest.bytes().take(2).all(|b| b.is_ascii_hexdigit()))
}

#[cfg(test)]
mod tests {
    use super::{address, hostname, is_host_port, is_url_path, url_with_port};

    #[test]
    fn hostnames_are_star_wildcard_or_lower_case_domain() {
        for good in [
            "*",
            "*.example.com",
            "example.com",
            "localhost",
            "10.0.0.1",
            "a-b.c1",
        ] {
            assert_eq!(hostname(good), None, "{good}");
        }
        for bad in ["*foo.com", "*.", "**", "*.*.com"] {
            assert_eq!(
                hostname(bad).as_deref(),
                Some("invalid wildcard domain"),
                "{bad}"
            );
        }
        for bad in [
            "FOO.com", "a_b", "foo.com.", "foo:80", "::1", "a.*.com", "-a", "",
        ] {
            assert_eq!(hostname(bad).as_deref(), Some("invalid hostname"), "{bad}");
        }
        assert!(hostname(&["abcdefg"; 40].join(".")).is_some());
    }

    #[test]
    fn addresses_are_ip_or_dns_name() {
        for good in ["10.0.0.1", "fd00::1", "web.example.com", "A_b.c", "host."] {
            assert_eq!(address(good), None, "{good}");
        }
        for bad in [
            "",
            "0.0.0.0",
            "::",
            "::ffff:0.0.0.0",
            "0::0",
            "a b",
            "..",
            "http://x",
            "-a",
        ] {
            assert!(address(bad).is_some(), "{bad}");
        }
    }

    #[test]
    fn host_and_port_need_both_parts() {
        for good in ["a:1", "[::1]:80", "10.0.0.1:5000"] {
            assert!(is_host_port(good), "{good}");
        }
        for bad in ["a", ":1", "a:", "::1:80", "[]:1"] {
            assert!(!is_host_port(bad), "{bad}");
        }
    }

    #[test]
    fn urls_are_absolute() {
        assert!(is_url_path("/8080/healthz") && is_url_path("http://x/y"));
        assert!(!is_url_path("healthz") && !is_url_path("") && !is_url_path("/%zz"));
        assert_eq!(url_with_port("http://zipkin:9411/api/v2/spans"), None);
        assert!(
            url_with_port("http://zipkin/api").is_some() && url_with_port("zipkin:9411").is_some()
        );
    }
}
