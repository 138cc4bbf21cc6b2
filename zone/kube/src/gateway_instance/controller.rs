//! The `Controller` that watches MeshGatewayInstances and their inputs, and decides when to
//! reconcile.

use std::collections::HashMap;
use std::fmt::Debug;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::runtime::controller::{self, Action, Controller};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher;
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use tokio::sync::watch::{Receiver, Sender};
use tokio::time::Instant;
use tokio_stream::wrappers::WatchStream;
use torii_resource::edge::ClientTrafficPolicy;
use torii_resource::kinds::MeshGateway;
use torii_resource::tags::SERVICE;
use torii_resource::{JsonKind as _, Kind as _};
use torii_runtime::Backoff;

use super::connections::{LostConnections, ReadyInstance};
use super::context::InstanceContext;
use super::duplicates::InstancesByGateway;
use super::gateway::GatewayPorts;
use super::observed::{ObservedDeployment, ObservedGatewayService, ObservedInstance};
use super::reconcile::{ReconcileInput, ReconcileState, reconcile};
use super::spec::GatewayInstance;
use super::workload::is_controlled_by;
use crate::cluster::{
    CachedObjectChange, FIELD_MANAGER, MANAGED_BY_LABEL, NamespacedName, ObjectCache,
    namespaced_name, trim_metadata, watch_config,
};
use crate::control_plane::{ControlPlaneClient, ProxyKeys};
use crate::policy_ports::PortTarget;
use crate::telemetry::{self, QueueTicket};

/// Name of this controller in logs and metrics.
pub(crate) const CONTROLLER: &str = "instances";
/// Maximum number of instances reconciled concurrently.
pub(crate) const MAX_CONCURRENT_RECONCILES: u16 = 16;

/// How often ready pods are compared with connected proxies. The zone has no watch for its status.
const CONNECTION_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// What the controller knows about the zone.
#[derive(Clone, Default)]
struct ZoneView {
    /// `None` until the MeshGateways have been listed.
    gateways: Option<Arc<[GatewayPorts]>>,
    keys: ProxyKeys,
}

/// State shared by the triggers and all reconciles.
struct Reconciler {
    context: InstanceContext,
    instances: Store<GatewayInstance>,
    services: Store<ObservedGatewayService>,
    deployments: Store<ObservedDeployment>,
    zone: Receiver<ZoneView>,
    duplicates: Mutex<InstancesByGateway>,
    connections: Mutex<LostConnections>,
    /// State of each instance, except while it is being reconciled.
    records: Mutex<HashMap<NamespacedName, InstanceRecord>>,
    /// Instances that wait for a reconcile. `Controller` does not expose its queue to metrics.
    queued: Mutex<HashMap<NamespacedName, QueueTicket>>,
}

#[derive(Default)]
struct InstanceRecord {
    /// Distinguishes the instance from an earlier one with the same name.
    uid: Option<String>,
    state: ReconcileState,
    /// Message of the last failure, and the backoff since the last success.
    failure: Option<(String, Backoff)>,
}

/// A failed reconcile, which has been logged.
#[derive(Debug, thiserror::Error)]
#[error("retrying in {0:?}")]
pub(crate) struct RetryAfter(pub(crate) Duration);

/// Returns the delays between the retries of a failed reconcile.
pub(crate) fn failure_backoff() -> Backoff {
    Backoff::new(Duration::from_secs(1), Duration::from_secs(60))
}

