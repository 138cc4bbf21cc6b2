//! The engine: a single task that owns the mesh index and turns committed batches into xDS
//! snapshots.
//!
//! It renders only proxies that are connected and affected by a batch. `torii-index` determines
//! which those are, and `torii-pipeline` builds their configuration.

mod candidate;
pub(crate) mod containment;
mod disconnected;
mod handle;
pub(crate) mod hostnames;
pub(crate) mod last_known_good;
pub(crate) mod membership;
pub(crate) mod overlay;
mod policy_effects;
pub(crate) mod problems;
mod publish;
mod recent_subsets;
mod render;
mod requests;
pub(crate) mod resolver;
mod retired_offers;
mod rollouts;
pub(crate) mod snapshot_cache;
mod status;
mod zone_proxies;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use futures::future::OptionFuture;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use torii_ads::ProxyStatusTable;
use torii_index::{AffectedProxies, Index, PolicyUsage, ProxyId};
use torii_kds::Checkpoint;
use torii_pipeline::XdsInterner;
use torii_resource::kinds::{Dataplane, MeshGateway};
use torii_resource::{Kind as _, Resource, Revision};
use torii_runtime::clock;
use torii_store::{Batch, Store, StoreEvent, View};

use crate::cross_zone::ingress::AdvertisedServices;
use crate::cross_zone::tunnel::TunnelIdentity;
use crate::engine::membership::ExcludedDataplanes;
use crate::engine::problems::{ConfigErrors, ProblemSources};
use crate::engine::snapshot_cache::SnapshotCache;
use crate::gateway_api::ResolvedStatuses;
use crate::health::endpoint_health::EndpointHealthTracker;
use crate::pki::certificates::ProxyCertificates;
use crate::proxies::unready;
use crate::storage::replica;
use crate::traffic::TrafficHealth;

pub(crate) use candidate::Candidate;
use containment::Containment;
use containment::records::GatewayRecords;
pub(crate) use handle::EngineHandle;
use handle::EngineRequest;
use overlay::StoreOverlay;
use recent_subsets::RecentSubsets;
use render::GroupRenderers;
use retired_offers::RetiredOffers;
pub(crate) use rollouts::ServedRollout;
use rollouts::StagedVersion;
pub(crate) use status::EngineStatus;

/// The state that all published snapshots reflect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EngineProgress {
    /// The latest KDS checkpoint, or `None` before the first one.
    pub(crate) checkpoint: Option<Checkpoint>,
    /// Revision of the zone's store.
    pub(crate) local_revision: Revision,
}

/// A KDS checkpoint that came without resource changes, and therefore appears in no batch.
#[derive(Clone, Debug)]
pub(crate) struct IdleCheckpoint {
    /// The latest checkpoint.
    pub(crate) checkpoint: Checkpoint,
    /// The persisted checkpoint, which may be older. The latest one is valid only while the store
    /// still has this one.
    pub(crate) stored: Checkpoint,
    /// Revision of the zone's store that contains everything up to the checkpoint.
    pub(crate) local_revision: Revision,
}

/// State of the engine task.
#[derive(Debug)]
pub(crate) struct Engine {
    store: Store,
    overlay: StoreOverlay,
    snapshots: SnapshotCache,
    index: Index,
    groups: GroupRenderers,
    containment: Containment,
    /// What [`containment::records::save`] stores.
    saved_records: watch::Sender<GatewayRecords>,
    /// The candidates of the running rollouts: at most one of the global, and one of the zone.
    staged: Vec<StagedVersion>,
    stable_of_canaries: rollouts::StableOfCanaries,
    ingress_subsets: RecentSubsets,
    egress_subsets: RecentSubsets,
    retired_offers: RetiredOffers,
    /// The candidates of rollouts that have just ended, oldest first, each with its expiry. Their canaries
    /// may still send to the egresses.
    ended: VecDeque<(Instant, Index)>,
    interner: XdsInterner,
    certificates: ProxyCertificates,
    endpoint_health: EndpointHealthTracker,
    advertised_services: AdvertisedServices,
    tunnel: Option<TunnelIdentity>,
    config_errors: ConfigErrors,
    excluded: ExcludedDataplanes,
    problems: ProblemSources,
    bypasses: torii_translate::ZoneBypasses,
    traffic_health: TrafficHealth,
    policy_usage: PolicyUsage,
    /// By the first connected proxy of each gateway group.
    remote_backends: BTreeMap<ProxyId, hostnames::remote::RemoteBackends>,
    requests: mpsc::UnboundedReceiver<EngineRequest>,
    /// The latest idle checkpoint. It takes effect once the engine has reached its local revision.
    idle_checkpoint: Option<IdleCheckpoint>,
    progress: watch::Sender<EngineProgress>,
    status: watch::Sender<Arc<EngineStatus>>,
    /// `None` until the store is loaded.
    resolved_statuses: watch::Sender<Option<ResolvedStatuses>>,
}

