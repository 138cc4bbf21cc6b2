//! Reference counts by key.

use std::collections::BTreeMap;

/// Counts, or changes of counts. Contains no zeros.
pub(super) type Counts<K> = BTreeMap<K, i64>;

/// Adds `change` to the count of `key`.
pub(super) fn add<K: Clone + Ord>(counts: &mut Counts<K>, key: &K, change: i64) {
    match counts.get_mut(key) {
        Some(count) if *count + change != 0 => *count += change,
        Some(_) => {
            counts.remove(key);
        }
        None => counts.extend((change != 0).then(|| (key.clone(), change))),
    }
}

/// Adds `change` to the count of `inner` under `outer`, and leaves no empty value.
pub(super) fn add_nested<A: Clone + Ord, B: Clone + Ord>(
    all: &mut BTreeMap<A, Counts<B>>,
    outer: &A,
    inner: &B,
    change: i64,
) {
    let counts = match all.get_mut(outer) {
        Some(counts) => counts,
        None => all.entry(outer.clone()).or_default(),
    };
    add(counts, inner, change);
    if counts.is_empty() {
        all.remove(outer);
    }
}
