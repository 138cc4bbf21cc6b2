//! The sender state machine. Coordinates ordering, nonces and checkpoints across all types.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::KindName;

use crate::digest::{MAX_BUCKETS, Offer};
use crate::kuma::restored_kind;
use crate::scope::Changes;
use crate::sender::type_state::{
    PendingResponse, Removals, ResponseDraft, TypeState, count_fitting,
};
use crate::sender::{
    DigestConfig, FullSnapshot, InitialSyncMode, PeerChanges, RejectedResponse, ResponseTooLarge,
    SenderAction, SenderConfig, SenderError, SenderEvent, SenderResponse,
};
use crate::version::{CHUNK_NONCE_SUFFIX, Checkpoint, Nonces, PROGRESS};

mod progress;

/// Maximum number of values in all offers of a stream, which bounds their memory to 2 MiB. A type
/// whose offer exceeds it gets a full snapshot.
const MAX_OFFERED: usize = 4 * MAX_BUCKETS;
/// Maximum number of types per stream, which bounds its memory use. Kuma 2.13.9 has 43 types.
pub const MAX_TYPES: usize = 512;

/// Sort key that orders responses (kds §4.10): Mesh, Secret, Config, GlobalSecret, then the other
/// types by name.
type SortKey = (u8, KindName);

const MESH_RANK: u8 = 0;

fn sort_key(type_name: &KindName) -> SortKey {
    let rank = match type_name.as_str() {
        "Mesh" => MESH_RANK,
        "Secret" => 1,
        "Config" => 2,
        "GlobalSecret" => 3,
        _ => 4,
    };
    (rank, type_name.clone())
}

/// State of `torii.Progress` on this stream.
#[derive(Debug, Default)]
struct Progress {
    subscribed: bool,
    /// Nonce and checkpoint of the unacknowledged `torii.Progress` response.
    pending: Option<(String, Checkpoint)>,
    last_sent: Option<Checkpoint>,
    /// Whether responses were sent since the last checkpoint.
    has_new_responses: bool,
}

/// The sender state machine of one stream.
#[derive(Debug)]
pub struct Sender {
    config: SenderConfig,
    type_states: BTreeMap<SortKey, TypeState>,
    nonces: Nonces,
    newest_checkpoint: Option<Checkpoint>,
    /// See [`FullSnapshot::complete`].
    complete_types: Option<Arc<BTreeSet<KindName>>>,
    /// The checkpoint up to which all changes have been sent.
    covered_checkpoint: Option<Checkpoint>,
    progress: Progress,
    mesh_wait_expired: bool,
    /// Number of values in the offers so far.
    offered: usize,
}

impl Sender {
    /// Creates a sender for a new stream.
    pub fn new(config: SenderConfig) -> Self {
        Self {
            config,
            type_states: BTreeMap::new(),
            nonces: Nonces::default(),
            newest_checkpoint: None,
            complete_types: None,
            covered_checkpoint: None,
            progress: Progress::default(),
            mesh_wait_expired: false,
            offered: 0,
        }
    }

    /// Handles an event and returns the actions to perform.
    ///
    /// # Errors
    /// Any error is fatal, and the caller must close the stream.
    pub fn handle(&mut self, event: SenderEvent) -> Result<Vec<SenderAction>, SenderError> {
        let mut actions = Vec::new();
        match event {
            SenderEvent::Loaded(snapshot) => self.load(snapshot)?,
            SenderEvent::Changed(changed) => self.apply_changes(changed)?,
            SenderEvent::Subscribe { type_name } => self.subscribe(&type_name)?,
            SenderEvent::Resume { type_name, offer } => self.resume(&type_name, offer)?,
            SenderEvent::Verify => {
                for ((_, name), state) in &mut self.type_states {
                    // A zone does not keep a copy of its own resources.
                    state.digest_due = restored_kind(name).is_none();
                }
            }
            SenderEvent::Ack { type_name, nonce } => actions.extend(self.ack(type_name, &nonce)),
            SenderEvent::Nack {
                type_name,
                nonce,
                message,
            } => actions.extend(self.nack(type_name, &nonce, message)),
            SenderEvent::Resend {
                type_name,
                nonce,
                keys,
            } => {
                let Some(state) = self.type_states.get_mut(&sort_key(&type_name)) else {
                    return Ok(actions);
                };
                if state.last_nonce.as_ref() == Some(&nonce) {
                    state.force_resend(keys);
                }
                actions.extend(self.ack(type_name, &nonce));
            }
            SenderEvent::Retry { type_name } => {
                if let Some(state) = self.type_states.get_mut(&sort_key(&type_name)) {
                    state.retry();
                }
            }
            SenderEvent::MeshWaitTimeout => self.mesh_wait_expired |= self.is_waiting_for_mesh(),
        }
        self.flush(&mut actions);
        Ok(actions)
    }

