//! State between the cluster and the door: each object with its resource, and what has become of it.

mod entry;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;
use torii_resource::kinds::{Mesh, ZoneIngress};
use torii_resource::{Descriptor, Kind as _, ResourceKey};

use super::convert::{ClusterOrigin, ConvertedObject, ORIGIN, is_of_pod};
use crate::api::WatcherEvent;
use crate::control_plane::{ChangeBatch, ControlPlaneClient, ControlPlaneError};
use crate::work_queue::WorkQueue;

use entry::{Entry, LONGEST_PAUSE, pause};

/// Documents that are written at once.
const BATCH: usize = 200;
/// Pause before the plane is asked again, and the longest when it did not answer, or could not: that is over for all objects at once.
const PAUSE: Duration = Duration::from_secs(1);
const ABSENCE: Duration = Duration::from_secs(5);
/// Pause before something is deleted again that the plane has kept.
const KEPT: Duration = Duration::from_secs(10);

/// Kind, namespace and name of an object.
type Id = (&'static str, String, String);

/// Outcome of an object at the door.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApplyResult {
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// Whether the plane did not have it before.
    pub(crate) is_new: bool,
    /// Why the door does not take it.
    pub(crate) refused: Option<String>,
}

/// All of them.
pub(crate) struct SyncState {
    home: ClusterOrigin,
    entries: BTreeMap<Id, Entry>,
    /// Resources that the plane is to delete.
    gone: BTreeMap<ResourceKey, &'static Descriptor>,
    /// Kinds of which it is not known yet what the plane has and the cluster has not any more.
    unswept: BTreeMap<&'static str, &'static Descriptor>,
    swept: BTreeSet<&'static str>,
    /// Kinds of which the plane did not let something go: it may when something else has changed, and then at this time.
    kept: BTreeMap<&'static str, &'static Descriptor>,
    kept_until: Option<Instant>,
    /// Resources that it did not let go: that is said once.
    stays: BTreeSet<ResourceKey>,
    /// Ingresses that have changed at the plane, perhaps by their zone alone.
    doubted: BTreeSet<Id>,
    /// Objects of which the door has said something since the plane was asked who serves.
    news: BTreeSet<Id>,
    /// Objects on which something may have to be said.
    unsaid: WorkQueue<Id>,
    /// Time from which that is so of all others.
    all_unsaid: Option<Instant>,
}

impl SyncState {
    pub(crate) fn new(home: ClusterOrigin) -> Self {
        Self {
            home,
            entries: BTreeMap::new(),
            gone: BTreeMap::new(),
            unswept: BTreeMap::new(),
            swept: BTreeSet::new(),
            kept: BTreeMap::new(),
            kept_until: None,
            stays: BTreeSet::new(),
            doubted: BTreeSet::new(),
            news: BTreeSet::new(),
            unsaid: WorkQueue::default(),
            all_unsaid: None,
        }
    }

    /// Takes what the cluster says.
    pub(crate) fn see(&mut self, kind: &'static Descriptor, seen: WatcherEvent<Value>) {
        match seen {
            WatcherEvent::All(objects) => {
                let objects = objects.into_iter();
                let now: BTreeSet<Id> = objects
                    .filter(|object| !is_of_pod(kind, object))
                    .map(|object| self.put(kind, object))
                    .collect();
                let of_kind = self
                    .entries
                    .keys()
                    .filter(|id| id.0 == kind.name && !now.contains(*id));
                for id in of_kind.cloned().collect::<Vec<_>>() {
                    self.remove(&id);
                }
                if self.swept.insert(kind.name) {
                    self.unswept.insert(kind.name, kind);
                }
            }
            WatcherEvent::Now(object) if is_of_pod(kind, &object) => {
                self.remove(&id(kind, &object))
            }
            WatcherEvent::Now(object) => {
                self.put(kind, object);
            }
            WatcherEvent::Gone(object) => self.remove(&id(kind, &object)),
        }
    }

    /// Takes what has changed at the plane: an object is written again when somebody else has changed its resource.
    pub(crate) fn hear(&mut self, changes: &ChangeBatch) {
        let now = Instant::now();
        if !self.kept.is_empty() {
            self.kept_until.get_or_insert(now + KEPT);
        }
        let changed: BTreeSet<_> = changes
            .changes
            .iter()
            .map(|change| ResourceKey::new(&change.kind, &change.mesh, &change.name))
            .collect();
        for (id, entry) in &mut self.entries {
            // What we have written since came after it.
            let is_past = (entry.revision).is_some_and(|written| written >= changes.revision);
            if !changes.resync && (is_past || !entry.is_concerned(&changed)) {
                continue;
            }
            if entry.kind.name == ZoneIngress::DESCRIPTOR.name {
                // Most often its zone has written what it has for others: taken out again, that would go on for ever.
                self.doubted.insert(id.clone());
            } else if changes.resync {
                entry.due = Some(now);
            } else {
                entry.put_back(now);
            }
        }
    }