impl Engine {
    /// Creates an engine with an empty index, and a handle to it.
    pub(crate) fn new(
        zone: &str,
        store: Store,
        snapshots: SnapshotCache,
        certificates: ProxyCertificates,
        endpoint_health: EndpointHealthTracker,
    ) -> (Self, EngineHandle) {
        let (requests_tx, requests) = mpsc::unbounded_channel();
        let (progress, progress_rx) = watch::channel(EngineProgress::default());
        let (status, status_rx) = watch::channel(Arc::default());
        let (resolved_statuses, resolved_statuses_rx) = watch::channel(None);
        let engine = Self {
            overlay: StoreOverlay::new(store.clone(), requests_tx.clone()),
            store,
            snapshots,
            index: Index::new(zone),
            groups: GroupRenderers::default(),
            containment: Containment::default(),
            saved_records: watch::Sender::default(),
            staged: Vec::new(),
            stable_of_canaries: rollouts::StableOfCanaries::new(),
            ingress_subsets: RecentSubsets::default(),
            egress_subsets: RecentSubsets::default(),
            retired_offers: RetiredOffers::default(),
            ended: VecDeque::new(),
            interner: XdsInterner::default(),
            certificates,
            endpoint_health,
            advertised_services: AdvertisedServices::default(),
            tunnel: None,
            config_errors: ConfigErrors::default(),
            excluded: ExcludedDataplanes::default(),
            problems: ProblemSources::default(),
            bypasses: torii_translate::ZoneBypasses::default(),
            traffic_health: TrafficHealth::default(),
            policy_usage: PolicyUsage::default(),
            remote_backends: BTreeMap::new(),
            requests,
            idle_checkpoint: None,
            progress,
            status,
            resolved_statuses,
        };
        let handle = EngineHandle {
            requests: requests_tx,
            overlay: engine.overlay.clone(),
            progress: progress_rx,
            status: status_rx,
            resolved_statuses: resolved_statuses_rx,
            traffic_health: engine.traffic_health.clone(),
            unknown_keys: watch::Sender::new(()),
        };
        (engine, handle)
    }

    /// Sets where the engine publishes the services advertised to other zones.
    pub(crate) fn with_advertised_services(
        mut self,
        advertised_services: AdvertisedServices,
    ) -> Self {
        self.advertised_services = advertised_services;
        self
    }

    /// Sets the identity that ingresses present on reverse tunnels. Without it, tunnels are
    /// disabled.
    pub(crate) fn with_tunnels(mut self, identity: TunnelIdentity) -> Self {
        self.tunnel = Some(identity);
        self
    }

    /// Returns the table in which the xDS server must report, so that the engine learns of NACKs.
    pub(crate) fn status_table(&self) -> ProxyStatusTable {
        self.containment.statuses.clone()
    }

    /// Returns the task that stores what Envoy has rejected.
    pub(crate) fn record_writer(&self) -> impl Future<Output = ()> + use<> {
        containment::records::save(self.store.clone(), self.saved_records.subscribe())
    }

