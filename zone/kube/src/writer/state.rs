//! Decides which requests to send, and when. Uses no I/O and no clock.

mod order;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;
use torii_resource::kinds::Mesh;
use torii_resource::{Descriptor, Kind as _, ResourceKey};

use crate::control_plane::mirror::MirrorEvent;

/// Maximum number of documents per write request.
const MAX_BATCH_SIZE: usize = 200;
/// Maximum number of deletions per round. Each is a request, and they are sent concurrently.
const MAX_DELETIONS: usize = 32;
/// Interval between attempts while the control plane is unavailable. It does not grow, because all
/// resources wait for one request.
const UNAVAILABLE_DELAY: Duration = Duration::from_secs(1);
/// First delay of a resource's backoff. It is short because the cause is often temporary.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
/// Longest delay before a rejected document is written again, or a change is reverted.
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// Longest delay after a rejected deletion or a [`Failure::Error`]. No watch reports when their
/// cause is gone.
const MAX_UNWATCHED_BACKOFF: Duration = Duration::from_secs(10);

/// What the cluster's objects require of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DesiredState {
    /// An object defines the resource.
    Present,
    /// No object defines the resource. It is deleted if it has this cluster's label.
    Absent,
    /// An object may define the resource, which is therefore left as it is: its kind has not been
    /// listed completely, or the object cannot be converted. See [`ControlPlaneWriter::recheck`].
    Unknown,
}

/// A resource as the control plane has it. The default describes one that does not exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ResourceObservation {
    /// Whether it has this cluster's label.
    pub(crate) is_own: bool,
    /// Whether it is known to match its object, so that it needs no write.
    pub(crate) is_current: bool,
}

/// Why a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// Any other request would have failed too.
    Unavailable,
    /// The control plane found the change invalid.
    Rejected,
    /// Anything else. It may concern only one resource, so the others do not wait.
    Error,
}

/// A resource that is desired, or that this cluster owns.
#[derive(Debug, Default)]
struct Record {
    /// Whether the resource exists and has this cluster's label.
    is_own: bool,
    /// Whether to delete the resource even without that label.
    must_delete: bool,
    /// Revision up to which changes to the resource are accounted for.
    revision: u64,
    /// Time of its entry in `timers`.
    due_at: Option<Instant>,
    /// Failed requests since its object changed or it was written.
    failures: u32,
    /// Number of recent changes by other clients, and the time of the last one.
    foreign_changes: Option<(u32, Instant)>,
}

/// Resources that are ready for a request, each with the position of its kind in the write order.
#[derive(Debug, Default)]
struct Queue {
    keys: BTreeSet<(usize, ResourceKey)>,
    /// Time of the next attempt. Set from an outage until the queue is empty.
    resume_at: Option<Instant>,
}

impl Queue {
    fn remove(&mut self, key: &(usize, ResourceKey)) -> bool {
        let was_queued = self.keys.remove(key);
        if self.keys.is_empty() {
            self.resume_at = None;
        }
        was_queued
    }

    /// Returns when to send the next request, or `None` if the queue is empty.
    fn ready_at(&self, now: Instant) -> Option<Instant> {
        (!self.keys.is_empty()).then(|| self.resume_at.unwrap_or(now))
    }

    /// Returns whether this starts an outage.
    fn pause(&mut self, now: Instant) -> bool {
        self.resume_at.replace(now + UNAVAILABLE_DELAY).is_none()
    }
}

/// What one control plane has of this cluster, and what is left to do.
#[derive(Debug)]
pub(crate) struct ControlPlaneWriter {
    kinds: Vec<&'static Descriptor>,
    records: BTreeMap<ResourceKey, Record>,
    /// Resources whose desired state has to be looked up.
    unplanned: BTreeSet<ResourceKey>,
    /// Resources that become unplanned at a later time.
    timers: BTreeSet<(Instant, ResourceKey)>,
    /// This cluster's resources whose desired state is unknown.
    retained: BTreeSet<ResourceKey>,
    /// Resources whose timer repeats a rejected request, by mesh.
    rejected: BTreeSet<(String, ResourceKey)>,
    /// Resources whose timer repeats a failed or rejected request.
    failed: BTreeSet<ResourceKey>,
    /// See [`Self::with_protection`].
    protects: Option<fn(&ResourceKey, &ResourceKey) -> bool>,
    writes: Queue,
    deletions: Queue,
    /// One invalid document fails its whole request. Halving the size after a failure and doubling
    /// it after a success isolates that document in a logarithmic number of requests.
    batch_size: usize,
}

