//! Clients and watchers of a node. They use the store's public API and record the results.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use torii_core::{ResourceKey, Revision};
use torii_store::{Change, Committed, Error, IdempotencyKey, KeyPrecondition, Op, Proposal, Store};

use crate::oracle::feed::{ObservedBatches, view_contents};
use crate::oracle::history::{ClientOp, ClientResult, Recorder};
use crate::sim::process::SimNodeHandle;
use crate::sim::trace::Trace;

/// Number of keys that clients contend on.
const KEY_COUNT: u32 = 5;
const KIND: &str = "MeshGateway";

/// Returns the resource key for `name`.
pub fn key(name: &str) -> ResourceKey {
    ResourceKey::new(KIND, "default", name)
}

/// Returns a change that writes `value` to `name`.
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

/// A client that sends random operations to one node.
#[derive(Debug)]
pub struct SimClient {
    /// Name of the client, unique in the run.
    pub name: String,
    /// Records the client's requests and results.
    pub recorder: Recorder,
    /// Handle of the client's node, used to report violations.
    pub handle: SimNodeHandle,
    /// The run's trace.
    pub trace: Trace,
    rng: SmallRng,
    value_counter: u64,
    /// Last known value of each key, with the revision that wrote it.
    cache: BTreeMap<String, (Option<String>, Revision)>,
    /// Newest revision that the client has seen from this node.
    newest_revision: Revision,
}

impl SimClient {
    /// Creates a client whose operations are determined by `seed`.
    pub fn new(
        name: String,
        seed: u64,
        recorder: Recorder,
        handle: SimNodeHandle,
        trace: Trace,
    ) -> Self {
        Self {
            name,
            recorder,
            handle,
            trace,
            rng: SmallRng::seed_from_u64(seed),
            value_counter: 0,
            cache: BTreeMap::new(),
            newest_revision: Revision::ZERO,
        }
    }

    /// Sends requests until the node stops or the run stops its clients.
    pub async fn run(mut self, store: Store) {
        while !self.handle.clients_stopped() {
            let delay_ms = self.rng.random_range(1..40);
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            match self.rng.random_range(0..10) {
                0..3 => self.read(&store).await,
                3..6 => self.put(&store).await,
                6..8 => self.swap(&store).await,
                8 => self.batch(&store).await,
                _ => self.delete(&store).await,
            }
            self.check_monotonic_read(&store);
        }
    }

    fn random_key(&mut self) -> String {
        format!("k{}", self.rng.random_range(0..KEY_COUNT))
    }

    fn next_value(&mut self) -> String {
        self.value_counter += 1;
        format!("{}.{}", self.name, self.value_counter)
    }

    async fn read(&mut self, store: &Store) {
        let key = self.random_key();
        let in_flight = self.recorder.invoke([(key.clone(), ClientOp::Read)]);
        match store.linearizable().await {
            Ok(view) => {
                let resource = view.get(&self::key(&key));
                let value =
                    resource.map(|resource| String::from_utf8_lossy(&resource.spec).into_owned());
                let modified =
                    resource.map_or(Revision::ZERO, |resource| resource.modified.revision);
                self.log(format_args!(
                    "read {key} = {value:?} at revision {}",
                    view.revision()
                ));
                self.recorder
                    .complete(&in_flight, [ClientResult::Value(value.clone())]);
                self.recorder.record_read(&in_flight, view.revision());
                self.cache.insert(key, (value, modified));
                self.newest_revision = self.newest_revision.max(view.revision());
            }
            Err(error) => {
                self.log(format_args!("failed to read {key}: {error}"));
                self.recorder.complete(&in_flight, [ClientResult::NoEffect]);
            }
        }
    }

    async fn put(&mut self, store: &Store) {
        let key = self.random_key();
        let value = self.next_value();
        let change = put(&key, &value, KeyPrecondition::Any);
        self.write(store, vec![change], vec![(key, ClientOp::Put(value))])
            .await;
    }

    async fn delete(&mut self, store: &Store) {
        let key = self.random_key();
        let change = Change {
            key: self::key(&key),
            expect: KeyPrecondition::Any,
            op: Op::Delete,
        };
        self.write(store, vec![change], vec![(key, ClientOp::Delete)])
            .await;
    }