    /// Returns the digest settings, if the peer compares digests.
    pub fn digests(&self) -> Option<DigestConfig> {
        self.config.digests
    }

    /// Returns whether other types are waiting for Mesh. The caller must bound the wait and then
    /// send [`SenderEvent::MeshWaitTimeout`].
    pub fn is_waiting_for_mesh(&self) -> bool {
        self.newest_checkpoint.is_some()
            && self.must_wait_for_mesh()
            && self
                .type_states
                .iter()
                .any(|((rank, _), state)| *rank != MESH_RANK && state.has_unsent_upserts())
    }

    /// Returns whether the initial sync is over: the peer has replied to a snapshot, and no other
    /// first snapshot is waiting to be sent or for its reply.
    pub fn is_synced(&self) -> bool {
        let mut states = self.type_states.values();
        states.clone().any(TypeState::has_ack_or_nack) && !states.any(TypeState::is_syncing)
    }

    /// Returns the newest checkpoint if a foreign peer, which reports no progress, has replied to all
    /// changes. A rejection counts, so that one bad resource does not hide the progress of other types.
    pub fn answered_checkpoint(&self) -> Option<&Checkpoint> {
        if !self.config.torii
            && self.is_synced()
            && self.type_states.values().all(TypeState::is_answered)
        {
            self.newest_checkpoint.as_ref()
        } else {
            None
        }
    }

    /// Returns the types that the peer has subscribed to.
    pub fn subscribed_types(&self) -> impl Iterator<Item = &KindName> {
        self.type_states
            .iter()
            .filter(|(_, state)| state.is_subscribed())
            .map(|((_, name), _)| name)
    }

    /// Returns the type and nonce of each unacknowledged response.
    pub fn unacknowledged(&self) -> impl Iterator<Item = (&str, &str)> {
        let progress = self.pending_nonce(&KindName::new(PROGRESS));
        self.type_states
            .keys()
            .filter_map(|(_, name)| Some((name.as_str(), self.pending_nonce(name)?)))
            .chain(progress.map(|nonce| (PROGRESS, nonce)))
    }

    /// Returns the nonce of a type's unacknowledged response. The caller must time it out.
    pub(crate) fn pending_nonce(&self, type_name: &KindName) -> Option<&str> {
        if self.config.torii && type_name.as_str() == PROGRESS {
            return Some(&self.progress.pending.as_ref()?.0);
        }
        Some(
            &self
                .type_states
                .get(&sort_key(type_name))?
                .pending
                .as_ref()?
                .nonce,
        )
    }

    fn load(&mut self, snapshot: FullSnapshot) -> Result<(), SenderError> {
        let since = self.advance(&snapshot.checkpoint)?;
        self.complete_types = snapshot.complete;
        let mut types = snapshot.types;
        for ((_, name), state) in &mut self.type_states {
            state.load(types.remove(name).unwrap_or_default(), &since);
        }
        for (name, entries) in types {
            self.type_states
                .entry(sort_key(&name))
                .or_default()
                .load(entries, &since);
        }
        Ok(())
    }

