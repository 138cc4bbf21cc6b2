//! The sender's state for one type on one stream: the desired entries, what was sent, and what is
//! still pending.
//!
//! The desired entries can be shared with other streams. The stream itself records only where the
//! peer differs from them, so a peer that is up to date needs no memory for each resource.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::digest::Comparison;
use crate::key::WireKey;
use crate::scope::SyncEntry;
use crate::sender::{Changes, EntrySet, InitialSyncMode, MessageLimits};
use crate::version::{Checkpoint, ResourceVersion};

mod digests;

use digests::Resuming;

/// A response that is not acknowledged yet.
#[derive(Debug)]
pub(super) struct PendingResponse {
    pub(super) nonce: String,
    pub(super) checkpoint: Checkpoint,
    pub(super) sent: Changes,
}

/// Contents of the next response.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ResponseDraft {
    pub(super) entries: Vec<Arc<SyncEntry>>,
    pub(super) removed: Vec<WireKey>,
    pub(super) full: bool,
    pub(super) comparison: Option<Comparison>,
    /// The state that the response was built from, if that may not be the newest.
    pub(super) older_checkpoint: Option<Checkpoint>,
}

/// A response that exceeds the size limit.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Oversize {
    pub(super) resources: usize,
    pub(super) bytes: usize,
}

/// Whether the next delta can include removals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Removals {
    Now,
    Later,
}

#[derive(Debug, Default)]
pub(super) struct TypeState {
    entries: EntrySet,
    /// Whether a snapshot was sent. If so, the peer was sent every entry that `sent_versions` does
    /// not list. Otherwise it was sent none.
    snapshot_sent: bool,
    /// The last sent version, if any, of each key for which it may differ from `entries`.
    sent_versions: BTreeMap<WireKey, Option<ResourceVersion>>,
    /// Keys that may need to be sent. `true` forces a send even if the peer should already have the
    /// entry.
    dirty: BTreeMap<WireKey, bool>,
    /// Checkpoint of the oldest unsent change.
    oldest_unsent: Option<Checkpoint>,
    subscribed: bool,
    /// Whether a subscription still needs a response.
    response_due: bool,
    /// Whether the local state of this type may be incomplete. If so, an empty snapshot is not
    /// sent.
    pub(super) incomplete: bool,
    acked: bool,
    nacked: bool,
    pub(super) pending: Option<PendingResponse>,
    pub(super) last_nonce: Option<String>,
    /// Keys that the peer rejected and that were not resent yet.
    rejected: BTreeSet<WireKey>,
    /// The size that was last reported as too large, to avoid duplicate reports.
    pub(super) reported_size: Option<usize>,
    /// Set from the peer's first offer until the response that completes the resumption.
    resuming: Option<Box<Resuming>>,
    pub(super) digest_due: bool,
}

impl TypeState {
    pub(super) fn is_subscribed(&self) -> bool {
        self.subscribed
    }

    /// Returns whether a subscription still needs a response.
    pub(super) fn response_due(&self) -> bool {
        self.response_due
    }

    /// Returns whether the peer has ACKed or NACKed any response on this stream.
    pub(super) fn has_ack_or_nack(&self) -> bool {
        self.acked || self.nacked
    }

    /// Returns whether the first snapshot is waiting to be sent or for its reply. A snapshot that is
    /// too large to send does not count.
    pub(super) fn is_syncing(&self) -> bool {
        let is_due = self.response_due && self.reported_size.is_none();
        !self.has_ack_or_nack() && (is_due || self.pending.is_some())
    }

    /// Returns whether the peer has replied to everything that can be sent.
    pub(super) fn is_answered(&self) -> bool {
        let is_due = self.subscribed && (self.response_due || !self.dirty.is_empty());
        self.pending.is_none() && (!is_due || self.reported_size.is_some())
    }

    /// Returns `false` if [`Self::next_with_digests`] would neither respond nor change anything.
    pub(super) fn may_respond(&self) -> bool {
        let has_changes = !self.dirty.is_empty() || self.oldest_unsent.is_some();
        self.subscribed
            && self.pending.is_none()
            && (has_changes || self.response_due || self.resuming.is_some() || self.digest_due)
    }

    pub(super) fn oldest_unsent(&self) -> Option<&Checkpoint> {
        self.oldest_unsent.as_ref()
    }

    /// Handles a new or repeated subscription, which always needs a response. Any unacknowledged
    /// response is abandoned, because the peer resubscribed instead of acknowledging it.
    pub(super) fn subscribe(&mut self) {
        self.subscribed = true;
        self.response_due = true;
        self.pending = None;
    }

    /// Replaces all entries. `since` is the first checkpoint whose changes may still be unsent.
    pub(super) fn load(&mut self, entries: EntrySet, since: &Checkpoint) {
        if self.tracks_changes() {
            self.track(&self.entries.changes_to(&entries), since);
        }
        self.entries = entries;
    }

