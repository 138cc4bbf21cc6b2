//! Finds the text that starts every `:path` that a route can match.

use torii_proto::envoy::config::route::v3::RouteMatch;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;

/// Maximum length of a key in bytes, which bounds the depth of the tree.
const MAX_KEY_BYTES: usize = 256;

/// A necessary condition on the `:path` header, which includes the query, for a route to match.
#[derive(Clone, Debug)]
pub(crate) struct PathKey {
    /// The start of the header, in ASCII. Empty if the route may match any request.
    pub(super) text: String,
    /// The bytes that can follow `text`, or `None` for any.
    followers: Option<&'static [u8]>,
}

impl PathKey {
    /// Returns the key of a route's match.
    pub(crate) fn new(matcher: &RouteMatch) -> Self {
        let ignores_case = matcher.case_sensitive.is_some_and(|flag| !flag.value);
        let (text, followers): (&str, Option<&[u8]>) = match &matcher.path_specifier {
            _ if ignores_case => ("", None),
            Some(PathSpecifier::Path(path)) => (path, Some(b"?#")),
            Some(PathSpecifier::PathSeparatedPrefix(prefix)) => (prefix, Some(b"/?#")),
            Some(PathSpecifier::Prefix(prefix)) => (prefix, None),
            Some(PathSpecifier::SafeRegex(regex)) => (literal_prefix(&regex.regex), None),
            _ => ("", None),
        };
        // Keys are cut at any byte, and each part must be valid UTF-8.
        let usable = text.bytes().take(MAX_KEY_BYTES).take_while(u8::is_ascii);
        let length = usable.count();
        Self {
            text: text[..length].to_owned(),
            followers: if length == text.len() {
                followers
            } else {
                None
            },
        }
    }

    /// Returns whether the route can match a path that continues with `byte` after the key.
    pub(super) fn allows_next(&self, byte: u8) -> bool {
        self.followers.is_none_or(|bytes| bytes.contains(&byte))
    }
}

/// Returns text that starts every full match of an RE2 pattern. It may be shorter than possible.
fn literal_prefix(pattern: &str) -> &str {
    if pattern.contains('|') {
        return "";
    }
    let pattern = pattern.strip_prefix('^').unwrap_or(pattern);
    match pattern.find(|c: char| !c.is_ascii_alphanumeric() && !"/_-".contains(c)) {
        // A repetition can make the last literal optional.
        Some(end) => &pattern[..end.saturating_sub(1)],
        None => pattern,
    }
}