impl ControlPlaneWriter {
    /// Creates a writer for resources of `kinds`. It writes them in this order, and then deletes in
    /// the opposite order, so list each kind after those that it depends on.
    pub(crate) fn new(kinds: Vec<&'static Descriptor>) -> Self {
        Self {
            kinds,
            records: BTreeMap::new(),
            unplanned: BTreeSet::new(),
            timers: BTreeSet::new(),
            retained: BTreeSet::new(),
            rejected: BTreeSet::new(),
            failed: BTreeSet::new(),
            protects: None,
            writes: Queue::default(),
            deletions: Queue::default(),
            batch_size: MAX_BATCH_SIZE,
        }
    }

    /// Handles a change to the document or the desired state of a resource. Ends its backoff.
    pub(crate) fn enqueue(&mut self, key: ResourceKey) {
        if let Some(record) = self.records.get_mut(&key) {
            (record.failures, record.foreign_changes) = (0, None);
        }
        self.unplanned.insert(key);
    }

    /// Deletes a resource whatever its labels, unless its desired state is
    /// [`Present`](DesiredState::Present). After a rejection, the label decides again.
    pub(crate) fn delete(&mut self, key: ResourceKey) {
        self.records.entry(key.clone()).or_default().must_delete = true;
        self.enqueue(key);
    }

    /// Lets the label decide about each resource that was passed to [`Self::delete`]. Call it after
    /// a pause, in which another leader may have deleted it and a user may have reused its name.
    pub(crate) fn cancel_forced_deletions(&mut self) {
        for (key, record) in &mut self.records {
            if std::mem::take(&mut record.must_delete) {
                self.unplanned.insert(key.clone());
            }
        }
    }

    /// Returns whether the control plane has a resource with this cluster's label.
    pub(crate) fn owns(&self, key: &ResourceKey) -> bool {
        self.records.get(key).is_some_and(|record| record.is_own)
    }

    /// Looks up again each desired state that was [`Unknown`](DesiredState::Unknown).
    pub(crate) fn recheck(&mut self) {
        self.unplanned.extend(std::mem::take(&mut self.retained));
    }

    /// Handles a list or a change of the control plane's resources. They may include Meshes even if
    /// this writer does not write them: a change to one retries what was rejected in it.
    pub(crate) fn observe(&mut self, event: MirrorEvent<ResourceObservation>, now: Instant) {
        if event.is_complete {
            self.on_listed(event.resources);
            return;
        }
        for (key, observed) in event.resources {
            if key.kind.as_str() == Mesh::DESCRIPTOR.name {
                self.retry_rejected(&key.name, now);
            }
            self.on_changed(key, observed, event.revision, now);
        }
    }

    /// Checks every resource. Changes may have been missed, and this may be another store with
    /// lower revisions.
    fn on_listed(&mut self, resources: Vec<(ResourceKey, ResourceObservation)>) {
        for record in self.records.values_mut() {
            (record.is_own, record.revision) = (false, 0);
        }
        let mut current = BTreeSet::new();
        for (key, observed) in resources {
            if observed.is_own && self.position(&key).is_some() {
                self.records.entry(key.clone()).or_default().is_own = true;
            }
            if observed.is_current {
                current.insert(key);
            }
        }
        let outdated = self.records.keys().filter(|key| !current.contains(key));
        self.unplanned.extend(outdated.cloned());
    }

    fn on_changed(
        &mut self,
        key: ResourceKey,
        observed: ResourceObservation,
        revision: u64,
        now: Instant,
    ) {
        let Some(position) = self.position(&key) else {
            return;
        };
        if !observed.is_own && !self.records.contains_key(&key) {
            return;
        }
        // An unexpected resource with this cluster's label gets one backoff delay. The previous
        // leader may have written it for an object that the watch is about to deliver, or this is
        // the late report of a write that has been deleted since.
        let record = self.records.entry(key.clone()).or_insert_with(|| Record {
            foreign_changes: Some((1, now)),
            ..Record::default()
        });
        if revision <= record.revision {
            return;
        }
        (record.is_own, record.revision) = (observed.is_own, revision);
        if self.deletions.remove(&(position, key.clone())) {
            // It may have another owner now.
            self.unplanned.insert(key);
        } else if !observed.is_current {
            self.on_foreign_change(key, now);
        }
    }

