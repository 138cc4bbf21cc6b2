//! Normalizes request paths as Envoy does before route matching:
//! `path_with_escaped_slashes_action`, `normalize_path` and `merge_slashes`, in that order
//! (gateway-xds §2.2).
//!
//! The query string is not changed.

/// A normalized path, as routes see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NormalizedPath {
    /// The path, including the query string.
    pub path: String,
    /// Whether the path had escaped slashes, in which case Envoy redirects the client to the
    /// normalized path.
    pub redirect: bool,
}

/// Percent-encodes a string as one path segment (RFC 3986 §2.3).
pub fn encode_segment(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            byte if is_unreserved(byte) => encoded.push(char::from(byte)),
            _ => encoded.push_str(&format!("%{byte:02X}")),
        }
    }
    encoded
}

/// Normalizes a request target.
///
/// # Errors
/// Returns the reason if Envoy would reject the path with 400.
pub fn normalize(target: &str) -> Result<NormalizedPath, &'static str> {
    normalize_with(
        target,
        Slashes {
            unescape: true,
            merge: true,
        },
    )
}

/// The optional steps of normalization.
#[derive(Clone, Copy, Debug)]
pub struct Slashes {
    /// Whether `%2F` and `%5C` become `/`.
    pub unescape: bool,
    /// Whether `//` becomes `/`.
    pub merge: bool,
}

/// Like [`normalize`], for a listener that may keep escaped or repeated slashes.
///
/// # Errors
/// Returns the reason if Envoy would reject the path with 400.
pub fn normalize_with(target: &str, slashes: Slashes) -> Result<NormalizedPath, &'static str> {
    if target.bytes().any(|b| b <= b' ' || b >= 0x7f || b == b'#') {
        return Err("the path contains a character that must be percent-encoded (%XX)");
    }
    if !target.starts_with('/') {
        return Err("the path does not begin with a slash");
    }
    let end = target.find('?').unwrap_or(target.len());
    let (path, query) = target.split_at(end);
    let unescaped = if slashes.unescape {
        unescape_slashes(path)
    } else {
        path.to_owned()
    };
    let redirect = unescaped.len() != path.len();
    let decoded = decode(&strip_dot_parameters(&unescaped))?;
    let mut path = remove_dot_segments(&decoded);
    if slashes.merge {
        path = merge_slashes(&path);
    }
    path.push_str(query);
    Ok(NormalizedPath { path, redirect })
}

/// Applies only `normalize_path` to a request target, as the outbound of a sidecar does. Returns
/// `None` if Envoy would reject the path.
pub fn resolve_dot_segments(target: &str) -> Option<String> {
    let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
    Some(remove_dot_segments(&decode(&strip_dot_parameters(path)).ok()?) + query)
}

/// Envoy reads a dot segment with parameters as a dot segment.
fn strip_dot_parameters(path: &str) -> String {
    let segments = path
        .split('/')
        .map(|segment| match segment.split_once(';') {
            Some((dots @ ("." | ".."), _)) => dots,
            _ => segment,
        });
    segments.collect::<Vec<_>>().join("/")
}

fn unescape_slashes(path: &str) -> String {
    path.replace("%2F", "/")
        .replace("%2f", "/")
        .replace("%5C", "\\")
        .replace("%5c", "\\")
}

/// Decodes escapes of unreserved characters, keeps all other escapes, and converts backslashes to
/// slashes.
fn decode(path: &str) -> Result<String, &'static str> {
    let mut out = String::with_capacity(path.len());
    let mut rest = path;
    let mut stray_percent = None;
    while let Some(c) = rest.chars().next() {
        let mut consumed = c.len_utf8();
        match c {
            '\\' => out.push('/'),
            '%' => match parse_escape(rest) {
                Some(0) => return Err("the path contains a NUL byte"),
                Some(byte) if is_unreserved(byte) => {
                    out.push(char::from(byte));
                    consumed = 3;
                    if let Some(at) = stray_percent {
                        escape_stray_percent(&mut out, at, &rest[consumed..]);
                    }
                }
                Some(_) => out.push('%'),
                None => {
                    stray_percent = Some(out.len());
                    out.push('%');
                }
            },
            '"' | '<' | '>' | '^' | '`' | '{' | '|' | '}' => {
                out.push_str(&format!("%{:02X}", u32::from(c)));
            }
            other => out.push(other),
        }
        rest = &rest[consumed..];
    }
    Ok(out)
}

