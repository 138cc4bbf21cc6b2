//! The handle through which other tasks send requests to the engine and observe its state.

use std::fmt;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot, watch};

use torii_api_types::gateway_api::UnstoredEndpoints;
use torii_api_types::rollout::RolloutZoneStatus;
use torii_index::{GatewayGroupView, HostAddresses, Index, ProxyId};
use torii_resource::ResourceKey;

use super::overlay::StoreOverlay;
use super::{Candidate, Engine, EngineProgress, EngineStatus, IdleCheckpoint, ServedRollout};
use crate::gateway_api::ResolvedStatuses;
use crate::traffic::TrafficHealth;

/// A handle to the engine task. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct EngineHandle {
    pub(super) requests: mpsc::UnboundedSender<EngineRequest>,
    pub(super) progress: watch::Receiver<EngineProgress>,
    pub(super) status: watch::Receiver<Arc<EngineStatus>>,
    pub(super) resolved_statuses: watch::Receiver<Option<ResolvedStatuses>>,
    /// The state from which the engine configures proxies.
    pub(crate) overlay: StoreOverlay,
    /// Where the engine reads the problems that traffic reports show.
    pub(crate) traffic_health: TrafficHealth,
    /// Changes when a proxy reports a token whose key it lacks.
    pub(crate) unknown_keys: watch::Sender<()>,
}

/// A request to the engine.
#[derive(Debug)]
pub(super) enum EngineRequest {
    /// A proxy opened its first stream.
    Render(ProxyId),
    /// A proxy's disconnected state may have changed in the store metadata.
    SyncDisconnected(ProxyId),
    /// Pending writes were added or removed.
    SyncOverlay,
    /// Services have other endpoints than the store says.
    Endpoints(Vec<UnstoredEndpoints>),
    /// The last known good versions of these resources changed without a batch.
    SyncLastKnownGood(Vec<ResourceKey>),
    /// A KDS checkpoint arrived without resource changes.
    Checkpoint(IdleCheckpoint),
    /// Resolved hostname addresses changed.
    Resolved(HostAddresses),
    /// Endpoint or traffic health changed, or a proxy disconnected.
    RefreshProblems,
    /// Reads the state of the engine.
    Query(EngineQuery),
    /// Replaces the rollouts and their statuses.
    Rollouts(Vec<ServedRollout>, Vec<RolloutZoneStatus>),
}

/// The view of a gateway group, and its IR if a member is connected.
pub(crate) type TranslatedGroup = (Arc<GatewayGroupView>, Option<torii_ir::Gateway>);

/// A short read-only query.
///
/// The closure hides the type of its answer. Otherwise the compiler proves that the whole index is
/// `Send` again for each gRPC method that holds a handle, which takes seconds each time.
pub(super) struct EngineQuery(Box<dyn FnOnce(&Engine) + Send>);

impl EngineQuery {
    pub(super) fn run(self, engine: &Engine) {
        (self.0)(engine);
    }
}

impl fmt::Debug for EngineQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EngineQuery")
    }
}

impl EngineHandle {
    /// Requests rendering of a proxy that opened its first stream.
    pub(crate) fn render(&self, id: ProxyId) {
        // The engine stops only when the process exits.
        let _ = self.requests.send(EngineRequest::Render(id));
    }

    /// Notifies the engine that a proxy may have been marked disconnected or reconnected.
    /// [`render`](Self::render) also checks this.
    pub(crate) fn sync_disconnected(&self, id: ProxyId) {
        let _ = self.requests.send(EngineRequest::SyncDisconnected(id));
    }

    /// Notifies the engine of last known good versions that changed without their resources.
    pub(super) fn sync_last_known_good(&self, keys: Vec<ResourceKey>) {
        let _ = self.requests.send(EngineRequest::SyncLastKnownGood(keys));
    }

