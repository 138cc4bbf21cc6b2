//! The receiver state machine. Groups responses into transactions, acknowledges them once stored,
//! and defers them while approval is pending.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::KindName;

use crate::digest::{Comparison, DigestSeed, Fingerprints};
use crate::fencing::{GlobalFence, InitialSync, required_types};
use crate::key::WireKey;
use crate::kuma::restored_kind;
use crate::receiver::batch::{Ack, Batch, nack_message};
use crate::receiver::{
    InvalidResource, ReceivedItem, ReceivedResponse, ReceiverAction, ReceiverConfig, ReceiverError,
    ReceiverEvent, ReceiverRequest, Transaction, TypeChange,
};
use crate::version::{CHUNK_NONCE_SUFFIX, Checkpoint, PROGRESS};

mod digests;

/// Maximum number of responses in one snapshot. No real store needs this many, and it bounds a peer
/// that never finishes.
const MAX_CHUNKS: usize = 1024;

/// How the peer delimits transactions. Determined by its first response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerType {
    /// A transaction ends with `torii.Progress`.
    Torii,
    /// A transaction ends when the stream is idle.
    Foreign,
}

/// The receiver state machine of one stream.
#[derive(Debug)]
pub struct Receiver {
    types: Vec<KindName>,
    /// Resources received from this peer by type, including those that are not stored yet. The
    /// fingerprint is 0 if it is unknown.
    known: BTreeMap<KindName, Fingerprints>,
    seed: Option<DigestSeed>,
    /// Whether the subscriptions carry offers.
    resumes: bool,
    fence: GlobalFence,
    peer_type: Option<PeerType>,
    received_types: BTreeSet<KindName>,
    /// Responses of the transaction that the peer has not ended yet.
    open_batch: Batch,
    /// Ended transactions that are waiting to be committed.
    ready_batch: Batch,
    committing: Option<(Vec<Ack>, Transaction)>,
    /// Incomplete snapshots, with the number of chunks received so far.
    chunks: BTreeMap<KindName, (usize, ReceivedResponse)>,
    /// The initial sync received so far, or `None` once it has been checked.
    initial_sync: Option<InitialSync>,
    /// Types that must arrive before the initial sync is checked, because the zone could lose
    /// resources of these types.
    required_types: BTreeSet<KindName>,
    /// The initial sync and all later responses, while approval is pending.
    deferred: Option<Batch>,
    last_nonces: BTreeMap<KindName, String>,
    rejected: BTreeMap<KindName, BTreeSet<WireKey>>,
    /// Whether a retry was postponed because a response of the same type was not stored yet.
    retry_postponed: bool,
    closed: bool,
}

impl Receiver {
    /// Creates a receiver for a new stream.
    pub fn new(config: ReceiverConfig) -> Self {
        let initial_sync = config
            .fence
            .checks_initial_sync()
            .then(InitialSync::default);
        let required_types = match &initial_sync {
            Some(_) => required_types(&config.stored_keys, &config.types),
            None => BTreeSet::new(),
        };
        let known = config
            .stored_keys
            .into_iter()
            .map(|(type_name, keys)| (type_name, keys.into_iter().map(|key| (key, 0)).collect()));
        Self {
            types: config.types,
            known: known.collect(),
            seed: None,
            resumes: false,
            fence: config.fence,
            peer_type: None,
            received_types: BTreeSet::new(),
            open_batch: Batch::default(),
            ready_batch: Batch::default(),
            committing: None,
            chunks: BTreeMap::new(),
            initial_sync,
            required_types,
            deferred: None,
            last_nonces: BTreeMap::new(),
            rejected: BTreeMap::new(),
            retry_postponed: false,
            closed: false,
        }
    }

