//! REST API clients that record their requests and responses, and the checks of that history.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;
use tokio::task::JoinSet;
use torii_chaos::oracle::feed::ObservedBatches;
use torii_chaos::oracle::history::{ClientOp, ClientResult, InFlightOps, Recorder};
use torii_chaos::oracle::{linearizability, revisions};
use torii_local::wait_until;
use torii_resource::Revision;

use crate::DEADLINE;
use crate::rest::{Condition, Reply, Rest, RestResponse, route_value, route_with_value};

const CLIENTS: usize = 6;
/// Number of keys in use at a time.
const KEYS: usize = 5;

/// The running clients.
pub(super) struct Clients {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

struct Shared {
    rest: Rest,
    round: usize,
    recorder: Recorder,
    acknowledged: AtomicUsize,
    /// Number of probe writes, which only verify that a node accepts writes.
    probe_writes: AtomicUsize,
    /// Part of every key. Incrementing it switches to new keys, so that no key collects many writes
    /// with unknown outcome.
    key_epoch: AtomicUsize,
    /// Number of restarts of each node. Stale reads need to be monotonic only within one
    /// incarnation.
    incarnations: Vec<AtomicUsize>,
    stale_values: Mutex<BTreeSet<(String, String)>>,
    violations: Mutex<Vec<String>>,
    stop: AtomicBool,
}

/// A client and its cached state.
struct Client {
    shared: Arc<Shared>,
    rng: SmallRng,
    number: usize,
    value_counter: usize,
    /// Last seen value and ETag of each key.
    cache: BTreeMap<String, (String, String)>,
    /// Per node, its incarnation and the highest revision that it returned in that incarnation.
    revisions: BTreeMap<usize, (usize, u64)>,
}

impl Clients {
    pub(super) fn start(rest: Rest, round: usize, seed: usize) -> Self {
        let shared = Arc::new(Shared {
            incarnations: (0..rest.node_count())
                .map(|_| AtomicUsize::new(0))
                .collect(),
            rest,
            round,
            recorder: Recorder::default(),
            acknowledged: AtomicUsize::new(0),
            probe_writes: AtomicUsize::new(0),
            key_epoch: AtomicUsize::new(0),
            stale_values: Mutex::default(),
            violations: Mutex::default(),
            stop: AtomicBool::new(false),
        });
        let mut tasks = JoinSet::new();
        for number in 0..CLIENTS {
            let client = Client {
                shared: Arc::clone(&shared),
                rng: SmallRng::seed_from_u64((seed ^ number) as u64),
                number,
                value_counter: 0,
                cache: BTreeMap::new(),
                revisions: BTreeMap::new(),
            };
            tasks.spawn(client.run());
        }
        Self { shared, tasks }
    }

    /// Waits until `writes` more writes are acknowledged.
    pub(super) async fn wait_for_writes(&self, writes: usize) {
        let count = || self.shared.acknowledged.load(Ordering::Relaxed);
        let target = count() + writes;
        wait_until("writes are acknowledged", DEADLINE, || async {
            let now = count();
            (now >= target)
                .then_some(())
                .ok_or_else(|| format!("{} writes remaining", target - now))
        })
        .await
        .unwrap();
    }

    /// Switches the clients to new keys.
    pub(super) fn rotate_keys(&self) {
        self.shared.key_epoch.fetch_add(1, Ordering::Relaxed);
    }

    /// Records that a node is about to restart.
    pub(super) fn record_restart(&self, node: usize) {
        self.shared.incarnations[node].fetch_add(1, Ordering::Relaxed);
    }

    /// Asserts that the other nodes commit a write without `node`, and that `node` then serves no
    /// linearizable read.
    pub(super) async fn assert_deposed(&self, node: usize) {
        let shared = &*self.shared;
        shared
            .probe_write((node + 1) % shared.rest.node_count())
            .await;
        let (outcome, response) = shared
            .execute(node, &shared.probe_key(), ClientOp::Read, "")
            .await;
        let served = matches!(outcome, ClientResult::Value(_));
        assert!(
            !served,
            "partitioned node {node} served a read: {response:?}"
        );
    }