    fn apply_changes(&mut self, mut changed: PeerChanges) -> Result<(), SenderError> {
        if self.newest_checkpoint.is_none() {
            return Err(SenderError::NotLoaded(changed.checkpoint));
        }
        let since = self.advance(&changed.checkpoint)?;
        for (name, changes) in changed.types {
            self.type_states
                .entry(sort_key(&name))
                .or_default()
                .apply_changes(&changes, changed.shared.remove(&name), &since);
        }
        Ok(())
    }

    /// Advances to a newer state. An older state or a different cluster is an error (kds §10.2 P1).
    /// Returns the first checkpoint after the previous state, which is the earliest at which the
    /// new changes could have happened.
    fn advance(&mut self, checkpoint: &Checkpoint) -> Result<Checkpoint, SenderError> {
        if let Some(newest) = &self.newest_checkpoint
            && newest.cluster_id != checkpoint.cluster_id
        {
            return Err(SenderError::OtherCluster {
                from: newest.cluster_id.clone(),
                to: checkpoint.cluster_id.clone(),
            });
        }
        // Checkpoints are only ordered within a cluster. A peer that knows a different cluster
        // applies its own fence.
        for required in self
            .newest_checkpoint
            .iter()
            .chain(&self.config.min_checkpoint)
        {
            if checkpoint < required {
                return Err(SenderError::Stale {
                    current: checkpoint.clone(),
                    required: required.clone(),
                });
            }
        }
        let since = match self.newest_checkpoint.replace(checkpoint.clone()) {
            Some(mut before) => {
                before.revision = before.revision.next();
                before
            }
            None => checkpoint.clone(),
        };
        Ok(since)
    }

    fn subscribe(&mut self, type_name: &KindName) -> Result<(), SenderError> {
        if self.config.torii && type_name.as_str() == PROGRESS {
            self.progress = Progress {
                subscribed: true,
                has_new_responses: true,
                ..Progress::default()
            };
            return Ok(());
        }
        let key = sort_key(type_name);
        if self.type_states.len() >= MAX_TYPES && !self.type_states.contains_key(&key) {
            return Err(SenderError::TooManyTypes(MAX_TYPES));
        }
        self.type_states.entry(key).or_default().subscribe();
        Ok(())
    }

    fn resume(&mut self, type_name: &KindName, mut offer: Offer) -> Result<(), SenderError> {
        self.subscribe(type_name)?;
        let (Offer::Digests(values) | Offer::Fingerprints(values)) = &offer;
        self.offered = self.offered.saturating_add(values.len());
        if self.offered > MAX_OFFERED {
            offer = Offer::Digests(Vec::new());
        }
        if self.config.initial_sync == InitialSyncMode::Chunked
            && let Some(state) = self.type_states.get_mut(&sort_key(type_name))
        {
            state.record_offer(offer);
        }
        Ok(())
    }

    fn ack(&mut self, type_name: KindName, nonce: &str) -> Option<SenderAction> {
        let (checkpoint, all_accepted) = if self.config.torii && type_name.as_str() == PROGRESS {
            let (_, checkpoint) = self
                .progress
                .pending
                .take_if(|(pending, _)| pending == nonce)?;
            (checkpoint, true)
        } else {
            let key = sort_key(&type_name);
            let state = self.type_states.get_mut(&key)?;
            let PendingResponse { checkpoint, .. } = state.ack(nonce)?;
            if key.0 == MESH_RANK {
                self.mesh_wait_expired = false;
            }
            (checkpoint, state.all_accepted())
        };
        Some(SenderAction::Acknowledged {
            type_name,
            checkpoint,
            all_accepted,
        })
    }

    fn nack(&mut self, type_name: KindName, nonce: &str, message: String) -> Option<SenderAction> {
        let keys = if self.config.torii && type_name.as_str() == PROGRESS {
            self.progress
                .pending
                .take_if(|(pending, _)| pending == nonce)?;
            Vec::new()
        } else {
            self.type_states
                .get_mut(&sort_key(&type_name))?
                .nack(nonce)?
        };
        Some(SenderAction::Rejected(RejectedResponse {
            type_name,
            message,
            keys,
        }))
    }