    fn retry_rejected(&mut self, mesh: &str, now: Instant) {
        let keys: Vec<_> = self
            .rejected
            .range((mesh.to_owned(), ResourceKey::new("", "", ""))..)
            .take_while(|(other, _)| other == mesh)
            .map(|(_, key)| key.clone())
            .collect();
        for key in keys {
            self.on_foreign_change(key, now);
        }
    }

    /// Checks a resource at once, or with backoff if this keeps happening. Otherwise two
    /// controllers with different desired states would overwrite each other in a tight loop.
    fn on_foreign_change(&mut self, key: ResourceKey, now: Instant) {
        let record = self.records.entry(key.clone()).or_default();
        let earlier = record
            .foreign_changes
            .filter(|(_, last)| now.duration_since(*last) < 2 * MAX_BACKOFF)
            .map_or(0, |(count, _)| count);
        record.foreign_changes = Some((earlier.saturating_add(1), now));
        let delay = earlier.checked_sub(1).map_or(Duration::ZERO, backoff);
        self.set_timer(key, now + delay);
    }

    /// Returns when there is work without another event. The time may have passed.
    pub(crate) fn deadline(&self, now: Instant) -> Option<Instant> {
        let unplanned = (!self.unplanned.is_empty()).then_some(now);
        let request = self
            .writes
            .ready_at(now)
            .or_else(|| self.deletions.ready_at(now));
        let timer = self.timers.first().map(|(at, _)| *at);
        [unplanned, request, timer].into_iter().flatten().min()
    }

    /// Returns whether nothing is left to do, apart from retrying what the control plane rejected.
    pub(crate) fn is_settled(&self) -> bool {
        self.unplanned.is_empty()
            && self.writes.keys.is_empty()
            && self.deletions.keys.is_empty()
            && self
                .timers
                .iter()
                .all(|(_, key)| self.rejected.contains(&by_mesh(key)))
    }

    /// Queues the request that each changed or due resource needs.
    pub(super) fn plan(&mut self, now: Instant, desired: impl Fn(&ResourceKey) -> DesiredState) {
        let due = self.timers.iter().take_while(|(at, _)| *at <= now);
        self.unplanned.extend(due.map(|(_, key)| key.clone()));
        for key in std::mem::take(&mut self.unplanned) {
            let Some(position) = self.position(&key) else {
                continue;
            };
            self.cancel_timer(&key);
            self.retained.remove(&key);
            let record = self.records.entry(key.clone()).or_default();
            let state = desired(&key);
            record.must_delete &= state != DesiredState::Present;
            if state == DesiredState::Present {
                self.deletions.remove(&(position, key.clone()));
                self.writes.keys.insert((position, key));
            } else if record.must_delete || record.is_own && state == DesiredState::Absent {
                self.writes.remove(&(position, key.clone()));
                self.deletions.keys.insert((position, key));
            } else if record.is_own {
                self.dequeue(&key);
                self.retained.insert(key);
            } else {
                self.forget(&key);
            }
        }
        self.defer_behind_failures(now);
    }

    /// Returns the resources to write in the next request. Report each of them to
    /// [`Self::on_written`], [`Self::on_write_failed`] or [`Self::dequeue`].
    pub(super) fn next_writes(&self, now: Instant) -> Option<Vec<ResourceKey>> {
        self.writes.ready_at(now).filter(|at| *at <= now)?;
        let keys = self.writes.keys.iter().take(self.batch_size);
        Some(keys.map(|(_, key)| key.clone()).collect())
    }

    /// Handles a successful write request. `revision` includes it.
    pub(super) fn on_written(&mut self, keys: &[ResourceKey], revision: u64) {
        self.batch_size = (2 * self.batch_size).min(MAX_BATCH_SIZE);
        for key in keys {
            self.dequeue(key);
            let record = self.records.entry(key.clone()).or_default();
            (record.is_own, record.revision, record.failures) = (true, revision, 0);
        }
    }

    /// Handles a failed write request. Returns whether the failure is worth logging: it is the
    /// first of an outage, or of a single resource.
    pub(super) fn on_write_failed(
        &mut self,
        keys: &[ResourceKey],
        failure: Failure,
        now: Instant,
    ) -> bool {
        // This also applies to an outage: a request that is too large or too slow looks like one.
        if keys.len() > 1 {
            self.batch_size = keys.len() / 2;
        }
        match (failure, keys) {
            (Failure::Unavailable, _) => self.writes.pause(now),
            (Failure::Rejected, [key]) => self.retry(key, failure, MAX_BACKOFF, now),
            (Failure::Error, [key]) => self.retry(key, failure, MAX_UNWATCHED_BACKOFF, now),
            _ => false,
        }
    }

