//! Validators for hostnames, addresses and URLs (resources §3.2).

use std::net::{IpAddr, Ipv4Addr};

use torii_proto::kuma::mesh::v1alpha1::EnvoyAdmin;

use super::{CANNOT_BE_EMPTY, FieldChecker};
use crate::name::is_subdomain;

/// Maximum hostname length that Kuma 2.13 accepts.
const MAX_HOSTNAME_BYTES: usize = 253;
/// Maximum length of a DNS name, excluding dots.
const MAX_DNS_NAME_BYTES: usize = 255;
const MAX_LABEL_BYTES: usize = 63;

/// Returns the reason if `text` is not `*`, a wildcard domain or a domain. Requires lowercase,
/// because Envoy compares domains case-insensitively and rejects duplicates (gateway-xds §11.2).
pub(crate) fn hostname_error(text: &str) -> Option<String> {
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
    (text.len() > MAX_HOSTNAME_BYTES)
        .then(|| format!("must be at most {MAX_HOSTNAME_BYTES} characters"))
}

/// Returns the reason if `text` is not a valid proxy address.
pub(crate) fn address_error(text: &str) -> Option<&'static str> {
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

/// Returns whether `text` is an unspecified IP address in any notation.
fn is_unspecified(text: &str) -> bool {
    let ip = text.parse::<IpAddr>().map(|ip| ip.to_canonical());
    ip.is_ok_and(|ip| ip.is_unspecified())
}

/// Returns the reason if other zones cannot connect to an ingress at its advertised address `text`.
/// `listen_address` is where the ingress listens.
pub(crate) fn advertised_address_error(text: &str, listen_address: &str) -> Option<&'static str> {
    let ip = |text: &str| text.parse::<IpAddr>().map(|ip| ip.to_canonical());
    let advertised = ip(text).ok()?;
    // If the ingress itself listens in this range, the range belongs to hosts, and VIPs use another
    // one (`--vip-cidr`).
    let is_vip = |ip: IpAddr| matches!(ip, IpAddr::V4(ip) if [240, 244].contains(&ip.octets()[0]));
    let is_link_local = match advertised {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    // If the ingress itself listens on loopback, all zones run on one host.
    if advertised.is_loopback()
        && !ip(listen_address).is_ok_and(|listen_address| listen_address.is_loopback())
    {
        Some("is a loopback address: use the address at which other zones reach this ingress")
    } else if advertised.is_multicast() || is_link_local {
        Some(
            "is a multicast or link-local address: use the address at which other zones reach this ingress",
        )
    } else if is_vip(advertised) && !ip(listen_address).is_ok_and(is_vip) {
        Some(
            "is in the range that every zone uses for VIPs: use the address at which other zones reach this ingress",
        )
    } else {
        None
    }
}

/// The checks of a proxy's `networking`.
impl FieldChecker<'_> {
    /// Checks an address of a zone proxy if it is set. Kuma's path has an extra segment
    /// (resources §3.6).
    pub(crate) fn optional_address(&mut self, field: &str, text: &str) {
        if !text.is_empty() {
            self.at(field)
                .reject_if_some("address", address_error(text));
        }
    }

    /// Warns if the address is a hostname, on which Envoy cannot listen. Kuma accepts it, and it
    /// works as the address of an endpoint that has no proxy.
    pub(crate) fn listen_address(&mut self, field: &str, address: &str) {
        if !is_ip(address) && is_dns_name(address) {
            let reason = format!(
                "a proxy cannot listen on the hostname {address:?} and will accept no connections: use an IP address of its host"
            );
            self.reject(field, reason);
        }
    }

    /// Rejects an admin port that conflicts with the port on which a zone proxy listens
    /// (resources §3.6).
    pub(crate) fn admin_port(&mut self, admin: Option<&EnvoyAdmin>, address: &str, port: u32) {
        if admin.is_some_and(|admin| admin.port == port) && overlaps_admin_address(address) {
            let reason =
                "must differ from networking.port, because both listen on the same address";
            self.reject("admin.port", reason);
        }
    }
}

/// Returns whether `text` is an IP literal according to Go's `net.ParseIP`.
pub(crate) fn is_ip(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
}

/// Returns whether `text` is 127.0.0.1 or an unspecified address in any notation. Those overlap
/// with the admin listener.
pub(crate) fn overlaps_admin_address(text: &str) -> bool {
    let ip = text.parse::<IpAddr>().map(|ip| ip.to_canonical());
    ip.is_ok_and(|ip| ip.is_unspecified() || ip == IpAddr::V4(Ipv4Addr::LOCALHOST))
}

/// Returns whether `text` is an IP literal or a DNS name.
pub(crate) fn is_host(text: &str) -> bool {
    is_ip(text) || is_dns_name(text)
}

/// Splits host and port like Go's `net.SplitHostPort`. Either may be empty, and IPv6 addresses need
/// brackets.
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

