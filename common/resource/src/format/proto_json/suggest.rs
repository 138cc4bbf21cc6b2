//! "Did you mean" suggestions for mistyped names.

use strsim::osa_distance;

/// Returns the candidate closest to `name`, if the edit distance is at most 1 or at most a third of
/// the candidate's length. Ignores ASCII case, underscores and hyphens, and compares only the first
/// 64 remaining characters.
pub fn nearest<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let normalized = normalize(name);
    candidates
        .into_iter()
        .map(|candidate| (osa_distance(&normalized, &normalize(candidate)), candidate))
        .min_by_key(|(distance, _)| *distance)
        .filter(|(distance, candidate)| *distance <= (candidate.chars().count() / 3).max(1))
        .map(|(_, candidate)| candidate)
}

fn normalize(name: &str) -> String {
    // Truncate to bound the cost of the edit distance, because the input can be arbitrarily long.
    name.chars()
        .filter(|c| *c != '_' && *c != '-')
        .take(64)
        .map(|c| c.to_ascii_lowercase())
        .collect()
}