    /// Applies the changes of one or more batches. `shared` is their result, if it is known.
    pub(super) fn apply_changes(
        &mut self,
        changes: &Changes,
        shared: Option<EntrySet>,
        since: &Checkpoint,
    ) {
        if self.tracks_changes() {
            self.track(changes, since);
        }
        match shared {
            Some(entries) => self.entries = entries,
            None => self.entries.apply(changes),
        }
    }

    /// Returns `false` while the first snapshot is still to come, because it includes all changes.
    fn tracks_changes(&self) -> bool {
        self.subscribed && (self.snapshot_sent || !self.response_due)
    }

    /// Marks changes as unsent. Must be called before `entries` includes them.
    fn track(&mut self, changes: &Changes, since: &Checkpoint) {
        for entry in &changes.upserts {
            self.mark_dirty(&entry.key, since);
        }
        for key in &changes.removals {
            if self.sent_version(key).is_some() {
                self.mark_dirty(key, since);
            } else if self.sent_versions.remove(key).is_some() || self.entries.get(key).is_some() {
                self.dirty.remove(key);
            }
        }
        self.clear_oldest_if_clean();
    }

    fn mark_dirty(&mut self, key: &WireKey, since: &Checkpoint) {
        let sent = self.sent_version(key);
        self.sent_versions.insert(key.clone(), sent);
        self.dirty.entry(key.clone()).or_default();
        self.oldest_unsent.get_or_insert_with(|| since.clone());
    }

    /// Returns the version of `key` that was last sent, unless its removal was sent after that.
    fn sent_version(&self, key: &WireKey) -> Option<ResourceVersion> {
        match self.sent_versions.get(key) {
            Some(sent) => *sent,
            None if self.snapshot_sent => self.entries.get(key).map(|entry| entry.version),
            None => None,
        }
    }

    fn is_sent(&self, entry: &SyncEntry) -> bool {
        self.sent_version(&entry.key) == Some(entry.version)
    }

    /// Marks keys to be sent again. They were sent before, so they do not hold back the checkpoint.
    pub(super) fn force_resend(&mut self, keys: impl IntoIterator<Item = WireKey>) {
        self.dirty.extend(keys.into_iter().map(|key| (key, true)));
    }

    /// Schedules the rejected resources to be sent again.
    pub(super) fn retry(&mut self) {
        if !self.acked && self.nacked {
            self.response_due = true;
        } else {
            self.force_resend(self.rejected.clone());
        }
    }

    /// Takes the pending response if `nonce` matches it.
    pub(super) fn ack(&mut self, nonce: &str) -> Option<PendingResponse> {
        let pending = self.pending.take_if(|pending| pending.nonce == nonce)?;
        self.acked = true;
        Some(pending)
    }

    /// Takes the pending response if `nonce` matches it, and returns its keys after recording them
    /// as rejected.
    pub(super) fn nack(&mut self, nonce: &str) -> Option<Vec<WireKey>> {
        let PendingResponse { sent, .. } =
            self.pending.take_if(|pending| pending.nonce == nonce)?;
        self.nacked = true;
        if !self.acked {
            // The next response is a full snapshot again. The unsent remainder of this one must not
            // trigger it immediately.
            self.dirty.retain(|_, forced| !*forced);
        }
        let keys: Vec<_> = sent
            .upserts
            .iter()
            .map(|entry| entry.key.clone())
            .chain(sent.removals)
            .collect();
        self.rejected.extend(keys.iter().cloned());
        Some(keys)
    }

    /// Returns whether no rejected resources are waiting to be resent.
    pub(super) fn all_accepted(&self) -> bool {
        self.rejected.is_empty()
    }

    pub(super) fn has_unsent_upserts(&self) -> bool {
        let mut changed = self.dirty.keys().filter_map(|key| self.entries.get(key));
        self.response_due || changed.any(|entry| !self.is_sent(entry))
    }

    pub(super) fn has_unsent_removals(&self) -> bool {
        self.dirty.keys().any(|key| self.is_removal_unsent(key))
    }

    fn is_removal_unsent(&self, key: &WireKey) -> bool {
        self.entries.get(key).is_none() && self.sent_version(key).is_some()
    }

    /// Builds the next response, if one is due, and records it as sent.
    ///
    /// # Errors
    /// Fails without changing any state if the response exceeds the size limit.
    pub(super) fn next_response(
        &mut self,
        limits: MessageLimits,
        mode: InitialSyncMode,
        removals: Removals,
    ) -> Result<Option<ResponseDraft>, Oversize> {
        if !self.subscribed || self.pending.is_some() {
            return Ok(None);
        }
        let draft = if self.response_due || (!self.acked && !self.dirty.is_empty()) {
            let snapshot = self.build_snapshot(limits, mode)?;
            if self.incomplete && snapshot.entries.is_empty() && snapshot.removed.is_empty() {
                self.response_due = false;
                self.dirty.clear();
                self.clear_oldest_if_clean();
                return Ok(None);
            }
            Some(snapshot)
        } else {
            self.build_delta(limits, removals)?
        };
        if let Some(draft) = &draft {
            self.record_sent(draft);
        }
        self.clear_oldest_if_clean();
        Ok(draft)
    }