    /// Returns resources of one kind that can be deleted concurrently. Deletions wait for writes,
    /// which may remove the last reference to them.
    pub(super) fn next_deletions(
        &self,
        now: Instant,
    ) -> Option<(&'static Descriptor, Vec<ResourceKey>)> {
        let is_ready = |at: &Instant| *at <= now && self.writes.keys.is_empty();
        self.deletions.ready_at(now).filter(is_ready)?;
        let (last, _) = self.deletions.keys.last()?;
        let keys = self
            .deletions
            .keys
            .iter()
            .rev()
            .take(MAX_DELETIONS)
            .take_while(|(position, _)| position == last);
        Some((
            self.kinds[*last],
            keys.map(|(_, key)| key.clone()).collect(),
        ))
    }

    /// Handles a failed deletion. Returns the same as [`Self::on_write_failed`].
    pub(super) fn on_deletion_failed(
        &mut self,
        key: &ResourceKey,
        failure: Failure,
        now: Instant,
    ) -> bool {
        if failure == Failure::Unavailable {
            return self.deletions.pause(now);
        }
        // This can take days, during which someone may remove the label to keep the resource.
        if failure == Failure::Rejected
            && let Some(record) = self.records.get_mut(key)
        {
            record.must_delete = false;
        }
        self.retry(key, failure, MAX_UNWATCHED_BACKOFF, now)
    }

    /// Drops a resource that has been deleted, or that is neither desired nor this cluster's.
    pub(super) fn forget(&mut self, key: &ResourceKey) {
        self.dequeue(key);
        self.records.remove(key);
    }

    /// Cancels the request for a resource, and any later one.
    pub(super) fn dequeue(&mut self, key: &ResourceKey) {
        self.cancel_timer(key);
        if let Some(position) = self.position(key) {
            let queued = (position, key.clone());
            self.writes.remove(&queued);
            self.deletions.remove(&queued);
        }
        if self.writes.keys.is_empty() {
            self.batch_size = MAX_BATCH_SIZE;
        }
    }

    /// Repeats a request with backoff. Returns whether this is its first failure.
    fn retry(&mut self, key: &ResourceKey, failure: Failure, max: Duration, now: Instant) -> bool {
        self.dequeue(key);
        if failure == Failure::Rejected {
            self.rejected.insert(by_mesh(key));
        }
        let record = self.records.entry(key.clone()).or_default();
        let earlier = record.failures;
        record.failures = earlier.saturating_add(1);
        self.set_timer(key.clone(), now + backoff(earlier).min(max));
        self.failed.insert(key.clone());
        self.defer_behind(key, now);
        earlier == 0
    }

    /// Plans a resource again at `at`, unless that happens sooner anyway.
    fn set_timer(&mut self, key: ResourceKey, at: Instant) {
        let record = self.records.entry(key.clone()).or_default();
        let at = record.due_at.map_or(at, |old| old.min(at));
        if let Some(old) = record.due_at.replace(at) {
            self.timers.remove(&(old, key.clone()));
        }
        self.timers.insert((at, key));
    }

    fn cancel_timer(&mut self, key: &ResourceKey) {
        let record = self.records.get_mut(key);
        if let Some(at) = record.and_then(|record| record.due_at.take()) {
            self.timers.remove(&(at, key.clone()));
            self.rejected.remove(&by_mesh(key));
            self.failed.remove(key);
        }
    }

    /// Returns the position of a resource's kind in the write order, or `None` for other kinds.
    fn position(&self, key: &ResourceKey) -> Option<usize> {
        let name = key.kind.as_str();
        self.kinds.iter().position(|kind| kind.name == name)
    }
}

fn by_mesh(key: &ResourceKey) -> (String, ResourceKey) {
    (key.mesh.clone(), key.clone())
}

/// Returns the delay after `earlier` delays.
fn backoff(earlier: u32) -> Duration {
    let factor = 1_u32.checked_shl(earlier).unwrap_or(u32::MAX);
    INITIAL_BACKOFF.saturating_mul(factor).min(MAX_BACKOFF)
}

#[cfg(test)]
mod tests;