    /// Returns whether other types must wait for Mesh, because its first response is unacknowledged
    /// or a new mesh cannot be sent yet.
    fn must_wait_for_mesh(&self) -> bool {
        if !self.config.mesh_first || self.config.torii || self.mesh_wait_expired {
            return false;
        }
        match self.type_states.first_key_value() {
            Some(((MESH_RANK, _), mesh)) if mesh.is_subscribed() => {
                !mesh.has_ack_or_nack() || (mesh.pending.is_some() && mesh.has_unsent_upserts())
            }
            _ => true,
        }
    }

    fn flush(&mut self, actions: &mut Vec<SenderAction>) {
        let Some(newest) = self.newest_checkpoint.clone() else {
            return;
        };
        let due = self
            .type_states
            .iter()
            .filter(|(_, state)| state.may_respond());
        let sort_keys: Vec<SortKey> = due.map(|(key, _)| key.clone()).collect();
        for key in &sort_keys {
            if key.0 == MESH_RANK {
                self.send(key, Removals::Later, &newest, actions);
            } else if !self.must_wait_for_mesh() {
                self.send(key, Removals::Now, &newest, actions);
            }
        }
        // Remove a mesh's resources before the mesh.
        if let Some(mesh) = sort_keys.first().filter(|key| key.0 == MESH_RANK)
            && !self
                .type_states
                .iter()
                .any(|((rank, _), state)| *rank != MESH_RANK && state.has_unsent_removals())
        {
            self.send(mesh, Removals::Now, &newest, actions);
        }
        self.send_checkpoint(&newest, actions);
    }

    fn send(
        &mut self,
        key: &SortKey,
        removals: Removals,
        newest: &Checkpoint,
        actions: &mut Vec<SenderAction>,
    ) {
        let SenderConfig {
            limits,
            initial_sync: mode,
            ..
        } = self.config;
        let complete = self.complete_types.as_ref();
        let Some(state) = self.type_states.get_mut(key) else {
            return;
        };
        state.incomplete = complete.is_some_and(|complete| !complete.contains(&key.1));
        let next = match self.config.digests {
            Some(DigestConfig { seed, .. }) => {
                state.next_with_digests(seed, newest, limits, mode, removals)
            }
            None => state.next_response(limits, mode, removals),
        };
        match next {
            Ok(None) => {}
            Ok(Some(ResponseDraft {
                mut entries,
                removed,
                full,
                comparison,
                older_checkpoint,
            })) => {
                let checkpoint = self.config.torii.then(|| newest.clone());
                let sent = Changes {
                    upserts: entries.clone(),
                    removals: removed.clone(),
                };
                loop {
                    let count = count_fitting(&entries, limits.max_response_bytes());
                    if count == entries.len() {
                        break;
                    }
                    let rest = entries.split_off(count);
                    let chunk = std::mem::replace(&mut entries, rest);
                    actions.push(SenderAction::Send(SenderResponse {
                        type_name: key.1.clone(),
                        nonce: format!("{}{CHUNK_NONCE_SUFFIX}", self.nonces.next_nonce()),
                        entries: chunk,
                        removed: Vec::new(),
                        checkpoint: checkpoint.clone(),
                        full,
                        comparison: None,
                    }));
                }
                let nonce = self.nonces.next_nonce();
                state.pending = Some(PendingResponse {
                    nonce: nonce.clone(),
                    checkpoint: older_checkpoint.unwrap_or_else(|| newest.clone()),
                    sent,
                });
                state.last_nonce = Some(nonce.clone());
                self.progress.has_new_responses = true;
                actions.push(SenderAction::Send(SenderResponse {
                    type_name: key.1.clone(),
                    nonce,
                    entries,
                    removed,
                    checkpoint,
                    full,
                    comparison,
                }));
            }
            Err(oversize) => {
                if state.reported_size.replace(oversize.bytes) != Some(oversize.bytes) {
                    actions.push(SenderAction::TooLarge(ResponseTooLarge {
                        type_name: key.1.clone(),
                        resources: oversize.resources,
                        bytes: oversize.bytes,
                        limit: limits.max_message_bytes,
                    }));
                }
            }
        }
    }
}
