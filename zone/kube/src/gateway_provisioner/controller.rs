//! The `Controller` that decides when to reconcile a Gateway's objects, and does the I/O.

use std::collections::{BTreeMap, HashMap};
use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::runtime::controller::{self, Action, Controller};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::Event;
use kube::{Api, Resource, ResourceExt as _};
use tokio::sync::watch::{Receiver, Sender};
use tokio::time::Instant;
use tokio_stream::wrappers::WatchStream;
use torii_resource::gateway_api::GROUP;
use torii_runtime::{Backoff, clock};

use super::cleanup::delete_if_class_changed;
use super::desired::{DesiredGateway, object_name, owner_reference};
use super::parameters::{GatewayParameters, referenced_name};
use super::status::addresses;
use crate::cluster::{
    ApiError, CachedObjectChange, Guarded, NamespacedName, ObjectCache, namespaced_name,
    watch_config,
};
use crate::control_plane::ProxyKeys;
use crate::gateway_api::{GatewayDefinition, GatewayInfrastructure, ProvisionerLink};
use crate::gateway_instance::{
    InstanceContext, MAX_CONCURRENT_RECONCILES, ObservedDeployment, ObservedGatewayService,
    ObservedInstance, RESYNC_INTERVAL, ReconcileError, ReconcileState, RetryAfter, apply_workload,
    catch_panic, failure_backoff, inspect_pods, lock, object_ref, owned_by, watch_owned,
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
    keys: Receiver<ProxyKeys>,
    /// State of each Gateway, except while it is being reconciled.
    records: Mutex<HashMap<NamespacedName, GatewayRecord>>,
}

#[derive(Default)]
struct GatewayRecord {
    /// Distinguishes the Gateway from an earlier one with the same name.
    uid: Option<String>,
    state: ReconcileState,
    /// The backoff since the last success.
    backoff: Option<Backoff>,
}

/// Starts the watches and returns the controller, which never ends.
pub(crate) fn start(
    context: InstanceContext,
    link: ProvisionerLink,
) -> impl Future<Output = ()> + Send {
    let (services, service_changes) = watch_owned(&context);
    let (deployments, deployment_changes) = watch_owned(&context);
    let keys = Sender::new(ProxyKeys::default());
    let (gateways, gateway_changes) = reflect_definitions(&link);
    let provisioner = Arc::new(Provisioner {
        context: context.clone(),
        link,
        services,
        deployments,
        keys: keys.subscribe(),
        records: Mutex::default(),
    });
    let shared = || Arc::clone(&provisioner);

    let (this, mut cache) = (shared(), ObjectCache::<GatewayParameters>::default());
    let api = Api::all(context.client.clone());
    let parameter_changes = context
        .scope
        .watch_custom(api, watch_config(), &context.readiness)
        .flat_map(move |event| stream::iter(cache.apply(event)))
        .filter_map(|change| ready(CachedObjectChange::into_latest(change)))
        .flat_map(move |parameters| {
            let (namespace, name) = namespaced_name(&*parameters);
            stream::iter(this.matching(|gateway| {
                gateway.metadata.namespace.as_ref() == Some(&namespace)
                    && referenced_name(&gateway.spec) == Ok(Some(&name))
            }))
        });
    let this = shared();
    let key_changes = WatchStream::from_changes(keys.subscribe())
        .flat_map(move |_| stream::iter(this.matching(|_| true)));

    let controller =
        Controller::for_stream_with(gateway_changes.map(Ok), gateways, gateway_kind())
            .reconcile_on(service_changes.filter_map(|service| ready(owning_gateway(&service))))
            .reconcile_on(
                deployment_changes.filter_map(|deployment| ready(owning_gateway(&deployment))),
            )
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
        tokio::select! {
            () = controller => {}
            () = keys => {}
        }
    }
}

fn gateway_kind() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, "v1", "Gateway"))
}

fn gateway_ref((namespace, name): &NamespacedName) -> ObjectRef<DynamicObject> {
    ObjectRef::new_with(name, gateway_kind()).within(namespace)
}

