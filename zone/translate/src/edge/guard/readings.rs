//! Writes the expressions for the other ways in which backends read a path.

use std::collections::{BTreeMap, BTreeSet};

use regex_syntax::escape;
use torii_ir::PathMatch;
use torii_ir::edge::PathGuard;
use torii_protection::overlap::common_segments;
use torii_resource::re2;

/// Deeper segments of a protected path are not compared. Each adds about 35 instructions to an expression.
pub(super) const MAX_SEGMENTS: usize = 16;
/// An expression is divided at this size, far below what RE2 can compile.
const MAX_PATTERN_BYTES: usize = 8 * 1024;

/// What backends read as one slash: any number of them, escaped or not, each after `.` or parameters.
const SEPARATOR: &str = r"(?:\.?(?:(?:;|%3[bB])[^/]*)?(?:/|%2[fF]|%5[cC]))+";
const PARAMETERS: &str = r"(?:(?:;|%3[bB])[^/]*)?";
const ANYTHING_BELOW: &str = r"(?:(?:/|;|%2[fF]|%3[bB]|%5[cC]).*)?";
/// A `..` that Envoy's normalization has not seen.
const HIDDEN_PARENT: &str = r"(?is).*(?:/|%2f|%5c)\.\.(?:(?:/|%2f|%5c|%3b|;).*)?";
/// Any segments, of which one is empty or has parameters or an escaped slash.
const AMBIGUOUS_SEGMENTS: &str = r"(?:/[^/]*)*/(?:/|[^/]*(?:;|%2[fF]|%3[bB]|%5[cC])).*";
/// The characters that Envoy neither escapes nor unescapes, while nearly all backends decode them.
const KEPT_CHARACTERS: &[u8] = b"!$&'()*+,:;=@[]";

/// The paths of one host that must be written as their routes have them.
#[derive(Default)]
pub(super) struct ProtectedPaths {
    /// No path of a group is below another, so a request that has one of them as written passes.
    groups: BTreeMap<Group, BTreeSet<String>>,
    /// The prefixes below which no segment may be ambiguous.
    subtrees: BTreeSet<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    segments: usize,
    is_exact: bool,
    is_strict: bool,
}

impl ProtectedPaths {
    /// Refuses the other readings of a match. `is_strict` adds letter case, and a slash after an exact path.
    pub(super) fn add(&mut self, path: &PathMatch, is_strict: bool) {
        let start = literal_segments(path);
        if !start.is_empty() {
            let group = Group {
                segments: start.matches('/').count(),
                is_exact: matches!(path, PathMatch::Exact(whole) if *whole == start),
                is_strict,
            };
            self.groups.entry(group).or_default().insert(start);
        }
    }

    /// Refuses each path with an ambiguous segment after those that a match starts with.
    pub(super) fn add_subtree(&mut self, path: &PathMatch) {
        self.subtrees.insert(literal_segments(path));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty() && self.subtrees.is_empty()
    }

    /// Returns the guards. The first refuses a hidden `..` in any path.
    pub(super) fn into_guards(mut self) -> Vec<PathGuard> {
        let mut guards = vec![PathGuard {
            pattern: HIDDEN_PARENT.to_owned(),
            except: None,
        }];
        if self.subtrees.contains("") {
            self.subtrees.retain(String::is_empty);
        }
        for (_, written) in alternatives(&self.subtrees, escape) {
            guards.push(PathGuard {
                pattern: format!("(?:{written}){AMBIGUOUS_SEGMENTS}"),
                except: None,
            });
        }
        for (group, paths) in &self.groups {
            let flags = if group.is_strict { "(?i)" } else { "" };
            let (end, written_end) = match (group.is_exact, group.is_strict) {
                (true, true) => (format!("{PARAMETERS}(?:{SEPARATOR})?"), r"(?:\?.*)?"),
                (true, false) => (PARAMETERS.to_owned(), r"(?:\?.*)?"),
                (false, _) => (ANYTHING_BELOW.to_owned(), "(?:[/?].*)?"),
            };
            let after_first_slash = |path: &str| readings(path.strip_prefix('/').unwrap_or(path));
            for (read, written) in alternatives(paths, after_first_slash) {
                guards.push(PathGuard {
                    pattern: format!("{flags}{SEPARATOR}(?:{read}){end}"),
                    except: Some(format!("(?:{written}){written_end}")),
                });
            }
        }
        guards
    }
}