    /// Handles an event and returns the actions to perform. All events after
    /// [`ReceiverAction::Close`] are ignored.
    pub fn handle(&mut self, event: ReceiverEvent) -> Vec<ReceiverAction> {
        let mut actions = Vec::new();
        if self.closed {
            return actions;
        }
        let result = match event {
            ReceiverEvent::Start => {
                actions.extend(
                    self.types
                        .iter()
                        .map(|name| ReceiverAction::Send(self.subscription(name))),
                );
                Ok(())
            }
            ReceiverEvent::Response(response) => self.on_response(response, &mut actions),
            ReceiverEvent::Idle => {
                self.on_idle();
                Ok(())
            }
            ReceiverEvent::Committed => {
                self.on_committed(&mut actions);
                Ok(())
            }
            ReceiverEvent::Failed(reason) => Err(ReceiverError::Store(reason)),
            ReceiverEvent::Accepted => {
                self.on_accepted();
                Ok(())
            }
            ReceiverEvent::Retry => {
                self.retry(&mut actions);
                Ok(())
            }
            ReceiverEvent::RetryKeys(keys) => {
                for (type_name, key) in keys {
                    self.rejected.entry(type_name).or_default().insert(key);
                }
                self.retry(&mut actions);
                Ok(())
            }
        };
        match result {
            Ok(()) => self.commit(&mut actions),
            Err(error) => {
                self.closed = true;
                actions.push(ReceiverAction::Close(error));
            }
        }
        actions
    }

    /// Returns whether a transaction is being stored.
    pub fn is_committing(&self) -> bool {
        self.committing.is_some()
    }

    fn on_response(
        &mut self,
        response: ReceivedResponse,
        actions: &mut Vec<ReceiverAction>,
    ) -> Result<(), ReceiverError> {
        if !self.types.contains(&response.type_name) && restored_kind(&response.type_name).is_none()
        {
            return Ok(()); // Not subscribed (kds §9.2).
        }
        self.detect_peer_type(response.checkpoint.as_ref())?;
        self.fence.check(response.checkpoint.as_ref())?;
        self.check_comparison(&response)?;
        if let Some(Comparison::Differing(buckets)) = &response.comparison {
            actions.push(ReceiverAction::Send(
                self.answer(&response.type_name, buckets),
            ));
            return Ok(());
        }
        self.last_nonces
            .insert(response.type_name.clone(), response.nonce.clone());
        if response.type_name.as_str() == PROGRESS {
            self.on_progress(response, actions);
            return Ok(());
        }
        let Some(response) = self.assemble_chunks(response)? else {
            return Ok(());
        };
        self.add_response(response)?;
        if self.peer_type == Some(PeerType::Foreign) && self.required_types.is_empty() {
            self.check_initial_sync(actions);
        }
        Ok(())
    }

    /// Merges a response with its earlier chunks. Returns `None` if more chunks follow.
    fn assemble_chunks(
        &mut self,
        response: ReceivedResponse,
    ) -> Result<Option<ReceivedResponse>, ReceiverError> {
        let (count, merged) = match self.chunks.remove(&response.type_name) {
            None => (1, response),
            Some((count, mut earlier)) => {
                earlier.items.extend(response.items);
                earlier.versions.extend(response.versions);
                earlier.comparison = response.comparison;
                earlier.removed.extend(response.removed);
                earlier.nonce = response.nonce;
                (count + 1, earlier)
            }
        };
        if !merged.nonce.ends_with(CHUNK_NONCE_SUFFIX) {
            return Ok(Some(merged));
        }
        if count == MAX_CHUNKS {
            return Err(ReceiverError::Protocol("a snapshot with too many chunks"));
        }
        self.chunks
            .insert(merged.type_name.clone(), (count, merged));
        Ok(None)
    }

    /// Checks the initial sync. If it needs operator approval, defers everything received so far.
    fn check_initial_sync(&mut self, actions: &mut Vec<ReceiverAction>) {
        let Some(initial_sync) = self.initial_sync.take() else {
            return;
        };
        let foreign = self.peer_type == Some(PeerType::Foreign);
        if let Err(approval) = self.fence.check_initial_sync(initial_sync, foreign) {
            self.deferred = Some(std::mem::take(&mut self.open_batch));
            actions.push(ReceiverAction::NeedsApproval(approval));
        }
    }

