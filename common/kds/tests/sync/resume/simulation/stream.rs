//! Runs both state machines, and checks that no checkpoint or ACK covers a change that is missing.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use prost::Message as _;

use torii_kds::digest::{
    DIGEST_INTERVAL, DigestSeed, Offer, StoreCheck, StoredVersions, stored_version,
};
use torii_kds::fencing::GlobalFence;
use torii_kds::kuma::{self, NodeInfo};
use torii_kds::receiver::{
    Receiver, ReceiverAction, ReceiverConfig, ReceiverError, ReceiverEvent, ReceiverRequest,
    Transaction,
};
use torii_kds::scope::{SyncScope, Variant};
use torii_kds::sender::{
    DigestConfig, FullSnapshot, HiddenEntries, InitialSyncMode, MessageLimits, PeerChanges, Sender,
    SenderAction, SenderConfig, SenderEvent,
};
use torii_kds::{Checkpoint, PROGRESS};
use torii_resource::{KindName, Revision};

use super::{Direction, KINDS, Link, Mutant, NAMES, Simulation, resource};

const SCOPE: SyncScope = SyncScope::ToZone {
    variant: Variant::Torii,
    public_key: |_| None,
};

impl Simulation {
    fn checkpoint(&self, revision: usize) -> Checkpoint {
        Checkpoint {
            cluster_id: "c".to_owned(),
            epoch: self.history[revision].epoch,
            revision: Revision(revision as u64),
        }
    }

    pub(super) fn loaded(&self, revision: usize) -> SenderEvent {
        let state = &self.history[revision];
        let values = state.values.iter();
        let resources =
            values.flat_map(|(name, value)| KINDS.map(|kind| resource(kind, *name, *value)));
        let hidden = Arc::new(HiddenEntries {
            meshes: state.hidden.clone(),
            ..HiddenEntries::default()
        });
        let types = SCOPE.snapshot(&resources.collect::<Vec<_>>()).into_iter();
        SenderEvent::Loaded(FullSnapshot {
            checkpoint: self.checkpoint(revision),
            types: types
                .map(|(kind, entries)| (kind, entries.hiding(&hidden)))
                .collect(),
            complete: None,
        })
    }

    /// Returns the event that leads to `revision`.
    pub(super) fn update(&self, revision: usize) -> SenderEvent {
        let before = &self.history[revision - 1];
        let after = &self.history[revision];
        if (before.epoch, &before.hidden) != (after.epoch, &after.hidden) {
            return self.loaded(revision);
        }
        let mut types = BTreeMap::new();
        for name in before.values.keys().chain(after.values.keys()) {
            let values = [before.visible(*name), after.visible(*name)];
            for kind in KINDS.into_iter().filter(|_| values[0] != values[1]) {
                let [old, new] = values.map(|value| Some(resource(kind, *name, value?)));
                types.insert(
                    KindName::new(kind),
                    SCOPE.change(old.as_deref(), new.as_ref()),
                );
            }
        }
        SenderEvent::Changed(PeerChanges {
            checkpoint: self.checkpoint(revision),
            types,
            shared: BTreeMap::new(),
        })
    }

    pub(super) fn connect(&mut self, lag: usize) {
        self.streams += 1;
        (self.resources_sent, self.bytes) = (0, 0);
        let seed = DigestSeed(self.streams);
        let is_to_zone = self.direction == Direction::ToZone;
        // A zone has only one node.
        let first = (self.history.len() - 1).saturating_sub(if is_to_zone { lag } else { 0 });
        let later = (first + 1..self.history.len()).map(|revision| self.update(revision));
        let mut stored = StoredVersions::new();
        for ((kind, key), resource) in &self.replica.0 {
            let of_kind = stored.entry(kind.clone()).or_default();
            of_kind.insert(key.clone(), stored_version(resource, &key.name));
        }
        let types = KINDS.into_iter().chain(is_to_zone.then_some(PROGRESS));
        let receiver = Receiver::new(ReceiverConfig {
            types: types.map(KindName::new).collect(),
            stored_keys: BTreeMap::new(),
            fence: if is_to_zone {
                GlobalFence::new(self.fence.clone())
            } else {
                GlobalFence::disabled()
            },
        });
        let interval = DIGEST_INTERVAL;
        self.link = Some(Link {
            sender: Sender::new(SenderConfig {
                torii: is_to_zone,
                limits: MessageLimits {
                    max_message_bytes: 8_000,
                    ..MessageLimits::default()
                },
                initial_sync: InitialSyncMode::Chunked,
                digests: (!self.is_old_sender).then_some(DigestConfig { seed, interval }),
                ..SenderConfig::default()
            }),
            receiver: receiver.resuming(seed, stored),
            check: StoreCheck::new(seed),
            updates: [self.loaded(first)].into_iter().chain(later).collect(),
            requests: VecDeque::new(),
            responses: VecDeque::new(),
            commit: None,
        });
        self.send_to_receiver(ReceiverEvent::Start);
    }

