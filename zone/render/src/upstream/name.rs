//! Builds cluster and stats names, and normalizes and compares hostnames.

use std::cmp::Reverse;

use sha2::{Digest, Sha256};

use torii_resource::tags::{SERVICE, Tags};

/// Hostname of the catch-all virtual host.
pub(crate) const ANY_HOST: &str = "*";

/// Returns a sort key that orders hostnames from most to least specific: exact names
/// alphabetically, then wildcards by descending label count, then `*` (gateway-xds §1.6).
pub(crate) fn specificity(hostname: &str) -> (bool, Reverse<usize>, &str) {
    let wildcard = hostname.starts_with('*');
    let labels = if wildcard {
        hostname.split('.').count()
    } else {
        0
    };
    (wildcard, Reverse(labels), hostname)
}

/// Returns the cluster name for a destination on a virtual host with these tags (gateway-xds §4.2).
pub(crate) fn cluster(service: &str, destination: &Tags, host: &Tags) -> String {
    if host.is_empty() && destination.len() == 1 && !may_collide(service) {
        return service.to_owned();
    }
    let mut hash = Sha256::new();
    for (key, value) in destination.iter().chain(host) {
        hash.update(key);
        hash.update(value);
    }
    let digest = hash.finalize();
    let mut name = String::with_capacity(service.len() + 17);
    name.push_str(service);
    name.push('-');
    for byte in &digest[..8] {
        for digit in [byte >> 4, byte & 0xf] {
            name.push(char::from_digit(u32::from(digit), 16).unwrap_or_default());
        }
    }
    name
}

/// Returns whether a service name could collide with another cluster's name. Local application and
/// collector clusters contain a colon, and clusters of destinations with additional tags end in a
/// hash.
fn may_collide(service: &str) -> bool {
    service.contains(':') || service_of_cluster(service) != service
}

/// Returns the service of a cluster: the cluster name without its hash suffix.
pub fn service_of_cluster(cluster: &str) -> &str {
    let is_hex_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    match cluster.rsplit_once('-') {
        Some((service, hash)) if hash.len() == 16 && hash.bytes().all(is_hex_digit) => service,
        _ => cluster,
    }
}

/// Returns the service name of a destination.
pub(crate) fn service(destination: &Tags) -> Option<&str> {
    destination
        .get(SERVICE)
        .map(String::as_str)
        .filter(|name| !name.is_empty())
}

/// Returns a name for use in stats, replacing everything except ASCII letters, digits, `_` and `-`
/// with `_`.
pub(crate) fn stats_name(name: &str) -> String {
    name.chars()
        .map(|c| {
            if c.is_ascii_alphanumeric() || c == '_' || c == '-' {
                c
            } else {
                '_'
            }
        })
        .collect()
}

/// Normalizes a hostname for comparison: lowercase, with `*` for an empty one. Returns `None`
/// unless it is a valid Envoy domain, which is a DNS name optionally prefixed with `*.`.
pub(crate) fn normalize_host(hostname: &str) -> Option<String> {
    if hostname.is_empty() || hostname == "*" {
        return Some("*".to_owned());
    }
    let name = hostname.to_ascii_lowercase();
    let rest = name.strip_prefix("*.").unwrap_or(&name);
    let label = |label: &str| {
        !label.is_empty()
            && label.len() <= 63
            && label
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    (name.len() <= 253 && rest.split('.').all(label)).then_some(name)
}

/// Removes the trailing dot of a fully qualified hostname. The dot disables DNS search domains but
/// must not appear in SNI or the Host header.
pub(crate) fn trim_trailing_dot(host: &str) -> &str {
    host.strip_suffix('.').unwrap_or(host)
}

/// Returns whether the pattern `outer` matches every hostname that `inner` matches
/// (gateway-xds §1.7).
pub(crate) fn covers(outer: &str, inner: &str) -> bool {
    outer == "*"
        || outer == inner
        || outer
            .strip_prefix('*')
            .is_some_and(|suffix| inner.ends_with(suffix))
}

#[cfg(test)]
mod tests {
    use torii_resource::tags::Tags;

    use super::{cluster, covers, normalize_host, service, service_of_cluster, stats_name};

    fn tags(pairs: &[(&str, &str)]) -> Tags {
        pairs
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
            .collect()
    }

    fn cluster_name(host: &[(&str, &str)], destination: &[(&str, &str)]) -> String {
        let destination = tags(destination);
        cluster(service(&destination).unwrap(), &destination, &tags(host))
    }

    #[test]
    fn cluster_names_match_kuma() {
        let host = [
            ("kuma.io/service", "gateway-default"),
            ("port", "http/8080"),
        ];
        for (service, name) in [
            ("echo-service", "echo-service-9f149ed9e14091ca"),
            ("api-service", "api-service-4508437668c35ed8"),
            ("external-httpbin", "external-httpbin-8490df2e58a77ae0"),
            ("echo-mirror", "echo-mirror-3dd740a2de879d4c"),
            ("exact-service", "exact-service-6c25eaca226749f3"),
            ("prefix-service", "prefix-service-bfa07e23a84b267b"),
        ] {
            assert_eq!(cluster_name(&host, &[("kuma.io/service", service)]), name);
        }
        assert_eq!(
            cluster_name(
                &host,
                &[
                    ("kuma.io/service", "echo-mirror"),
                    ("kuma.io/zone", "development")
                ]
            ),
            "echo-mirror-90205ae37cc0294e"
        );
    }

    #[test]
    fn service_of_cluster_strips_hash() {
        let hashed = cluster_name(&[("port", "http/8080")], &[("kuma.io/service", "echo-svc")]);
        assert_eq!(service_of_cluster(&hashed), "echo-svc");
        assert_eq!(service_of_cluster("echo-svc"), "echo-svc");
        assert_eq!(service_of_cluster("localhost:8080"), "localhost:8080");
    }

    #[test]
    fn cluster_name_is_service_name_without_other_tags() {
        assert_eq!(cluster_name(&[], &[("kuma.io/service", "echo")]), "echo");
    }

    #[test]
    fn service_names_do_not_collide_with_other_clusters() {
        for service in ["localhost:8080", "tracing:z", "echo-9f149ed9e14091ca"] {
            let cluster = cluster_name(&[], &[("kuma.io/service", service)]);
            assert_ne!(cluster, service);
            assert_eq!(service_of_cluster(&cluster), service);
        }
    }

    #[test]
    fn stats_name_replaces_dots_and_slashes() {
        assert_eq!(stats_name("echo_svc-1.default/x"), "echo_svc-1_default_x");
    }

    #[test]
    fn wildcard_covers_subdomains_at_any_depth_but_not_parent() {
        assert!(covers("*.com", "a.b.com"));
        assert!(covers("*.com", "*.example.com"));
        assert!(covers("*", "anything"));
        assert!(!covers("*.example.com", "example.com"));
        assert!(!covers("*.com", "foocom"));
        assert!(!covers("foo.com", "foo.bar.com"));
    }

    #[test]
    fn normalize_host_lowercases_and_rejects_invalid_domains() {
        assert_eq!(normalize_host("FOO.com").as_deref(), Some("foo.com"));
        assert_eq!(normalize_host("").as_deref(), Some("*"));
        assert_eq!(normalize_host("localhost").as_deref(), Some("localhost"));
        for invalid in [
            "a..b",
            "*foo.com",
            "foo.*",
            "foo.com:80",
            "a b",
            "*.",
            "ä.de",
        ] {
            assert_eq!(normalize_host(invalid), None, "{invalid}");
        }
    }
}
