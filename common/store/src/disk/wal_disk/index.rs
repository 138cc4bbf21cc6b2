//! Index of the net effect of WAL frames, for reading a log that is split between the WAL and the
//! database.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;

use crate::disk::DiskWrite;
use crate::disk::frame::invalid_data;
use crate::disk::wal::FrameLocation;

/// Where a record is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordLocation {
    /// In this frame.
    Frame(FrameLocation),
    /// In the database, if it exists.
    Database,
    /// Purged or truncated. Any copy in the database is stale.
    Deleted,
}

/// Index of the frames that have not been flushed to the database.
#[derive(Debug, Default)]
pub(super) struct WalIndex {
    /// Newest frame of each record, and the record's length in bytes.
    records: BTreeMap<u64, (FrameLocation, usize)>,
    /// Records up to and including this index are permanently deleted.
    purged: Option<u64>,
    /// Truncations, as (frame number, first removed index).
    truncations: Vec<(u64, u64)>,
}

impl WalIndex {
    /// Adds the changes of the next frame.
    pub(super) fn add_frame(&mut self, location: FrameLocation, changes: &[DiskWrite]) {
        for change in changes {
            match change {
                DiskWrite::Append { index, record } => {
                    self.records.insert(*index, (location, record.len()));
                }
                DiskWrite::Truncate { from } => {
                    self.records.split_off(from);
                    self.truncations.push((location.number, *from));
                }
                DiskWrite::Purge { to } => {
                    self.purged = self.purged.max(Some(*to));
                    self.records = self.records.split_off(&to.saturating_add(1));
                }
                DiskWrite::Set { .. } => {}
            }
        }
    }

    /// Returns the highest purged index.
    pub(super) fn purged(&self) -> Option<u64> {
        self.purged
    }

    pub(super) fn find(&self, index: u64) -> RecordLocation {
        if let Some((location, _)) = self.records.get(&index) {
            return RecordLocation::Frame(*location);
        }
        let truncated = self.truncations.iter().any(|(_, from)| *from <= index);
        if truncated || self.purged >= Some(index) {
            RecordLocation::Deleted
        } else {
            RecordLocation::Database
        }
    }

    /// Returns whether a change in frame `number` has not been superseded by a later one.
    pub(super) fn is_live(&self, number: u64, change: &DiskWrite) -> bool {
        let DiskWrite::Append { index, .. } = change else {
            return true;
        };
        let newest = self.records.get(index);
        newest.is_some_and(|(location, _)| location.number == number)
    }

    /// Returns the size of the records in `segment` that would have to be flushed.
    pub(super) fn live_bytes(&self, segment: usize) -> usize {
        let records = self
            .records
            .values()
            .filter(|(location, _)| location.segment() == segment);
        records.map(|(_, length)| length).sum()
    }

    /// Records that all frames up to and including `number` have been flushed.
    pub(super) fn mark_flushed(&mut self, number: u64) {
        self.records
            .retain(|_, (location, _)| location.number > number);
        self.truncations.retain(|(frame, _)| *frame > number);
    }