/// Starts the watches and returns the controller, which never ends.
pub(crate) fn start(context: InstanceContext) -> impl Future<Output = ()> + Send {
    let mut cache = ObjectCache::<GatewayInstance>::default();
    let (services, service_changes) = watch_owned(&context);
    let (deployments, deployment_changes) = watch_owned(&context);
    let zone = Sender::new(ZoneView::default());
    let reconciler = Arc::new(Reconciler {
        context: context.clone(),
        instances: cache.store().clone(),
        services,
        deployments,
        zone: zone.subscribe(),
        duplicates: Mutex::default(),
        connections: Mutex::default(),
        records: Mutex::default(),
        queued: Mutex::default(),
    });
    let shared = || Arc::clone(&reconciler);

    let this = shared();
    let api = Api::all(context.client.clone());
    let instances = context
        .scope
        .watch_custom(api, watch_config(), &context.readiness);
    let instance_changes = instances.flat_map(move |event| {
        let changes = cache.apply(event.modify(|object| trim_metadata(object.meta_mut())));
        stream::iter(this.on_instance_changes(changes))
    });
    let this = shared();
    let namespace_changes = context.namespaces.changes().flat_map(move |name| {
        let in_namespace = |instance: &GatewayInstance| instance.namespace() == name;
        stream::iter(this.enqueue_matching(in_namespace))
    });
    let this = shared();
    let zone_changes = WatchStream::from_changes(zone.subscribe())
        .flat_map(move |_| stream::iter(this.enqueue_matching(|_| true)));
    let connection_changes = stream::unfold(shared(), |this| async {
        tokio::time::sleep(CONNECTION_CHECK_INTERVAL).await;
        let changed = this.check_connections().await;
        Some((stream::iter(changed), this))
    });

    let controller = Controller::for_stream(instance_changes.map(Ok), reconciler.instances.clone())
        .owns_stream(shared().enqueue_owners(service_changes))
        .owns_stream(shared().enqueue_owners(deployment_changes))
        .reconcile_on(stream::select(namespace_changes, zone_changes))
        .reconcile_on(connection_changes.flatten())
        .with_config(controller::Config::default().concurrency(MAX_CONCURRENT_RECONCILES))
        .run(
            |instance, reconciler| async move { Box::pin(reconciler.reconcile(instance)).await },
            |_, retry: &RetryAfter, _| Action::requeue(retry.0),
            shared(),
        )
        .for_each(move |result| {
            if let Err(controller::Error::ObjectNotFound(deleted)) = result {
                let id = (deleted.namespace.unwrap_or_default(), deleted.name);
                lock(&reconciler.queued).remove(&id);
                lock(&reconciler.records).remove(&id);
            }
            std::future::ready(())
        })
        .boxed();
    async move {
        let keys = context.zone.clone().watch_keys(|keys| {
            zone.send_modify(|zone| zone.keys = keys);
            std::future::ready(true)
        });
        tokio::select! {
            () = controller => {}
            () = keys => {}
            () = watch_gateways(&context.zone, &zone) => {}
        }
    }
}

/// Reflects the objects of one kind that `torii-kube` manages. The stream yields the old and the
/// new version of each change, because their owners can differ.
pub(crate) fn watch_owned<K>(
    context: &InstanceContext,
) -> (Store<K>, impl Stream<Item = K> + Send + use<K>)
where
    K: Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>,
    K: Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
    let config = watch_config().labels(&format!("{MANAGED_BY_LABEL}={FIELD_MANAGER}"));
    let events = context
        .scope
        .watch_builtin(&context.client, config, &context.readiness);
    let mut cache = ObjectCache::<K>::default();
    let store = cache.store().clone();
    let changes = events.flat_map(move |event| {
        let changes = cache.apply(event);
        let versions = changes
            .iter()
            .flat_map(CachedObjectChange::versions)
            .cloned();
        stream::iter(versions.collect::<Vec<K>>())
    });
    (store, changes)
}

