//! The `Controller` that decides when to reconcile a Gateway's objects, and does the I/O.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;
use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::stream::{BoxStream, SelectAll};
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use jiff::Timestamp;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::DynamicObject;
use kube::core::{PartialObjectMeta, Selector};
use kube::runtime::controller::{self, Action, Controller};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::Event;
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use tokio::sync::Notify;
use tokio::sync::watch::{Receiver, Sender};
use tokio::time::Instant;
use tokio_stream::wrappers::WatchStream;
use torii_resource::gateway_api;
use torii_runtime::{Backoff, clock};

use super::access_log::MeshAccessLog;
use super::classes::publish_verdicts;
use super::cleanup::{delete_if_class_changed, delete_owned};
use super::daemon_set::{ObservedDaemonSet, node_addresses};
use super::desired::{DesiredGateway, object_name, owner_reference, selector};
use super::owner::{gateway_kind, gateway_ref, owning_gateway};
use super::parameters::GatewayParameters;
use super::references::{CONFIG_MAP_LABEL, class_target, read_for_gateway, referenced_name};
use super::status::{addresses, stuck_rollout};
use crate::cluster::{
    CachedObjectChange, NamespacedName, ObjectCache, namespaced_name, watch_config,
};
use crate::control_plane::ProxyKeys;
use crate::gateway_api::{GatewayDefinition, GatewayInfrastructure, ProvisionerLink};
use crate::gateway_instance::{
    AppliedKind, AppliedManifest, GatewayWorkload, InstanceContext, MAX_CONCURRENT_RECONCILES,
    ObservedDeployment, ObservedGatewayService, ObservedInstance, POD_POLL_INTERVAL,
    RESYNC_INTERVAL, ReconcileError, ReconcileState, RetryAfter, apply_if_changed, apply_workload,
    catch_panic, failure_backoff, inspect_pods, lock, object_ref, owned_by, record_digest,
    watch_owned,
};
use crate::telemetry;

/// Name of this controller in logs and metrics.
pub(crate) const CONTROLLER: &str = "gateways";

/// State shared by the triggers and all reconciles.
struct Provisioner {
    context: InstanceContext,
    link: ProvisionerLink,
    services: Store<ObservedGatewayService>,
    deployments: Store<ObservedDeployment>,
    daemon_sets: Store<ObservedDaemonSet>,
    budgets: Store<PartialObjectMeta<PodDisruptionBudget>>,
    access_logs: Store<PartialObjectMeta<MeshAccessLog>>,
    /// Notified when the parameters of a class change.
    class_parameters: Notify,
    keys: Receiver<ProxyKeys>,
    /// State of each Gateway, except while it is being reconciled.
    records: Mutex<HashMap<NamespacedName, GatewayRecord>>,
}

#[derive(Default)]
struct GatewayRecord {
    /// Distinguishes the Gateway from an earlier one with the same name.
    uid: Option<String>,
    state: ReconcileState,
    budget: Option<AppliedManifest>,
    access_log: Option<AppliedManifest>,
    /// The addresses of the nodes on which its DaemonSet last had ready pods.
    nodes: Vec<String>,
    /// The backoff since the last success.
    backoff: Option<Backoff>,
}

