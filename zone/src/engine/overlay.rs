//! The state from which the zone serves proxies: the store, overlaid with the writes of proxies that it
//! has yet to commit. Serving therefore needs neither disk space nor a quorum.
//!
//! A pending write applies only to the stored version that it was authorized against. Any committed
//! change of that resource takes precedence. Nothing here is durable, because a proxy submits its
//! resource on every stream. The same holds for the endpoints of Kubernetes Services, which `torii-kube`
//! repeats.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::mpsc;

use torii_api_types::gateway_api::UnstoredEndpoints;
use torii_index::ProxyId;
use torii_resource::gateway_api::BackendService;
use torii_resource::{JsonKind as _, Resource, ResourceKey, Stamp};
use torii_runtime::clock;
use torii_store::{Batch, Change, KeyPrecondition, Op, Proposal, Store, View};

use super::Engine;
use super::handle::EngineRequest;

/// A token without a name lets its holder make up names.
const MAX_PENDING_WRITES: usize = 10_000;

/// The store with the pending writes. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct StoreOverlay {
    store: Store,
    requests: mpsc::UnboundedSender<EngineRequest>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    writes: BTreeMap<ProxyId, Arc<PendingWrite>>,
    /// The proxies whose write was added or removed since the engine last updated its index.
    unindexed: BTreeSet<ProxyId>,
    /// A view of the store, and the same view with the writes.
    cached: Option<(View, View)>,
}

/// The uncommitted changes of one proxy's resource.
#[derive(Debug)]
pub(crate) struct PendingWrite {
    /// The stored version that it replaces.
    base: Option<Arc<Resource>>,
    resource: Arc<Resource>,
    /// Commits it, provided that the store still has `base`.
    pub(crate) proposal: Proposal,
}

/// Why a proxy's write has no effect.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProxyWriteError {
    #[error("the resource was modified concurrently")]
    Conflict,
    #[error(
        "the zone cannot write, and {MAX_PENDING_WRITES} proxies already wait for it: see `torii status`"
    )]
    TooManyPending,
    #[error(transparent)]
    Store(torii_store::Error),
}

impl PendingWrite {
    /// Combines `proposal` with the `earlier` write of the same proxy. Returns `None` if that leaves no
    /// resource.
    fn new(
        id: &ProxyId,
        stored: &View,
        earlier: Option<&Self>,
        proposal: Proposal,
    ) -> Option<Self> {
        let key = id.key();
        let base = stored.get(&key).cloned();
        let mut combined = earlier
            .map(|earlier| earlier.proposal.clone())
            .unwrap_or_default();
        combined.metadata.extend(proposal.metadata);
        combined.by = proposal.by;
        let mut changes = BTreeMap::new();
        for change in combined.changes.drain(..).chain(proposal.changes) {
            changes.insert(change.key.clone(), change);
        }
        let modified = Stamp {
            revision: stored.revision().next(),
            time: clock::now(),
        };
        let resource = match changes.remove(&key).map(|change| change.op) {
            Some(Op::Put { labels, spec, .. }) => Arc::new(Resource {
                key: key.clone(),
                labels,
                spec,
                created: base.as_ref().map_or(modified, |base| base.created),
                modified,
            }),
            Some(Op::Delete) => return None,
            None => base.clone()?,
        };
        combined.changes.push(Change {
            key,
            expect: match &base {
                Some(base) => KeyPrecondition::Modified(base.modified.revision),
                None => KeyPrecondition::Absent,
            },
            op: Op::Put {
                labels: resource.labels.clone(),
                spec: resource.spec.clone(),
                created: None,
            },
        });
        combined.changes.extend(changes.into_values());
        Some(Self {
            base,
            resource,
            proposal: combined,
        })
    }

    fn applies_to(&self, stored: &View) -> bool {
        stored.get(&self.resource.key) == self.base.as_ref()
    }

    /// Returns whether the store has this content, as after an attempt whose outcome was unknown.
    pub(crate) fn is_in(&self, stored: &View) -> bool {
        stored.get(&self.resource.key).is_some_and(|found| {
            found.spec == self.resource.spec && found.labels == self.resource.labels
        })
    }
}

impl State {
    fn applicable(&self, id: &ProxyId, stored: &View) -> Option<&PendingWrite> {
        let write = self.writes.get(id)?;
        write.applies_to(stored).then_some(&**write)
    }

    fn apply_to(&mut self, stored: &View) -> View {
        if self.writes.is_empty() {
            return stored.clone();
        }
        if let Some((source, view)) = &self.cached
            && source.is_same(stored)
        {
            return view.clone();
        }
        let mut view = stored.clone();
        for write in self.writes.values() {
            if write.applies_to(stored) {
                view.overlay(Arc::clone(&write.resource), &write.proposal.metadata);
            }
        }
        self.cached = Some((stored.clone(), view.clone()));
        view
    }
}

impl StoreOverlay {
    pub(super) fn new(store: Store, requests: mpsc::UnboundedSender<EngineRequest>) -> Self {
        Self {
            store,
            requests,
            state: Arc::default(),
        }
    }

    /// Returns the state from which proxies are authorized and configured.
    pub(crate) fn view(&self) -> View {
        self.lock().apply_to(&self.store.view())
    }