    /// Returns the index range of the whole log, given the range in the database.
    ///
    /// # Errors
    /// Returns `InvalidData` if the log has a gap.
    pub(super) fn indexes(
        &self,
        database: Option<RangeInclusive<u64>>,
    ) -> io::Result<Option<RangeInclusive<u64>>> {
        let first = self.purged.map_or(0, |to| to.saturating_add(1));
        let truncated_from = self.truncations.iter().map(|(_, from)| *from).min();
        let remaining = database.and_then(|range| {
            let last = match truncated_from {
                Some(from) => from.checked_sub(1)?.min(*range.end()),
                None => *range.end(),
            };
            let remaining = first.max(*range.start())..=last;
            (!remaining.is_empty()).then_some(remaining)
        });
        let (Some((&start, _)), Some((&end, _))) = (
            self.records.first_key_value(),
            self.records.last_key_value(),
        ) else {
            return Ok(remaining);
        };
        let contiguous = (end - start) as usize + 1 == self.records.len();
        match remaining {
            None if contiguous => Ok(Some(start..=end)),
            Some(remaining)
                if contiguous && start <= remaining.end() + 1 && *remaining.start() <= end + 1 =>
            {
                Ok(Some(
                    start.min(*remaining.start())..=end.max(*remaining.end()),
                ))
            }
            remaining => Err(invalid_data(format!(
                "records are missing between {remaining:?} in the database and {start}..={end} in the WAL"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::disk::wal_disk::coalesce::coalesce;

    /// A write to the log, or a flush of one frame.
    #[derive(Clone, Debug)]
    enum Event {
        Append(u64),
        /// Truncates this many records, then appends one.
        Replace(u64),
        /// Purges up to this many records.
        Purge(u64),
        /// Flushes the oldest frame to the database.
        Take,
    }

    fn event() -> impl Strategy<Value = Event> {
        prop_oneof![
            4 => (1..4_u64).prop_map(Event::Append),
            1 => (1..4_u64).prop_map(Event::Replace),
            1 => (1..9_u64).prop_map(Event::Purge),
            3 => Just(Event::Take),
        ]
    }

    fn append(index: u64) -> DiskWrite {
        let record = index.to_le_bytes().to_vec().into();
        DiskWrite::Append { index, record }
    }

    /// Returns the changes for an event and the resulting log range.
    fn changes(
        event: &Event,
        log: &std::ops::Range<u64>,
    ) -> (Vec<DiskWrite>, std::ops::Range<u64>) {
        match event {
            Event::Append(count) => {
                let end = log.end + count;
                ((log.end..end).map(append).collect(), log.start..end)
            }
            Event::Replace(count) => {
                let from = log.end.saturating_sub(*count).max(log.start);
                (
                    vec![DiskWrite::Truncate { from }, append(from)],
                    log.start..from + 1,
                )
            }
            Event::Purge(count) => {
                let start = (log.start + count).min(log.end);
                (vec![DiskWrite::Purge { to: start - 1 }], start..log.end)
            }
            Event::Take => (Vec::new(), log.clone()),
        }
    }

    proptest! {
        #[test]
        fn wal_and_database_form_one_log(events in vec(event(), 0..40)) {
            let (mut wal_index, mut log) = (WalIndex::default(), 1..1);
            let (mut frames, mut database) = (Vec::new(), BTreeSet::new());
            for (number, event) in (1..).zip(&events) {
                let (changes, after) = changes(event, &log);
                log = after;
                wal_index.add_frame(FrameLocation::with_number(number), &changes);
                frames.push((number, changes));
                if matches!(event, Event::Take) {
                    let (number, mut changes) = frames.remove(0);
                    changes.retain(|change| wal_index.is_live(number, change));
                    changes.extend(wal_index.purged().map(|to| DiskWrite::Purge { to }));
                    for change in coalesce(&changes) {
                        match change {
                            DiskWrite::Append { index, .. } => drop(database.insert(index)),
                            DiskWrite::Truncate { from } => database.retain(|index| *index < from),
                            DiskWrite::Purge { to } => database.retain(|index| *index > to),
                            DiskWrite::Set { .. } => {}
                        }
                    }
                    wal_index.mark_flushed(number);
                }
                for index in 1..log.end + 5 {
                    let exists = match wal_index.find(index) {
                        RecordLocation::Frame(_) => true,
                        RecordLocation::Database => database.contains(&index),
                        RecordLocation::Deleted => false,
                    };
                    prop_assert_eq!(exists, log.contains(&index), "{} of {:?}", index, &log);
                }
                let bounds = database.first().zip(database.last());
                let range = bounds.map(|(first, last)| *first..=*last);
                prop_assert!(range.is_none_or(|range| range.count() == database.len()), "gap in the database");
                let range = bounds.map(|(first, last)| *first..=*last);
                let whole = wal_index.indexes(range).unwrap();
                let expected = (!log.is_empty()).then(|| log.start..=log.end - 1);
                prop_assert_eq!(whole, expected);
            }
        }
    }
}
