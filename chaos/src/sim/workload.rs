//! Clients and watchers on a node: they ask the store's public door, and write down what they are told.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use torii_resource::{ResourceKey, Revision};
use torii_store::{Change, Committed, Error, IdempotencyKey, KeyPrecondition, Op, Proposal, Store};

use crate::oracle::feed::{ObservedBatches, contents};
use crate::oracle::history::{ClientOp, ClientResult, Recorder};
use crate::sim::process::SimNodeHandle;
use crate::sim::trace::Trace;

/// Keys that clients fight over.
const KEYS: u32 = 5;
const KIND: &str = "MeshGateway";

/// The key with this name.
pub fn key(name: &str) -> ResourceKey {
    ResourceKey::new(KIND, "default", name)
}

/// A change that writes a value.
pub fn put(name: &str, value: &str, expect: KeyPrecondition) -> Change {
    Change {
        key: key(name),
        expect,
        op: Op::Put {
            labels: [].into(),
            spec: Bytes::from(value.to_owned()),
            created: None,
        },
    }
}

/// Client of a node.
#[derive(Debug)]
pub struct SimClient {
    /// Name of the client, unique in the run.
    pub name: String,
    /// Record of what it asks and sees.
    pub recorder: Recorder,
    /// Place of its node in the run, where it reports a violation that it sees itself.
    pub seat: SimNodeHandle,
    /// The run's trace.
    pub trace: Trace,
    random: SmallRng,
    written: u64,
    /// Value that it believes each key to hold, with the revision that wrote it.
    known: BTreeMap<String, (Option<String>, Revision)>,
    /// The newest revision that this node has shown it.
    newest: Revision,
}

impl SimClient {
    /// A client whose choices follow from a seed.
    pub fn new(
        name: String,
        seed: u64,
        recorder: Recorder,
        seat: SimNodeHandle,
        trace: Trace,
    ) -> Self {
        Self {
            name,
            recorder,
            seat,
            trace,
            random: SmallRng::seed_from_u64(seed),
            written: 0,
            known: BTreeMap::new(),
            newest: Revision::ZERO,
        }
    }

    /// Asks until the node ends or the run says that it is enough.
    pub async fn run(mut self, store: Store) {
        while !self.seat.enough() {
            let pause = self.random.random_range(1..40);
            tokio::time::sleep(Duration::from_millis(pause)).await;
            match self.random.random_range(0..10) {
                0..3 => self.read(&store).await,
                3..6 => self.put(&store).await,
                6..8 => self.swap(&store).await,
                8 => self.batch(&store).await,
                _ => self.delete(&store).await,
            }
            self.look(&store);
        }
    }

    fn key(&mut self) -> String {
        format!("k{}", self.random.random_range(0..KEYS))
    }

    fn value(&mut self) -> String {
        self.written += 1;
        format!("{}.{}", self.name, self.written)
    }

    async fn read(&mut self, store: &Store) {
        let key = self.key();
        let asked = self.recorder.ask([(key.clone(), ClientOp::Read)]);
        match store.linearizable().await {
            Ok(view) => {
                let resource = view.get(&self::key(&key));
                let value =
                    resource.map(|resource| String::from_utf8_lossy(&resource.spec).into_owned());
                let modified =
                    resource.map_or(Revision::ZERO, |resource| resource.modified.revision);
                self.note(format_args!(
                    "reads {key} = {value:?} at {}",
                    view.revision()
                ));
                self.recorder
                    .tell(&asked, [ClientResult::Value(value.clone())]);
                self.recorder.read(&asked, view.revision());
                self.known.insert(key, (value, modified));
                self.newest = self.newest.max(view.revision());
            }
            Err(error) => {
                self.note(format_args!("cannot read {key}: {error}"));
                self.recorder.tell(&asked, [ClientResult::Nothing]);
            }
        }
    }

    async fn put(&mut self, store: &Store) {
        let (key, value) = (self.key(), self.value());
        let change = put(&key, &value, KeyPrecondition::Any);
        self.write(store, vec![change], vec![(key, ClientOp::Put(value))])
            .await;
    }

    async fn delete(&mut self, store: &Store) {
        let key = self.key();
        let change = Change {
            key: self::key(&key),
            expect: KeyPrecondition::Any,
            op: Op::Delete,
        };
        self.write(store, vec![change], vec![(key, ClientOp::Delete)])
            .await;
    }

    async fn swap(&mut self, store: &Store) {
        let (key, value) = (self.key(), self.value());
        let (expected, modified) = self.known.get(&key).cloned().unwrap_or_default();
        let expect = match expected {
            Some(_) => KeyPrecondition::Modified(modified),
            None => KeyPrecondition::Absent,
        };
        let change = put(&key, &value, expect);
        self.write(
            store,
            vec![change],
            vec![(key, ClientOp::Swap { expected, value })],
        )
        .await;
    }

