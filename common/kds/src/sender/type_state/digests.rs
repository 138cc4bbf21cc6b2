//! The sender's part of resuming and of the periodic digest ([`crate::digest`]).
//!
//! The state that the digests are compared with takes the place of the first snapshot. Changes
//! that arrive while the peer is asked for fingerprints follow as deltas, as they do after a
//! snapshot, so a transaction never mixes types from before and after a batch.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Oversize, Removals, ResponseDraft, TypeState};
use crate::digest::{self, Comparison, DigestSeed, Offer};
use crate::scope::SyncEntry;
use crate::sender::{InitialSyncMode, MessageLimits};
use crate::version::Checkpoint;

/// The progress of resuming one type.
#[derive(Debug)]
pub(super) enum Resuming {
    /// The peer's digests are not compared yet. There is at least one.
    Offered(Vec<u64>),
    /// The peer was asked for the fingerprints of the buckets that differ.
    Asked {
        /// The entries in those buckets at `checkpoint`.
        entries: Vec<Arc<SyncEntry>>,
        checkpoint: Checkpoint,
        answer: Option<Vec<u64>>,
    },
}

impl TypeState {
    /// Records the offer of a subscription. One that does not fit the state is ignored, which leads
    /// to a full snapshot.
    pub(in crate::sender) fn record_offer(&mut self, offer: Offer) {
        match (offer, self.resuming.as_deref_mut()) {
            (Offer::Digests(digests), None) if !digests.is_empty() && !self.snapshot_sent => {
                self.resuming = Some(Box::new(Resuming::Offered(digests)));
            }
            (Offer::Fingerprints(listed), Some(Resuming::Asked { answer, .. })) => {
                *answer = Some(listed);
            }
            _ => self.resuming = None,
        }
    }

    /// Like [`next_response`](Self::next_response), for a peer that compares digests.
    pub(in crate::sender) fn next_with_digests(
        &mut self,
        seed: DigestSeed,
        newest: &Checkpoint,
        limits: MessageLimits,
        mode: InitialSyncMode,
        removals: Removals,
    ) -> Result<Option<ResponseDraft>, Oversize> {
        if !self.subscribed || self.pending.is_some() {
            return Ok(None);
        }
        if let Some(draft) = self.resume(seed, newest, limits) {
            return Ok(Some(draft));
        }
        let mut draft = self.next_response(limits, mode, removals)?;
        if self.digest_due && self.acked && self.dirty.is_empty() && self.all_accepted() {
            self.digest_due = false;
            let digest = digest::digest(self.fingerprints(seed));
            draft.get_or_insert_default().comparison = Some(Comparison::Digest(digest));
        }
        Ok(draft)
    }

    fn fingerprints(&self, seed: DigestSeed) -> impl Iterator<Item = u64> {
        let entries = self.entries.iter();
        entries.map(move |entry| seed.fingerprint(&entry.version))
    }

    /// Returns the next response of a resumption, or `None` if the usual rules apply.
    fn resume(
        &mut self,
        seed: DigestSeed,
        newest: &Checkpoint,
        limits: MessageLimits,
    ) -> Option<ResponseDraft> {
        let (mut entries, checkpoint, answer) = match *self.resuming.take()? {
            Resuming::Offered(digests) => return Some(self.compare(seed, &digests, newest)),
            Resuming::Asked {
                entries,
                checkpoint,
                answer,
            } => (entries, checkpoint, answer?),
        };
        let mut stale: BTreeSet<_> = answer.into_iter().collect();
        entries.retain(|entry| !stale.remove(&seed.fingerprint(&entry.version)));
        // The snapshot reports an entry that is too large.
        let max_bytes = limits.max_response_bytes();
        if entries.iter().any(|entry| entry.wire_size() > max_bytes) {
            return None;
        }
        self.response_due = false;
        Some(ResponseDraft {
            entries,
            comparison: Some(Comparison::Stale(stale.into_iter().collect())),
            older_checkpoint: Some(checkpoint),
            ..ResponseDraft::default()
        })
    }

    fn compare(&mut self, seed: DigestSeed, offered: &[u64], newest: &Checkpoint) -> ResponseDraft {
        let fingerprints: Vec<_> = self.fingerprints(seed).collect();
        let digests = digest::bucket_digests(fingerprints.iter().copied(), offered.len());
        let differs = |bucket: usize| digests[bucket] != offered[bucket];
        let differing: Vec<_> = (0..offered.len())
            .filter(|bucket| differs(*bucket))
            .map(|bucket| bucket as u64)
            .collect();
        self.snapshot_sent = true;
        let comparison = if differing.is_empty() {
            self.response_due = false;
            Comparison::Stale(Vec::new())
        } else {
            let entries = self
                .entries
                .iter()
                .zip(fingerprints)
                .filter(|(_, entry_digest)| differs(digest::bucket(*entry_digest, offered.len())));
            self.resuming = Some(Box::new(Resuming::Asked {
                entries: entries.map(|(entry, _)| Arc::clone(entry)).collect(),
                checkpoint: newest.clone(),
                answer: None,
            }));
            Comparison::Differing(differing)
        };
        ResponseDraft {
            comparison: Some(comparison),
            ..ResponseDraft::default()
        }
    }
}
