//! What a virtual host refuses or removes because a backend could read it otherwise than Envoy does
//! (decision 052).

use std::collections::BTreeSet;

use serde::Serialize;

use crate::is_default;

/// The guards of one virtual host. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Guards {
    /// The paths that get 400 before any route or policy.
    #[serde(skip_serializing_if = "is_default")]
    pub paths: Option<PathGuard>,
    /// The other ways to write the characters of protected paths, such as `%40` for `@` or `%c3` for `%C3`.
    /// A segment that has one is not plain.
    #[serde(skip_serializing_if = "is_default")]
    pub spellings: BTreeSet<String>,
    /// Whether each route removes the headers of [`of_rule`](super::header_alias::of_rule).
    #[serde(skip_serializing_if = "is_default")]
    pub removes_aliases: bool,
    /// The aliases of the headers that select routes. No backend gets them.
    #[serde(skip_serializing_if = "is_default")]
    pub removed_headers: BTreeSet<String>,
}

/// The segments of a normalized path that must be plain: without `%2F`, `%5C`, `%3B` and `;`, and not empty
/// unless last. Each guard also refuses a `..` that escaped slashes hide, in any segment.
///
/// A greater guard refuses all that a lesser one does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum PathGuard {
    /// This many, from the start.
    FirstSegments(u8),
    /// All of them.
    AllSegments,
}

impl PathGuard {
    /// The name of the route in Envoy.
    pub const ROUTE: &str = "ambiguous-path";
    /// The status of a refusal.
    pub const STATUS: u16 = 400;
    /// The body of a refusal.
    pub const REASON: &str = "the path is ambiguous: a backend could read its escapes, // or ; as the path of another route (ClientTrafficPolicy, ambiguousPaths)";
}

impl Guards {
    /// Returns whether a normalized path is refused. It must have no query.
    pub fn refuses(&self, path: &str) -> bool {
        let count = match self.paths {
            None => return false,
            Some(PathGuard::FirstSegments(count)) => usize::from(count),
            Some(PathGuard::AllSegments) => usize::MAX,
        };
        for (index, segment) in path.split_terminator('/').skip(1).enumerate() {
            let decoded = segment
                .to_ascii_lowercase()
                .replace("%2f", "/")
                .replace("%5c", "/")
                .replace("%3b", ";");
            let hides_parent = decoded
                .split('/')
                .any(|part| part == ".." || part.starts_with("..;"));
            let is_ambiguous = segment.is_empty()
                || decoded.contains(['/', ';'])
                || self
                    .spellings
                    .iter()
                    .any(|text| segment.contains(text.as_str()));
            if hides_parent || is_ambiguous && index < count {
                return true;
            }
        }
        false
    }

    /// Returns the RE2 expression for the paths that are [refused](Self::refuses), if any are.
    pub fn pattern(&self) -> Option<String> {
        const HIDDEN_PARENT: &str = r"(?is).*(?:/|%2f|%5c)\.\.(?:(?:/|%2f|%5c|%3b|;).*)?";
        let skipped = match self.paths? {
            PathGuard::FirstSegments(0) => return Some(HIDDEN_PARENT.to_owned()),
            PathGuard::FirstSegments(count) => format!("{{0,{}}}", count - 1),
            PathGuard::AllSegments => "*".to_owned(),
        };
        let mut ambiguous = "%2f|%5c|%3b|;".to_owned();
        for text in &self.spellings {
            ambiguous.push_str(&format!("|(?-i:{})", regex_syntax::escape(text)));
        }
        Some(format!(
            "{HIDDEN_PARENT}|(?:/[^/]*){skipped}/(?:/|[^/]*(?:{ambiguous})).*"
        ))
    }
}
