//! The two ends, the link between them, and what may never happen.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use torii_kds::fencing::{FenceState, GlobalFence, LocalBaseline};
use torii_kds::kuma::{self, NodeInfo};
use torii_kds::receiver::{self, Item, Receiver, ReceiverError, Transaction};
use torii_kds::scope::{SyncScope, Variant};
use torii_kds::sender::{self, FullSnapshot, PeerChanges, Sender, SenderError};
use torii_kds::{Checkpoint, WireKey};
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_resource::{KindName, Resource, ResourceKey, Revision, Stamp};

use super::Op;

mod rest;

pub(crate) const KINDS: [(&str, &str); 3] = [
    ("Mesh", ""),
    ("MeshGateway", "default"),
    ("MeshGatewayRoute", "default"),
];
const VALUE: &str = "value";
const CONFIG: &str = "Config";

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

/// The Config that says which store a global has.
fn store(id: &str) -> Resource {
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
    feed: VecDeque<sender::SenderEvent>,
    down: VecDeque<DeltaDiscoveryResponse>,
    up: VecDeque<DeltaDiscoveryRequest>,
    storing: Option<Transaction>,
    impostor: bool,
}

pub(crate) struct World {
    torii: bool,
    scope: SyncScope,
    /// State by revision: the revision in which a key was put last.
    history: Vec<BTreeMap<Key, u64>>,
    deleted: BTreeMap<WireName, Vec<u64>>,
    /// The receiver's durable copy.
    copy: BTreeMap<WireName, u64>,
    memory: FenceState,
    /// Copy that the receiver has of the Config that says which store the global has.
    store: Option<Resource>,
    /// Keys that the receiver could not read in their latest version.
    spoiled: BTreeSet<WireName>,
    link: Option<Link>,
}

type WireName = (KindName, WireKey);

