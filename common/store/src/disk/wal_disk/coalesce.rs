//! PURE: what is left to say of some changes when all of them have been made.

use std::collections::BTreeMap;
use std::io;

use crate::disk::codec;
use crate::disk::frame::invalid;
use crate::disk::{DiskWrite, Slot};

/// Reduces changes for sled to what remains of them, and adds the number of the last frame that they were in. That comes last:
/// after an interruption all come again, and lead to the same.
pub(super) fn up_to(changes: &[DiskWrite], last: u64) -> io::Result<Vec<DiskWrite>> {
    let mut changes = remains(changes);
    let value = codec::encode(&last).map_err(|error| invalid(error.to_string()))?;
    changes.push(DiskWrite::Set {
        slot: Slot::Frame,
        value,
    });
    Ok(changes)
}

/// Reduces changes to what they come to: the same for a log that has none of them, and for one that has them already.
pub(super) fn remains(changes: &[DiskWrite]) -> Vec<DiskWrite> {
    let (mut cut, mut purged) = (None::<u64>, None::<u64>);
    let (mut records, mut slots) = (BTreeMap::new(), BTreeMap::new());
    for change in changes {
        match change {
            DiskWrite::Append { index, record } => drop(records.insert(*index, record)),
            DiskWrite::Truncate { from } => {
                cut = Some(cut.map_or(*from, |cut| cut.min(*from)));
                drop(records.split_off(from));
            }
            DiskWrite::Purge { to } => {
                purged = purged.max(Some(*to));
                records = records.split_off(&to.saturating_add(1));
            }
            DiskWrite::Set { slot, value } => drop(slots.insert(*slot, value)),
        }
    }
    let cut = cut.map(|from| DiskWrite::Truncate { from });
    let purged = purged.map(|to| DiskWrite::Purge { to });
    let records = records
        .into_iter()
        .map(|(index, record)| DiskWrite::Append {
            index,
            record: record.clone(),
        });
    let slots = slots.into_iter().map(|(slot, value)| DiskWrite::Set {
        slot,
        value: value.clone(),
    });
    // How far a log was purged must never be older than the purge.
    let gone = slots.chain(cut).chain(purged);
    gone.chain(records).collect()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn change() -> impl Strategy<Value = DiskWrite> {
        prop_oneof![
            3 => (0..12_u64, any::<u8>()).prop_map(|(index, content)| {
                let record = vec![content].into();
                DiskWrite::Append { index, record }
            }),
            1 => (0..12_u64).prop_map(|from| DiskWrite::Truncate { from }),
            1 => (0..12_u64).prop_map(|to| DiskWrite::Purge { to }),
            1 => any::<u8>().prop_map(|value| {
                let (slot, value) = (Slot::Vote, vec![value]);
                DiskWrite::Set { slot, value }
            }),
        ]
    }

    type Log = (BTreeMap<u64, Bytes>, Option<Vec<u8>>);

    /// Applies changes to a log, one by one.
    fn apply(log: &mut Log, changes: &[DiskWrite]) {
        for change in changes {
            match change.clone() {
                DiskWrite::Append { index, record } => drop(log.0.insert(index, record)),
                DiskWrite::Truncate { from } => log.0.retain(|index, _| *index < from),
                DiskWrite::Purge { to } => log.0.retain(|index, _| *index > to),
                DiskWrite::Set { value, .. } => log.1 = Some(value),
            }
        }
    }

    proptest! {
        #[test]
        fn what_remains_of_changes_comes_to_the_same(
            before in vec(change(), 0..12),
            changes in vec(change(), 0..12),
        ) {
            let mut expected = Log::default();
            apply(&mut expected, &before);
            let mut found = expected.clone();
            apply(&mut expected, &changes);
            apply(&mut found, &remains(&changes));
            prop_assert_eq!(&found, &expected);
        }
    }
}