/// Starts the watches and returns the controller, which never ends.
pub(crate) fn start(
    context: InstanceContext,
    link: ProvisionerLink,
) -> impl Future<Output = ()> + Send {
    let mut owned_changes = SelectAll::new();
    let keys = Sender::new(ProxyKeys::default());
    let (gateways, gateway_changes) = reflect_definitions(&link);
    let provisioner = Arc::new(Provisioner {
        context: context.clone(),
        link,
        services: watch_owners(&context, &mut owned_changes),
        deployments: watch_owners(&context, &mut owned_changes),
        daemon_sets: watch_owners(&context, &mut owned_changes),
        budgets: watch_owners(&context, &mut owned_changes),
        access_logs: watch_owners(&context, &mut owned_changes),
        class_parameters: Notify::new(),
        keys: keys.subscribe(),
        records: Mutex::default(),
    });
    let shared = || Arc::clone(&provisioner);

    let mut config_maps = ObjectCache::<ConfigMap>::default();
    let labeled = watch_config().labels(CONFIG_MAP_LABEL);
    let this = shared();
    let config_map_changes = context
        .scope
        .watch_builtin::<ConfigMap>(&context.client, labeled, &context.readiness)
        .flat_map(move |event| stream::iter(config_maps.apply(event)))
        .filter_map(|change| ready(CachedObjectChange::into_latest(change)))
        .flat_map(move |config_map| {
            stream::iter(this.on_parameters(&namespaced_name(&*config_map)))
        });
    let this = shared();
    let mut cache = ObjectCache::<GatewayParameters>::default();
    let api = Api::all(context.client.clone());
    let parameter_changes = context
        .scope
        .watch_custom(api, watch_config(), &context.readiness)
        .flat_map(move |event| stream::iter(cache.apply(event)))
        .filter_map(|change| ready(CachedObjectChange::into_latest(change)))
        .flat_map(move |parameters| {
            stream::iter(this.on_parameters(&namespaced_name(&*parameters)))
        });
    let this = shared();
    let key_changes = WatchStream::from_changes(keys.subscribe())
        .flat_map(move |_| stream::iter(this.matching(|_| true)));

    let this = shared();
    let controller =
        Controller::for_stream_with(gateway_changes.map(Ok), gateways, gateway_kind())
            .reconcile_on(owned_changes)
            .reconcile_on(config_map_changes)
            .reconcile_on(stream::select(parameter_changes, key_changes))
            .with_config(controller::Config::default().concurrency(MAX_CONCURRENT_RECONCILES))
            .run(
                |gateway, this| async move {
                    Box::pin(this.reconcile(namespaced_name(&*gateway))).await
                },
                |_, retry: &RetryAfter, _| Action::requeue(retry.0),
                shared(),
            )
            .for_each_concurrent(None, move |result| {
                let this = Arc::clone(&provisioner);
                async move {
                    if let Err(controller::Error::ObjectNotFound(gone)) = result {
                        this.forget((gone.namespace.unwrap_or_default(), gone.name))
                            .await;
                    }
                }
            })
            .boxed();
    async move {
        let keys = context.zone.watch_keys(|newest| {
            keys.send_replace(newest);
            ready(true)
        });
        let classes = publish_verdicts(&this.context, &this.link, &this.class_parameters);
        tokio::select! {
            () = controller => {}
            () = classes => {}
            () = keys => {}
        }
    }
}

/// Watches the objects of a kind that `torii-kube` has created, and adds the Gateways that own the
/// changed ones to `owners`.
fn watch_owners<K>(
    context: &InstanceContext,
    owners: &mut SelectAll<BoxStream<'static, ObjectRef<DynamicObject>>>,
) -> Store<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    K: Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
    let (store, changes) = watch_owned::<K>(context);
    let gateways = changes.filter_map(|object| ready(owning_gateway(&object)));
    owners.push(gateways.boxed());
    store
}

/// Returns a store with the names of the Gateways, which `Controller` needs, and a stream that fills
/// it and yields each Gateway that was added, changed or removed.
fn reflect_definitions(
    link: &ProvisionerLink,
) -> (
    Store<DynamicObject>,
    impl Stream<Item = DynamicObject> + Send + use<>,
) {
    let mut writer = Writer::new(gateway_kind());
    let store = writer.as_reader();
    let mut previous = None;
    let definitions = WatchStream::new(link.definitions.subscribe()).filter_map(ready);
    let changes = definitions.flat_map(move |current| {
        let before: BTreeMap<_, _> = previous.take().unwrap_or_else(|| {
            // Marks the store as ready. No reconcile runs before this closure has returned.
            writer.apply_watcher_event(&Event::InitDone);
            BTreeMap::new()
        });
        let added = current.keys().filter(|id| !before.contains_key(*id));
        let ids = before.keys().chain(added);
        let changed: Vec<_> = ids
            .filter(|id| before.get(*id) != current.get(*id))
            .map(|id| {
                let object = DynamicObject::new(&id.1, &gateway_kind()).within(&id.0);
                writer.apply_watcher_event(&if current.contains_key(id) {
                    Event::Apply(object.clone())
                } else {
                    Event::Delete(object.clone())
                });
                object
            })
            .collect();
        previous = Some(current);
        stream::iter(changed)
    });
    (store, changes)
}

