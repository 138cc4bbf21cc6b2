//! "Did you mean" suggestions for mistyped names.

/// Returns the closest candidate whose edit distance is at most a third of its length. Ignores case
/// and underscores.
pub(crate) fn nearest<'a>(
    word: &str,
    candidates: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let folded = fold(word);
    candidates
        .into_iter()
        .map(|candidate| (distance(&folded, &fold(candidate)), candidate))
        .min_by_key(|(distance, _)| *distance)
        .filter(|(distance, candidate)| *distance <= (candidate.chars().count() / 3).max(1))
        .map(|(_, candidate)| candidate)
}

fn fold(word: &str) -> Vec<char> {
    // Longer words are not typos, and the limit bounds the work.
    word.chars()
        .filter(|c| *c != '_' && *c != '-')
        .take(64)
        .map(|c| c.to_ascii_lowercase())
        .collect()
}

/// Returns the edit distance (insertions, deletions, substitutions and adjacent transpositions).
fn distance(a: &[char], b: &[char]) -> usize {
    let mut rows: [Vec<usize>; 3] = [Vec::new(), Vec::new(), (0..=b.len()).collect()];
    let cell = |row: &[usize], column: usize| row.get(column).copied().unwrap_or(usize::MAX / 2);
    let mut before_a = None;
    for (i, ca) in a.iter().enumerate() {
        rows.rotate_left(1);
        let [oldest, above, row] = &mut rows;
        row.clear();
        row.push(i + 1);
        let mut before_b = None;
        for (j, cb) in b.iter().enumerate() {
            let mut best = (cell(above, j) + usize::from(ca != cb))
                .min(cell(above, j + 1) + 1)
                .min(cell(row, j) + 1);
            if j > 0 && before_a == Some(cb) && before_b == Some(ca) {
                best = best.min(cell(oldest, j - 1) + 1);
            }
            row.push(best);
            before_b = Some(cb);
        }
        before_a = Some(ca);
    }
    cell(&rows[2], b.len())
}