    /// Builds a full snapshot. It also lists previously sent keys that no longer exist, because a
    /// peer that rejected the first response may treat this one as a delta (kds §1.6).
    fn build_snapshot(
        &self,
        limits: MessageLimits,
        mode: InitialSyncMode,
    ) -> Result<ResponseDraft, Oversize> {
        let mut entries: Vec<_> = self.entries.iter().cloned().collect();
        let sizes = || entries.iter().map(|entry| entry.wire_size());
        let max_bytes = limits.max_response_bytes();
        if let Some(bytes) = sizes().find(|size| *size > max_bytes) {
            return Err(Oversize {
                resources: 1,
                bytes,
            });
        }
        let bytes: usize = sizes().sum();
        if bytes > max_bytes {
            match mode {
                InitialSyncMode::SingleMessage => {
                    return Err(Oversize {
                        resources: entries.len(),
                        bytes,
                    });
                }
                InitialSyncMode::Chunked => {}
                InitialSyncMode::Deltas => {
                    entries.truncate(count_fitting(&entries, max_bytes));
                }
            }
        }
        let removed = self
            .sent_versions
            .keys()
            .filter(|key| self.is_removal_unsent(key))
            .cloned()
            .collect();
        Ok(ResponseDraft {
            entries,
            removed,
            full: true,
            ..ResponseDraft::default()
        })
    }

    /// Builds a delta of at most one chunk. Clears dirty keys whose entry was already sent.
    fn build_delta(
        &mut self,
        limits: MessageLimits,
        removals: Removals,
    ) -> Result<Option<ResponseDraft>, Oversize> {
        let mut draft = ResponseDraft::default();
        let mut unchanged = Vec::new();
        let mut oversize = None;
        let mut bytes = 0;
        for (key, forced) in &self.dirty {
            match self.entries.get(key) {
                Some(entry) if *forced || !self.is_sent(entry) => {
                    let size = entry.wire_size();
                    if size > limits.max_response_bytes() {
                        oversize = Some(Oversize {
                            resources: 1,
                            bytes: size,
                        });
                        continue;
                    }
                    if bytes > 0 && bytes + size > limits.max_delta_bytes {
                        break;
                    }
                    bytes += size;
                    draft.entries.push(Arc::clone(entry));
                }
                None if *forced || self.sent_version(key).is_some() => {
                    if removals == Removals::Later {
                        continue;
                    }
                    let size = key.mesh.len() + key.name.len() + 4;
                    if bytes > 0 && bytes + size > limits.max_delta_bytes {
                        break;
                    }
                    bytes += size;
                    draft.removed.push(key.clone());
                }
                _ => unchanged.push(key.clone()),
            }
        }
        for key in unchanged {
            self.dirty.remove(&key);
            self.sent_versions.remove(&key);
        }
        if !draft.entries.is_empty() || !draft.removed.is_empty() {
            return Ok(Some(draft));
        }
        oversize.map_or(Ok(None), Err)
    }

    fn record_sent(&mut self, draft: &ResponseDraft) {
        if draft.full {
            // Everything was sent unless the snapshot was truncated. In that case the rest follows
            // as deltas.
            let last = draft.entries.last().into_iter();
            let rest = last
                .flat_map(|last| self.entries.after(&last.key))
                .map(|entry| (entry.key.clone(), self.sent_version(&entry.key)));
            self.sent_versions = rest.collect();
            let rest = self.sent_versions.keys();
            self.dirty = rest.map(|key| (key.clone(), true)).collect();
            self.rejected.clear();
            self.response_due = false;
            self.snapshot_sent = true;
        } else {
            let upserts = draft.entries.iter().map(|entry| &entry.key);
            for key in upserts.chain(&draft.removed) {
                self.dirty.remove(key);
                self.rejected.remove(key);
                self.sent_versions.remove(key);
            }
        }
        self.reported_size = None;
    }

    /// Stops holding back the checkpoint if no changes are unsent.
    fn clear_oldest_if_clean(&mut self) {
        if self.dirty.is_empty() {
            self.oldest_unsent = None;
        }
    }
}

/// Returns how many leading entries fit in `max_bytes`. Returns at least 1 unless `entries` is
/// empty.
pub(super) fn count_fitting(entries: &[Arc<SyncEntry>], max_bytes: usize) -> usize {
    let mut bytes = 0;
    let fitting = entries.iter().take_while(|entry| {
        bytes += entry.wire_size();
        bytes <= max_bytes
    });
    fitting.count().max(1).min(entries.len())
}