    /// Detects the peer type. A peer must send checkpoints either always or never.
    fn detect_peer_type(&mut self, checkpoint: Option<&Checkpoint>) -> Result<(), ReceiverError> {
        let uses_checkpoints = self.types.iter().any(|name| name.as_str() == PROGRESS);
        let peer_type = match checkpoint {
            Some(_) if uses_checkpoints => PeerType::Torii,
            _ => PeerType::Foreign,
        };
        match *self.peer_type.get_or_insert(peer_type) {
            detected if detected == peer_type => Ok(()),
            PeerType::Torii => Err(ReceiverError::Protocol(
                "a response without a checkpoint after responses with one",
            )),
            PeerType::Foreign => Err(ReceiverError::Protocol(
                "a response with a checkpoint after responses without one",
            )),
        }
    }

    /// Ends the open transaction. The peer has already sent every change up to this checkpoint.
    fn on_progress(&mut self, response: ReceivedResponse, actions: &mut Vec<ReceiverAction>) {
        self.open_batch.acks.push(Ack {
            type_name: response.type_name,
            nonce: response.nonce,
            error: None,
        });
        // A foreign peer replies to an unknown type with an empty response, which has no further
        // meaning.
        if self.peer_type != Some(PeerType::Torii) {
            return;
        }
        let Some(checkpoint) = response.checkpoint else {
            return;
        };
        self.open_batch.checkpoint = Some(checkpoint);
        self.check_initial_sync(actions);
        let batch = std::mem::take(&mut self.open_batch);
        self.deferred
            .as_mut()
            .unwrap_or(&mut self.ready_batch)
            .append(batch);
    }

    /// Adds a response to the open batch.
    fn add_response(&mut self, response: ReceivedResponse) -> Result<(), ReceiverError> {
        let type_name = response.type_name;
        let is_first = self.received_types.insert(type_name.clone());
        let known = self.known.entry(type_name.clone()).or_default();
        let mut change = TypeChange {
            full: is_first,
            ..TypeChange::default()
        };
        let mut rejected = Vec::new();
        let mut present = BTreeSet::new();
        let mut versions = response.versions.iter();
        for item in response.items {
            let version = versions.next();
            match item {
                ReceivedItem::Valid(key, resource) => {
                    if let Some((seed, version)) = self.seed.zip(version) {
                        change
                            .fingerprints
                            .insert(key.clone(), seed.fingerprint(version));
                    }
                    present.insert(key.clone());
                    change.upserts.insert(key, *resource);
                }
                ReceivedItem::Invalid { key, reason } => {
                    present.extend(key.clone());
                    rejected.push(InvalidResource {
                        type_name: type_name.clone(),
                        key,
                        reason,
                    });
                }
            }
        }
        // A resource with an unreadable name could be any of the missing ones, so infer no
        // removals.
        let has_unnamed = rejected.iter().any(|rejected| rejected.key.is_none());
        if is_first && !has_unnamed {
            let outdated = digests::outdated(known, response.comparison.as_ref());
            change
                .removals
                .extend(outdated.filter(|key| !present.contains(*key)).cloned());
        }
        // A key in both lists counts as an update (kds §1.6). Unknown keys need no removal.
        change.removals.extend(
            response
                .removed
                .into_iter()
                .filter(|key| known.contains_key(key) && !present.contains(key)),
        );

        if let (true, Some(sync)) = (is_first, &mut self.initial_sync) {
            let removed = change.removals.len();
            let received = &change.upserts;
            self.fence
                .record_initial_response(sync, &type_name, known.len(), removed, received);
            self.required_types.remove(&type_name);
        }
        for key in &change.removals {
            known.remove(key);
        }
        known.extend(change.upserts.keys().map(|key| {
            (
                key.clone(),
                change.fingerprints.get(key).copied().unwrap_or_default(),
            )
        }));
        if let Some(Comparison::Digest(digest)) = response.comparison
            && rejected.is_empty()
        {
            change.verified = Some(digests::verify(&type_name, known, digest)?);
        }
        self.open_batch.confirms_store |= response.comparison.is_some();
        self.track_rejected(&type_name, &change, &rejected);

        self.open_batch.acks.push(Ack {
            error: nack_message(&rejected),
            type_name: type_name.clone(),
            nonce: response.nonce,
        });
        self.open_batch.rejected.extend(rejected);
        self.open_batch.add(&type_name, change);
        Ok(())
    }