/// Watches the zone's MeshGateways and ClientTrafficPolicies. There are few, so every change lists
/// all of them again.
async fn watch_gateways(zone: &ControlPlaneClient, view: &Sender<ZoneView>) {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
    loop {
        let listed = async {
            let (gateways, revision) = zone.list(&MeshGateway::DESCRIPTOR).await?;
            let (policies, _) = zone.list(&ClientTrafficPolicy::DESCRIPTOR).await?;
            let http3: Vec<_> = policies.iter().flat_map(PortTarget::of_resource).collect();
            let gateways = gateways
                .into_iter()
                .filter_map(|gateway| GatewayPorts::from_json(gateway, &http3));
            let gateways = Some(gateways.collect());
            view.send_if_modified(|view| {
                std::mem::replace(&mut view.gateways, gateways) != view.gateways
            });
            let kinds = [
                MeshGateway::DESCRIPTOR.name,
                ClientTrafficPolicy::DESCRIPTOR.name,
            ];
            zone.changes(&kinds, revision).await
        };
        match listed.await {
            Ok(_) => backoff.reset(),
            Err(error) => {
                tracing::debug!(%error, "failed to watch MeshGateways in the zone; retrying");
                backoff.wait().await;
            }
        }
    }
}

impl Reconciler {
    /// Updates the index of duplicates and returns the instances to reconcile.
    fn on_instance_changes(
        &self,
        changes: Vec<CachedObjectChange<GatewayInstance>>,
    ) -> Vec<GatewayInstance> {
        let mut affected = Vec::new();
        for change in changes {
            let status = change
                .after
                .as_ref()
                .and_then(|after| after.status.as_ref());
            let gateway = status.and_then(|status| status.gateway.clone());
            let Some(instance) = change.into_latest() else {
                continue;
            };
            let id = namespaced_name(&*instance);
            let others = lock(&self.duplicates).update(&id, gateway.as_deref());
            let others = others
                .iter()
                .filter_map(|id| self.instances.get(&object_ref(id)));
            for instance in others.chain([instance]) {
                self.enqueue(namespaced_name(&*instance));
                affected.push(Arc::unwrap_or_clone(instance));
            }
        }
        affected
    }

    /// Compares ready pods with connected proxies, and returns the instances to reconcile.
    async fn check_connections(&self) -> Vec<ObjectRef<GatewayInstance>> {
        if self.instances.is_empty() {
            return Vec::new();
        }
        // A zone that does not respond has no proxies either.
        let status = self.context.zone.status().await.unwrap_or_default();
        let instances = self.instances.state().into_iter().filter_map(|instance| {
            let id = namespaced_name(&*instance);
            let ready = owned_by(&self.deployments, &id, &instance.owner_reference())?
                .status
                .ready_replicas?;
            Some(ReadyInstance {
                id,
                service: instance.tags("").remove(SERVICE)?,
                ready: ready.try_into().ok()?,
            })
        });
        let changed = lock(&self.connections).update(instances, &status);
        let changed = changed.into_iter().map(|id| {
            let instance = object_ref(&id);
            self.enqueue(id);
            instance
        });
        changed.collect()
    }

    fn enqueue(&self, id: NamespacedName) {
        let mut queued = lock(&self.queued);
        queued
            .entry(id)
            .or_insert_with(|| QueueTicket::new(CONTROLLER));
    }

    fn enqueue_matching(
        &self,
        predicate: impl Fn(&GatewayInstance) -> bool,
    ) -> Vec<ObjectRef<GatewayInstance>> {
        let instances = self.instances.state_filter(predicate).into_iter();
        let enqueue = |instance: Arc<GatewayInstance>| {
            self.enqueue(namespaced_name(&*instance));
            ObjectRef::from_obj(&*instance)
        };
        instances.map(enqueue).collect()
    }

    fn enqueue_owners<K: Resource>(
        self: Arc<Self>,
        objects: impl Stream<Item = K>,
    ) -> impl Stream<Item = watcher::Result<K>> {
        objects.map(move |object| {
            for owner in object.owner_references() {
                if ObjectRef::<GatewayInstance>::from_owner_ref(None, owner, ()).is_some() {
                    self.enqueue((object.namespace().unwrap_or_default(), owner.name.clone()));
                }
            }
            Ok(object)
        })
    }