/// Escapes a stray `%` if the character that was just decoded after it would turn it into an escape
/// sequence. `at` is the index of the `%`, and `next` is the remaining input.
fn escape_stray_percent(out: &mut String, at: usize, next: &str) {
    let tail = &out[at..];
    let candidate: String = match tail.len() {
        2 => tail.chars().chain(next.chars().take(1)).collect(),
        3 => tail.to_owned(),
        _ => return,
    };
    if parse_escape(&candidate).is_some() {
        out.insert_str(at + 1, "25");
    }
}

/// Decodes the escape sequence at the start of `text`.
fn parse_escape(text: &str) -> Option<u8> {
    let digits = text.get(1..3)?;
    let hex = digits.bytes().all(|b| b.is_ascii_hexdigit());
    hex.then(|| u8::from_str_radix(digits, 16).ok()).flatten()
}

fn is_unreserved(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~".contains(&byte)
}

/// Removes dot segments (RFC 3986 §5.2.4). Empty segments count as segments.
fn remove_dot_segments(path: &str) -> String {
    let segments: Vec<&str> = path.split('/').skip(1).collect();
    let mut output = Vec::with_capacity(segments.len());
    for (i, segment) in segments.iter().enumerate() {
        let last = i + 1 == segments.len();
        match *segment {
            "." => {}
            ".." => {
                output.pop();
            }
            other => {
                output.push(other);
                continue;
            }
        }
        if last {
            output.push("");
        }
    }
    format!("/{}", output.join("/"))
}

/// Envoy drops empty segments and restores the leading and trailing slash, so a path of only
/// slashes becomes `//`.
fn merge_slashes(path: &str) -> String {
    if !path.contains("//") {
        return path.to_owned();
    }
    let segments: Vec<&str> = path
        .split('/')
        .filter(|segment| !segment.is_empty())
        .collect();
    let end = if path.ends_with('/') { "/" } else { "" };
    format!("/{}{end}", segments.join("/"))
}

#[cfg(test)]
mod tests {
    use super::{NormalizedPath, normalize};

    /// Each expected value was observed with a real Envoy.
    #[test]
    fn normalization_matches_envoy() {
        for (input, expected) in [
            ("/", "/"),
            ("//a/./b/../c", "/a/c"),
            ("/a/..", "/"),
            ("/a/b/..;x=1/c", "/a/c"),
            ("/a/.", "/a/"),
            ("/../a", "/a"),
            ("/%2e%2E/a", "/a"),
            ("/a//../b", "/a/b"),
            ("//", "//"),
            ("///", "//"),
            ("/prefix//", "/prefix/"),
            ("/a\\b\\..\\c", "/a/c"),
            ("/%41%7e%5F%2a%20", "/A~_%2a%20"),
            ("/a%", "/a%"),
            ("/a%2", "/a%2"),
            ("/%%4120b", "/%25A20b"),
            ("/%2%41", "/%252A"),
            ("/%%30%30", "/%2500"),
            ("/%%41x", "/%Ax"),
            ("/%252F", "/%252F"),
            ("/{x}|^", "/%7Bx%7D%7C%5E"),
            ("/a?x=//b/..&y=%2F", "/a?x=//b/..&y=%2F"),
        ] {
            let normalized = normalize(input).unwrap();
            assert_eq!(normalized.path, expected, "{input}");
            assert!(!normalized.redirect, "{input}");
        }
    }

    #[test]
    fn escaped_slashes_redirect_to_normalized_path() {
        for (input, expected) in [
            ("/a%2fb?x=%2F", "/a/b?x=%2F"),
            ("/a%5Cb", "/a/b"),
            ("/a%2F..%2Fb", "/b"),
            ("/a/%2e%2e%2fb", "/b"),
        ] {
            let expected = NormalizedPath {
                path: expected.to_owned(),
                redirect: true,
            };
            assert_eq!(normalize(input), Ok(expected), "{input}");
        }
    }

    #[test]
    fn paths_invalid_for_envoy_are_rejected() {
        for invalid in ["", "*", "a", "/a#f", "/a%00", "/é", "/a b", "/?q#"] {
            assert!(normalize(invalid).is_err(), "{invalid}");
        }
    }
}