impl Provisioner {
    fn definition(&self, id: &NamespacedName) -> Option<Arc<GatewayDefinition>> {
        self.link.definitions.borrow().as_ref()?.get(id).cloned()
    }

    fn matching(
        &self,
        predicate: impl Fn(&GatewayDefinition) -> bool,
    ) -> Vec<ObjectRef<DynamicObject>> {
        let definitions = self.link.definitions.borrow();
        let matching = definitions
            .iter()
            .flatten()
            .filter(|(_, gateway)| predicate(gateway));
        matching.map(|(id, _)| gateway_ref(id)).collect()
    }

    /// Has the classes that reference changed parameters checked, and returns the Gateways that use
    /// them.
    fn on_parameters(&self, id: &NamespacedName) -> Vec<ObjectRef<DynamicObject>> {
        let is_changed =
            |reference: &gateway_api::ObjectRef| class_target(reference).as_ref() == Ok(id);
        if self.link.class_references.borrow().values().any(is_changed) {
            self.class_parameters.notify_one();
        }
        self.matching(|gateway| {
            gateway.class_reference.as_ref().is_some_and(is_changed)
                || gateway.metadata.namespace.as_ref() == Some(&id.0)
                    && referenced_name(&gateway.spec) == Ok(Some(&id.1))
        })
    }

    /// Cleans up after a Gateway that is deleted or no longer Torii's.
    async fn forget(&self, id: NamespacedName) {
        let mut backoff = failure_backoff();
        while self.definition(&id).is_none() {
            lock(&self.records).remove(&id);
            self.link
                .infrastructures
                .send_if_modified(|all| all.remove(&id).is_some());
            let name = (id.0.clone(), object_name(&id.1));
            let client = &self.context.client;
            let kind = gateway_kind();
            let deleted = if let Some(deployment) = self.deployments.get(&object_ref(&name)) {
                Box::pin(delete_if_class_changed(client, &kind, &id.1, &*deployment)).await
            } else if let Some(daemon_set) = self.daemon_sets.get(&object_ref(&name)) {
                Box::pin(delete_if_class_changed(client, &kind, &id.1, &*daemon_set)).await
            } else {
                return;
            };
            match deleted {
                Ok(()) => return,
                Err(error) => {
                    let (namespace, name) = &id;
                    tracing::warn!(namespace, name, %error, "failed to delete the objects of a Gateway; retrying");
                }
            }
            backoff.wait().await;
            self.context.leadership.acquired().await;
        }
    }

    async fn reconcile(&self, id: NamespacedName) -> Result<Action, RetryAfter> {
        self.context.leadership.acquired().await;
        // The caches fail only when the controller is stopping.
        let has_synced = self.services.wait_until_ready().await.is_ok()
            && self.deployments.wait_until_ready().await.is_ok()
            && self.daemon_sets.wait_until_ready().await.is_ok();
        if !has_synced {
            return Ok(Action::await_change());
        }
        let Some(definition) = self.definition(&id) else {
            return Ok(Action::await_change());
        };
        let started = Instant::now();
        let uid = definition.metadata.uid.clone();
        let record = lock(&self.records).remove(&id);
        let mut record = record
            .filter(|record| record.uid == uid)
            .unwrap_or_default();
        let result = catch_panic(Box::pin(self.provision(&id, &definition, &mut record))).await;
        telemetry::record_reconcile(CONTROLLER, result.is_ok(), started.elapsed());
        let previous = record.backoff.take();
        let result = result.map(Action::requeue).map_err(|error| {
            let (namespace, name) = &id;
            tracing::warn!(namespace, name, error, "failed to reconcile Gateway");
            telemetry::record_retry(CONTROLLER);
            let backoff = record
                .backoff
                .insert(previous.unwrap_or_else(failure_backoff));
            RetryAfter(backoff.next_delay())
        });
        lock(&self.records).insert(id, GatewayRecord { uid, ..record });
        result
    }