/// Returns an expression for the paths of one match in any letter case, also with a slash after them. It includes
/// the paths as they are written. Returns `None` if the match has all paths.
pub(super) fn in_any_case(path: &PathMatch) -> Option<String> {
    let (text, end) = match path {
        PathMatch::Regex(pattern) => {
            // Without its assertions, an expression that cannot be rewritten matches at least the same paths.
            let with_slash = re2::path_in_any_case(pattern, "/?").or_else(|| {
                re2::path_in_any_case(&re2::simplify(pattern, re2::Counts::Keep)?, "/?")
            });
            return Some(with_slash.unwrap_or_else(|| format!("(?i){pattern}")));
        }
        PathMatch::Exact(text) => (text, format!("{PARAMETERS}(?:{SEPARATOR})?")),
        PathMatch::Prefix(text) => (text, ANYTHING_BELOW.to_owned()),
    };
    let start = literal_segments(path);
    let rest = escape(text.strip_prefix(&start)?);
    let start = readings(&start);
    (!start.is_empty()).then(|| format!("(?i){start}{rest}{end}"))
}

/// Returns an expression for the paths of one match that [`ProtectedPaths::add_subtree`] refuses.
pub(super) fn subtree(path: &PathMatch) -> String {
    format!("{}{AMBIGUOUS_SEGMENTS}", escape(&literal_segments(path)))
}

/// Returns up to [`MAX_SEGMENTS`] of the segments with which all paths of a match start.
fn literal_segments(path: &PathMatch) -> String {
    let mut start = common_segments(path);
    let last_slash = start.match_indices('/').take(MAX_SEGMENTS + 1).last();
    start.truncate(last_slash.map_or(0, |(position, _)| position));
    start
}

/// Joins the paths with `|`, once as `convert` has them and once as they are written. Returns several
/// such pairs if one would be too long.
fn alternatives(paths: &BTreeSet<String>, convert: fn(&str) -> String) -> Vec<(String, String)> {
    // Paths that differ only in case must be in one pair, or each would refuse the other.
    let mut by_lowercase: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for path in paths {
        let entry = by_lowercase.entry(path.to_ascii_lowercase());
        entry.or_default().push(path);
    }
    let mut parts: Vec<(Vec<String>, Vec<String>)> = Vec::new();
    let mut bytes = MAX_PATTERN_BYTES;
    for alike in by_lowercase.values() {
        if bytes >= MAX_PATTERN_BYTES {
            parts.push(Default::default());
            bytes = 0;
        }
        let last = parts.len() - 1;
        for path in alike {
            let converted = convert(path);
            bytes += converted.len();
            parts[last].0.push(converted);
            parts[last].1.push(escape(path));
        }
    }
    parts
        .into_iter()
        .map(|(converted, written)| (converted.join("|"), written.join("|")))
        .collect()
}

/// Returns an expression for all texts that a backend may read as `path`.
fn readings(path: &str) -> String {
    let mut pattern = String::new();
    let mut rest = path;
    while let Some(first) = rest.chars().next() {
        let digits = rest.get(1..3).filter(|_| first == '%');
        let decoded = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        let (written, after) = rest.split_at(if decoded.is_some() {
            3
        } else {
            first.len_utf8()
        });
        match decoded.or_else(|| u8::try_from(first).ok()) {
            Some(b'/') if decoded.is_none() => pattern.push_str(SEPARATOR),
            Some(b'/') => pattern.push_str("(?:/|%2[fF])"),
            Some(byte) if KEPT_CHARACTERS.contains(&byte) => {
                let plain = escape(&char::from(byte).to_string());
                pattern += &format!("(?:{plain}|(?i:%{byte:02x}))");
            }
            _ if decoded.is_some() => pattern += &format!("(?i:{written})"),
            _ => pattern += &escape(written),
        }
        rest = after;
    }
    pattern
}
