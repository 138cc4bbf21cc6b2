//! Finds the matches whose paths are near a path, without comparing all of them.

use torii_ir::PathMatch;
use torii_protection::overlap::common_segments;

/// The positions of some paths, sorted by the segments with which each starts. Letter case is ignored.
pub(super) struct PathIndex(Vec<(String, usize)>);

impl PathIndex {
    pub(super) fn new<'a>(paths: impl Iterator<Item = &'a PathMatch>) -> Self {
        let mut entries: Vec<_> = paths.map(key).zip(0..).collect();
        entries.sort_unstable();
        Self(entries)
    }

    /// Returns the paths that start with the same segments as `path`, then those that lack its last
    /// segment, and so on.
    pub(super) fn above(&self, path: &PathMatch) -> Vec<impl Iterator<Item = usize> + use<'_>> {
        let key = key(path);
        let mut levels = Vec::new();
        for (slash, _) in key.rmatch_indices('/') {
            let start = &key[..=slash];
            let first = self.0.partition_point(|(other, _)| other.as_str() < start);
            let end = self.0.partition_point(|(other, _)| other.as_str() <= start);
            levels.push(self.0[first..end].iter().map(|(_, position)| *position));
        }
        levels
    }

    /// Returns the paths that start with the segments of `path` and have more. An exact path has none.
    pub(super) fn below(&self, path: &PathMatch) -> impl Iterator<Item = usize> + use<'_> {
        let key = key(path);
        let first = match path {
            PathMatch::Exact(_) => self.0.len(),
            _ => self.0.partition_point(|(other, _)| *other <= key),
        };
        let entries = self.0[first..].iter();
        entries
            .take_while(move |(other, _)| other.starts_with(&key))
            .map(|(_, position)| *position)
    }
}

/// Returns the segments with which all matching paths start, in lowercase and with a `/` after each.
pub(super) fn key(path: &PathMatch) -> String {
    let mut key = common_segments(path);
    key.make_ascii_lowercase();
    key
}
