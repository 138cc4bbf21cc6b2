//! Finds the earlier rollout that a request repeats.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use torii_api_types::rollout::RolloutPhase;
use torii_resource::ResourceKey;
use torii_rollout::{Document, Record as _, Rollout};
use torii_store::View;

pub(super) fn newest_first(view: &View) -> Vec<Rollout> {
    let mut all: Vec<_> = Rollout::list(view).collect();
    all.sort_by_key(|rollout| {
        (
            rollout.status.phase.is_finished(),
            Reverse(rollout.phase_since),
        )
    });
    all
}

fn newest_by_key(newest_first: &[Rollout]) -> BTreeMap<&ResourceKey, &Rollout> {
    let all = newest_first.iter().rev();
    all.flat_map(|rollout| rollout.keys().map(move |key| (key, rollout)))
        .collect()
}

/// Returns the rollout that has exactly these documents. A pipeline must neither restart a rollout nor
/// bring back a change that was rolled back.
pub(super) fn repeated_rollout<'a>(
    view: &View,
    newest_first: &'a [Rollout],
    new: &Rollout,
    documents: &[Document],
) -> Option<&'a Rollout> {
    let newest = newest_by_key(newest_first);
    let earlier = *newest.get(&documents.first()?.key)?;
    let has_document = |document: &Document| {
        newest
            .get(&document.key)
            .is_some_and(|rollout| std::ptr::eq(*rollout, earlier))
            && earlier.has_change(view, document)
    };
    let is_repeated = ![RolloutPhase::Completed, RolloutPhase::Superseded]
        .contains(&earlier.status.phase)
        && earlier.status.strategy == new.status.strategy
        && earlier.status.expected == new.status.expected
        && earlier.status.resources.len() == documents.len()
        && documents.iter().all(has_document);
    is_repeated.then_some(earlier)
}