    pub(super) fn deliver_request(&mut self, mut request: ReceiverRequest) {
        let mut forgery = None;
        if let Some(Offer::Digests(digests)) = &mut request.offer {
            forgery = self.forgery.take();
            if forgery.is_some() {
                digests.fill(self.streams);
            }
        }
        let node = NodeInfo {
            id: "east".to_owned(),
            instance: String::new(),
            version: String::new(),
            config: String::new(),
            checkpoint: None,
            needs_restore: false,
            digest_seed: None,
        };
        let mut request = kuma::encode_request(request, &node);
        if forgery == Some(false) {
            for digests in request.initial_resource_versions.values_mut() {
                digests.pop();
            }
        }
        self.bytes += request.encoded_len();
        self.send_to_sender(kuma::decode_request(request));
    }

    pub(super) fn send_to_sender(&mut self, event: SenderEvent) {
        let Some(link) = &mut self.link else {
            return;
        };
        for action in link.sender.handle(event).unwrap() {
            match action {
                SenderAction::Send(mut response) => {
                    if !response.removed.is_empty() && self.mutates(Mutant::SenderSkipsDeletion) {
                        response.removed.pop();
                    }
                    self.resources_sent += response.entries.len();
                    let response = kuma::encode_response(&response, "global");
                    self.bytes += response.encoded_len();
                    self.link.as_mut().unwrap().responses.push_back(response);
                }
                // A zone reports its writes as replicated after this.
                SenderAction::Acknowledged {
                    type_name,
                    checkpoint,
                    ..
                } if self.direction == Direction::ToGlobal => {
                    self.assert_covers(type_name.as_str(), &checkpoint);
                }
                SenderAction::Acknowledged { .. } => {}
                other => panic!("{other:?}"),
            }
        }
    }

    pub(super) fn send_to_receiver(&mut self, event: ReceiverEvent) {
        let Some(link) = &mut self.link else {
            return;
        };
        let mut closed = None;
        for action in link.receiver.handle(event) {
            match action {
                ReceiverAction::Send(request) => link.requests.push_back(request),
                ReceiverAction::Commit(transaction) => link.commit = Some(transaction),
                ReceiverAction::Close(error) => closed = Some(error),
                other @ ReceiverAction::NeedsApproval(_) => panic!("{other:?}"),
            }
        }
        match closed {
            None => return,
            Some(ReceiverError::Fenced(_)) => {}
            Some(ReceiverError::DigestMismatch(_)) => self.mismatches += 1,
            Some(error) => panic!("{error}"),
        }
        self.link = None;
    }

    pub(super) fn store(&mut self, transaction: Transaction) {
        for (kind, change) in &transaction.types {
            for key in &change.removals {
                if !self.mutates(Mutant::StoreSkipsDeletion) {
                    self.replica.0.remove(&(kind.clone(), key.clone()));
                }
            }
            for (key, resource) in &change.upserts {
                self.replica
                    .0
                    .insert((kind.clone(), key.clone()), resource.clone());
            }
        }
        if let Some(checkpoint) = &transaction.checkpoint {
            for kind in KINDS {
                self.assert_covers(kind, checkpoint);
            }
        }
        for name in (0..NAMES).filter(|_| self.expects_whole_batches) {
            let [first, second] = KINDS.map(|kind| self.replica.value(kind, name));
            assert_eq!(first, second, "half of a batch was stored");
        }
        let check = &mut self.link.as_mut().unwrap().check;
        let checked = check.check(&transaction, &self.replica);
        self.fence = transaction.fence_state;
        if checked.is_ok() {
            self.send_to_receiver(ReceiverEvent::Committed);
        } else {
            self.mismatches += 1;
            self.link = None;
        }
    }

    /// Asserts that each stored resource is as the receiver may see it at `checkpoint` or later.
    fn assert_covers(&self, kind: &str, checkpoint: &Checkpoint) {
        let states = &self.history[checkpoint.revision.0 as usize..];
        for name in (0..NAMES).filter(|_| !self.is_mutated) {
            let stored = self.replica.value(kind, name);
            assert!(
                states.iter().any(|state| state.visible(name) == stored),
                "{kind} {name} is {stored:?} at {checkpoint}"
            );
        }
    }

    fn mutates(&mut self, mutant: Mutant) -> bool {
        let is_due = self
            .mutant
            .take_if(|injected| *injected == mutant)
            .is_some();
        self.is_mutated |= is_due;
        is_due
    }
}
