//! Finds the earlier rollouts that a request repeats or can join.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use torii_api_types::rollout::RolloutPhase;
use torii_resource::ResourceKey;
use torii_rollout::{Document, Record as _, Rollout};
use torii_store::View;

pub(super) fn newest_first(view: &View) -> Vec<Rollout> {
    let mut all = Vec::from_iter(Rollout::list(view));
    all.sort_by_key(|own| (own.status.phase.is_finished(), Reverse(own.phase_since)));
    all
}

pub(super) fn newest_by_key(newest_first: &[Rollout]) -> BTreeMap<&ResourceKey, &Rollout> {
    let all = newest_first.iter().rev();
    all.flat_map(|own| own.keys().map(move |key| (key, own)))
        .collect()
}

pub(super) fn is_alike(left: &Rollout, right: &Rollout) -> bool {
    left.status.namespace == right.status.namespace
        && left.status.strategy == right.status.strategy
        && left.status.expected == right.status.expected
}

/// Returns the documents that repeat an earlier request, each with its rollout. A pipeline or a
/// restarted `torii-kube` must neither restart a rollout nor bring back a change that was rolled back.
pub(super) fn repeated_documents<'a>(
    view: &View,
    newest_first: &'a [Rollout],
    new: &Rollout,
    documents: &[Document],
) -> BTreeMap<ResourceKey, &'a Rollout> {
    let newest = newest_by_key(newest_first);
    let found = documents.iter().filter_map(|document| {
        let earlier = *newest.get(&document.key)?;
        let is_over = [RolloutPhase::Completed, RolloutPhase::Superseded];
        let is_repeated = !is_over.contains(&earlier.status.phase)
            && is_alike(earlier, new)
            && earlier.has_change(view, document);
        is_repeated.then_some((&document.key, earlier))
    });
    let found = Vec::from_iter(found);
    // The files of a user are one change, whereas Kubernetes objects change one by one.
    let is_same_change = found.len() == documents.len()
        && found.iter().all(|(_, own)| {
            std::ptr::eq(*own, found[0].1) && own.status.resources.len() == documents.len()
        });
    let found = found
        .into_iter()
        .filter(|_| is_same_change || !new.status.namespace.is_empty());
    found.map(|(key, own)| (key.clone(), own)).collect()
}
