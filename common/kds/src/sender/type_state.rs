//! The sender's state for one type on one stream: the desired entries, what was sent, and what is
//! still pending.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use crate::key::WireKey;
use crate::scope::SyncEntry;
use crate::sender::{Changes, InitialSyncMode, MessageLimits};
use crate::version::{Checkpoint, ResourceVersion};

/// The desired and the last sent entry of one key.
#[derive(Debug, Default)]
struct KeyState {
    entry: Option<Arc<SyncEntry>>,
    sent: Option<Arc<SyncEntry>>,
}

impl KeyState {
    fn unsent_entry(&self) -> Option<&Arc<SyncEntry>> {
        self.entry
            .as_ref()
            .filter(|entry| self.sent_version() != Some(entry.version))
    }

    fn sent_version(&self) -> Option<ResourceVersion> {
        Some(self.sent.as_ref()?.version)
    }
}

/// A response that is not acknowledged yet.
#[derive(Debug)]
pub(super) struct PendingResponse {
    pub(super) nonce: String,
    pub(super) checkpoint: Checkpoint,
    pub(super) keys: Vec<WireKey>,
}

/// Contents of the next response.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ResponseDraft {
    pub(super) entries: Vec<Arc<SyncEntry>>,
    pub(super) removed: Vec<WireKey>,
    pub(super) full: bool,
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
    key_states: BTreeMap<WireKey, KeyState>,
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
    pub(super) fn load(&mut self, entries: Vec<Arc<SyncEntry>>, since: &Checkpoint) {
        let incoming: BTreeMap<WireKey, Arc<SyncEntry>> = entries
            .into_iter()
            .map(|entry| (entry.key.clone(), entry))
            .collect();
        let removed: Vec<WireKey> = self
            .key_states
            .iter()
            .filter(|(key, state)| state.entry.is_some() && !incoming.contains_key(key))
            .map(|(key, _)| key.clone())
            .collect();
        let changed = incoming
            .into_values()
            .filter(|entry| {
                let state = self.key_states.get(&entry.key);
                state
                    .and_then(|state| state.entry.as_ref())
                    .map(|current| current.version)
                    != Some(entry.version)
            })
            .collect();
        self.apply_changes(
            Changes {
                upserts: changed,
                removals: removed,
            },
            since,
        );
    }

    /// Applies the changes of one or more batches.
    pub(super) fn apply_changes(&mut self, changes: Changes, since: &Checkpoint) {
        for entry in changes.upserts {
            let key = entry.key.clone();
            self.key_states.entry(key.clone()).or_default().entry = Some(entry);
            self.mark_dirty(key, since);
        }
        for key in changes.removals {
            let Some(state) = self.key_states.get_mut(&key) else {
                continue;
            };
            state.entry = None;
            if state.sent.is_none() {
                self.key_states.remove(&key);
                self.dirty.remove(&key);
            } else {
                self.mark_dirty(key, since);
            }
        }
        self.clear_oldest_if_clean();
    }

    fn mark_dirty(&mut self, key: WireKey, since: &Checkpoint) {
        if self.subscribed {
            self.dirty.entry(key).or_default();
            self.oldest_unsent.get_or_insert_with(|| since.clone());
        }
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

    /// Takes the pending response if `nonce` matches it, and records its keys as rejected.
    pub(super) fn nack(&mut self, nonce: &str) -> Option<PendingResponse> {
        let pending = self.pending.take_if(|pending| pending.nonce == nonce)?;
        self.nacked = true;
        if !self.acked {
            // The next response is a full snapshot again. The unsent remainder of this one must not
            // trigger it immediately.
            self.dirty.retain(|_, forced| !*forced);
        }
        self.rejected.extend(pending.keys.iter().cloned());
        Some(pending)
    }

    /// Returns whether no rejected resources are waiting to be resent.
    pub(super) fn all_accepted(&self) -> bool {
        self.rejected.is_empty()
    }

    pub(super) fn has_unsent_upserts(&self) -> bool {
        self.response_due
            || self.dirty.keys().any(|key| {
                self.key_states
                    .get(key)
                    .is_some_and(|state| state.unsent_entry().is_some())
            })
    }

    pub(super) fn has_unsent_removals(&self) -> bool {
        self.dirty.keys().any(|key| {
            self.key_states
                .get(key)
                .is_some_and(|state| state.entry.is_none())
        })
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
        let mut entries: Vec<_> = self
            .key_states
            .values()
            .filter_map(|state| state.entry.clone())
            .collect();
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
            .key_states
            .iter()
            .filter(|(_, state)| state.entry.is_none() && state.sent.is_some())
            .map(|(key, _)| key.clone())
            .collect();
        Ok(ResponseDraft {
            entries,
            removed,
            full: true,
        })
    }

    /// Builds a delta of at most one chunk. Clears dirty keys whose entry was already sent.
    fn build_delta(
        &mut self,
        limits: MessageLimits,
        removals: Removals,
    ) -> Result<Option<ResponseDraft>, Oversize> {
        let mut draft = ResponseDraft {
            entries: Vec::new(),
            removed: Vec::new(),
            full: false,
        };
        let mut unchanged = Vec::new();
        let mut oversize = None;
        let mut bytes = 0;
        for (key, forced) in &self.dirty {
            let state = self.key_states.get(key);
            match state.and_then(|state| state.entry.as_ref()) {
                Some(entry)
                    if *forced || state.and_then(KeyState::sent_version) != Some(entry.version) =>
                {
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
                None if *forced || state.is_some_and(|state| state.sent.is_some()) => {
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
        }
        if !draft.entries.is_empty() || !draft.removed.is_empty() {
            return Ok(Some(draft));
        }
        oversize.map_or(Ok(None), Err)
    }

    fn record_sent(&mut self, draft: &ResponseDraft) {
        if draft.full {
            self.response_due = false;
            self.rejected.clear();
            self.key_states.retain(|_, state| state.entry.is_some());
            // Everything was sent unless the snapshot was truncated. In that case the rest follows
            // as deltas.
            self.dirty.clear();
            if let Some(last) = draft.entries.last() {
                let rest = (Bound::Excluded(&last.key), Bound::Unbounded);
                let rest = self.key_states.range::<WireKey, _>(rest);
                self.dirty.extend(rest.map(|(key, _)| (key.clone(), true)));
            }
        }
        for entry in &draft.entries {
            self.dirty.remove(&entry.key);
            self.rejected.remove(&entry.key);
            if let Some(state) = self.key_states.get_mut(&entry.key) {
                state.sent = Some(Arc::clone(entry));
            }
        }
        for key in &draft.removed {
            self.dirty.remove(key);
            self.rejected.remove(key);
            self.key_states.remove(key);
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
