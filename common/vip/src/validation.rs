//! Names as far as DNS can carry them.

/// Top-level domain of all services: it follows their names.
pub const SUFFIX: &str = "mesh";

/// The name of a service, as it is written.
pub fn of_service(service: &str) -> String {
    format!("{service}.{SUFFIX}")
}

/// The service whose name this is, if it is the name of one.
pub fn service(host: &str) -> Option<&str> {
    host.strip_suffix(SUFFIX)?.strip_suffix('.')
}

/// The name that services have in common of which one may have the other's name: those whose names differ in the case of letters, or in
/// underscores instead of dots. None when DNS cannot carry it.
pub fn stem(host: &str) -> Option<String> {
    name(host).map(|name| name.replace('_', "."))
}

/// Whether a host is always the machine of whoever asks (RFC 6761).
pub(crate) fn is_local(host: &str) -> bool {
    let last = host.trim_end_matches('.').rsplit('.').next();
    last.is_some_and(|last| last.eq_ignore_ascii_case("localhost"))
}

/// Longest name, and longest part of one.
const LONGEST: (usize, usize) = (253, 63);

/// A host name as the table has it: lower case, without a final dot. None when DNS cannot carry it, or when programs take it for an
/// address: to many of them `10.1` and `a.0x7f` are some.
pub fn name(text: &str) -> Option<String> {
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    let part = |part: &str| {
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        (1..=LONGEST.1).contains(&part.len())
            && part.bytes().all(plain)
            && !part.starts_with('-')
            && !part.ends_with('-')
    };
    let last = name.rsplit('.').next().unwrap_or_default();
    let (digits, radix) = last.strip_prefix("0x").map_or((last, 10), |hex| (hex, 16));
    let is_number = digits.chars().all(|digit| digit.is_digit(radix));
    (name.len() <= LONGEST.0 && name.split('.').all(part) && !is_number).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::name;

    #[test]
    fn names_are_lower_case_and_what_is_none_is_refused() {
        assert_eq!(name("Default.Mesh.").as_deref(), Some("default.mesh"));
        assert_eq!(
            name("echo_default_svc_80.mesh").as_deref(),
            Some("echo_default_svc_80.mesh")
        );
        for good in ["8080.mesh", "a.0xyz", "a.1b"] {
            assert_eq!(name(good).as_deref(), Some(good));
        }
        let long = format!("{}.mesh", "a".repeat(64));
        for bad in [
            "", ".", "a..b", "*.mesh", "-a.mesh", "a b", "10.0.0.1", "10.1", "123", "a.0x7F", "0x",
            "::1", &long,
        ] {
            assert_eq!(name(bad), None, "{bad}");
        }
    }
}
