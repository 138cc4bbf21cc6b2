//! Runs the writer between a model of a cluster and a model of a control plane, under any
//! interleaving of changes, failures and restarts.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use proptest::prelude::*;
use tokio::time::Instant;
use torii_resource::ResourceKey;
use torii_resource::kinds::{MeshGateway, MeshGatewayRoute};

use super::{event, list, mesh, new_writer};
use crate::control_plane::mirror::MirrorEvent;
use crate::writer::state::{
    ControlPlaneWriter, DesiredState, Failure, MAX_BACKOFF, ResourceObservation,
};

/// The control plane rejects a document with this content.
const INVALID: u8 = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stored {
    content: u8,
    is_own: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Health {
    Up,
    Down,
    /// Applies requests, but the responses are lost.
    Silent,
    Failing,
    RejectsDeletions,
}

#[derive(Clone, Debug)]
enum Step {
    /// Changes or deletes an object in the cluster.
    Object(ResourceKey, Option<u8>),
    /// Changes or deletes a resource directly in the control plane.
    Resource(ResourceKey, Option<Stored>),
    Health(Health),
    /// Delivers the oldest event of the control plane.
    Deliver,
    Flush,
    Wait(u64),
    /// Restarts the controller, which lists both sides again.
    Restart,
    /// Lets the list of the cluster return one more object, or end.
    ListObject,
    Backup,
    /// Replaces the control plane's store with the backup, or with an empty one.
    Restore,
}

fn key() -> impl Strategy<Value = ResourceKey> {
    prop::sample::select(vec![
        mesh("a"),
        mesh("b"),
        ResourceKey::of::<MeshGateway>("a", "one"),
        ResourceKey::of::<MeshGateway>("a", "two"),
        ResourceKey::of::<MeshGateway>("b", "one"),
        ResourceKey::of::<MeshGatewayRoute>("a", "one"),
    ])
}

fn step() -> impl Strategy<Value = Step> {
    use Health::{Down, Failing, RejectsDeletions, Silent, Up};
    let stored = (1..4_u8, any::<bool>()).prop_map(|(content, is_own)| Stored { content, is_own });
    let health = prop::sample::select(vec![Up, Up, Up, Down, Silent, Failing, RejectsDeletions]);
    prop_oneof![
        8 => (key(), prop::option::weighted(0.7, 0..4_u8)).prop_map(|(key, content)| Step::Object(key, content)),
        4 => (key(), prop::option::of(stored)).prop_map(|(key, stored)| Step::Resource(key, stored)),
        3 => health.prop_map(Step::Health),
        10 => Just(Step::Deliver),
        10 => Just(Step::Flush),
        3 => (0..5_u64).prop_map(Step::Wait),
        1 => Just(Step::Restart),
        4 => Just(Step::ListObject),
        1 => Just(Step::Backup),
        1 => Just(Step::Restore),
    ]
}

#[derive(Clone, Debug, Default)]
struct Store {
    revision: u64,
    resources: BTreeMap<ResourceKey, Stored>,
}

struct Model {
    writer: ControlPlaneWriter,
    now: Instant,
    objects: BTreeMap<ResourceKey, u8>,
    /// Objects that the controller's first list has not returned yet. `None` once it has ended.
    unlisted: Option<Vec<ResourceKey>>,
    store: Store,
    backup: Store,
    health: Health,
    events: VecDeque<MirrorEvent<ResourceObservation>>,
}

impl Model {
    fn new() -> Self {
        let (writer, now) = new_writer();
        Self {
            writer,
            now,
            objects: BTreeMap::new(),
            unlisted: None,
            store: Store::default(),
            backup: Store::default(),
            health: Health::Up,
            events: VecDeque::new(),
        }
    }

    fn run(&mut self, step: Step) {
        match step {
            Step::Object(key, content) => {
                self.objects.remove(&key);
                self.objects.extend(content.map(|new| (key.clone(), new)));
                self.writer.enqueue(key);
            }
            Step::Resource(key, None) => self.delete(&key),
            Step::Resource(key, stored) => self.commit(vec![(key, stored)]),
            Step::Health(health) => self.health = health,
            Step::Deliver => {
                if let Some(event) = self.events.pop_front() {
                    self.writer.observe(event, self.now);
                }
            }
            Step::Flush => self.flush(),
            Step::Wait(seconds) => self.now += Duration::from_secs(seconds),
            Step::Restart => {
                self.writer = new_writer().0;
                self.unlisted = Some(self.objects.keys().cloned().collect());
                self.events.clear();
                self.list_resources();
            }
            Step::ListObject => {
                if let Some(key) = self.unlisted.as_mut().and_then(Vec::pop) {
                    self.writer.enqueue(key);
                } else if self.unlisted.take().is_some() {
                    self.writer.recheck();
                }
            }
            Step::Backup => self.backup = self.store.clone(),
            Step::Restore => {
                self.store = std::mem::take(&mut self.backup);
                self.list_resources();
            }
        }
    }

    fn list_resources(&mut self) {
        let resources = self
            .store
            .resources
            .iter()
            .map(|(key, stored)| (key.clone(), stored.is_own));
        self.events.push_back(list(resources));
    }

    fn commit(&mut self, mut changes: Vec<(ResourceKey, Option<Stored>)>) {
        changes.retain(|(key, new)| self.store.resources.get(key) != new.as_ref());
        if changes.is_empty() {
            return;
        }
        self.store.revision += 1;
        let mut observed = Vec::new();
        for (key, new) in changes {
            observed.push((key.clone(), new.is_some_and(|new| new.is_own)));
            self.store.resources.remove(&key);
            self.store.resources.extend(new.map(|new| (key, new)));
        }
        self.events.push_back(event(self.store.revision, observed));
    }

    /// Deletes a resource, and those in it if it is a mesh.
    fn delete(&mut self, key: &ResourceKey) {
        let keys = self
            .store
            .resources
            .keys()
            .filter(|other| *other == key || mesh(&other.mesh) == *key);
        self.commit(keys.map(|key| (key.clone(), None)).collect());
    }

    fn is_acceptable(&self, key: &ResourceKey, batch: &[ResourceKey]) -> bool {
        let mesh = mesh(&key.mesh);
        let has_mesh = self.store.resources.contains_key(&mesh) || batch.contains(&mesh);
        self.objects[key] != INVALID && (key.mesh.is_empty() || has_mesh)
    }

    /// Answers a request, and calls `apply` if it takes effect.
    fn request(&mut self, is_valid: bool, apply: impl FnOnce(&mut Self)) -> Result<(), Failure> {
        match self.health {
            Health::Down => return Err(Failure::Unavailable),
            Health::Failing => return Err(Failure::Error),
            _ if !is_valid => return Err(Failure::Rejected),
            _ => apply(self),
        }
        if self.health == Health::Silent {
            return Err(Failure::Unavailable);
        }
        Ok(())
    }

    fn flush(&mut self) {
        let now = self.now;
        self.writer.plan(now, |key| match &self.unlisted {
            Some(unlisted) if unlisted.contains(key) => DesiredState::Unknown,
            _ if self.objects.contains_key(key) => DesiredState::Present,
            Some(_) => DesiredState::Unknown,
            None => DesiredState::Absent,
        });
        while let Some(keys) = self.writer.next_writes(now) {
            let is_valid = keys.iter().all(|key| self.is_acceptable(key, &keys));
            let changes = keys
                .iter()
                .map(|key| (key.clone(), Some(self.document(key))))
                .collect();
            match self.request(is_valid, |model| model.commit(changes)) {
                Ok(()) => self.writer.on_written(&keys, self.store.revision),
                Err(failure) => _ = self.writer.on_write_failed(&keys, failure, now),
            }
        }
        let Some((_, keys)) = self.writer.next_deletions(now) else {
            return;
        };
        for key in keys {
            assert!(self.unlisted.is_none(), "deleted {key} during the list");
            assert!(!self.objects.contains_key(&key), "deleted desired {key}");
            // A deletion is not conditional, so it can overtake the news of another owner.
            let stored = self.store.resources.get(&key);
            let is_foreign = stored.is_some_and(|stored| !stored.is_own);
            assert!(
                !is_foreign || !self.events.is_empty(),
                "deleted foreign {key}"
            );
            let is_valid = self.health != Health::RejectsDeletions;
            match self.request(is_valid, |model| model.delete(&key)) {
                Ok(()) => self.writer.forget(&key),
                Err(failure) => _ = self.writer.on_deletion_failed(&key, failure, now),
            }
        }
    }

    fn document(&self, key: &ResourceKey) -> Stored {
        Stored {
            content: self.objects[key],
            is_own: true,
        }
    }

    /// Runs without failures for `duration`. Flushes only after an event or at the deadline, as the
    /// controllers do.
    fn run_for(&mut self, duration: Duration) {
        let end = self.now + duration;
        self.health = Health::Up;
        while self.unlisted.is_some() {
            self.run(Step::ListObject);
        }
        for _ in 0..10_000 {
            if self.events.is_empty() {
                let Some(deadline) = self.writer.deadline(self.now).filter(|at| *at <= end) else {
                    return;
                };
                self.now = self.now.max(deadline);
            }
            self.run(Step::Deliver);
            self.flush();
        }
        panic!("the writer is in a busy loop");
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 1000,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn any_interleaving_converges(steps in prop::collection::vec(step(), 0..120)) {
        let mut model = Model::new();
        for step in steps {
            model.run(step);
        }
        // A mesh and then a resource in it can each wait for the longest backoff.
        model.run_for(3 * MAX_BACKOFF);
        for key in model.objects.keys().filter(|key| model.is_acceptable(key, &[])) {
            prop_assert_eq!(model.store.resources.get(key), Some(&model.document(key)), "{}", key);
        }
        for (key, stored) in &model.store.resources {
            prop_assert!(!stored.is_own || model.objects.contains_key(key), "orphan {}", key);
        }
        prop_assert!(model.writer.is_settled());
        // Nothing is kept of other resources, and exactly the rejected objects are still retried.
        prop_assert!(model.writer.records.keys().eq(model.objects.keys()));
        for (key, record) in &model.writer.records {
            prop_assert_eq!(record.due_at.is_none(), model.is_acceptable(key, &[]), "{}", key);
        }
    }
}
