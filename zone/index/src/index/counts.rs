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