    /// Applies the objects of a Gateway, publishes their state, and returns the time until it is
    /// due again. A rejected Gateway keeps its objects, so that a mistake does not stop its traffic.
    async fn provision(
        &self,
        id: &NamespacedName,
        definition: &GatewayDefinition,
        record: &mut GatewayRecord,
    ) -> Result<Duration, ReconcileError> {
        if definition.metadata.deletion_timestamp.is_some() {
            // With foreground deletion the owned objects go first, and recreating them would block it.
            return Ok(RESYNC_INTERVAL);
        }
        let context = &self.context;
        let now = clock::now();
        let owner = owner_reference(definition);
        let name = (id.0.clone(), object_name(&id.1));
        let parameters = Box::pin(read_for_gateway(context, &id.0, definition)).await;
        let parameters = parameters.map_err(ReconcileError::Transient)?;
        let daemon_set = owned_by(&self.daemon_sets, &name, &owner);
        // Another rejected Gateway keeps its pods, but a withdrawn permission must end.
        let is_forbidden = matches!(&parameters, Ok(found) if found.forbids_host_ports(&id.0));
        if is_forbidden && daemon_set.is_some() {
            let deleted = Box::pin(delete_owned::<DaemonSet>(
                &context.client,
                &name,
                &owner.uid,
            ));
            deleted.await.map_err(ReconcileError::Transient)?;
        }
        let desired = DesiredGateway::new(definition, parameters);
        let is_daemon_set = match &desired {
            Ok(desired) => desired.daemon_set.is_some(),
            Err(_) => daemon_set.is_some(),
        };
        let mut observed = ObservedInstance {
            service: owned_by(&self.services, &name, &owner),
            deployment: if is_daemon_set {
                daemon_set.map(ObservedDeployment::from)
            } else {
                owned_by(&self.deployments, &name, &owner)
            },
            keys: self.keys.borrow().clone(),
            ..ObservedInstance::default()
        };
        let mut interval = RESYNC_INTERVAL;
        if let Some(daemon_set) = observed.deployment.as_ref()
            && is_daemon_set
        {
            let selector = Selector::from_iter(selector(&name.1));
            let nodes = node_addresses(&context.client, selector, &daemon_set.metadata)
                .await
                .map_err(ReconcileError::Transient)?;
            // Without any address, DNS records would be deleted while the only pod is replaced.
            if !nodes.is_empty() {
                record.nodes = nodes;
            }
            // The counts do not change if one pod becomes ready as another fails.
            if daemon_set.status.unavailable_replicas != Some(0) {
                interval = POD_POLL_INTERVAL;
            }
        } else {
            record.nodes.clear();
        }
        let addresses = addresses(&observed, is_daemon_set.then_some(&record.nodes[..]));
        let (result, problem) = match desired {
            Ok(desired) => {
                let applied = Box::pin(self.apply(&desired, &mut observed, record, now)).await;
                let due = inspect_pods(context, &desired.workload, &mut observed, now).await;
                let problem = desired.problem(&observed, &addresses, record.state.error.as_ref());
                (applied.map(|()| due.min(interval)), problem)
            }
            Err(rejection) => (Ok(interval), Some(rejection)),
        };
        let stuck_rollout = match &result {
            // The API server also answers like this to some invalid values, such as a malformed quantity.
            Err(ReconcileError::Transient(error)) if error.is_internal() => Some(format!(
                "failed to update {}, so changes of its parameters wait: {error}",
                name.1
            )),
            _ => stuck_rollout(&name.1, &observed),
        };
        let infrastructure = GatewayInfrastructure {
            uid: owner.uid,
            generation: definition.metadata.generation.unwrap_or_default(),
            addresses,
            problem,
            stuck_rollout,
        };
        self.link.infrastructures.send_if_modified(|all| {
            all.insert(id.clone(), infrastructure.clone()) != Some(infrastructure)
        });
        result
    }

