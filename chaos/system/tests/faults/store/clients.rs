//! Clients of the REST API that write down what they asked and what they were told, and the verdict on that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use serde_json::Value;
use tokio::task::JoinSet;
use torii_chaos::oracle::feed::ObservedBatches;
use torii_chaos::oracle::history::{ClientOp, ClientResult, InFlightOps, Recorder};
use torii_chaos::oracle::{linearizability, revisions};
use torii_local::wait_until;
use torii_resource::Revision;

use crate::DEADLINE;
use crate::rest::{Answer, Condition, Reply, Rest, carried, carrier};

const CLIENTS: usize = 6;
/// Keys that are written at a time.
const KEYS: usize = 5;

/// Clients that run.
pub(super) struct Clients {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

struct Shared {
    rest: Rest,
    round: usize,
    recorder: Recorder,
    acknowledged: AtomicUsize,
    /// Writes that only show that a node takes one.
    fresh: AtomicUsize,
    /// The keys change with it, so that no key has many writes of unknown outcome.
    season: AtomicUsize,
    /// Each node's number of starts: what it has shown another life need not know.
    lives: Vec<AtomicUsize>,
    stale: Mutex<BTreeSet<(String, String)>>,
    wrong: Mutex<Vec<String>>,
    stop: AtomicBool,
}

/// Client, and what it knows.
struct Client {
    shared: Arc<Shared>,
    random: SmallRng,
    number: usize,
    written: usize,
    /// The newest value and tag of a key.
    known: BTreeMap<String, (String, String)>,
    /// The life of a node, and the newest revision that it has shown in it.
    seen: BTreeMap<usize, (usize, u64)>,
}

impl Clients {
    pub(super) fn start(rest: Rest, round: usize, seed: usize) -> Self {
        let shared = Arc::new(Shared {
            lives: (0..rest.nodes()).map(|_| AtomicUsize::new(0)).collect(),
            rest,
            round,
            recorder: Recorder::default(),
            acknowledged: AtomicUsize::new(0),
            fresh: AtomicUsize::new(0),
            season: AtomicUsize::new(0),
            stale: Mutex::default(),
            wrong: Mutex::default(),
            stop: AtomicBool::new(false),
        });
        let mut tasks = JoinSet::new();
        for number in 0..CLIENTS {
            let client = Client {
                shared: Arc::clone(&shared),
                random: SmallRng::seed_from_u64((seed ^ number) as u64),
                number,
                written: 0,
                known: BTreeMap::new(),
                seen: BTreeMap::new(),
            };
            tasks.spawn(client.run());
        }
        Self { shared, tasks }
    }

    /// Waits until so many more writes were acknowledged.
    pub(super) async fn progress(&self, writes: usize) {
        let count = || self.shared.acknowledged.load(Ordering::Relaxed);
        let enough = count() + writes;
        wait_until("writes are acknowledged", DEADLINE, || async {
            let now = count();
            (now >= enough)
                .then_some(())
                .ok_or_else(|| format!("{} are missing", enough - now))
        })
        .await
        .unwrap();
    }

    /// Other keys from now on.
    pub(super) fn next_season(&self) {
        self.shared.season.fetch_add(1, Ordering::Relaxed);
    }

    /// A node is about to start.
    pub(super) fn next_life(&self, node: usize) {
        self.shared.lives[node].fetch_add(1, Ordering::Relaxed);
    }

    /// The others take a write without this node, and after that it answers no linearizable read: it cannot know.
    pub(super) async fn replaced(&self, node: usize) {
        let shared = &*self.shared;
        shared.fresh_write((node + 1) % shared.rest.nodes()).await;
        let (seen, answer) = shared
            .ask(node, &shared.fresh_key(), ClientOp::Read, "")
            .await;
        let shown = matches!(seen, ClientResult::Value(_));
        assert!(!shown, "node {node}, cut off, shows {answer:?}");
    }

