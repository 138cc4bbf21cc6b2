//! Finds the differences between two versions of a table or list.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Returns, in order, the names whose values are not the same `Arc` in both tables, each with its
/// new value if it has one. Both inputs must be sorted by name and free of duplicates.
pub(crate) fn difference<'b, 'a, V: 'a + 'b>(
    before: impl IntoIterator<Item = (&'b Arc<str>, &'b Arc<V>)>,
    after: impl IntoIterator<Item = (&'a Arc<str>, &'a Arc<V>)>,
) -> Vec<(Arc<str>, Option<&'a Arc<V>>)> {
    let mut before = before.into_iter().peekable();
    let mut after = after.into_iter().peekable();
    let mut changes = Vec::new();
    loop {
        let order = match (before.peek(), after.peek()) {
            (None, None) => return changes,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            // Most names are the same field of an unchanged value, or share an allocation. The first
            // check reads no memory, and the second avoids comparing the strings.
            (Some((old, _)), Some((new, _)))
                if std::ptr::eq(*old, *new) || Arc::ptr_eq(old, new) =>
            {
                Ordering::Equal
            }
            (Some((old, _)), Some((new, _))) => old.cmp(new),
        };
        let old = before.next_if(|_| order.is_le());
        let new = after.next_if(|_| order.is_ge());
        let same = old
            .zip(new)
            .is_some_and(|((_, old), (_, new))| Arc::ptr_eq(old, new));
        if let Some((name, _)) = old.or(new)
            && !same
        {
            changes.push((name.clone(), new.map(|(_, value)| value)));
        }
    }
}

/// Returns the items that only `before` has, and the indexes of those that only `after` has. Both
/// lists must be free of duplicates.
pub(super) fn list_changes<T: Copy + Ord>(before: &[T], after: &[T]) -> (Vec<T>, Vec<usize>) {
    // Most changes affect one item, so only the part between the common ends needs a set.
    let is_same = |(old, new): &(&T, &T)| old == new;
    let start = before.iter().zip(after).take_while(is_same).count();
    let ends = before[start..]
        .iter()
        .rev()
        .zip(after[start..].iter().rev());
    let end = ends.take_while(is_same).count();
    let mut removed: BTreeSet<T> = before[start..before.len() - end].iter().copied().collect();
    let added = (start..after.len() - end)
        .filter(|index| !removed.remove(&after[*index]))
        .collect();
    (removed.into_iter().collect(), added)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use super::{difference, list_changes};

    fn table(pairs: &[(&str, &Arc<u8>)]) -> BTreeMap<Arc<str>, Arc<u8>> {
        pairs
            .iter()
            .map(|(name, value)| (Arc::from(*name), Arc::clone(value)))
            .collect()
    }

    #[test]
    fn list_changes_ignore_items_that_only_moved() {
        assert_eq!(list_changes(&[1, 2, 3], &[1, 4, 3]), (vec![2], vec![1]));
        assert_eq!(list_changes(&[1, 2, 3], &[3, 5, 1]), (vec![2], vec![1]));
        assert_eq!(list_changes(&[1, 2], &[1, 2, 3]), (vec![], vec![2]));
        assert_eq!(list_changes(&[1, 2], &[]), (vec![1, 2], vec![]));
    }

    #[test]
    fn diff_lists_added_changed_and_removed_names_only() {
        let [one, two] = [Arc::new(1), Arc::new(1)];
        let before = table(&[("b", &one), ("c", &one), ("d", &one)]);
        let after = table(&[("a", &one), ("b", &one), ("c", &two), ("e", &one)]);
        let found: Vec<_> = difference(&before, &after)
            .into_iter()
            .map(|(name, value)| (name.to_string(), value.is_some()))
            .collect();
        let expected = [("a", true), ("c", true), ("d", false), ("e", true)];
        assert_eq!(found, expected.map(|(name, new)| (name.to_owned(), new)));
        assert!(difference(&before, &before).is_empty());
    }
}
