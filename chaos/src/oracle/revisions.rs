//! Revisions as a witness: the store numbers its writes, so that their order need not be searched for. Each number is
//! compared with what clients saw, when.

use std::collections::BTreeMap;

use torii_resource::Revision;

use crate::oracle::feed::ObservedBatches;
use crate::oracle::history::History;

/// Checks numbers against times, and acknowledged writes against what the change feeds brought.
///
/// # Errors
/// What does not fit.
pub fn check(history: &History, batches: &ObservedBatches) -> Result<(), String> {
    order(history)?;
    contents(history, batches)
}

/// Checks that what ended before something else began has a smaller number, and that a read shows everything that ended before
/// it began.
fn order(history: &History) -> Result<(), String> {
    // (end, revision) of everything that was seen, and for each moment the greatest revision until then.
    let mut seen: Vec<(u64, Revision)> = Vec::new();
    seen.extend(
        history
            .acknowledged
            .iter()
            .map(|write| (write.end, write.revision)),
    );
    seen.extend(history.reads.iter().map(|read| (read.end, read.revision)));
    seen.sort_unstable();
    let mut greatest: BTreeMap<u64, Revision> = BTreeMap::new();
    let mut until = Revision::ZERO;
    for (end, revision) in seen {
        until = until.max(revision);
        greatest.insert(end, until);
    }
    let before = |start: u64| {
        let newest = greatest.range(..start).next_back();
        newest.map_or(Revision::ZERO, |(_, revision)| *revision)
    };
    for write in &history.acknowledged {
        // A removal of what is absent makes no revision: it may have the number of the one before.
        let least = before(write.start);
        let removal = write.changes.iter().all(|(_, value)| value.is_none());
        if write.revision < least || (write.revision == least && !removal) {
            return Err(format!(
                "{write:?} began after revision {least} had been seen"
            ));
        }
    }
    for read in &history.reads {
        let least = before(read.start);
        if read.revision < least {
            return Err(format!(
                "{read:?} began after revision {least} had been seen"
            ));
        }
    }
    Ok(())
}

/// Every acknowledged write is in the batch of its revision.
fn contents(history: &History, batches: &ObservedBatches) -> Result<(), String> {
    for write in &history.acknowledged {
        let Some(batch) = batches.get(write.revision) else {
            // All watchers took a snapshot over it; the state at the end shows it.
            continue;
        };
        for (key, value) in &write.changes {
            let changed = batch.iter().find(|(changed, _)| changed == key);
            match (changed, value) {
                (Some((_, found)), _) if found == value => {}
                (None, None) => {}
                (found, _) => {
                    return Err(format!(
                        "{write:?} was acknowledged, but its batch has {found:?} for {key}"
                    ));
                }
            }
        }
    }
    Ok(())
}