    /// Stops the clients after the faults are healed. Checks that every node accepts a write, that
    /// all nodes have the same state, and that the history is linearizable.
    pub(super) async fn verify(mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        while let Some(result) = self.tasks.join_next().await {
            result.unwrap();
        }
        let shared = &*self.shared;
        for node in 0..shared.rest.node_count() {
            shared.probe_write(node).await;
        }
        let mut states = Vec::new();
        for node in 0..shared.rest.node_count() {
            states.push(shared.read_all(node).await);
        }
        for state in &states {
            assert_eq!(state, &states[0], "nodes have different states");
        }
        let violations = std::mem::take(&mut *shared.violations.lock().unwrap());
        assert!(violations.is_empty(), "{violations:#?}");

        let history = shared.recorder.history().clone();
        let written: BTreeSet<(&str, &str)> = history
            .operations
            .iter()
            .filter(|operation| {
                !matches!(
                    operation.result,
                    ClientResult::NoEffect | ClientResult::Conflict
                )
            })
            .filter_map(|operation| match &operation.action {
                ClientOp::Put(value) | ClientOp::Swap { value, .. } => {
                    Some((operation.key.as_str(), value.as_str()))
                }
                ClientOp::Delete | ClientOp::Read => None,
            })
            .collect();
        let stale = shared.stale_values.lock().unwrap();
        for (key, value) in &*stale {
            assert!(
                written.contains(&(key.as_str(), value.as_str())),
                "stale read of {key} returned {value}, which was never written"
            );
        }
        revisions::check(&history, &ObservedBatches::default()).unwrap();
        let checked = linearizability::check(&history.operations).unwrap();
        let unknown = history
            .operations
            .iter()
            .filter(|operation| operation.end.is_none())
            .count();
        println!(
            "round {}: {} writes acknowledged, {unknown} unknown outcomes, {} distinct stale read values; {checked:?}",
            shared.round,
            history.acknowledged.len(),
            stale.len()
        );
        assert_eq!(
            checked.undecided, 0,
            "linearizability is undecided for some keys"
        );
        assert!(
            history.acknowledged.len() > 100,
            "too few writes were acknowledged"
        );
    }
}

impl Shared {
    fn key(&self, number: usize) -> String {
        let key_epoch = self.key_epoch.load(Ordering::Relaxed);
        format!("r{}-{key_epoch}-{number}", self.round)
    }

    /// Sends one request to a node, and records its invocation and completion.
    async fn execute(
        &self,
        node: usize,
        key: &str,
        action: ClientOp,
        etag: &str,
    ) -> (ClientResult, Option<RestResponse>) {
        let in_flight = self.recorder.invoke([(key.to_owned(), action.clone())]);
        let reply = match &action {
            ClientOp::Put(value) => {
                let body = route_with_value(key, value);
                self.rest.put(node, key, Condition::None, &body).await
            }
            ClientOp::Swap { expected, value } => {
                let condition = match expected {
                    Some(_) => Condition::Etag(etag),
                    None => Condition::Absent,
                };
                self.rest
                    .put(node, key, condition, &route_with_value(key, value))
                    .await
            }
            ClientOp::Delete => self.rest.delete(node, key).await,
            ClientOp::Read => self.rest.get(node, key).await,
        };
        let outcome = self.classify(&action, &reply);
        self.recorder.complete(&in_flight, [outcome.clone()]);
        let Reply::Response(response) = reply else {
            return (outcome, None);
        };
        self.record_revision(&in_flight, key, action, &outcome, response.revision);
        (outcome, Some(response))
    }

    /// Maps a reply to the operation's outcome, as the REST API documents it.
    fn classify(&self, action: &ClientOp, reply: &Reply) -> ClientResult {
        let response = match reply {
            Reply::Response(response) => response,
            Reply::NotSent => return ClientResult::NoEffect,
            Reply::NoResponse => return ClientResult::Unknown,
        };
        match (response.status, action) {
            (200, ClientOp::Read) => ClientResult::Value(route_value(&response.body)),
            (200 | 201, _) => ClientResult::Done,
            (404, ClientOp::Read | ClientOp::Delete) => ClientResult::Value(None),
            (412, ClientOp::Swap { .. }) => ClientResult::Conflict,
            (409 | 503, _) => ClientResult::NoEffect,
            (504, _) => ClientResult::Unknown,
            _ => {
                let mut violations = self.violations.lock().unwrap();
                violations.push(format!("unexpected response to {action:?}: {response:?}"));
                ClientResult::Unknown
            }
        }
    }

    /// Records the revision of a response.
    fn record_revision(
        &self,
        in_flight: &InFlightOps,
        key: &str,
        action: ClientOp,
        outcome: &ClientResult,
        revision: u64,
    ) {
        let value = match (action, outcome) {
            (ClientOp::Read, ClientResult::Value(Some(_))) => {
                self.recorder.record_read(in_flight, Revision(revision));
                return;
            }
            (ClientOp::Put(value) | ClientOp::Swap { value, .. }, ClientResult::Done) => {
                Some(value)
            }
            (ClientOp::Delete, ClientResult::Done) => None,
            _ => return,
        };
        self.acknowledged.fetch_add(1, Ordering::Relaxed);
        let changes = vec![(key.to_owned(), value)];
        self.recorder
            .acknowledge(in_flight, Revision(revision), changes);
    }