    /// Watches the store and renders affected proxies until the store stops or `stop` is cancelled.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let view = self.store.view();
        let mut watch = self.store.watch(view.revision());
        self.index
            .set_host_addresses(resolver::stored_addresses(&view));
        self.containment.records = GatewayRecords::load(&view);
        self.rebuild(&view).await;
        drop(view);
        let mut statuses = self.containment.statuses.subscribe();
        let certificates = self.certificates.clone();
        loop {
            let destination_expiry = self.next_destination_expiry();
            let search_expiry = self.containment.next_deadline();
            tokio::select! {
                () = stop.cancelled() => return,
                event = watch.next() => match event {
                    Some(StoreEvent::Batch(batch)) => self.apply_batch(&batch).await,
                    Some(StoreEvent::Snapshot(view)) => self.rebuild(&view).await,
                    None => return,
                },
                Some(request) = self.requests.recv() => self.handle_requests(request).await,
                Some(()) = OptionFuture::from(destination_expiry.map(sleep_until)) => {
                    self.expire_destinations().await;
                }
                Ok(()) = statuses.changed() => self.handle_feedback().await,
                Some(()) = OptionFuture::from(search_expiry.map(sleep_until)) => {
                    self.expire_searches().await;
                }
                due = certificates.due() => {
                    let affected = self.affected_by_renewal(due);
                    if !affected.is_empty() {
                        let progress = self.progress.borrow().clone();
                        self.render(affected, progress).await;
                    }
                }
            }
        }
    }

    async fn apply_batch(&mut self, batch: &Batch) {
        let batch = &*self.overlay.apply_to_batch(batch);
        for dataplane in batch
            .changes
            .iter()
            .filter_map(|change| change.after.as_ref())
        {
            self.reauthorize(dataplane);
            self.disconnect_if_deregistered(dataplane);
        }
        let mut kinds = batch.changes.iter().map(|change| change.key.kind.as_str());
        if kinds.any(|kind| kind == MeshGateway::DESCRIPTOR.name) {
            self.snapshots.reauthorize_untyped(&self.overlay.view());
        }
        let removed = batch.changes.iter().filter(|change| change.after.is_none());
        for change in removed {
            if let Some(id) = ProxyId::from_key(&change.key) {
                self.disconnect_if_deleted(&id);
            } else if self.containment.records.remove(&change.key) {
                self.saved_records
                    .send_replace(self.containment.records.clone());
            }
        }
        let keys = batch.changes.iter().map(|change| &change.key);
        for key in keys.clone() {
            self.excluded.update(key, &self.overlay.view());
        }
        self.retired_offers.record_batch(batch);
        self.traffic_health.record_changes(&batch.changes);
        self.endpoint_health.record_changes(keys, clock::now());
        let mut affected = self.update_indexes(|index| candidate::apply_to_index(index, batch));
        self.update_disconnected(replica::changed_registrations(batch), &mut affected);
        let mut progress = self.progress.borrow().clone();
        progress.local_revision = progress.local_revision.max(batch.revision);
        if let Some(checkpoint) = replica::checkpoint_in(batch) {
            progress.checkpoint = Some(checkpoint);
        }
        self.expect_restored(batch);
        self.process_affected(affected, progress).await;
    }

    /// Re-authorizes the streams of a changed Dataplane, so that a proxy whose token no longer
    /// matches gets no configuration derived from it.
    fn reauthorize(&self, resource: &Resource) {
        if resource.key.kind.as_str() == Dataplane::DESCRIPTOR.name {
            let id = ProxyId {
                mesh: resource.key.mesh.clone(),
                name: resource.key.name.clone(),
            };
            self.snapshots
                .reauthorize(&id, resource, &self.store.view());
        }
    }

    /// Closes the streams of a proxy whose Dataplane was deleted. Otherwise it would keep serving
    /// stale configuration unnoticed. A self-registering proxy recreates its Dataplane when it
    /// reconnects.
    fn disconnect_if_deleted(&self, id: &ProxyId) {
        // The Dataplane may have been recreated already.
        if self.overlay.view().get(&id.key()).is_none() {
            self.snapshots.evict(id);
        }
    }

    /// Closes the streams of a proxy that a delayed write has marked as disconnected. Reconnecting
    /// reverts that.
    fn disconnect_if_deregistered(&self, resource: &Resource) {
        if let Some(id) = ProxyId::from_key(&resource.key)
            && self.snapshots.is_connected(&id)
            && unready::mark_ready(&self.overlay.view(), &id).is_some()
        {
            self.snapshots.evict(&id);
        }
    }

    async fn rebuild(&mut self, stored: &View) {
        let view = &self.overlay.apply_to(stored);
        for dataplane in view.list(Dataplane::DESCRIPTOR.name) {
            self.reauthorize(dataplane);
        }
        self.excluded = ExcludedDataplanes::new(view);
        // A snapshot does not list deletions, so check every connected proxy.
        for id in self.snapshots.connected_proxies() {
            self.disconnect_if_deleted(&id);
        }
        let resources = view.iter().cloned();
        let mut affected = self
            .index
            .replace_with(last_known_good::all_versions(view), resources);
        let reconnected = self.index.disconnected().into_iter().map(|id| (id, false));
        let disconnected: BTreeMap<ProxyId, bool> = reconnected
            .chain(replica::unready_proxies(view).map(|id| (id, true)))
            .collect();
        affected
            .sidecars
            .extend(self.index.set_disconnected(disconnected));
        self.restage(&mut affected);
        self.expect_recorded(view);
        let stored = replica::checkpoint(view);
        let idle = self
            .idle_checkpoint
            .as_ref()
            .filter(|idle| Some(&idle.stored) == stored.as_ref());
        let progress = EngineProgress {
            checkpoint: idle.map(|idle| idle.checkpoint.clone()).or(stored),
            local_revision: view.revision(),
        };
        self.process_affected(affected, progress).await;
    }

    async fn process_affected(&mut self, affected: AffectedProxies, mut progress: EngineProgress) {
        if let Some(idle_checkpoint) = &self.idle_checkpoint
            && idle_checkpoint.local_revision <= progress.local_revision
        {
            // A newer batch may have advanced the stored checkpoint in the meantime.
            if replica::checkpoint(&self.store.view()).as_ref() == Some(&idle_checkpoint.stored) {
                progress.checkpoint = Some(idle_checkpoint.checkpoint.clone());
            } else {
                self.idle_checkpoint = None;
            }
        }
        let previous = self.progress.borrow().checkpoint.clone();
        if previous
            .is_some_and(|previous| revision_restarts(&previous, progress.checkpoint.as_ref()))
        {
            self.snapshots.close_all_streams();
        }
        let AffectedProxies {
            mut proxies,
            removed,
            mut sidecars,
            ..
        } = affected;
        self.update_expected(&proxies, &removed);
        let mut errors_cleared = false;
        for id in &removed {
            errors_cleared |= self.config_errors.remove(id);
            self.certificates.forget(id);
            self.policy_usage.remove(id);
            self.containment.remove(id);
        }
        self.drop_egress_certificates(&removed);
        if errors_cleared {
            self.refresh_problems(true);
        }
        if !removed.is_empty() {
            let index = &self.index;
            self.groups
                .retain(|mesh, group| index.has_group(mesh, group));
        }
        if sidecars.iter().chain(&removed).any(ProxyId::is_ingress) {
            // Render ingresses first, so that services are advertised as soon as the ingresses can
            // route to them, without waiting for other proxies.
            let ingresses = sidecars.extract_if(.., |id| id.is_ingress()).collect();
            self.render_and_publish(ingresses, &progress).await;
            self.advertised_services.set(self.available_services());
            // The reconciler that this wakes runs on the same thread. Yield, or it would wait until
            // all other proxies are rendered.
            tokio::task::yield_now().await;
        }
        proxies.extend(sidecars);
        self.render(proxies, progress).await;
    }
}

/// Returns whether revisions may go backward after `previous`, because an operator accepted a
/// different or rolled-back global.
fn revision_restarts(previous: &Checkpoint, current: Option<&Checkpoint>) -> bool {
    current.is_some_and(|current| {
        (&current.cluster_id, current.epoch) != (&previous.cluster_id, previous.epoch)
            || current.revision < previous.revision
    })
}

#[cfg(test)]
mod tests;
