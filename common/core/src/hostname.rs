//! Normalizes and compares the hostnames of listeners and routes.

use std::cmp::Reverse;

/// Returns a sort key that orders hostnames from most to least specific: exact names
/// alphabetically, then wildcards by descending label count, then `*` (gateway-xds §1.6).
pub fn specificity(hostname: &str) -> (bool, Reverse<usize>, &str) {
    let wildcard = hostname.starts_with('*');
    let labels = if wildcard {
        hostname.split('.').count()
    } else {
        0
    };
    (wildcard, Reverse(labels), hostname)
}

/// Normalizes a hostname for comparison: lowercase, with `*` for an empty one. Returns `None`
/// unless it is a valid Envoy domain, which is a DNS name optionally prefixed with `*.`.
pub fn normalize(hostname: &str) -> Option<String> {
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

/// Returns whether the pattern `outer` matches every hostname that `inner` matches
/// (gateway-xds §1.7).
pub fn covers(outer: &str, inner: &str) -> bool {
    outer == "*"
        || outer == inner
        || outer
            .strip_prefix('*')
            .is_some_and(|suffix| inner.ends_with(suffix))
}

#[cfg(test)]
mod tests {
    use super::{covers, normalize};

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
    fn normalize_lowercases_and_rejects_invalid_domains() {
        assert_eq!(normalize("FOO.com").as_deref(), Some("foo.com"));
        assert_eq!(normalize("").as_deref(), Some("*"));
        assert_eq!(normalize("localhost").as_deref(), Some("localhost"));
        for invalid in [
            "a..b",
            "*foo.com",
            "foo.*",
            "foo.com:80",
            "a b",
            "*.",
            "ä.de",
        ] {
            assert_eq!(normalize(invalid), None, "{invalid}");
        }
    }
}