impl World {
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
            copy: BTreeMap::new(),
            memory: FenceState::default(),
            store: None,
            spoiled: BTreeSet::new(),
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
            .chain([store("c")])
            .map(Arc::new);
        sender::SenderEvent::Loaded(FullSnapshot {
            mark: mark("c", revision),
            types: self.scope.sets(&resources.collect::<Vec<_>>()),
            complete: None,
        })
    }

    /// The change that made this revision.
    fn changed(&self, revision: u64) -> sender::SenderEvent {
        let (before, after) = (
            &self.history[revision as usize - 1],
            &self.history[revision as usize],
        );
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
        sender::SenderEvent::Changed(PeerChanges {
            mark: mark("c", revision),
            types,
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
        if let Some(link) = self.link.as_mut().filter(|link| !link.impostor) {
            link.feed.push_back(event);
        }
    }

    fn open(&mut self, lag: u64, announce: bool, impostor: bool) {
        // A foreign global says no revision: nobody can know that it lags (kds §5.6).
        let lag = if self.torii { lag } else { 0 };
        let from = self.revision().saturating_sub(lag);
        let mut feed = VecDeque::new();
        if impostor {
            // It made its first resources anew, under the names of old ones.
            let fresh = [resource((0, 0), 0), store("other")].map(Arc::new);
            feed.push_back(sender::SenderEvent::Loaded(FullSnapshot {
                mark: mark("other", 1),
                types: self.scope.sets(&fresh),
                complete: None,
            }));
        } else {
            feed.push_back(self.loaded(from));
            feed.extend((from + 1..=self.revision()).map(|revision| self.changed(revision)));
        }
        let mut held: BTreeMap<KindName, BTreeSet<WireKey>> = BTreeMap::new();
        for (kind, key) in self.copy.keys() {
            held.entry(kind.clone()).or_default().insert(key.clone());
        }
        let mut copies = LocalBaseline::default();
        if let Some(stored) = &self.store {
            copies = LocalBaseline::of([stored]);
            let key = WireKey::new("", &stored.key.name);
            held.insert(KindName::new(CONFIG), BTreeSet::from([key]));
        }
        let mut link = Link {
            sender: Sender::new(sender::SenderConfig {
                torii: self.torii,
                mesh_first: true,
                at_least: self.memory.announced().filter(|_| announce).cloned(),
                limits: sender::MessageLimits {
                    chunk: 400,
                    // To a Torii peer two resources a message; a foreign one takes a first set only as a whole.
                    message: if self.torii { 700 } else { 10_000 },
                },
                first: if self.torii {
                    sender::InitialSyncMode::Parts
                } else {
                    sender::InitialSyncMode::Whole
                },
            }),
            receiver: Receiver::new(receiver::ReceiverConfig {
                types: types(),
                held,
                guard: GlobalFence::new(self.memory.clone()).with_copies(copies),
            }),
            feed,
            down: VecDeque::new(),
            up: VecDeque::new(),
            storing: None,
            impostor,
        };
        let actions = link.receiver.handle(receiver::ReceiverEvent::Start);
        self.link = Some(link);
        self.received(actions);
    }

    fn tell_sender(&mut self, event: sender::SenderEvent) {
        let Some(link) = &mut self.link else {
            return;
        };
        match link.sender.handle(event) {
            Ok(actions) => {
                for action in actions {
                    if let sender::SenderAction::Send(response) = action {
                        link.down.push_back(kuma::response(&response, "global"));
                    }
                }
            }
            Err(SenderError::Stale { .. }) => self.link = None,
            Err(error) => panic!("{error}"),
        }
    }

    fn tell_receiver(&mut self, event: receiver::ReceiverEvent) {
        if let Some(link) = &mut self.link {
            let actions = link.receiver.handle(event);
            self.received(actions);
        }
    }

    fn received(&mut self, actions: Vec<receiver::ReceiverAction>) {
        let node = NodeInfo {
            id: "east".to_owned(),
            instance: String::new(),
            version: String::new(),
            config: String::new(),
            mark: None,
            blank: false,
        };
        for action in actions {
            let Some(link) = &mut self.link else {
                return;
            };
            match action {
                receiver::ReceiverAction::Send(request) => {
                    link.up.push_back(kuma::request(request, &node))
                }
                receiver::ReceiverAction::Commit(transaction) => {
                    assert!(
                        link.storing.replace(transaction).is_none(),
                        "one transaction at a time"
                    );
                }
                receiver::ReceiverAction::Held(_) => {
                    assert!(
                        !self.torii,
                        "a followed Torii global is judged by its marks"
                    );
                    if !link.impostor {
                        self.tell_receiver(receiver::ReceiverEvent::Accepted);
                    }
                }
                receiver::ReceiverAction::End(ReceiverError::Refused(_)) => self.link = None,
                receiver::ReceiverAction::End(ending) => panic!("{ending}"),
            }
        }
    }

    fn deliver(&mut self, spoil: bool) {
        let Some(link) = &mut self.link else {
            return;
        };
        // What an impostor says is clear: nobody could tell it by a store that cannot be read.
        let spoil = spoil && !link.impostor;
        let Some(response) = link.down.pop_front() else {
            return;
        };
        let mut incoming = kuma::incoming(response);
        if spoil && let Some(item) = incoming.items.first_mut() {
            let Item::Good(key, _) = &*item else {
                panic!("{item:?}");
            };
            *item = Item::Bad {
                key: Some(key.clone()),
                reason: "spoilt".to_owned(),
            };
        }
        self.tell_receiver(receiver::ReceiverEvent::Response(incoming));
    }

    fn store(&mut self) -> bool {
        let Some(link) = &mut self.link else {
            return false;
        };
        let Some(transaction) = link.storing.take() else {
            return false;
        };
        let impostor = link.impostor;
        self.apply(transaction, impostor);
        true
    }

    /// Makes a transaction durable, and judges it.
    fn apply(&mut self, transaction: Transaction, impostor: bool) {
        for refused in transaction.refused {
            self.spoiled
                .insert((refused.type_name, refused.key.unwrap()));
        }
        for (kind, change) in transaction.types {
            for (key, resource) in change.upserts {
                if kind.as_str() == CONFIG {
                    assert!(!impostor, "the store of a blank global is taken over");
                    self.store = Some(resource);
                    continue;
                }
                let value: u64 = resource.label(VALUE).unwrap().parse().unwrap();
                let name = (kind.clone(), key);
                let before = self.copy.insert(name.clone(), value);
                assert!(
                    before.is_none_or(|before| before <= value),
                    "{name:?} goes back from {before:?} to {value}"
                );
                self.spoiled.remove(&name);
            }
            for key in change.removals {
                let name = (kind.clone(), key);
                assert!(
                    !impostor,
                    "{name:?} is removed because a global has nothing"
                );
                let value = self
                    .copy
                    .remove(&name)
                    .expect("only what is held is removed");
                let deletions = self.deleted.get(&name);
                assert!(
                    deletions.is_some_and(|all| all.iter().any(|deletion| *deletion > value)),
                    "{name:?} of revision {value} is removed, but was deleted only at {deletions:?}"
                );
                self.spoiled.remove(&name);
            }
        }
        if let (Some(mark), false) = (&transaction.mark, impostor) {
            self.judge(mark);
        }
        self.memory = transaction.memory;
    }

    fn step(&mut self, op: Op) {
        match op {
            Op::Put(kind, name) => self.commit((kind, name), true),
            Op::Delete(kind, name) => self.commit((kind, name), false),
            Op::Feed => {
                if let Some(event) = self.link.as_mut().and_then(|link| link.feed.pop_front()) {
                    self.tell_sender(event);
                }
            }
            Op::Overrun => {
                let all = self.loaded(self.revision());
                if let Some(link) = self.link.as_mut().filter(|link| !link.impostor) {
                    link.feed = VecDeque::from([all]);
                }
            }
            Op::ToReceiver => self.deliver(false),
            Op::Spoil => self.deliver(true),
            Op::Idle => self.tell_receiver(receiver::ReceiverEvent::Idle),
            Op::Store => {
                if self.store() {
                    self.tell_receiver(receiver::ReceiverEvent::Committed);
                }
            }
            Op::ToSender => {
                if let Some(request) = self.link.as_mut().and_then(|link| link.up.pop_front()) {
                    self.tell_sender(kuma::sender_event(request));
                }
            }
            Op::Release => self.tell_sender(sender::SenderEvent::Release),
            Op::Cut => self.link = None,
            Op::StoreAndCut => {
                self.store();
                self.link = None;
            }
            Op::Open(lag, announce) => self.open(lag, announce, false),
            Op::Impostor => {
                // Without a memory there is nothing to tell a first global by.
                if self.memory.mark.is_some() || (!self.torii && self.store.is_some()) {
                    self.open(0, false, true);
                }
            }
        }
    }

    pub(crate) fn run(torii: bool, ops: Vec<Op>) {
        let mut world = Self::new(torii);
        for op in ops {
            world.step(op);
        }
        world.settle();
        if world.link.as_ref().is_some_and(|link| !link.impostor) {
            for type_name in types() {
                world.tell_sender(sender::SenderEvent::Retry { type_name });
            }
            world.settle();
            if world.link.is_some() {
                world.assert_equal("on the stream that was open, without a cut");
            }
        }
        world.open(0, true, false);
        world.settle();
        assert!(world.link.is_some(), "an up-to-date global is followed");
        world.assert_equal("after a reconnect");
    }
}

fn mark(cluster: &str, revision: u64) -> Checkpoint {
    Checkpoint {
        cluster_id: cluster.to_owned(),
        epoch: 1,
        revision: Revision(revision),
    }
}