    async fn batch(&mut self, store: &Store) {
        let (mut changes, mut actions) = (Vec::new(), Vec::new());
        for number in 0..KEYS {
            if self.random.random_bool(0.5) {
                let (key, value) = (format!("k{number}"), self.value());
                changes.push(put(&key, &value, KeyPrecondition::Any));
                actions.push((key, ClientOp::Put(value)));
            }
        }
        if !changes.is_empty() {
            self.write(store, changes, actions).await;
        }
    }

    async fn write(
        &mut self,
        store: &Store,
        changes: Vec<Change>,
        actions: Vec<(String, ClientOp)>,
    ) {
        let asked = self.recorder.ask(actions.clone());
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        let result = self.propose(store, proposal).await;
        let seen = match &result {
            Ok(_) => ClientResult::Done,
            Err(Error::Conflict { .. }) => ClientResult::Conflict,
            Err(
                Error::Refused(_) | Error::Retry { .. } | Error::Stopped(_) | Error::Outdated(_),
            ) => ClientResult::Nothing,
            Err(Error::Unknown(_)) => ClientResult::Unknown,
        };
        self.note(format_args!("{actions:?}: {result:?}"));
        self.recorder.tell(&asked, vec![seen; actions.len()]);
        match result {
            Ok(committed) => {
                let changes: Vec<_> = actions
                    .into_iter()
                    .map(|(key, action)| match action {
                        ClientOp::Put(value) | ClientOp::Swap { value, .. } => (key, Some(value)),
                        ClientOp::Delete | ClientOp::Read => (key, None),
                    })
                    .collect();
                for (key, value) in &changes {
                    let known = (value.clone(), committed.revision);
                    self.known.insert(key.clone(), known);
                }
                self.recorder
                    .acknowledge(&asked, committed.revision, changes);
                self.newest = self.newest.max(committed.revision);
                self.seat.serve();
            }
            Err(_) => {
                for (key, _) in actions {
                    self.known.remove(&key);
                }
            }
        }
    }

    /// Half of the writes have an idempotency key: they are sent again while their outcome is unknown.
    async fn propose(&mut self, store: &Store, proposal: Proposal) -> Result<Committed, Error> {
        if self.random.random_bool(0.5) {
            return store.propose(proposal).await;
        }
        self.written += 1;
        let key = format!("{}.{}", self.name, self.written);
        // The writer uses each key once: it says all about the request.
        let once = IdempotencyKey::new(&key, &[])?;
        let mut tries = 0;
        loop {
            tries += 1;
            let result = store.propose_once(&once, proposal.clone()).await;
            match result {
                Err(Error::Unknown(reason)) if tries < 4 => {
                    self.note(format_args!("sends {key} again: {reason}"));
                }
                // An earlier try may have been done: this one's refusal says nothing about it.
                Err(error) if tries > 1 => return Err(Error::Unknown(error.to_string())),
                result => return result,
            }
        }
    }

    /// A stale read: what this node has shown or acknowledged, it goes on showing.
    fn look(&mut self, store: &Store) {
        let revision = store.view().revision();
        if revision < self.newest {
            self.seat.object(format!(
                "{} was shown revision {}, and now {revision}",
                self.name, self.newest
            ));
        }
        self.newest = revision;
    }

    fn note(&self, what: std::fmt::Arguments<'_>) {
        self.trace.line(format_args!("{} {what}", self.name));
    }
}

/// Follows the change feed of a node, across its lives.
pub async fn watch(store: Store, seat: SimNodeHandle, batches: ObservedBatches) {
    let mut watch = store.watch(seat.follower().seen);
    while let Some(event) = watch.next().await {
        let view = store.view();
        let mut follower = seat.follower();
        // The past, as long as it is kept, is what the watcher had then.
        if let Ok(past) = store.view_at(follower.seen) {
            batches.compare(&seat.name, &follower, &past);
        }
        batches.take(&seat.name, &mut follower, &event);
        batches.compare(&seat.name, &follower, &view);
    }
}

/// Writes something fresh and reads everything, at the end of a run.
///
/// # Errors
/// Why the node does not serve.
pub async fn finish(
    store: &Store,
    name: &str,
    recorder: &Recorder,
) -> Result<(Revision, BTreeMap<String, String>), Error> {
    let change = put(&format!("last-{name}"), name, KeyPrecondition::Any);
    let proposal = Proposal {
        changes: vec![change],
        ..Proposal::default()
    };
    store.propose(proposal).await?;
    let keys: Vec<String> = (0..KEYS).map(|number| format!("k{number}")).collect();
    let asked = recorder.ask(keys.iter().map(|key| (key.clone(), ClientOp::Read)));
    let view = store.linearizable().await?;
    let contents = contents(&view);
    recorder.tell(
        &asked,
        keys.iter()
            .map(|key| ClientResult::Value(contents.get(key).cloned())),
    );
    recorder.read(&asked, view.revision());
    Ok((view.revision(), contents))
}