    /// Serves endpoints that the store lacks. It waits for the engine, so that its callers fill no queue.
    pub(crate) async fn serve_endpoints(&self, services: Vec<UnstoredEndpoints>) {
        let _ = self.requests.send(EngineRequest::Endpoints(services));
        self.query(|_| ()).await;
    }

    /// Reports a KDS checkpoint that came without resource changes.
    pub(crate) fn report_checkpoint(&self, checkpoint: IdleCheckpoint) {
        let _ = self.requests.send(EngineRequest::Checkpoint(checkpoint));
    }

    /// Reports the current addresses of hostnames.
    pub(crate) fn set_host_addresses(&self, addresses: HostAddresses) {
        let _ = self.requests.send(EngineRequest::Resolved(addresses));
    }

    /// Requests a refresh of the problem list after endpoint or traffic health changed or a proxy
    /// disconnected.
    pub(crate) fn refresh_problems(&self) {
        let _ = self.requests.send(EngineRequest::RefreshProblems);
    }

    /// Runs `read` on the index between two batches. It blocks the engine, so do expensive work on
    /// the result instead. Returns `None` during shutdown.
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Index) -> T + Send + 'static,
    ) -> Option<T> {
        self.query_version(None, read).await
    }

    /// Like [`Self::query`], but on the candidate if `proxy` is a canary.
    pub(crate) async fn query_version<T: Send + 'static>(
        &self,
        proxy: Option<ProxyId>,
        read: impl FnOnce(&Index) -> T + Send + 'static,
    ) -> Option<T> {
        self.query_engine(move |engine| match &proxy {
            Some(id) => read(engine.version_of(id).0),
            None => read(&engine.index),
        })
        .await
    }

    /// Returns the group of a builtin gateway, or `None` for any other proxy and during shutdown.
    pub(crate) async fn gateway(&self, id: ProxyId) -> Option<TranslatedGroup> {
        self.query_engine(move |engine| {
            let (index, groups) = engine.version_of(&id);
            let view = index.view(&id)?;
            let rendered = groups.current_gateway(&view.group).cloned();
            Some((view.group, rendered))
        })
        .await?
    }

    /// Returns a candidate that has no changes yet, or `None` during shutdown.
    pub(crate) async fn candidate(&self) -> Option<Box<Candidate>> {
        self.query_engine(|engine| Box::new(engine.candidate()))
            .await
    }

    async fn query_engine<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Engine) -> T + Send + 'static,
    ) -> Option<T> {
        let (tx, rx) = oneshot::channel();
        let query = EngineQuery(Box::new(move |engine| {
            // The caller may have been cancelled.
            let _ = tx.send(read(engine));
        }));
        self.requests.send(EngineRequest::Query(query)).ok()?;
        rx.await.ok()
    }

    /// Serves exactly these rollouts, and then publishes the `statuses`.
    pub(crate) fn serve_rollouts(
        &self,
        served: Vec<ServedRollout>,
        statuses: Vec<RolloutZoneStatus>,
    ) {
        let _ = self
            .requests
            .send(EngineRequest::Rollouts(served, statuses));
    }

    /// Returns the name of the rollout whose candidate a proxy serves.
    pub(crate) fn rollout_of(&self, id: &ProxyId) -> Option<String> {
        let status = self.status.borrow();
        let mut all = status.rollouts.iter();
        Some(
            all.find(|rollout| rollout.canaries.contains(&id.to_string()))?
                .rollout
                .clone(),
        )
    }

    /// Returns a receiver for the engine's progress.
    pub(crate) fn progress(&self) -> watch::Receiver<EngineProgress> {
        self.progress.clone()
    }

    /// Returns a receiver for the resolver's statuses of Gateway API objects.
    pub(crate) fn resolved_statuses(&self) -> watch::Receiver<Option<ResolvedStatuses>> {
        self.resolved_statuses.clone()
    }

    /// Returns a receiver for the engine's status.
    pub(crate) fn status(&self) -> watch::Receiver<Arc<EngineStatus>> {
        self.status.clone()
    }
}