    /// The faults are over: every node takes a write and shows the same, and there is an order of all writes that
    /// explains what everybody was told.
    pub(super) async fn judge(mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        while let Some(ended) = self.tasks.join_next().await {
            ended.unwrap();
        }
        let shared = &*self.shared;
        for node in 0..shared.rest.nodes() {
            shared.fresh_write(node).await;
        }
        let mut states = Vec::new();
        for node in 0..shared.rest.nodes() {
            states.push(shared.everything(node).await);
        }
        for state in &states {
            assert_eq!(state, &states[0], "the nodes differ");
        }
        let wrong = std::mem::take(&mut *shared.wrong.lock().unwrap());
        assert!(wrong.is_empty(), "{wrong:#?}");

        let history = shared.recorder.history().clone();
        let written: BTreeSet<(&str, &str)> = history
            .operations
            .iter()
            .filter(|operation| {
                !matches!(
                    operation.seen,
                    ClientResult::Nothing | ClientResult::Conflict
                )
            })
            .filter_map(|operation| match &operation.action {
                ClientOp::Put(value) | ClientOp::Swap { value, .. } => {
                    Some((operation.key.as_str(), value.as_str()))
                }
                ClientOp::Delete | ClientOp::Read => None,
            })
            .collect();
        let stale = shared.stale.lock().unwrap();
        for (key, value) in &*stale {
            assert!(
                written.contains(&(key.as_str(), value.as_str())),
                "a stale read of {key} showed {value}, which was never written"
            );
        }
        revisions::check(&history, &ObservedBatches::default()).unwrap();
        let checked = linearizability::check(&history.operations).unwrap();
        let unknown = history.operations.iter();
        let unknown = unknown.filter(|operation| operation.end.is_none()).count();
        println!(
            "round {}: {} writes acknowledged, {unknown} outcomes unknown, {} values of stale reads; {checked:?}",
            shared.round,
            history.acknowledged.len(),
            stale.len()
        );
        assert_eq!(checked.undecided, 0, "nothing is known of some keys");
        assert!(
            history.acknowledged.len() > 100,
            "hardly anything was written"
        );
    }
}

impl Shared {
    fn key(&self, number: usize) -> String {
        let season = self.season.load(Ordering::Relaxed);
        format!("r{}-{season}-{number}", self.round)
    }

    /// Asks one node once, and writes down both sides.
    async fn ask(
        &self,
        node: usize,
        key: &str,
        action: ClientOp,
        tag: &str,
    ) -> (ClientResult, Option<Answer>) {
        let asked = self.recorder.ask([(key.to_owned(), action.clone())]);
        let reply = match &action {
            ClientOp::Put(value) => {
                let body = carrier(key, value);
                self.rest.put(node, key, Condition::None, &body).await
            }
            ClientOp::Swap { expected, value } => {
                let condition = match expected {
                    Some(_) => Condition::Tag(tag),
                    None => Condition::Absent,
                };
                self.rest
                    .put(node, key, condition, &carrier(key, value))
                    .await
            }
            ClientOp::Delete => self.rest.delete(node, key).await,
            ClientOp::Read => self.rest.get(node, key).await,
        };
        let seen = self.meaning(&action, &reply);
        self.recorder.tell(&asked, [seen.clone()]);
        let Reply::Answer(answer) = reply else {
            return (seen, None);
        };
        self.number(&asked, key, action, &seen, answer.revision);
        (seen, Some(answer))
    }

    /// Decides what an answer says about the write or read, as the API documents it.
    fn meaning(&self, action: &ClientOp, reply: &Reply) -> ClientResult {
        let answer = match reply {
            Reply::Answer(answer) => answer,
            Reply::NotSent => return ClientResult::Nothing,
            Reply::Lost => return ClientResult::Unknown,
        };
        match (answer.status, action) {
            (200, ClientOp::Read) => ClientResult::Value(carried(&answer.body)),
            (200 | 201, _) => ClientResult::Done,
            (404, ClientOp::Read | ClientOp::Delete) => ClientResult::Value(None),
            (412, ClientOp::Swap { .. }) => ClientResult::Conflict,
            (409 | 503, _) => ClientResult::Nothing,
            (504, _) => ClientResult::Unknown,
            _ => {
                let mut wrong = self.wrong.lock().unwrap();
                wrong.push(format!("{action:?} was answered {answer:?}"));
                ClientResult::Unknown
            }
        }
    }