fn owning_gateway(object: &impl Resource) -> Option<ObjectRef<DynamicObject>> {
    let (kind, mut owners) = (gateway_kind(), object.owner_references().iter());
    let owner = owners.find(|reference| {
        reference.kind == kind.kind && reference.api_version == kind.api_version
    })?;
    Some(gateway_ref(&(object.namespace()?, owner.name.clone())))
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
        let changed = ids.filter(|id| before.get(*id) != current.get(*id));
        let changed = changed.map(|id| {
            let object = DynamicObject::new(&id.1, &gateway_kind()).within(&id.0);
            writer.apply_watcher_event(&if current.contains_key(id) {
                Event::Apply(object.clone())
            } else {
                Event::Delete(object.clone())
            });
            object
        });
        let changed: Vec<_> = changed.collect();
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

    /// Cleans up after a Gateway that is deleted or no longer Torii's.
    async fn forget(&self, id: NamespacedName) {
        let mut backoff = failure_backoff();
        while self.definition(&id).is_none() {
            lock(&self.records).remove(&id);
            self.link
                .infrastructures
                .send_if_modified(|all| all.remove(&id).is_some());
            let name = object_ref(&(id.0.clone(), object_name(&id.1)));
            let Some(deployment) = self.deployments.get(&name) else {
                return;
            };
            match delete_if_class_changed(&self.context.client, &gateway_kind(), &id.1, &deployment)
                .await
            {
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
            && self.deployments.wait_until_ready().await.is_ok();
        let Some(definition) = self.definition(&id).filter(|_| has_synced) else {
            return Ok(Action::await_change());
        };
        let (started, uid) = (Instant::now(), definition.metadata.uid.clone());
        let record = lock(&self.records).remove(&id);
        let mut record = record
            .filter(|record| record.uid == uid)
            .unwrap_or_default();
        let result = catch_panic(Box::pin(self.provision(
            &id,
            &definition,
            &mut record.state,
        )))
        .await;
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
        state: &mut ReconcileState,
    ) -> Result<Duration, ReconcileError> {
        if definition.metadata.deletion_timestamp.is_some() {
            // With foreground deletion the owned objects go first. Recreating them would block the
            // deletion.
            return Ok(RESYNC_INTERVAL);
        }
        let (context, now) = (&self.context, clock::now());
        let owner = owner_reference(definition);
        let name = (id.0.clone(), object_name(&id.1));
        let parameters = self.parameters(&id.0, definition).await;
        let parameters = parameters.map_err(ReconcileError::Transient)?;
        let mut observed = ObservedInstance {
            service: owned_by(&self.services, &name, &owner),
            deployment: owned_by(&self.deployments, &name, &owner),
            keys: self.keys.borrow().clone(),
            ..ObservedInstance::default()
        };
        let (result, problem) = match DesiredGateway::new(definition, parameters) {
            Ok(desired) => {
                let workload = &desired.workload;
                let objects = |observed: &_| desired.objects(&context.settings, observed, now);
                let applied =
                    apply_workload(context, workload, objects, &mut observed, state).await;
                let interval = inspect_pods(context, workload, &mut observed, now).await;
                let problem = desired.problem(&observed, state.error.as_ref());
                (applied.map(|()| interval), problem)
            }
            Err(rejection) => (Ok(RESYNC_INTERVAL), Some(rejection)),
        };
        let infrastructure = GatewayInfrastructure {
            uid: owner.uid,
            generation: definition.metadata.generation.unwrap_or_default(),
            addresses: addresses(&observed),
            problem,
        };
        self.link.infrastructures.send_if_modified(|all| {
            all.insert(id.clone(), infrastructure.clone()) != Some(infrastructure)
        });
        result
    }

    /// Returns the Gateway's parameters or the defaults, or why its reference is invalid.
    ///
    /// They are not read from a cache, which would never sync if their CRD is missing.
    async fn parameters(
        &self,
        namespace: &str,
        definition: &GatewayDefinition,
    ) -> Result<Result<GatewayParameters, String>, ApiError> {
        let name = match referenced_name(&definition.spec) {
            Ok(Some(name)) => name,
            Ok(None) => return Ok(Ok(GatewayParameters::default())),
            Err(message) => return Ok(Err(message)),
        };
        let api =
            Api::<Guarded<GatewayParameters>>::namespaced(self.context.client.clone(), namespace);
        Ok(match api.get(name).await.map_err(ApiError::from) {
            Ok(Guarded(parsed)) => {
                parsed.map_err(|error| format!("GatewayParameters {name}: {error}"))
            }
            Err(error) if error.is_not_found() => Err(format!(
                "spec.infrastructure.parametersRef: GatewayParameters {name} not found in namespace {namespace}. Create it, or remove the reference"
            )),
            Err(error) => return Err(error),
        })
    }
}
