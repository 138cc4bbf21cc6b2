//! A source with its history, a receiver's store, and the stream between them. All traffic is
//! encoded as Kuma's messages.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use torii_kds::WireKey;
use torii_kds::digest::{ReceivedStore, StoreCheck};
use torii_kds::fencing::FenceState;
use torii_kds::kuma;
use torii_kds::receiver::{Receiver, ReceiverEvent, ReceiverRequest, Transaction};
use torii_kds::sender::{Sender, SenderEvent};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;
use torii_resource::{KindName, Resource, ResourceKey, Stamp};

use super::Op;

mod stream;

/// Enough for three buckets.
pub(super) const NAMES: u16 = 36;
const KINDS: [&str; 2] = ["MeshGateway", "MeshGatewayRoute"];
const MESHES: [&str; 2] = ["even", "odd"];
const VALUE: &str = "value";

/// Only the stream to a zone has checkpoints and a fence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    ToZone,
    ToGlobal,
}

/// A bug that occurs once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mutant {
    SenderSkipsDeletion,
    StoreSkipsDeletion,
}

/// The source at one revision, which is its index in the history.
#[derive(Clone, Default)]
struct State {
    epoch: u64,
    /// The revision of the last write of each name.
    values: BTreeMap<u16, usize>,
    hidden: BTreeSet<String>,
}

impl State {
    fn visible(&self, name: u16) -> Option<usize> {
        let value = self.values.get(&name).copied();
        value.filter(|_| !self.hidden.contains(&*key(name).mesh))
    }
}

#[derive(Clone, Default, PartialEq)]
struct Replica(BTreeMap<(KindName, WireKey), Resource>);

impl Replica {
    fn value(&self, kind: &str, name: u16) -> Option<usize> {
        let stored = self.get(&KindName::new(kind), &key(name))?;
        stored.label(VALUE)?.parse().ok()
    }
}

impl ReceivedStore for Replica {
    fn get(&self, kind: &KindName, key: &WireKey) -> Option<&Resource> {
        self.0.get(&(kind.clone(), key.clone()))
    }

    fn list(&self, kind: &KindName) -> impl Iterator<Item = &Resource> {
        self.0
            .values()
            .filter(move |stored| stored.key.kind == *kind)
    }
}

struct Link {
    sender: Sender,
    receiver: Receiver,
    check: StoreCheck,
    updates: VecDeque<SenderEvent>,
    requests: VecDeque<ReceiverRequest>,
    responses: VecDeque<DeltaDiscoveryResponse>,
    commit: Option<Transaction>,
}

pub(super) struct Simulation {
    direction: Direction,
    history: Vec<State>,
    replica: Replica,
    fence: FenceState,
    link: Option<Link>,
    streams: u64,
    forgery: Option<bool>,
    /// Whether the mutant has had its effect, so that the invariants no longer hold.
    is_mutated: bool,
    pub(super) mutant: Option<Mutant>,
    pub(super) is_old_sender: bool,
    pub(super) expects_whole_batches: bool,
    pub(super) mismatches: usize,
    /// On the last stream.
    pub(super) resources_sent: usize,
    /// On the last stream, in both directions.
    pub(super) bytes: usize,
}

fn key(name: u16) -> WireKey {
    WireKey::new(MESHES[usize::from(name % 2)], &format!("r{name}"))
}

fn resource(kind: &str, name: u16, value: usize) -> Arc<Resource> {
    let key = key(name);
    let labels = [(VALUE, value.to_string()), ("padding", "x".repeat(200))];
    Arc::new(Resource {
        key: ResourceKey::new(kind, &key.mesh, &key.name),
        labels: labels.map(|(name, value)| (name.to_owned(), value)).into(),
        spec: bytes::Bytes::new(),
        created: Stamp::default(),
        modified: Stamp::default(),
    })
}

impl Simulation {
    /// Returns a source with `names` resources of each kind, and a receiver that has them.
    pub(super) fn synced(direction: Direction, names: u16) -> Self {
        let first = State {
            epoch: 1,
            values: (0..names).map(|name| (name, 0)).collect(),
            hidden: BTreeSet::new(),
        };
        Self::from_nothing(direction, vec![first])
    }

