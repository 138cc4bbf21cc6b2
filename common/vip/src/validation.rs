//! Validation and normalization of DNS names.

/// Top-level domain of service hostnames.
pub const SUFFIX: &str = "mesh";

/// Returns the hostname of a service, without normalizing it.
pub fn service_hostname(service: &str) -> String {
    format!("{service}.{SUFFIX}")
}

/// Returns the service name if `host` has the form of a service hostname.
pub fn service_name(host: &str) -> Option<&str> {
    host.strip_suffix(SUFFIX)?.strip_suffix('.')
}

/// Returns a key shared by all hostnames that can collide with `host`: those that differ only in
/// case or in underscores versus dots. Returns `None` if `host` is not a valid DNS name.
pub fn collision_key(host: &str) -> Option<String> {
    normalize(host).map(|name| name.replace('_', "."))
}

/// Returns whether `host` always resolves to the client's own host (RFC 6761).
pub(crate) fn is_localhost(host: &str) -> bool {
    let last_label = host.trim_end_matches('.').rsplit('.').next();
    last_label.is_some_and(|last_label| last_label.eq_ignore_ascii_case("localhost"))
}

/// Maximum length in bytes of a name and of one label.
const MAX_LENGTHS: (usize, usize) = (253, 63);

/// Converts a hostname to lowercase and removes a trailing dot. Returns `None` if it is not a valid
/// DNS name or could be parsed as an IP address, as many resolvers do with `10.1` and `a.0x7f`.
pub fn normalize(text: &str) -> Option<String> {
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    let is_valid_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        (1..=MAX_LENGTHS.1).contains(&label.len())
            && label.bytes().all(is_allowed)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    let last_label = name.rsplit('.').next().unwrap_or_default();
    let (digits, radix) = last_label
        .strip_prefix("0x")
        .map_or((last_label, 10), |hex| (hex, 16));
    let is_number = digits.chars().all(|digit| digit.is_digit(radix));
    (name.len() <= MAX_LENGTHS.0 && name.split('.').all(is_valid_label) && !is_number)
        .then_some(name)
}

#[cfg(test)]
mod tests {
    use super::normalize;

    #[test]
    fn normalize_lowercases_and_rejects_invalid_names() {
        assert_eq!(normalize("Default.Mesh.").as_deref(), Some("default.mesh"));
        assert_eq!(
            normalize("echo_default_svc_80.mesh").as_deref(),
            Some("echo_default_svc_80.mesh")
        );
        for valid in ["8080.mesh", "a.0xyz", "a.1b"] {
            assert_eq!(normalize(valid).as_deref(), Some(valid));
        }
        let long = format!("{}.mesh", "a".repeat(64));
        for invalid in [
            "", ".", "a..b", "*.mesh", "-a.mesh", "a b", "10.0.0.1", "10.1", "123", "a.0x7F", "0x",
            "::1", &long,
        ] {
            assert_eq!(normalize(invalid), None, "{invalid}");
        }
    }
}
