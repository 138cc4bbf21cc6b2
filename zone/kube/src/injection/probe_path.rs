//! Computes the request target that the kubelet sends for the `path` of an HTTP probe.
//!
//! The kubelet parses the path with Go's `net/url`. It sends a result of this module unchanged, so
//! `torii dp run` can compare it byte for byte.

use percent_encoding::{
    AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_decode_str, percent_encode, utf8_percent_encode,
};

/// Bytes that Go escapes when it encodes a path.
const PATH: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b'/')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');
/// Bytes that make Go encode a path again instead of sending it as written.
const INVALID_IN_PATH: &AsciiSet = &PATH
    .remove(b'!')
    .remove(b'\'')
    .remove(b'(')
    .remove(b')')
    .remove(b'*')
    .remove(b'[')
    .remove(b']')
    .remove(b'%');
/// Bytes that are invalid in a query. Go sends them as written, which servers can reject.
const QUERY: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>');

/// Returns the path and query of the request. It starts with a slash.
pub(super) fn request_target(text: &str) -> String {
    let (url, fragment) = text.split_once('#').unwrap_or((text, ""));
    let (path, query) = url.split_at(url.find('?').unwrap_or(url.len()));
    let is_url = !url.contains(|c: char| c.is_ascii_control())
        && has_valid_escapes(path)
        && has_valid_escapes(fragment);
    let target = if is_url {
        let path = without_origin(path);
        let path = if utf8_percent_encode(path, INVALID_IN_PATH).to_string() == path {
            path.to_owned()
        } else {
            let decoded: Vec<u8> = percent_decode_str(path).collect();
            percent_encode(&decoded, PATH).to_string()
        };
        format!("{path}{}", utf8_percent_encode(query, QUERY))
    } else {
        // The kubelet uses text that does not parse as a literal path.
        utf8_percent_encode(text, PATH).to_string()
    };
    let slash = if target.starts_with('/') { "" } else { "/" };
    format!("{slash}{target}")
}

fn has_valid_escapes(text: &str) -> bool {
    text.split('%').skip(1).all(|rest| {
        let digits = rest.as_bytes().get(..2);
        digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    })
}

/// Removes `//HOST` or `SCHEME://HOST`, which the kubelet replaces with the pod's address.
fn without_origin(path: &str) -> &str {
    let Some((scheme, rest)) = path.split_once("//") else {
        return path;
    };
    let has_scheme = scheme.ends_with(':') && !scheme.contains('/');
    if has_scheme || scheme.is_empty() && !rest.starts_with('/') {
        rest.find('/').map_or("", |start| &rest[start..])
    } else {
        path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Except for the escapes in queries, the expected values are those of Go's `net/url`.
    #[test]
    fn target_is_what_kubelet_sends_and_is_stable() {
        for (path, expected) in [
            ("", "/"),
            ("health", "/health"),
            ("?a=1", "/?a=1"),
            ("/health?", "/health?"),
            ("/disk space", "/disk%20space"),
            ("/health?check=disk space", "/health?check=disk%20space"),
            ("/santé?é", "/sant%C3%A9?%C3%A9"),
            ("/a%2Fb(c)[d]", "/a%2Fb(c)[d]"),
            ("/a%2Fb (c)", "/a/b%20%28c%29"),
            ("/{a}|\"b\"", "/%7Ba%7D%7C%22b%22"),
            ("/100%?a#b", "/100%25%3Fa%23b"),
            ("/a?100%", "/a?100%"),
            ("/a\n", "/a%0A"),
            ("/a#b", "/a"),
            ("/a/../b//c", "/a/../b//c"),
            ("//host/a", "/a"),
            ("///a", "///a"),
            ("http://host:80/a?b", "/a?b"),
        ] {
            assert_eq!(request_target(path), expected, "{path:?}");
            assert_eq!(request_target(expected), expected);
        }
    }
}