    fn from_nothing(direction: Direction, history: Vec<State>) -> Self {
        let mut simulation = Self {
            direction,
            history,
            replica: Replica::default(),
            fence: FenceState::default(),
            link: None,
            streams: 0,
            forgery: None,
            is_mutated: false,
            mutant: None,
            is_old_sender: false,
            expects_whole_batches: false,
            mismatches: 0,
            resources_sent: 0,
            bytes: 0,
        };
        simulation.reconnect();
        simulation
    }

    pub(super) fn equals_full_sync(&self) -> bool {
        let full = Self::from_nothing(self.direction, self.history.clone());
        (&self.replica, &self.fence) == (&full.replica, &full.fence)
    }

    pub(super) fn is_connected(&self) -> bool {
        self.link.is_some()
    }

    pub(super) fn reconnect(&mut self) {
        self.forgery = None;
        self.connect(0);
        self.settle();
        assert!(self.is_connected(), "the newest state must be accepted");
    }

    pub(super) fn verify(&mut self) {
        self.send_to_sender(SenderEvent::Verify);
        self.settle();
    }

    /// Disconnects, and loses the resource of the first kind with this name.
    pub(super) fn lose_one_kind(&mut self, name: u16) {
        self.link = None;
        self.replica.0.remove(&(KindName::new(KINDS[0]), key(name)));
    }

    pub(super) fn step(&mut self, op: &Op) {
        let revision = self.history.len();
        let mut next = self.history[revision - 1].clone();
        match *op {
            Op::Put(name) => next.values.extend([(name, revision)]),
            Op::Delete(name) => next.values.retain(|other, _| *other != name),
            Op::Filter(is_odd) => {
                let mesh = MESHES[usize::from(is_odd)];
                if !next.hidden.remove(mesh) {
                    next.hidden.insert(mesh.to_owned());
                }
            }
            Op::Restore(age) => {
                next = State {
                    epoch: next.epoch + 1,
                    ..self.history[(revision - 1).saturating_sub(age)].clone()
                };
            }
            _ => return self.step_stream(op),
        }
        self.history.push(next);
        let update = self.update(revision);
        if let Some(link) = &mut self.link {
            link.updates.push_back(update);
        }
    }

    fn step_stream(&mut self, op: &Op) {
        match (op, &mut self.link) {
            (Op::Connect(lag), _) => self.connect(*lag),
            (Op::Damage(name, is_lost), _) => {
                self.link = None;
                for kind in KINDS {
                    let stored = (KindName::new(kind), key(*name));
                    self.replica.0.remove(&stored);
                    if !is_lost {
                        let wrong = resource(kind, *name, usize::MAX);
                        self.replica.0.insert(stored, Resource::clone(&wrong));
                    }
                }
            }
            (Op::Forge(is_valid), _) => self.forgery = Some(*is_valid),
            (Op::Verify, _) => self.send_to_sender(SenderEvent::Verify),
            (Op::Settle, _) => self.settle(),
            (Op::Compact, Some(_)) => {
                let loaded = self.loaded(self.history.len() - 1);
                self.link.as_mut().unwrap().updates = [loaded].into();
            }
            (Op::NextChange, Some(link)) => {
                if let Some(update) = link.updates.pop_front() {
                    self.send_to_sender(update);
                }
            }
            (Op::ToSender, Some(link)) => {
                if let Some(request) = link.requests.pop_front() {
                    self.deliver_request(request);
                }
            }
            (Op::ToReceiver, Some(link)) => {
                let response = link.responses.pop_front().map(kuma::decode_response);
                self.send_to_receiver(
                    response.map_or(ReceiverEvent::Idle, ReceiverEvent::Response),
                );
            }
            (Op::Store, Some(link)) => {
                if let Some(transaction) = link.commit.take() {
                    self.store(transaction);
                }
            }
            _ => {}
        }
    }

    fn settle(&mut self) {
        let mut was_idle = false;
        while let Some(link) = &self.link {
            let op = if !link.updates.is_empty() {
                Op::NextChange
            } else if !link.requests.is_empty() {
                Op::ToSender
            } else if link.commit.is_some() {
                Op::Store
            } else if link.responses.is_empty() && was_idle {
                assert_eq!(
                    link.sender.unacknowledged().count(),
                    0,
                    "the stream is stuck"
                );
                return;
            } else {
                Op::ToReceiver
            };
            was_idle = matches!(op, Op::ToReceiver) && link.responses.is_empty();
            self.step_stream(&op);
        }
    }
}