    async fn swap(&mut self, store: &Store) {
        let key = self.random_key();
        let value = self.next_value();
        let (expected, modified) = self.cache.get(&key).cloned().unwrap_or_default();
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
        let mut changes = Vec::new();
        let mut actions = Vec::new();
        for number in 0..KEY_COUNT {
            if self.rng.random_bool(0.5) {
                let key = format!("k{number}");
                let value = self.next_value();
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
        let in_flight = self.recorder.invoke(actions.clone());
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        let result = self.propose(store, proposal).await;
        let outcome = match &result {
            Ok(_) => ClientResult::Done,
            Err(Error::Conflict { .. }) => ClientResult::Conflict,
            Err(
                Error::Rejected(_) | Error::Retry { .. } | Error::Stopped(_) | Error::Outdated(_),
            ) => ClientResult::NoEffect,
            Err(Error::Unknown(_)) => ClientResult::Unknown,
        };
        self.log(format_args!("{actions:?}: {result:?}"));
        self.recorder
            .complete(&in_flight, vec![outcome; actions.len()]);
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
                    let entry = (value.clone(), committed.revision);
                    self.cache.insert(key.clone(), entry);
                }
                self.recorder
                    .acknowledge(&in_flight, committed.revision, changes);
                self.newest_revision = self.newest_revision.max(committed.revision);
                self.handle.record_acknowledged_write();
            }
            Err(_) => {
                for (key, _) in actions {
                    self.cache.remove(&key);
                }
            }
        }
    }

    /// Proposes a write. Half of the writes use an idempotency key and are retried while their
    /// outcome is unknown.
    async fn propose(&mut self, store: &Store, proposal: Proposal) -> Result<Committed, Error> {
        if self.rng.random_bool(0.5) {
            return store.propose(proposal).await;
        }
        self.value_counter += 1;
        let key = format!("{}.{}", self.name, self.value_counter);
        // Each key is used for only one request, so it needs no request digest.
        let idempotency_key = IdempotencyKey::new(&key, &[])?;
        let mut attempts = 0;
        loop {
            attempts += 1;
            let result = store
                .propose_idempotent(&idempotency_key, proposal.clone())
                .await;
            match result {
                Err(Error::Unknown(reason)) if attempts < 4 => {
                    self.log(format_args!("retrying {key}: {reason}"));
                }
                // An earlier attempt may have succeeded, so this error does not determine the
                // outcome.
                Err(error) if attempts > 1 => return Err(Error::Unknown(error.to_string())),
                result => return result,
            }
        }
    }

    /// Checks that a local read never returns an older revision than this node has already returned
    /// or acknowledged.
    fn check_monotonic_read(&mut self, store: &Store) {
        let revision = store.view().revision();
        if revision < self.newest_revision {
            self.handle.report_violation(format!(
                "{} saw revision {} and then {revision}",
                self.name, self.newest_revision
            ));
        }
        self.newest_revision = revision;
    }

    fn log(&self, message: std::fmt::Arguments<'_>) {
        self.trace.line(format_args!("{} {message}", self.name));
    }
}

/// Watches a node's store, resuming from the revision reached before the last restart.
pub async fn watch(store: Store, handle: SimNodeHandle, batches: ObservedBatches) {
    let mut watch = store.watch(handle.replica().revision);
    while let Some(event) = watch.next().await {
        let view = store.view();
        let mut replica = handle.replica();
        // A retained historical view must match the watcher's replica at that revision.
        if let Ok(past) = store.view_at(replica.revision) {
            batches.compare(&handle.name, &replica, &past);
        }
        batches.observe(&handle.name, &mut replica, &event);
        batches.compare(&handle.name, &replica, &view);
    }
}

/// Makes a final write and reads all keys at the end of a run.
///
/// # Errors
/// Returns the store's error if the write or the read fails.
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
    let keys: Vec<String> = (0..KEY_COUNT).map(|number| format!("k{number}")).collect();
    let in_flight = recorder.invoke(keys.iter().map(|key| (key.clone(), ClientOp::Read)));
    let view = store.linearizable().await?;
    let contents = view_contents(&view);
    recorder.complete(
        &in_flight,
        keys.iter()
            .map(|key| ClientResult::Value(contents.get(key).cloned())),
    );
    recorder.record_read(&in_flight, view.revision());
    Ok((view.revision(), contents))
}