/// Applies Kuma's `dns_name` rule: labels of letters, digits, `-` and `_`, with an optional
/// trailing dot or underscore.
fn is_dns_name(text: &str) -> bool {
    let body = text.strip_suffix(['.', '_']).unwrap_or(text);
    let length = text.bytes().filter(|b| *b != b'.').count();
    !body.is_empty()
        && length <= MAX_DNS_NAME_BYTES
        && body.split('.').all(|label| {
            let bytes = label.as_bytes();
            label.len() <= MAX_LABEL_BYTES
                && bytes
                    .first()
                    .is_some_and(|b| b.is_ascii_alphanumeric() || *b == b'_')
                && bytes
                    .iter()
                    .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'))
        })
}

/// Applies Kuma's `dns_name` rule, and also requires lowercase and at most 255 bytes.
pub(crate) fn is_lower_dns_name(text: &str) -> bool {
    text.len() <= MAX_DNS_NAME_BYTES
        && is_dns_name(text)
        && !text.bytes().any(|b| b.is_ascii_uppercase())
}

/// Returns whether `text` is an absolute path or URL, like Go's `url.ParseRequestURI`.
pub(crate) fn is_url_path(text: &str) -> bool {
    !text.bytes().any(|b| b.is_ascii_control() || b == b' ')
        && (text.starts_with('/')
            || scheme_and_rest(text).is_some_and(|(_, rest)| !rest.is_empty()))
        && has_valid_escapes(text)
}

/// Returns whether `text` is `HOST:PORT` with both parts non-empty. IPv6 addresses need brackets.
pub(crate) fn is_host_port(text: &str) -> bool {
    split_host_port(text).is_some_and(|(host, port)| !host.is_empty() && !port.is_empty())
}

/// Returns the reason if `text` is not a URL with an explicit port.
pub(crate) fn url_with_port_error(text: &str) -> Option<&'static str> {
    if text.is_empty() {
        return Some(CANNOT_BE_EMPTY);
    }
    let Some((_, rest)) = scheme_and_rest(text) else {
        return Some("invalid URL");
    };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = authority.rsplit('@').next().unwrap_or_default();
    let has_port = host
        .rsplit_once(':')
        .is_some_and(|(_, port)| !port.is_empty() && port.bytes().all(|b| b.is_ascii_digit()));
    if text.bytes().any(|b| b.is_ascii_control() || b == b' ') || !has_valid_escapes(text) {
        Some("invalid URL")
    } else if has_port {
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

/// Returns whether every `%` is followed by two hex digits.
fn has_valid_escapes(text: &str) -> bool {
    text.split('%')
        .skip(1)
        .all(|rest| rest.len() >= 2 && rest.bytes().take(2).all(|b| b.is_ascii_hexdigit()))
}

#[cfg(test)]
mod tests {
    use super::{address_error, hostname_error, is_host_port, is_url_path, url_with_port_error};

    #[test]
    fn hostname_must_be_wildcard_or_lowercase_domain() {
        for valid in [
            "*",
            "*.example.com",
            "example.com",
            "localhost",
            "10.0.0.1",
            "a-b.c1",
        ] {
            assert_eq!(hostname_error(valid), None, "{valid}");
        }
        for invalid in ["*foo.com", "*.", "**", "*.*.com"] {
            assert_eq!(
                hostname_error(invalid).as_deref(),
                Some("invalid wildcard domain"),
                "{invalid}"
            );
        }
        for invalid in [
            "FOO.com", "a_b", "foo.com.", "foo:80", "::1", "a.*.com", "-a", "",
        ] {
            assert_eq!(
                hostname_error(invalid).as_deref(),
                Some("invalid hostname"),
                "{invalid}"
            );
        }
        assert!(hostname_error(&["abcdefg"; 40].join(".")).is_some());
    }

    #[test]
    fn address_must_be_ip_or_dns_name() {
        for valid in ["10.0.0.1", "fd00::1", "web.example.com", "A_b.c", "host."] {
            assert_eq!(address_error(valid), None, "{valid}");
        }
        for invalid in [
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
            assert!(address_error(invalid).is_some(), "{invalid}");
        }
    }

    #[test]
    fn host_port_requires_both_parts() {
        for valid in ["a:1", "[::1]:80", "10.0.0.1:5000"] {
            assert!(is_host_port(valid), "{valid}");
        }
        for invalid in ["a", ":1", "a:", "::1:80", "[]:1"] {
            assert!(!is_host_port(invalid), "{invalid}");
        }
    }

    #[test]
    fn urls_must_be_absolute() {
        assert!(is_url_path("/8080/healthz") && is_url_path("http://x/y"));
        assert!(!is_url_path("healthz") && !is_url_path("") && !is_url_path("/%zz"));
        assert_eq!(url_with_port_error("http://zipkin:9411/api/v2/spans"), None);
        assert!(
            url_with_port_error("http://zipkin/api").is_some()
                && url_with_port_error("zipkin:9411").is_some()
        );
    }
}
