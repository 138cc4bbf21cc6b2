//! The status of the zone's Gateway API objects: the resolver's conditions, completed with what
//! the proxies have acknowledged.
//!
//! The engine only hands over a persistent map, after it has published the snapshots. All other
//! work happens in the readers, so status never delays a change of traffic.

pub(crate) mod budget_metrics;
mod certificates;
mod conditions;
mod objects;
mod tracker;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use torii_ads::{DisconnectReason, ProxyStatus, ProxyStatusTable};
use torii_api_types::gateway_api::{GatewayDeployment, StatusMap};
use torii_index::ProxyId;
use torii_resource::gateway_api::{GATEWAY_TAG, MESH_GROUP, NamespacedName};
use torii_resource::kinds::Dataplane;
use torii_resource::{Resource, Revision};
use torii_runtime::clock;
use torii_store::{Error, Proposal, Store, View};

use crate::engine::EngineHandle;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::storage::replica;
use certificates::CertificateChecker;
use conditions::GatewayProxies;
pub(crate) use objects::ObjectStatuses;
pub(crate) use tracker::ResolvedStatuses;
use tracker::StatusTracker;

/// How long after the start of the zone a known proxy may take to reconnect before its Gateway is
/// reported as not programmed. Envoy reconnects with a backoff of up to 30 s.
const RECONNECT_WAIT: Duration = Duration::from_secs(60);
/// How long changes are collected for the watchers. An ACK usually takes less, so most changes are
/// published once, with their final conditions.
const BATCH_DELAY: Duration = Duration::from_millis(20);
/// How often the dates of certificates are checked while nothing changes. They follow the wall clock,
/// which can jump, so a single sleep until the next date would not do.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Metadata key of the [`GatewayDeployment`]s as JSON. Only a zone on Kubernetes has it.
const DEPLOYMENTS_KEY: &str = "gateway-deployments";

/// Computes and publishes the statuses. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct GatewayApiStatus {
    store: Store,
    engine: EngineHandle,
    snapshots: SnapshotCache,
    status_table: ProxyStatusTable,
    reconnect_deadline: Instant,
    state: Arc<Mutex<State>>,
    published: watch::Sender<Option<StatusMap>>,
}

#[derive(Debug, Default)]
struct State {
    tracker: StatusTracker,
    certificates: CertificateChecker,
    objects: ObjectStatuses,
    dataplanes: BTreeMap<ProxyId, GatewayDataplane>,
    /// The stored deployments, and their decoded form.
    deployments: Option<(Bytes, Vec<GatewayDeployment>)>,
}

/// What status needs from the Dataplane of a builtin gateway.
#[derive(Debug)]
struct GatewayDataplane {
    resource: Arc<Resource>,
    gateway: Option<NamespacedName>,
    address: String,
}

impl GatewayDataplane {
    fn new(resource: &Arc<Resource>) -> Self {
        let networking = resource
            .decode::<Dataplane>()
            .ok()
            .and_then(|dataplane| dataplane.networking)
            .unwrap_or_default();
        let tags = networking.gateway.unwrap_or_default().tags;
        Self {
            resource: Arc::clone(resource),
            gateway: tags
                .get(GATEWAY_TAG)
                .and_then(|tag| NamespacedName::parse(tag)),
            address: if networking.advertised_address.is_empty() {
                networking.address
            } else {
                networking.advertised_address
            },
        }
    }
}

impl GatewayApiStatus {
    pub(crate) fn new(
        store: Store,
        engine: EngineHandle,
        snapshots: SnapshotCache,
        status_table: ProxyStatusTable,
    ) -> Self {
        Self {
            store,
            engine,
            snapshots,
            status_table,
            reconnect_deadline: Instant::now() + RECONNECT_WAIT,
            state: Arc::default(),
            published: watch::Sender::new(None),
        }
    }

    /// Returns the statuses for watchers, which may be slightly behind [`Self::current`].
    pub(crate) fn published(&self) -> watch::Receiver<Option<StatusMap>> {
        self.published.subscribe()
    }

    /// Returns statuses that are at least as new as the engine's progress, or `None` until the
    /// engine has loaded the store.
    pub(crate) fn current(&self) -> Option<ObjectStatuses> {
        // The state is consistent after every statement, so poisoning can be ignored.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        // Read these first, so that the snapshots and problems read later are no older.
        let resolved = self.engine.resolved_statuses().borrow().clone()?;
        let view = self.engine.overlay.view();
        let proxies = if resolved.statuses.is_empty() {
            BTreeMap::new()
        } else {
            self.proxies(&mut state, &view, resolved.revision)
        };
        let warnings = state.certificates.check(&resolved.gateways, clock::now());
        state.tracker.set_listener_warnings(warnings);
        let resource = |key: &_| view.get(key).cloned();
        let statuses = state.tracker.update(&resolved, proxies, resource);
        state.objects.update(statuses);
        Some(state.objects.clone())
    }