    /// Applies the objects that a Gateway should have, deletes the others, and records the error
    /// that its status must report.
    async fn apply(
        &self,
        desired: &DesiredGateway<'_>,
        observed: &mut ObservedInstance,
        record: &mut GatewayRecord,
        now: Timestamp,
    ) -> Result<(), ReconcileError> {
        let context = &self.context;
        let workload = &desired.workload;
        let state = &mut record.state;
        let objects =
            |observed: &ObservedInstance| desired.objects(&context.settings, observed, now);
        if let Some(daemon_set) = &desired.daemon_set {
            let objects =
                |observed: &ObservedInstance| Some(daemon_set.convert(objects(observed)?));
            Box::pin(apply_workload(context, workload, objects, observed, state)).await?;
        } else {
            Box::pin(apply_workload(context, workload, objects, observed, state)).await?;
        }
        // After a change of the kind, the old pods serve until a new one is ready.
        let current = observed.deployment.as_ref();
        let ready = current.and_then(|current| current.status.ready_replicas);
        let replaced = match desired.daemon_set {
            _ if ready.unwrap_or_default() == 0 => Ok(()),
            Some(_) => {
                self.delete::<Deployment, _>(workload, &self.deployments)
                    .await
            }
            None => {
                self.delete::<DaemonSet, _>(workload, &self.daemon_sets)
                    .await
            }
        };
        let budget = desired.budget(observed);
        let log = desired.access_log();
        let budget = self.apply_or_delete(workload, budget, &self.budgets, &mut record.budget);
        let budget = Box::pin(budget).await;
        let log = self.apply_or_delete(workload, log, &self.access_logs, &mut record.access_log);
        let result = Box::pin(log).await.and(budget).and(replaced);
        if let Err(ReconcileError::Reported(error)) = &result {
            state.error = Some(error.clone());
        }
        result
    }

    async fn apply_or_delete<K: AppliedKind>(
        &self,
        workload: &GatewayWorkload,
        object: Option<K>,
        store: &Store<PartialObjectMeta<K>>,
        last: &mut Option<AppliedManifest>,
    ) -> Result<(), ReconcileError> {
        let Some(mut object) = object else {
            return self.delete::<K, _>(workload, store).await;
        };
        record_digest(&mut object);
        let cached = owned_by(store, &namespaced_name(&object), &workload.owner);
        let cached = cached.as_ref().map(|cached| &cached.metadata);
        apply_if_changed(&self.context.client, workload, &object, cached, last).await
    }

    /// Deletes the workload's object of the kind `K` if `store` has it. One that reaches the store
    /// later causes another reconcile.
    async fn delete<K: AppliedKind, Cached: Resource<DynamicType = ()> + Clone>(
        &self,
        workload: &GatewayWorkload,
        store: &Store<Cached>,
    ) -> Result<(), ReconcileError> {
        let id = (workload.namespace.clone(), workload.name.clone());
        if owned_by(store, &id, &workload.owner).is_none() {
            return Ok(());
        }
        let deleted = delete_owned::<K>(&self.context.client, &id, &workload.owner.uid).await;
        deleted.map_err(|error| ReconcileError::from_write(K::KIND, error))
    }
}
