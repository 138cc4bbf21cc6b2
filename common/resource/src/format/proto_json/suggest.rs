//! "Did you mean" suggestions for mistyped names.

/// Returns the candidate closest to `name`, if the edit distance is at most 1 or at most a third of
/// the candidate's length. Ignores ASCII case, underscores and hyphens, and compares only the first
/// 64 remaining characters.
pub(crate) fn nearest<'a>(
    name: &str,
    candidates: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let normalized = normalize(name);
    candidates
        .into_iter()
        .map(|candidate| (edit_distance(&normalized, &normalize(candidate)), candidate))
        .min_by_key(|(distance, _)| *distance)
        .filter(|(distance, candidate)| *distance <= (candidate.chars().count() / 3).max(1))
        .map(|(_, candidate)| candidate)
}

fn normalize(name: &str) -> Vec<char> {
    // Truncate to bound the cost of the edit distance, because the input can be arbitrarily long.
    name.chars()
        .filter(|c| *c != '_' && *c != '-')
        .take(64)
        .map(|c| c.to_ascii_lowercase())
        .collect()
}

/// Returns the edit distance (insertions, deletions, substitutions and adjacent transpositions).
fn edit_distance(a: &[char], b: &[char]) -> usize {
    let mut rows: [Vec<usize>; 3] = [Vec::new(), Vec::new(), (0..=b.len()).collect()];
    let cell = |row: &[usize], column: usize| row.get(column).copied().unwrap_or(usize::MAX / 2);
    let mut previous_a = None;
    for (i, char_a) in a.iter().enumerate() {
        rows.rotate_left(1);
        let [oldest, above, row] = &mut rows;
        row.clear();
        row.push(i + 1);
        let mut previous_b = None;
        for (j, char_b) in b.iter().enumerate() {
            let mut best = (cell(above, j) + usize::from(char_a != char_b))
                .min(cell(above, j + 1) + 1)
                .min(cell(row, j) + 1);
            if j > 0 && previous_a == Some(char_b) && previous_b == Some(char_a) {
                best = best.min(cell(oldest, j - 1) + 1);
            }
            row.push(best);
            previous_b = Some(char_b);
        }
        previous_a = Some(char_a);
    }
    cell(&rows[2], b.len())
}