    /// Publishes the statuses as they change. Returns when the engine stops.
    pub(crate) async fn run(self) {
        let mut resolved = self.engine.resolved_statuses();
        let mut engine_status = self.engine.status();
        let mut proxies = self.status_table.subscribe();
        loop {
            let is_starting = Instant::now() < self.reconnect_deadline;
            resolved.mark_unchanged();
            engine_status.mark_unchanged();
            proxies.mark_unchanged();
            self.publish();
            tokio::select! {
                changed = resolved.changed() => if changed.is_err() {
                    return;
                },
                Ok(()) = engine_status.changed() => {}
                Ok(()) = proxies.changed() => {}
                () = sleep_until(self.reconnect_deadline), if is_starting => {}
                () = sleep(CERTIFICATE_CHECK_INTERVAL) => {}
            }
            sleep(BATCH_DELAY).await;
        }
    }

    /// Stores what the Kubernetes cluster runs for the global Gateways, so that their addresses are
    /// known after a restart.
    ///
    /// # Errors
    /// Fails if the store rejects the write.
    pub(crate) async fn set_deployments(&self, list: &[GatewayDeployment]) -> Result<(), Error> {
        let json = Bytes::from(serde_json::to_vec(list).unwrap_or_default());
        if self.store.view().metadata_value(DEPLOYMENTS_KEY) != Some(&json) {
            let proposal = Proposal {
                metadata: [(DEPLOYMENTS_KEY.to_owned(), Some(json))].into(),
                ..Proposal::default()
            };
            self.store.propose(proposal).await?;
            self.publish();
        }
        Ok(())
    }

    fn publish(&self) {
        // Computed under the channel's lock, so that an older result cannot replace a newer one.
        self.published.send_if_modified(|published| {
            let current = self.current().map(|objects| objects.statuses);
            let is_same = match (&*published, &current) {
                (Some(published), Some(current)) => published.ptr_eq(current),
                (published, current) => published.is_none() && current.is_none(),
            };
            *published = current;
            !is_same
        });
    }

    /// Returns the state of each Gateway's proxies, and under `kuma.io/MESH` of those of a mesh's
    /// MeshGateways. A proxy that has its latest snapshot has everything up to `revision`.
    fn proxies(
        &self,
        state: &mut State,
        view: &View,
        revision: Revision,
    ) -> BTreeMap<NamespacedName, GatewayProxies> {
        let stored = view.metadata_value(DEPLOYMENTS_KEY);
        if state.deployments.as_ref().map(|(json, _)| json) != stored {
            let decode = |json: &Bytes| serde_json::from_slice(json).unwrap_or_default();
            state.deployments = stored.map(|json| (json.clone(), decode(json)));
        }
        let engine_status = Arc::clone(&self.engine.status().borrow());
        let expected = &engine_status.gateways;
        let dataplanes = &mut state.dataplanes;
        dataplanes.retain(|id, _| expected.contains_key(id));
        let mut gateways = BTreeMap::<NamespacedName, GatewayProxies>::new();
        for (id, _) in expected.iter().filter(|(_, served)| served.is_some()) {
            let Some(resource) = view.get(&id.key()) else {
                continue;
            };
            if dataplanes
                .get(id)
                .is_none_or(|known| !Arc::ptr_eq(&known.resource, resource))
            {
                dataplanes.insert(id.clone(), GatewayDataplane::new(resource));
            }
            let Some(GatewayDataplane {
                gateway, address, ..
            }) = dataplanes.get(id)
            else {
                continue;
            };
            let of_mesh = || NamespacedName::new(MESH_GROUP, &id.mesh);
            let proxies = gateways
                .entry(gateway.clone().unwrap_or_else(of_mesh))
                .or_default();
            for (policy, why) in engine_status
                .unapplied_policies
                .get(id)
                .into_iter()
                .flatten()
            {
                why.clone().add_to(&mut proxies.health.unapplied, policy);
            }
            for error in engine_status.withheld.get(id).into_iter().flatten() {
                proxies.add_withheld(error);
            }
            let status = local_status(&self.status_table, &self.snapshots, id, revision);
            let has_stopped = match &status {
                Some(status) => status.disconnect_reason == Some(DisconnectReason::Stopped),
                None => replica::is_unready(view, id),
            };
            // On Kubernetes, clients connect to the Service and not to the pods.
            if state.deployments.is_none() && !has_stopped {
                proxies.add_address(address);
            }
            match status {
                Some(status) if status.connected => proxies.add_connected(id, status),
                None if Instant::now() < self.reconnect_deadline => proxies.add_reconnecting(),
                _ => {}
            }
        }
        for deployment in state.deployments.iter().flat_map(|(_, list)| list) {
            let gateway = NamespacedName::new(&deployment.namespace, &deployment.name);
            gateways.entry(gateway).or_default().deploy(deployment);
        }
        gateways
    }
}

/// Returns the status of a proxy. If it has its latest snapshot, it has everything up to the local
/// `revision`, whose snapshots must be published.
pub(crate) fn local_status(
    table: &ProxyStatusTable,
    snapshots: &SnapshotCache,
    id: &ProxyId,
    revision: Revision,
) -> Option<ProxyStatus> {
    let published = snapshots.desired(id).map(|desired| desired.local_revision);
    let mut status = table.get(id)?;
    let answered = status
        .answered
        .as_mut()
        .map(|answered| &mut answered.local_revision);
    for applied in status.applied.iter_mut().chain(answered) {
        if published.is_some_and(|published| *applied >= published) {
            *applied = revision.max(*applied);
        }
    }
    Some(status)
}
