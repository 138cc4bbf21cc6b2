//! Reduces a sequence of disk writes to its net effect.

use std::collections::BTreeMap;
use std::io;

use crate::disk::codec;
use crate::disk::frame::invalid_data;
use crate::disk::{DiskWrite, Slot};

/// Coalesces `changes` for sled and appends the number of the last frame that they came from. The
/// frame number comes last, so an interrupted flush is replayed in full with the same result.
pub(super) fn flush_batch(changes: &[DiskWrite], last_frame: u64) -> io::Result<Vec<DiskWrite>> {
    let mut changes = coalesce(changes);
    let value = codec::encode(&last_frame).map_err(|error| invalid_data(error.to_string()))?;
    changes.push(DiskWrite::Set {
        slot: Slot::Frame,
        value,
    });
    Ok(changes)
}

/// Returns the net effect of `changes`. The result is idempotent: it gives the same log whether or
/// not the changes were already applied.
pub(super) fn coalesce(changes: &[DiskWrite]) -> Vec<DiskWrite> {
    let mut truncate = None::<u64>;
    let mut purged = None::<u64>;
    let mut records = BTreeMap::new();
    let mut slots = BTreeMap::new();
    for change in changes {
        match change {
            DiskWrite::Append { index, record } => drop(records.insert(*index, record)),
            DiskWrite::Truncate { from } => {
                truncate = Some(truncate.map_or(*from, |truncate| truncate.min(*from)));
                drop(records.split_off(from));
            }
            DiskWrite::Purge { to } => {
                purged = purged.max(Some(*to));
                records = records.split_off(&to.saturating_add(1));
            }
            DiskWrite::Set { slot, value } => drop(slots.insert(*slot, value)),
        }
    }
    let truncate = truncate.map(|from| DiskWrite::Truncate { from });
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
    // Slots go first, so that the stored purge position is never behind the purge itself.
    let prefix = slots.chain(truncate).chain(purged);
    prefix.chain(records).collect()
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

    /// Applies changes to a model log in order.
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
        fn coalesced_changes_have_same_effect(
            before in vec(change(), 0..12),
            changes in vec(change(), 0..12),
        ) {
            let mut expected = Log::default();
            apply(&mut expected, &before);
            let mut actual = expected.clone();
            apply(&mut expected, &changes);
            apply(&mut actual, &coalesce(&changes));
            prop_assert_eq!(&actual, &expected);
        }
    }
}
