//! The model of both ends and the link between them, with its safety assertions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use torii_kds::digest::{DIGEST_INTERVAL, DigestSeed};
use torii_kds::fencing::FenceState;
use torii_kds::kuma::{self, NodeInfo};
use torii_kds::receiver::{self, ReceivedItem, Receiver, ReceiverError, Transaction};
use torii_kds::scope::{SyncScope, Variant};
use torii_kds::sender::{self, FullSnapshot, PeerChanges, Sender, SenderError};
use torii_kds::{Checkpoint, WireKey};
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_resource::{KindName, Resource, ResourceKey, Revision, Stamp};

use super::Op;

mod invariants;
mod receiving;

pub(crate) const KINDS: [(&str, &str); 3] = [
    ("Mesh", ""),
    ("MeshGateway", "default"),
    ("MeshGatewayRoute", "default"),
];
const VALUE: &str = "value";
const CONFIG: &str = "Config";
const SEED: DigestSeed = DigestSeed(7);

type Key = (usize, u8);

fn resource((kind, name): Key, revision: u64) -> Resource {
    let (kind, mesh) = KINDS[kind];
    Resource {
        key: ResourceKey::new(kind, mesh, &format!("r{name}")),
        labels: [(VALUE.to_owned(), revision.to_string())].into(),
        spec: bytes::Bytes::new(),
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}

/// Returns the Config that identifies a global control plane's store.
fn cluster_id_config(id: &str) -> Resource {
    let spec = torii_proto::kuma::system::v1alpha1::Config {
        config: id.to_owned(),
    };
    Resource::new::<torii_resource::kinds::Config>("", "kuma-cluster-id", &spec)
}

fn types() -> Vec<KindName> {
    let mut types: Vec<_> = KINDS.iter().map(|(kind, _)| KindName::new(kind)).collect();
    types.push(KindName::new(CONFIG));
    types.push(KindName::new(torii_kds::PROGRESS));
    types
}

struct Link {
    sender: Sender,
    receiver: Receiver,
    updates: VecDeque<sender::SenderEvent>,
    responses: VecDeque<DeltaDiscoveryResponse>,
    requests: VecDeque<DeltaDiscoveryRequest>,
    pending_commit: Option<Transaction>,
    empty_global: bool,
}

pub(crate) struct Model {
    torii: bool,
    scope: SyncScope,
    /// The source state at each revision. Maps each key to the revision of its last write.
    history: Vec<BTreeMap<Key, u64>>,
    deleted: BTreeMap<WireName, Vec<u64>>,
    /// The receiver's durable replica.
    replica: BTreeMap<WireName, u64>,
    fence_state: FenceState,
    /// The receiver's copy of the cluster ID Config.
    cluster_id: Option<Resource>,
    /// Keys whose latest version the receiver could not decode.
    corrupted: BTreeSet<WireName>,
    link: Option<Link>,
}

type WireName = (KindName, WireKey);

impl Model {
    fn new(torii: bool) -> Self {
        let variant = if torii {
            Variant::Torii
        } else {
            Variant::Hashed
        };
        Self {
            torii,
            scope: SyncScope::ToZone {
                variant,
                public_key: |_| None,
            },
            history: vec![BTreeMap::new()],
            deleted: BTreeMap::new(),
            replica: BTreeMap::new(),
            fence_state: FenceState::default(),
            cluster_id: None,
            corrupted: BTreeSet::new(),
            link: None,
        }
    }

    fn revision(&self) -> u64 {
        self.history.len() as u64 - 1
    }

    fn state(&self) -> &BTreeMap<Key, u64> {
        self.history.last().unwrap()
    }

    fn wire_name(&self, key: Key) -> WireName {
        let resource = resource(key, 0);
        (
            resource.key.kind.clone(),
            self.scope.key(&resource).unwrap(),
        )
    }

    fn loaded(&self, revision: u64) -> sender::SenderEvent {
        let resources = self.history[revision as usize]
            .iter()
            .map(|(key, value)| resource(*key, *value))
            .chain([cluster_id_config("c")])
            .map(Arc::new);
        sender::SenderEvent::Loaded(FullSnapshot {
            checkpoint: checkpoint("c", revision),
            types: self.scope.snapshot(&resources.collect::<Vec<_>>()),
            complete: None,
        })
    }

    /// Returns the change that produced `revision`.
    fn changed(&self, revision: u64) -> sender::SenderEvent {
        let before = &self.history[revision as usize - 1];
        let after = &self.history[revision as usize];
        let mut types = BTreeMap::new();
        for key in before.keys().chain(after.keys()) {
            if before.get(key) != after.get(key) {
                let old = before.get(key).map(|value| resource(*key, *value));
                let new = after.get(key).map(|value| Arc::new(resource(*key, *value)));
                types.insert(
                    KindName::new(KINDS[key.0].0),
                    self.scope.change(old.as_ref(), new.as_ref()),
                );
            }
        }
        // Cover both ways in which the sender learns the result.
        let shared = match self.loaded(revision) {
            sender::SenderEvent::Loaded(snapshot) if !revision.is_multiple_of(3) => snapshot.types,
            _ => BTreeMap::new(),
        };
        sender::SenderEvent::Changed(PeerChanges {
            checkpoint: checkpoint("c", revision),
            types,
            shared,
        })
    }

    fn commit(&mut self, key: Key, put: bool) {
        let revision = self.revision() + 1;
        let mut state = self.state().clone();
        if put {
            state.insert(key, revision);
        } else if state.remove(&key).is_some() {
            let name = self.wire_name(key);
            self.deleted.entry(name).or_default().push(revision);
        }
        self.history.push(state);
        let event = self.changed(revision);
        if let Some(link) = self.link.as_mut().filter(|link| !link.empty_global) {
            link.updates.push_back(event);
        }
    }

    fn open(&mut self, lag: u64, announce: bool, empty_global: bool) {
        // A foreign global sends no revision, so the receiver cannot detect lag (kds §5.6).
        let lag = if self.torii { lag } else { 0 };
        let from = self.revision().saturating_sub(lag);
        let mut updates = VecDeque::new();
        if empty_global {
            // The empty global recreated its default resources with the same names.
            let defaults = [resource((0, 0), 0), cluster_id_config("other")].map(Arc::new);
            updates.push_back(sender::SenderEvent::Loaded(FullSnapshot {
                checkpoint: checkpoint("other", 1),
                types: self.scope.snapshot(&defaults),
                complete: None,
            }));
        } else {
            updates.push_back(self.loaded(from));
            updates.extend((from + 1..=self.revision()).map(|revision| self.changed(revision)));
        }
        let mut link = Link {
            sender: Sender::new(sender::SenderConfig {
                torii: self.torii,
                mesh_first: true,
                min_checkpoint: self
                    .fence_state
                    .announced_checkpoint()
                    .filter(|_| announce)
                    .cloned(),
                limits: sender::MessageLimits {
                    max_delta_bytes: 400,
                    // Two resources per message for a Torii peer. A foreign peer needs the snapshot
                    // in one message.
                    max_message_bytes: if self.torii { 700 } else { 10_000 },
                },
                initial_sync: if self.torii {
                    sender::InitialSyncMode::Chunked
                } else {
                    sender::InitialSyncMode::SingleMessage
                },
                digests: self.torii.then_some(sender::DigestConfig {
                    seed: SEED,
                    interval: DIGEST_INTERVAL,
                }),
            }),
            receiver: self.new_receiver(),
            updates,
            responses: VecDeque::new(),
            requests: VecDeque::new(),
            pending_commit: None,
            empty_global,
        };
        let actions = link.receiver.handle(receiver::ReceiverEvent::Start);
        self.link = Some(link);
        self.run_receiver_actions(actions);
    }

    fn send_to_sender(&mut self, event: sender::SenderEvent) {
        let Some(link) = &mut self.link else {
            return;
        };
        match link.sender.handle(event) {
            Ok(actions) => {
                for action in actions {
                    if let sender::SenderAction::Send(response) = action {
                        link.responses
                            .push_back(kuma::encode_response(&response, "global"));
                    }
                }
            }
            Err(SenderError::Stale { .. }) => self.link = None,
            Err(error) => panic!("{error}"),
        }
    }

    fn send_to_receiver(&mut self, event: receiver::ReceiverEvent) {
        if let Some(link) = &mut self.link {
            let actions = link.receiver.handle(event);
            self.run_receiver_actions(actions);
        }
    }

    fn run_receiver_actions(&mut self, actions: Vec<receiver::ReceiverAction>) {
        let node = NodeInfo {
            id: "east".to_owned(),
            instance: String::new(),
            version: String::new(),
            config: String::new(),
            checkpoint: None,
            needs_restore: false,
            digest_seed: None,
        };
        for action in actions {
            let Some(link) = &mut self.link else {
                return;
            };
            match action {
                receiver::ReceiverAction::Send(request) => link
                    .requests
                    .push_back(kuma::encode_request(request, &node)),
                receiver::ReceiverAction::Commit(transaction) => {
                    assert!(
                        link.pending_commit.replace(transaction).is_none(),
                        "at most one transaction can be in flight"
                    );
                }
                receiver::ReceiverAction::NeedsApproval(_) => {
                    assert!(
                        !self.torii,
                        "a Torii global must be checked by checkpoint and never need approval"
                    );
                    if !link.empty_global {
                        self.send_to_receiver(receiver::ReceiverEvent::Accepted);
                    }
                }
                receiver::ReceiverAction::Close(ReceiverError::Fenced(_)) => self.link = None,
                receiver::ReceiverAction::Close(error) => panic!("{error}"),
            }
        }
    }

    fn deliver(&mut self, corrupt: bool) {
        let Some(link) = &mut self.link else {
            return;
        };
        // Never corrupt the empty global's responses. The receiver cannot recognize it as a
        // different global if its cluster ID is unreadable.
        let corrupt = corrupt && !link.empty_global;
        let Some(response) = link.responses.pop_front() else {
            return;
        };
        let mut incoming = kuma::decode_response(response);
        if corrupt && let Some(item) = incoming.items.first_mut() {
            let ReceivedItem::Valid(key, _) = &*item else {
                panic!("{item:?}");
            };
            *item = ReceivedItem::Invalid {
                key: Some(key.clone()),
                reason: "spoilt".to_owned(),
            };
        }
        self.send_to_receiver(receiver::ReceiverEvent::Response(incoming));
    }

    fn store_pending(&mut self) -> bool {
        let Some(link) = &mut self.link else {
            return false;
        };
        let Some(transaction) = link.pending_commit.take() else {
            return false;
        };
        let empty_global = link.empty_global;
        self.apply(transaction, empty_global);
        true
    }

    /// Stores a transaction and checks the invariants.
    fn apply(&mut self, transaction: Transaction, empty_global: bool) {
        for rejected in transaction.rejected {
            self.corrupted
                .insert((rejected.type_name, rejected.key.unwrap()));
        }
        for (kind, change) in transaction.types {
            for (key, resource) in change.upserts {
                if kind.as_str() == CONFIG {
                    assert!(!empty_global, "stored the cluster ID of an empty global");
                    self.cluster_id = Some(resource);
                    continue;
                }
                let value: u64 = resource.label(VALUE).unwrap().parse().unwrap();
                let name = (kind.clone(), key);
                let before = self.replica.insert(name.clone(), value);
                assert!(
                    before.is_none_or(|before| before <= value),
                    "{name:?} rolled back from {before:?} to {value}"
                );
                self.corrupted.remove(&name);
            }
            for key in change.removals {
                let name = (kind.clone(), key);
                assert!(!empty_global, "{name:?} was removed by an empty global");
                let value = self
                    .replica
                    .remove(&name)
                    .expect("only stored resources should be removed");
                let deletions = self.deleted.get(&name);
                assert!(
                    deletions.is_some_and(|revisions| revisions
                        .iter()
                        .any(|deletion| *deletion > value)),
                    "{name:?} at revision {value} was removed, but the source deleted it only at {deletions:?}"
                );
                self.corrupted.remove(&name);
            }
        }
        if let (Some(checkpoint), false) = (&transaction.checkpoint, empty_global) {
            self.assert_checkpoint(checkpoint);
        }
        self.fence_state = transaction.fence_state;
    }

    fn step(&mut self, op: Op) {
        match op {
            Op::Put(kind, name) => self.commit((kind, name), true),
            Op::Delete(kind, name) => self.commit((kind, name), false),
            Op::NextChange => {
                if let Some(event) = self.link.as_mut().and_then(|link| link.updates.pop_front()) {
                    self.send_to_sender(event);
                }
            }
            Op::Reload => {
                let snapshot = self.loaded(self.revision());
                if let Some(link) = self.link.as_mut().filter(|link| !link.empty_global) {
                    link.updates = VecDeque::from([snapshot]);
                }
            }
            Op::ToReceiver => self.deliver(false),
            Op::Corrupt => self.deliver(true),
            Op::Idle => self.send_to_receiver(receiver::ReceiverEvent::Idle),
            Op::Store => {
                if self.store_pending() {
                    self.send_to_receiver(receiver::ReceiverEvent::Committed);
                }
            }
            Op::ToSender => {
                if let Some(request) = self
                    .link
                    .as_mut()
                    .and_then(|link| link.requests.pop_front())
                {
                    self.send_to_sender(kuma::decode_request(request));
                }
            }
            Op::MeshWaitTimeout => self.send_to_sender(sender::SenderEvent::MeshWaitTimeout),
            Op::Verify => self.send_to_sender(sender::SenderEvent::Verify),
            Op::Disconnect => self.link = None,
            Op::StoreAndDisconnect => {
                self.store_pending();
                self.link = None;
            }
            Op::Open(lag, announce) => self.open(lag, announce, false),
            Op::OpenToEmptyGlobal => {
                // Without stored state, the zone cannot distinguish this from its first global.
                if self.fence_state.checkpoint.is_some()
                    || (!self.torii && self.cluster_id.is_some())
                {
                    self.open(0, false, true);
                }
            }
        }
    }

    pub(crate) fn run(torii: bool, ops: Vec<Op>) {
        let mut model = Self::new(torii);
        for op in ops {
            model.step(op);
        }
        model.run_until_idle();
        if model.link.as_ref().is_some_and(|link| !link.empty_global) {
            for type_name in types() {
                model.send_to_sender(sender::SenderEvent::Retry { type_name });
            }
            model.step(Op::Verify);
            model.run_until_idle();
            if model.link.is_some() {
                model.assert_equal("on the existing stream, without a reconnect");
            }
        }
        model.open(0, true, false);
        model.run_until_idle();
        assert!(
            model.link.is_some(),
            "an up-to-date global must be accepted"
        );
        model.assert_equal("after a reconnect");
    }
}

fn checkpoint(cluster: &str, revision: u64) -> Checkpoint {
    Checkpoint {
        cluster_id: cluster.to_owned(),
        epoch: 1,
        revision: Revision(revision),
    }
}