    /// Waits until all caches have synced, and returns the inputs of an instance. Returns `None` if
    /// the controller is stopping.
    async fn input(&self, instance: Arc<GatewayInstance>) -> Option<ReconcileInput> {
        self.services.wait_until_ready().await.ok()?;
        self.deployments.wait_until_ready().await.ok()?;
        self.context.namespaces.synced().await;
        let mut zone = self.zone.clone();
        let zone = zone
            .wait_for(|zone| zone.gateways.is_some())
            .await
            .ok()?
            .clone();
        let id = namespaced_name(&*instance);
        let owner = instance.owner_reference();
        let observed = ObservedInstance {
            service: owned_by(&self.services, &id, &owner),
            deployment: owned_by(&self.deployments, &id, &owner),
            duplicate: lock(&self.duplicates).next_duplicate(&id).cloned(),
            has_unaware_pods: false,
            pod_failure: None,
            connected: lock(&self.connections).connected(&id),
            keys: zone.keys,
        };
        Some(ReconcileInput {
            namespace: self.context.namespaces.get(&id.0),
            gateways: zone.gateways?,
            instance,
            observed,
        })
    }

    async fn reconcile(&self, instance: Arc<GatewayInstance>) -> Result<Action, RetryAfter> {
        self.context.leadership.acquired().await;
        let id = namespaced_name(&*instance);
        lock(&self.queued).remove(&id);
        // The instance may have changed during the wait.
        let Some(instance) = self.instances.get(&object_ref(&id)) else {
            return Ok(Action::await_change());
        };
        let uid = instance.uid();
        let Some(input) = self.input(instance).await else {
            return Ok(Action::await_change());
        };
        let started = Instant::now();
        let record = lock(&self.records).remove(&id);
        let mut record = record
            .filter(|record| record.uid == uid)
            .unwrap_or_default();
        let result =
            catch_panic(Box::pin(reconcile(&self.context, input, &mut record.state))).await;
        telemetry::record_reconcile(CONTROLLER, result.is_ok(), started.elapsed());
        let previous = record.failure.take();
        let result = result.map(Action::requeue).map_err(|error| {
            let first = || (String::new(), failure_backoff());
            let (last_error, mut backoff) = previous.unwrap_or_else(first);
            if error != last_error {
                let (namespace, name) = &id;
                tracing::warn!(
                    namespace,
                    name,
                    error,
                    "failed to reconcile MeshGatewayInstance"
                );
            }
            telemetry::record_retry(CONTROLLER);
            let delay = backoff.next_delay();
            record.failure = Some((error, backoff));
            RetryAfter(delay)
        });
        lock(&self.records).insert(id, InstanceRecord { uid, ..record });
        result
    }
}

/// Turns a panic into an error, so that a bug affects only one instance.
pub(crate) async fn catch_panic<T>(
    task: impl Future<Output = Result<T, impl ToString>>,
) -> Result<T, String> {
    match AssertUnwindSafe(task).catch_unwind().await {
        Ok(result) => result.map_err(|error| error.to_string()),
        Err(_) => Err("the reconcile panicked".to_owned()),
    }
}

/// Returns the object with this name if `owner` controls it.
pub(crate) fn owned_by<K>(
    store: &Store<K>,
    id: &NamespacedName,
    owner: &OwnerReference,
) -> Option<K>
where
    K: Resource<DynamicType = ()> + Clone,
{
    let object = store.get(&object_ref(id))?;
    is_controlled_by(object.owner_references(), owner).then(|| K::clone(&object))
}

pub(crate) fn object_ref<K: Resource<DynamicType = ()>>(
    (namespace, name): &NamespacedName,
) -> ObjectRef<K> {
    ObjectRef::new(name).within(namespace)
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // The maps are consistent after every statement, so poisoning can be ignored.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use futures::future::lazy;

    use super::*;

    #[tokio::test]
    async fn reconcile_panic_counts_as_failure_of_that_instance() {
        let panicking = lazy(|_| -> Result<(), String> { panic!("test panic") });
        assert!(catch_panic(panicking).await.is_err());
    }
}