    /// Something has gone that could not be written, and so never was here: the plane may have it from before our start.
    pub(crate) fn sweep_again(&mut self, kind: &'static Descriptor) {
        self.unswept.insert(kind.name, kind);
    }

    /// Something that was never here is gone too.
    pub(crate) fn forget(&mut self, kind: &'static Descriptor, key: ResourceKey) {
        self.gone.insert(key, kind);
    }

    /// Returns the time at which there is something to do without any news; `None`: never.
    pub(crate) fn next_try(&self) -> Option<Instant> {
        let now = Instant::now();
        let waits = !self.gone.is_empty() || !self.unswept.is_empty() || !self.doubted.is_empty();
        let soon = waits.then(|| now + PAUSE);
        let due = self.entries.values().filter_map(|entry| entry.due);
        let others = [soon, self.kept_until, self.all_unsaid]
            .into_iter()
            .flatten();
        due.chain(others).chain(self.unsaid.next_try(now)).min()
    }

    fn put(&mut self, kind: &'static Descriptor, object: Value) -> Id {
        let id = id(kind, &object);
        let held = ConvertedObject::new(object, kind, &self.home);
        if let Some(entry) = self.entries.get_mut(&id)
            && entry.held.document == held.document
        {
            // What we have said ourselves, for the most part. Of a Secret nobody else knows it.
            let said = std::mem::replace(&mut entry.held, held).status;
            if entry.is_secret() {
                entry.held.status = said;
            }
            return id;
        }
        let before = self.entries.remove(&id);
        let was_taken = before.as_ref().is_some_and(|before| before.taken);
        let old = before.and_then(|before| before.key);
        // One that cannot be read any more is still the resource that it was.
        let key = held.key().or_else(|| old.clone());
        if let Some(key) = &key {
            self.gone.remove(key);
            self.stays.remove(key);
        }
        if let Some(old) = old.filter(|old| Some(old) != key.as_ref()) {
            // Its mesh is another one now.
            self.leave(old, kind, was_taken);
        }
        let entry = Entry {
            kind,
            taken: was_taken || !held.status["revision"].is_null(),
            held,
            key,
            revision: None,
            is_new: false,
            refused: None,
            due: Some(Instant::now()),
            failures: 0,
            written: None,
            put_back: None,
        };
        self.entries.insert(id.clone(), entry);
        id
    }

    fn remove(&mut self, id: &Id) {
        let Some(entry) = self.entries.remove(id) else {
            return;
        };
        self.news.remove(id);
        self.unsaid.remove(id);
        if let Some(key) = entry.key {
            self.leave(key, entry.kind, entry.taken);
        }
    }

    /// No object has this resource any more.
    fn leave(&mut self, key: ResourceKey, kind: &'static Descriptor, was_taken: bool) {
        if was_taken {
            self.gone.insert(key, kind);
        } else {
            // The plane may have taken it all the same, and died before it said so.
            self.unswept.insert(kind.name, kind);
        }
    }

    /// Finds what has gone from the cluster while nobody looked; `stays` says what is there and cannot be written now.
    pub(crate) async fn sweep(
        &mut self,
        plane: &ControlPlaneClient,
        stays: impl Fn(&ResourceKey) -> bool,
    ) {
        if self
            .kept_until
            .take_if(|until| *until <= Instant::now())
            .is_some()
        {
            self.unswept.append(&mut self.kept);
        }
        for (name, kind) in self.unswept.clone() {
            let resources = match plane.list(kind).await {
                Ok((resources, _)) => resources,
                Err(error) => {
                    tracing::debug!(%error, kind = name, "the control plane does not tell what it has: asking again");
                    return;
                }
            };
            self.unswept.remove(name);
            let known: BTreeSet<_> = self
                .entries
                .values()
                .filter_map(|entry| entry.key.clone())
                .collect();
            for resource in resources {
                let text = |field: &str| resource[field].as_str().unwrap_or_default();
                let key = ResourceKey::new(kind.name, text("mesh"), text("name"));
                let is_ours = resource["labels"][ORIGIN] == self.home.cluster.as_str();
                if is_ours && !known.contains(&key) && !stays(&key) {
                    self.gone.insert(key, kind);
                }
            }
        }
    }

    /// Looks at ingresses that have changed: what somebody else than their zone has done is written again.
    pub(crate) async fn compare(&mut self, plane: &ControlPlaneClient) {
        for id in std::mem::take(&mut self.doubted) {
            let Some(entry) = self.entries.get_mut(&id) else {
                continue;
            };
            let Some(key) = &entry.key else { continue };
            match plane.get(entry.kind, key).await {
                Ok(stored) => {
                    let differs = |stored: &Value| entry.held.differs_from_ingress(stored);
                    if stored.as_ref().is_none_or(differs) {
                        entry.due.get_or_insert_with(Instant::now);
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, ingress = id.2, "the control plane does not tell it: asking again");
                    self.doubted.insert(id);
                }
            }
        }
    }

