//! PURE: what the frames of a journal come to, for whoever reads a log that is partly there and partly in a database.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;

use crate::disk::DiskWrite;
use crate::disk::frame::invalid;
use crate::disk::wal::FrameLocation;

/// Place of a record: journal, database, or none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordLocation {
    /// In this frame.
    Frame(FrameLocation),
    /// In the database, if anywhere.
    Database,
    /// Nowhere: whatever the database has of it was purged or cut since.
    Gone,
}

/// Index of the frames that the database has not taken yet.
#[derive(Debug, Default)]
pub(super) struct WalIndex {
    /// The newest frame of each record, and the record's length in bytes.
    records: BTreeMap<u64, (FrameLocation, usize)>,
    /// Records up to this one are gone for good.
    purged: Option<u64>,
    /// Number of the frame, and the first record that it cut.
    cuts: Vec<(u64, u64)>,
}

impl WalIndex {
    /// Adds the changes of the next frame.
    pub(super) fn note(&mut self, place: FrameLocation, changes: &[DiskWrite]) {
        for change in changes {
            match change {
                DiskWrite::Append { index, record } => {
                    self.records.insert(*index, (place, record.len()));
                }
                DiskWrite::Truncate { from } => {
                    self.records.split_off(from);
                    self.cuts.push((place.number, *from));
                }
                DiskWrite::Purge { to } => {
                    self.purged = self.purged.max(Some(*to));
                    self.records = self.records.split_off(&to.saturating_add(1));
                }
                DiskWrite::Set { .. } => {}
            }
        }
    }

    /// Up to where records are gone.
    pub(super) fn purged(&self) -> Option<u64> {
        self.purged
    }

    pub(super) fn find(&self, index: u64) -> RecordLocation {
        if let Some((place, _)) = self.records.get(&index) {
            return RecordLocation::Frame(*place);
        }
        let cut = self.cuts.iter().any(|(_, from)| *from <= index);
        if cut || self.purged >= Some(index) {
            RecordLocation::Gone
        } else {
            RecordLocation::Database
        }
    }

    /// Whether a change still matters that a frame with this number made: no later one has undone it.
    pub(super) fn matters(&self, number: u64, change: &DiskWrite) -> bool {
        let DiskWrite::Append { index, .. } = change else {
            return true;
        };
        let newest = self.records.get(index);
        newest.is_some_and(|(place, _)| place.number == number)
    }

    /// Bytes of records in a part of the journal that the database would have to take.
    pub(super) fn live(&self, part: usize) -> usize {
        let here = self.records.values();
        let here = here.filter(|(place, _)| place.part() == part);
        here.map(|(_, length)| length).sum()
    }

    /// The database has everything up to this frame.
    pub(super) fn taken(&mut self, number: u64) {
        self.records.retain(|_, (place, _)| place.number > number);
        self.cuts.retain(|(cut, _)| *cut > number);
    }

    /// The records of the whole log, when the database has these.
    ///
    /// # Errors
    /// `InvalidData` when some are missing in between.
    pub(super) fn indexes(
        &self,
        database: Option<RangeInclusive<u64>>,
    ) -> io::Result<Option<RangeInclusive<u64>>> {
        let first = self.purged.map_or(0, |to| to.saturating_add(1));
        let cut = self.cuts.iter().map(|(_, from)| *from).min();
        let rest = database.and_then(|range| {
            let last = match cut {
                Some(from) => from.checked_sub(1)?.min(*range.end()),
                None => *range.end(),
            };
            let rest = first.max(*range.start())..=last;
            (!rest.is_empty()).then_some(rest)
        });
        let (Some((&start, _)), Some((&end, _))) = (
            self.records.first_key_value(),
            self.records.last_key_value(),
        ) else {
            return Ok(rest);
        };
        let whole = (end - start) as usize + 1 == self.records.len();
        match rest {
            None if whole => Ok(Some(start..=end)),
            Some(rest) if whole && start <= rest.end() + 1 && *rest.start() <= end + 1 => {
                Ok(Some(start.min(*rest.start())..=end.max(*rest.end())))
            }
            rest => Err(invalid(format!(
                "records are missing between {rest:?} in the database and {start}..={end} in the journal"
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
    use crate::disk::wal_disk::coalesce::remains;

    /// Event in the life of a log: a write, or the database takes a frame.
    #[derive(Clone, Debug)]
    enum Event {
        Append(u64),
        /// Cuts so many records, and adds one.
        Replace(u64),
        /// Purges so many records, or all.
        Purge(u64),
        /// The database takes the oldest frame.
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

    /// The changes of an event, and the log after it.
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
        fn journal_and_database_are_one_log(events in vec(event(), 0..40)) {
            let (mut contents, mut log) = (WalIndex::default(), 1..1);
            let (mut frames, mut database) = (Vec::new(), BTreeSet::new());
            for (number, event) in (1..).zip(&events) {
                let (changes, after) = changes(event, &log);
                log = after;
                contents.note(FrameLocation::of(number), &changes);
                frames.push((number, changes));
                if matches!(event, Event::Take) {
                    let (number, mut changes) = frames.remove(0);
                    changes.retain(|change| contents.matters(number, change));
                    changes.extend(contents.purged().map(|to| DiskWrite::Purge { to }));
                    for change in remains(&changes) {
                        match change {
                            DiskWrite::Append { index, .. } => drop(database.insert(index)),
                            DiskWrite::Truncate { from } => database.retain(|index| *index < from),
                            DiskWrite::Purge { to } => database.retain(|index| *index > to),
                            DiskWrite::Set { .. } => {}
                        }
                    }
                    contents.taken(number);
                }
                for index in 1..log.end + 5 {
                    let there = match contents.find(index) {
                        RecordLocation::Frame(_) => true,
                        RecordLocation::Database => database.contains(&index),
                        RecordLocation::Gone => false,
                    };
                    prop_assert_eq!(there, log.contains(&index), "{} of {:?}", index, &log);
                }
                let known = database.first().zip(database.last());
                let range = known.map(|(first, last)| *first..=*last);
                prop_assert!(range.is_none_or(|range| range.count() == database.len()), "a hole");
                let range = known.map(|(first, last)| *first..=*last);
                let whole = contents.indexes(range).unwrap();
                let expected = (!log.is_empty()).then(|| log.start..=log.end - 1);
                prop_assert_eq!(whole, expected);
            }
        }
    }
}