    /// Returns the key that [`Self::probe_write`] writes.
    fn probe_key(&self) -> String {
        format!("r{}-fresh", self.round)
    }

    async fn probe_write(&self, node: usize) {
        let description = format!("node {node} accepts a write");
        wait_until(&description, DEADLINE, || async {
            let value = format!(
                "fresh-{}",
                self.probe_writes.fetch_add(1, Ordering::Relaxed)
            );
            let (outcome, response) = self
                .execute(node, &self.probe_key(), ClientOp::Put(value), "")
                .await;
            (outcome == ClientResult::Done)
                .then_some(())
                .ok_or_else(|| format!("{response:?}"))
        })
        .await
        .unwrap();
    }

    /// Reads all keys of the round from one node. The read is linearizable, so it is added to the
    /// history.
    async fn read_all(&self, node: usize) -> BTreeMap<String, String> {
        let keys: BTreeSet<String> = {
            let history = self.recorder.history();
            let keys = history.operations.iter().map(|operation| &operation.key);
            keys.cloned().collect()
        };
        wait_until("node lists all routes", DEADLINE, || async {
            let in_flight = keys.iter().map(|key| (key.clone(), ClientOp::Read));
            let in_flight = self.recorder.invoke(in_flight);
            let list = format!("?size=1000&name=r{}-", self.round);
            let Reply::Response(RestResponse {
                status: 200, body, ..
            }) = self.rest.get(node, &list).await
            else {
                self.recorder
                    .complete(&in_flight, keys.iter().map(|_| ClientResult::NoEffect));
                return Err("list request failed".to_owned());
            };
            let items = body["items"].as_array().cloned().unwrap_or_default();
            let state: BTreeMap<String, String> = items.iter().filter_map(name_and_value).collect();
            let outcome = keys
                .iter()
                .map(|key| ClientResult::Value(state.get(key).cloned()));
            self.recorder.complete(&in_flight, outcome);
            Ok(state)
        })
        .await
        .unwrap()
    }
}

fn name_and_value(route: &Value) -> Option<(String, String)> {
    Some((route["name"].as_str()?.to_owned(), route_value(route)?))
}

impl Client {
    async fn run(mut self) {
        while !self.shared.stop.load(Ordering::Relaxed) {
            let node = self.rng.random_range(0..self.shared.rest.node_count());
            let key = self.shared.key(self.rng.random_range(0..KEYS));
            let action = match self.rng.random_range(0..10) {
                0..=2 => ClientOp::Put(self.next_value()),
                3..=5 => ClientOp::Swap {
                    expected: self.cache.get(&key).map(|(value, _)| value.clone()),
                    value: self.next_value(),
                },
                6 => ClientOp::Delete,
                7..=8 => ClientOp::Read,
                _ => {
                    self.stale_read(node, &key).await;
                    continue;
                }
            };
            self.execute(node, key, action).await;
        }
    }

    fn next_value(&mut self) -> String {
        self.value_counter += 1;
        format!("v{}-{}", self.number, self.value_counter)
    }

    async fn execute(&mut self, node: usize, key: String, action: ClientOp) {
        let etag = self
            .cache
            .get(&key)
            .map(|(_, etag)| etag.clone())
            .unwrap_or_default();
        let (outcome, response) = self.shared.execute(node, &key, action.clone(), &etag).await;
        let value = match (action, outcome) {
            (ClientOp::Put(value) | ClientOp::Swap { value, .. }, ClientResult::Done) => {
                Some(value)
            }
            (_, ClientResult::Value(value)) => value,
            // The node is down or overloaded, so back off.
            (_, ClientResult::NoEffect) => {
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
                return;
            }
            _ => None,
        };
        match (value, response) {
            (Some(value), Some(response)) => self.cache.insert(key, (value, response.etag)),
            _ => self.cache.remove(&key),
        };
    }

    /// Performs a stale read. The value may be old, but it must have been written, and the node's
    /// revision must not decrease.
    async fn stale_read(&mut self, node: usize, key: &str) {
        let incarnation = || self.shared.incarnations[node].load(Ordering::Relaxed);
        let before = incarnation();
        let reply = self
            .shared
            .rest
            .get(node, &format!("{key}?consistency=stale"))
            .await;
        let Reply::Response(response) = reply else {
            return;
        };
        if response.status != 200 || incarnation() != before {
            return;
        }
        if let Some((previous, revision)) = self.revisions.insert(node, (before, response.revision))
            && previous == before
            && response.revision < revision
        {
            let mut violations = self.shared.violations.lock().unwrap();
            violations.push(format!(
                "node {node} returned revision {} after {revision}",
                response.revision
            ));
        }
        if let Some(value) = route_value(&response.body) {
            let mut stale = self.shared.stale_values.lock().unwrap();
            stale.insert((key.to_owned(), value));
        }
    }
}