    /// Adds the pending writes to a view of the store.
    pub(super) fn apply_to(&self, stored: &View) -> View {
        self.lock().apply_to(stored)
    }

    /// Keeps a batch that the engine processes late from undoing a newer, pending write.
    pub(super) fn apply_to_batch<'a>(&self, batch: &'a Batch) -> Cow<'a, Batch> {
        let state = self.lock();
        let mut overlaid = Cow::Borrowed(batch);
        if state.writes.is_empty() {
            return overlaid;
        }
        let stored = self.store.view();
        for (position, change) in batch.changes.iter().enumerate() {
            if let Some(id) = ProxyId::from_key(&change.key)
                && let Some(write) = state.applicable(&id, &stored)
            {
                overlaid.to_mut().changes[position].after = Some(Arc::clone(&write.resource));
            }
        }
        overlaid
    }

    /// Returns the pending write of a proxy.
    pub(crate) fn get(&self, id: &ProxyId) -> Option<Arc<PendingWrite>> {
        self.lock().writes.get(id).cloned()
    }

    /// Serves the effect of `proposal` on a proxy's resource. `planned_from` is the [view](Self::view)
    /// against which it was authorized.
    ///
    /// # Errors
    /// Fails if the resource has changed since that view, or if too many writes are pending.
    pub(crate) fn insert(
        &self,
        id: &ProxyId,
        planned_from: &View,
        proposal: Proposal,
    ) -> Result<Arc<PendingWrite>, ProxyWriteError> {
        let mut state = self.lock();
        let stored = self.store.view();
        let mut view = state.apply_to(&stored);
        if view.get(&id.key()) != planned_from.get(&id.key()) {
            return Err(ProxyWriteError::Conflict);
        }
        if state.writes.len() >= MAX_PENDING_WRITES && !state.writes.contains_key(id) {
            return Err(ProxyWriteError::TooManyPending);
        }
        let write = PendingWrite::new(id, &stored, state.applicable(id, &stored), proposal)
            .map(Arc::new)
            .ok_or(ProxyWriteError::Conflict)?;
        view.overlay(Arc::clone(&write.resource), &write.proposal.metadata);
        state.cached = Some((stored, view));
        state.writes.insert(id.clone(), Arc::clone(&write));
        self.notify_engine(&mut state, id);
        Ok(write)
    }

    /// Stops serving `write`. Returns `false` if it was already removed or replaced.
    pub(crate) fn remove(&self, id: &ProxyId, write: &Arc<PendingWrite>) -> bool {
        let mut state = self.lock();
        let is_current = state
            .writes
            .get(id)
            .is_some_and(|current| Arc::ptr_eq(current, write));
        if is_current {
            state.writes.remove(id);
            state.cached = None;
            self.notify_engine(&mut state, id);
        }
        is_current
    }

    /// Returns whether the engine has yet to see a change of a proxy's pending write. It does so before
    /// it handles any later request.
    pub(crate) fn is_unindexed(&self, id: &ProxyId) -> bool {
        self.lock().unindexed.contains(id)
    }

    fn notify_engine(&self, state: &mut State, id: &ProxyId) {
        if state.unindexed.is_empty() {
            // Nothing is served once the engine has stopped.
            let _ = self.requests.send(EngineRequest::SyncOverlay);
        }
        state.unindexed.insert(id.clone());
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Nothing that runs under the lock panics.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Engine {
    /// Gives the index newer versions of stored Services. The next batch with such a Service replaces its version.
    pub(super) async fn serve_endpoints(&mut self, services: Vec<UnstoredEndpoints>) {
        let view = self.store.view();
        let mut changes = Vec::new();
        for service in services {
            let key = ResourceKey::new(BackendService::DESCRIPTOR.name, "", &service.name);
            if let Some(stored) = view.get(&key)
                && serde_json::from_slice(&stored.spec)
                    .is_ok_and(|spec: BackendService| spec == service.stored)
                && let Ok(spec) = serde_json::to_vec(&service.current)
            {
                let current = Resource {
                    spec: spec.into(),
                    ..Resource::clone(stored)
                };
                changes.push((key, Some(Arc::new(current))));
            }
        }
        let affected = self.update_indexes(|index| index.apply(changes.clone()));
        let progress = self.progress.borrow().clone();
        self.process_affected(affected, progress).await;
    }

    /// Updates the index after pending writes were added or removed.
    pub(super) async fn sync_overlay(&mut self) {
        let ids = std::mem::take(&mut self.overlay.lock().unindexed);
        let view = self.overlay.view();
        let mut changes = Vec::new();
        for id in &ids {
            let key = id.key();
            let resource = view.get(&key).cloned();
            match &resource {
                Some(resource) => self.reauthorize(resource),
                None => self.disconnect_if_deleted(id),
            }
            self.excluded.update(&key, &view);
            changes.push((key, resource));
        }
        let mut affected = self.update_indexes(|index| index.apply(changes.clone()));
        self.update_disconnected(ids.into_iter(), &mut affected);
        let progress = self.progress.borrow().clone();
        self.process_affected(affected, progress).await;
        // The other streams of a proxy watch the progress for its resource.
        self.progress.send_modify(|_| {});
    }
}