    fn track_rejected(
        &mut self,
        type_name: &KindName,
        change: &TypeChange,
        rejected: &[InvalidResource],
    ) {
        let keys = self.rejected.entry(type_name.clone()).or_default();
        keys.retain(|key| !change.upserts.contains_key(key) && !change.removals.contains(key));
        keys.extend(rejected.iter().filter_map(|rejected| rejected.key.clone()));
    }

    /// Ends the open transaction of a foreign peer.
    fn on_idle(&mut self) {
        if self.peer_type != Some(PeerType::Foreign) || self.committing.is_some() {
            return;
        }
        // Store nothing until the initial sync has been checked.
        if self.required_types.is_empty() {
            let batch = std::mem::take(&mut self.open_batch);
            self.deferred
                .as_mut()
                .unwrap_or(&mut self.ready_batch)
                .append(batch);
        }
    }

    fn on_accepted(&mut self) {
        self.fence.accept();
        self.initial_sync = None;
        self.required_types.clear();
        if let Some(deferred) = self.deferred.take() {
            self.ready_batch.append(deferred);
        }
    }

    /// Starts a commit, or acknowledges immediately if there is nothing to store.
    fn commit(&mut self, actions: &mut Vec<ReceiverAction>) {
        if self.committing.is_some() || self.ready_batch.is_empty() {
            return;
        }
        let batch = std::mem::take(&mut self.ready_batch);
        let checkpoint_unchanged =
            batch.checkpoint.is_none() || batch.checkpoint == self.fence.state().checkpoint;
        let is_news = batch.confirms_store || !batch.has_no_changes() || !batch.rejected.is_empty();
        if !is_news && checkpoint_unchanged {
            actions.extend(
                batch
                    .acks
                    .into_iter()
                    .map(|ack| ReceiverAction::Send(ack.into())),
            );
            return;
        }
        let transaction = Transaction {
            fence_state: self.fence.next_state(batch.checkpoint.as_ref()),
            types: batch.types,
            checkpoint: batch.checkpoint,
            rejected: batch.rejected,
        };
        let summary = Transaction {
            types: BTreeMap::new(),
            rejected: Vec::new(),
            ..transaction.clone()
        };
        self.committing = Some((batch.acks, summary));
        actions.push(ReceiverAction::Commit(transaction));
    }

    fn on_committed(&mut self, actions: &mut Vec<ReceiverAction>) {
        let Some((acks, transaction)) = self.committing.take() else {
            return;
        };
        self.fence.on_committed(transaction.fence_state);
        actions.extend(acks.into_iter().map(|ack| ReceiverAction::Send(ack.into())));
        if std::mem::take(&mut self.retry_postponed) {
            self.retry(actions);
        }
    }

    /// Requests rejected resources again by unsubscribing and resubscribing in one request
    /// (kds §1.6). That request also acts as an ACK, so types with an unstored response are
    /// postponed.
    fn retry(&mut self, actions: &mut Vec<ReceiverAction>) {
        let committing = self.committing.iter().flat_map(|(acks, _)| acks);
        let unacknowledged: BTreeSet<&KindName> = committing
            .chain(&self.open_batch.acks)
            .chain(&self.ready_batch.acks)
            .chain(self.deferred.iter().flat_map(|deferred| &deferred.acks))
            .map(|ack| &ack.type_name)
            .collect();
        let mut retry_postponed = false;
        for (type_name, keys) in &self.rejected {
            if keys.is_empty() {
                continue;
            }
            let Some(nonce) = self.last_nonces.get(type_name) else {
                continue;
            };
            if unacknowledged.contains(type_name) {
                retry_postponed = true;
                continue;
            }
            let names: Vec<String> = keys.iter().map(ToString::to_string).collect();
            actions.push(ReceiverAction::Send(ReceiverRequest {
                type_name: type_name.clone(),
                nonce: nonce.clone(),
                subscribe: names.clone(),
                unsubscribe: names,
                error: None,
                offer: None,
            }));
        }
        self.retry_postponed = retry_postponed;
    }
}
