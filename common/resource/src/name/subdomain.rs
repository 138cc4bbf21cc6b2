//! The syntax of DNS subdomains, which names and label keys share.

/// Maximum length of a name, in bytes (resources §1.8).
pub const MAX_NAME_BYTES: usize = 253;

/// Returns whether `name` is a lowercase RFC 1123 subdomain. Does not check the length.
pub(crate) fn is_subdomain(name: &str) -> bool {
    name.split('.').all(|label| {
        let bytes = label.as_bytes();
        let alphanumeric =
            |byte: Option<&u8>| byte.is_some_and(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
        alphanumeric(bytes.first())
            && alphanumeric(bytes.last())
            && bytes
                .iter()
                .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || *b == b'-')
    })
}
