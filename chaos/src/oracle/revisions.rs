//! Checks the order of operations using their revisions.
//!
//! The store assigns a revision to each write, so no search is needed. Each revision is compared
//! with what clients had already observed.

use std::collections::BTreeMap;

use torii_core::Revision;

use crate::oracle::feed::ObservedBatches;
use crate::oracle::history::History;

/// Checks revisions against the order of events, and acknowledged writes against the watch streams.
///
/// # Errors
/// Describes the first inconsistency.
pub fn check(history: &History, batches: &ObservedBatches) -> Result<(), String> {
    check_order(history)?;
    check_contents(history, batches)
}

/// Checks that a write has a higher revision than every operation that ended before it started, and
/// that a read includes all such operations.
fn check_order(history: &History) -> Result<(), String> {
    // Collect the end time and revision of each operation, then compute the highest revision seen
    // up to each time.
    let mut observations: Vec<(u64, Revision)> = Vec::new();
    observations.extend(
        history
            .acknowledged
            .iter()
            .map(|write| (write.end, write.revision)),
    );
    observations.extend(history.reads.iter().map(|read| (read.end, read.revision)));
    observations.sort_unstable();
    let mut max_by_time: BTreeMap<u64, Revision> = BTreeMap::new();
    let mut max_so_far = Revision::ZERO;
    for (end, revision) in observations {
        max_so_far = max_so_far.max(revision);
        max_by_time.insert(end, max_so_far);
    }
    let max_before = |start: u64| {
        let newest = max_by_time.range(..start).next_back();
        newest.map_or(Revision::ZERO, |(_, revision)| *revision)
    };
    for write in &history.acknowledged {
        // Deleting an absent key creates no revision, so it may return the previous one.
        let min_revision = max_before(write.start);
        let is_delete = write.changes.iter().all(|(_, value)| value.is_none());
        if write.revision < min_revision || (write.revision == min_revision && !is_delete) {
            return Err(format!(
                "{write:?} started after revision {min_revision} was observed"
            ));
        }
    }
    for read in &history.reads {
        let min_revision = max_before(read.start);
        if read.revision < min_revision {
            return Err(format!(
                "{read:?} started after revision {min_revision} was observed"
            ));
        }
    }
    Ok(())
}

/// Checks that every acknowledged write is in the batch of its revision.
fn check_contents(history: &History, batches: &ObservedBatches) -> Result<(), String> {
    for write in &history.acknowledged {
        let Some(batch) = batches.get(write.revision) else {
            // All watchers skipped this revision with a snapshot. The final state covers it.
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