    /// Writes down which revision an answer names.
    fn number(
        &self,
        asked: &InFlightOps,
        key: &str,
        action: ClientOp,
        seen: &ClientResult,
        revision: u64,
    ) {
        let value = match (action, seen) {
            (ClientOp::Read, ClientResult::Value(Some(_))) => {
                self.recorder.read(asked, Revision(revision));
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
            .acknowledge(asked, Revision(revision), changes);
    }

    /// The key of [`Self::fresh_write`].
    fn fresh_key(&self) -> String {
        format!("r{}-fresh", self.round)
    }

    async fn fresh_write(&self, node: usize) {
        let what = format!("node {node} takes a write");
        wait_until(&what, DEADLINE, || async {
            let value = format!("fresh-{}", self.fresh.fetch_add(1, Ordering::Relaxed));
            let (seen, answer) = self
                .ask(node, &self.fresh_key(), ClientOp::Put(value), "")
                .await;
            (seen == ClientResult::Done)
                .then_some(())
                .ok_or_else(|| format!("{answer:?}"))
        })
        .await
        .unwrap();
    }

    /// Reads all keys of the round at one node, linearizable: that belongs to the history too.
    async fn everything(&self, node: usize) -> BTreeMap<String, String> {
        let keys: BTreeSet<String> = {
            let history = self.recorder.history();
            let keys = history.operations.iter().map(|operation| &operation.key);
            keys.cloned().collect()
        };
        wait_until("a node shows everything", DEADLINE, || async {
            let asked = keys.iter().map(|key| (key.clone(), ClientOp::Read));
            let asked = self.recorder.ask(asked);
            let list = format!("?size=1000&name=r{}-", self.round);
            let Reply::Answer(Answer {
                status: 200, body, ..
            }) = self.rest.get(node, &list).await
            else {
                self.recorder
                    .tell(&asked, keys.iter().map(|_| ClientResult::Nothing));
                return Err("no list".to_owned());
            };
            let items = body["items"].as_array().cloned().unwrap_or_default();
            let state: BTreeMap<String, String> = items.iter().filter_map(entry).collect();
            let seen = keys
                .iter()
                .map(|key| ClientResult::Value(state.get(key).cloned()));
            self.recorder.tell(&asked, seen);
            Ok(state)
        })
        .await
        .unwrap()
    }
}

fn entry(route: &Value) -> Option<(String, String)> {
    Some((route["name"].as_str()?.to_owned(), carried(route)?))
}

impl Client {
    async fn run(mut self) {
        while !self.shared.stop.load(Ordering::Relaxed) {
            let node = self.random.random_range(0..self.shared.rest.nodes());
            let key = self.shared.key(self.random.random_range(0..KEYS));
            let action = match self.random.random_range(0..10) {
                0..=2 => ClientOp::Put(self.value()),
                3..=5 => ClientOp::Swap {
                    expected: self.known.get(&key).map(|(value, _)| value.clone()),
                    value: self.value(),
                },
                6 => ClientOp::Delete,
                7..=8 => ClientOp::Read,
                _ => {
                    self.stale(node, &key).await;
                    continue;
                }
            };
            self.ask(node, key, action).await;
        }
    }

    fn value(&mut self) -> String {
        self.written += 1;
        format!("v{}-{}", self.number, self.written)
    }

    async fn ask(&mut self, node: usize, key: String, action: ClientOp) {
        let tag = self.known.get(&key).map(|(_, tag)| tag.clone());
        let tag = tag.unwrap_or_default();
        let (seen, answer) = self.shared.ask(node, &key, action.clone(), &tag).await;
        let value = match (action, seen) {
            (ClientOp::Put(value) | ClientOp::Swap { value, .. }, ClientResult::Done) => {
                Some(value)
            }
            (_, ClientResult::Value(value)) => value,
            // Nobody was there, or nobody had time.
            (_, ClientResult::Nothing) => {
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
                return;
            }
            _ => None,
        };
        match (value, answer) {
            (Some(value), Some(answer)) => self.known.insert(key, (value, answer.tag)),
            _ => self.known.remove(&key),
        };
    }

    /// A read that may be old, but not older than what the same node has shown before, nor invented.
    async fn stale(&mut self, node: usize, key: &str) {
        let life = || self.shared.lives[node].load(Ordering::Relaxed);
        let before = life();
        let reply = self
            .shared
            .rest
            .get(node, &format!("{key}?consistency=stale"))
            .await;
        let Reply::Answer(answer) = reply else { return };
        if answer.status != 200 || life() != before {
            return;
        }
        if let Some((known, revision)) = self.seen.insert(node, (before, answer.revision))
            && known == before
            && answer.revision < revision
        {
            let mut wrong = self.shared.wrong.lock().unwrap();
            wrong.push(format!(
                "node {node} showed revision {} after {revision}",
                answer.revision
            ));
        }
        if let Some(value) = carried(&answer.body) {
            let mut stale = self.shared.stale.lock().unwrap();
            stale.insert((key.to_owned(), value));
        }
    }
}
