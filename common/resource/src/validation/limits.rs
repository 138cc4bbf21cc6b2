//! Which ports, header names and counts are valid.

/// Maximum length of a header name in Kuma's schemas.
pub(crate) const MAX_HEADER_NAME_BYTES: usize = 256;

/// Maximum number of endpoints that Envoy draws for one attempt of a request.
pub(crate) const MAX_ENDPOINT_DRAWS: i64 = 100;

/// Returns whether the port is from 1 to 65535.
pub(crate) fn port_in_range(port: u32) -> bool {
    (1..=65_535).contains(&port)
}

/// Returns whether `name` is an HTTP token (RFC 9110 §5.6.2).
pub(crate) fn is_header_name(name: &str) -> bool {
    !name.is_empty()
        && name
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b))
}

/// Returns whether `name` is a header name as Kuma's schemas require it: a lowercase HTTP token of
/// at most [`MAX_HEADER_NAME_BYTES`].
pub(crate) fn is_lower_header_name(name: &str) -> bool {
    name.len() <= MAX_HEADER_NAME_BYTES
        && is_header_name(name)
        && !name.bytes().any(|b| b.is_ascii_uppercase())
}