    /// Deletes at the plane what has gone from the cluster.
    pub(crate) async fn delete(&mut self, plane: &ControlPlaneClient) {
        let mut gone: Vec<_> = std::mem::take(&mut self.gone).into_iter().collect();
        // A mesh goes last: what is in it would go with it, without a word.
        gone.sort_by_key(|(_, kind)| kind.name == Mesh::DESCRIPTOR.name);
        for (key, kind) in gone {
            match plane.delete(kind, &key).await {
                Ok(()) => {
                    self.stays.remove(&key);
                    tracing::info!(resource = %key, "deleted: its object is gone");
                }
                Err(error) if error.refusal().is_some() => {
                    self.kept.insert(kind.name, kind);
                    if self.stays.insert(key.clone()) {
                        tracing::warn!(resource = %key, %error, "stays, though its object is gone: it is deleted when that can be");
                    }
                }
                Err(_) => {
                    self.gone.insert(key, kind);
                }
            }
        }
    }

    /// Writes what is due. Returns whether there was anything.
    pub(crate) async fn write(&mut self, plane: &ControlPlaneClient) -> bool {
        let now = Instant::now();
        let due = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.due.is_some_and(|due| due <= now));
        let mut due: Vec<Id> = due.map(|(id, _)| id.clone()).collect();
        // Everything else needs its mesh.
        due.sort_by_key(|id| id.0 != Mesh::DESCRIPTOR.name);
        for batch in due.chunks(BATCH) {
            if let Err(error) = self.write_batch(plane, batch).await {
                if error.refusal().is_none() {
                    let mut entries = batch.iter().filter_map(|id| self.entries.get(id));
                    if entries.any(|entry| entry.failures == 0) {
                        tracing::warn!(%error, "the control plane takes no objects: trying again");
                    }
                    self.postpone(batch, &error);
                    continue;
                }
                // One that is wrong stops all: each for itself.
                for id in batch {
                    if let Err(error) = self.write_batch(plane, std::slice::from_ref(id)).await {
                        self.postpone(std::slice::from_ref(id), &error);
                    }
                }
            }
        }
        !due.is_empty()
    }

    async fn write_batch(
        &mut self,
        plane: &ControlPlaneClient,
        batch: &[Id],
    ) -> Result<(), ControlPlaneError> {
        let documents = batch
            .iter()
            .filter_map(|id| self.entries.get(id))
            .map(|entry| entry.held.document.clone());
        let applied = plane.write(&documents.collect::<Vec<_>>()).await?;
        for (id, done) in batch.iter().zip(applied.documents) {
            if let Some(entry) = self.entries.get_mut(id) {
                let known = entry
                    .revision
                    .or_else(|| entry.held.status["revision"].as_u64());
                // One that the plane has not reached is of another store: a backup, or a new one.
                let revision = known
                    .filter(|known| done.outcome == "Unchanged" && *known <= applied.revision)
                    .unwrap_or(applied.revision);
                (entry.revision, entry.refused, entry.due, entry.failures) =
                    (Some(revision), None, None, 0);
                entry.taken = true;
                entry.written = Some(Instant::now());
                entry.is_new = done.outcome == "Created";
                self.news.insert(id.clone());
            }
        }
        Ok(())
    }

    fn postpone(&mut self, batch: &[Id], error: &ControlPlaneError) {
        let longest = error.refusal().map_or(ABSENCE, |_| LONGEST_PAUSE);
        for id in batch {
            if let Some(entry) = self.entries.get_mut(id) {
                entry.due = Some(Instant::now() + pause(entry.failures).min(longest));
                entry.failures = entry.failures.saturating_add(1);
                // Once: whoever makes an event of it would make one of each try.
                if let Some(problem) = error.refusal()
                    && entry.refused.as_ref() != Some(problem)
                {
                    entry.refused = Some(problem.clone());
                    self.news.insert(id.clone());
                }
            }
        }
    }

    /// Takes the outcomes since the last call: for objects that the cluster does not have as such.
    pub(crate) fn outcomes(&mut self) -> Vec<ApplyResult> {
        let outcome = |id: Id| {
            let entry = self.entries.get(&id)?;
            Some(ApplyResult {
                is_new: entry.is_new,
                refused: entry.refused.as_ref().map(ToString::to_string),
                namespace: id.1,
                name: id.2,
            })
        };
        let news = std::mem::take(&mut self.news);
        news.into_iter().filter_map(outcome).collect()
    }
}

fn id(kind: &Descriptor, object: &Value) -> Id {
    let text = |field: &str| {
        object["metadata"][field]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    (kind.name, text("namespace"), text("name"))
}

#[cfg(test)]
mod tests;
