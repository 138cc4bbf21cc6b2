//! Maps field paths to source lines for error messages.

use std::fmt;

use super::node::DocumentNode;

/// Maximum number of keys searched in one map.
const MAX_KEYS: usize = 10_000;

/// The keys of a document, with their line numbers.
#[derive(Clone)]
pub(crate) struct KeyLines(pub(crate) DocumentNode);

impl fmt::Debug for KeyLines {
    /// Omits the values, which may be secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyLines").finish_non_exhaustive()
    }
}

impl DocumentNode {
    /// Returns the line of a field or of its closest existing ancestor, or 0 if unknown.
    pub(crate) fn line_for_field(&self, field: &str) -> u32 {
        // Violation paths are relative to the spec or the metadata, which are nested one level
        // deeper in a Kubernetes object.
        let nested = ["spec", "metadata"].map(|key| self.get(key));
        let mut starts = [Some(self)].into_iter().chain(nested).flatten();
        starts
            .find_map(|start| start.find_line(field))
            .unwrap_or_else(|| self.first_line())
    }

    /// Returns the line of the first key, or 0 if there is none or its line is unknown.
    pub(crate) fn first_line(&self) -> u32 {
        match self {
            Self::Map(entries) => entries.first().map_or(0, |(key, _)| key.line),
            Self::List(items) => items.first().map_or(0, Self::first_line),
            _ => 0,
        }
    }

    /// Returns `None` if not even the first path segment exists.
    fn find_line(&self, field: &str) -> Option<u32> {
        let mut node = self;
        let mut rest = field;
        let mut line = None;
        while !rest.is_empty() {
            let step = match node {
                Self::Map(entries) => entries.iter().take(MAX_KEYS).find_map(|(key, value)| {
                    strip_key(rest, key).map(|rest| (Some(key.line), value, rest))
                }),
                Self::List(items) => split_index(rest).and_then(|(index, rest)| {
                    let item = items.get(index)?;
                    let item_line = Some(item.first_line()).filter(|line| *line > 0);
                    Some((item_line.or(line), item, rest))
                }),
                _ => None,
            };
            let Some(next) = step else { break };
            (line, node, rest) = next;
        }
        line
    }
}

/// Strips a leading `key` or `["key"]` segment. Returns `None` if the path starts with another key.
fn strip_key<'a>(path: &'a str, key: &str) -> Option<&'a str> {
    if path.starts_with("[\"") {
        return path.strip_prefix(&format!("[{key:?}]")).map(strip_dot);
    }
    let end = path.find(['.', '[']).unwrap_or(path.len());
    let (name, rest) = path.split_at(end);
    normalize_name(name)
        .eq(normalize_name(key))
        .then(|| strip_dot(rest))
}

/// Normalizes a field name so that its snake case and camel case spellings compare equal.
fn normalize_name(name: &str) -> impl Iterator<Item = u8> {
    let letters = name.bytes().filter(|byte| *byte != b'_');
    letters.map(|byte| byte.to_ascii_lowercase())
}

/// Splits `[7].rest` into the index and the rest.
fn split_index(path: &str) -> Option<(usize, &str)> {
    let (index, rest) = path.strip_prefix('[')?.split_once(']')?;
    Some((index.parse().ok()?, strip_dot(rest)))
}

fn strip_dot(rest: &str) -> &str {
    rest.strip_prefix('.').unwrap_or(rest)
}

#[cfg(test)]
mod tests {
    use crate::format::{ParsedDocument, ReadOptions, parse_documents};

    #[test]
    fn field_or_closest_ancestor_is_located_in_both_formats() {
        let text = "\
type: MeshGateway
name: a
conf:
  listeners:
  - port: 1
    tags:
      kuma.io/x: y
  - protocol: HTTP
---
apiVersion: v1
kind: List
items:
- apiVersion: kuma.io/v1alpha1
  kind: MeshGateway
  metadata:
    name: b
    labels: {a: b}
  spec:
    conf:
      listeners: []
";
        let options = ReadOptions {
            lines: true,
            ..ReadOptions::default()
        };
        let entries = parse_documents(text, "x", &options).unwrap();
        let found = |number: usize, field: &str| match &entries[number] {
            ParsedDocument::Resource(document) => document.location_of(field).line,
            other => panic!("{other:?}"),
        };
        assert_eq!(found(0, "conf.listeners[0].tags[\"kuma.io/x\"]"), 7);
        assert_eq!(found(0, "conf.listeners[1].port"), 8);
        assert_eq!(found(0, "selectors"), 1);
        assert_eq!(found(1, "spec.conf.listeners"), 20);
        assert_eq!(found(1, "conf.listeners[0].port"), 20);
        assert_eq!(found(1, "labels[\"a\"]"), 17);
    }
}
