//! Controller loop that syncs pods to Dataplanes in the zone.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::{Namespace, Pod, Service};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use torii_api_types::watch::WatchEvent;
use torii_resource::kinds::{Dataplane, Mesh};
use torii_resource::{Kind as _, ResourceKey};

use super::cache::{AffectedObjects, CacheEvent, NamespacedName, PodCache};
use super::dataplane::PodRole;
use super::gc::resource_key;
use super::observed::SlimPod;
use super::ownership::{PodOrigin, SELF_REGISTERED_KINDS};
use super::token_issuer::PodTokenIssuer;
use crate::api::{ClusterApi, Collection, WatchTarget, WatcherEvent, watch_objects};
use crate::control_plane::{ControlPlaneClient, ProxyKeys};
use crate::events::{EventRecorder, InvolvedObject};
use crate::resource_sync::{ClusterOrigin, SyncState};
use crate::work_queue::WorkQueue;

/// Maximum number of concurrent Kubernetes writes, and of writes per round.
pub(super) const MAX_CONCURRENT_WRITES: usize = 8;
pub(super) const MAX_WRITES_PER_ROUND: usize = 64;
/// Interval for checking which tokens need renewal.
const TOKEN_CHECK_INTERVAL: Duration = Duration::from_secs(3600);

/// Clients and settings of the pod controller.
#[derive(Clone, Debug)]
pub(crate) struct PodContext {
    /// Kubernetes API client.
    pub(crate) api: ClusterApi,
    /// Zone control plane that the sidecars connect to.
    pub(crate) zone: ControlPlaneClient,
    /// PEM-encoded CA certificate of the zone.
    pub(crate) ca: String,
    /// Identifies the resources that belong to this cluster's pods.
    pub(crate) origin: PodOrigin,
    /// Recorder of Kubernetes Events.
    pub(crate) events: EventRecorder,
}

enum ControllerEvent {
    Cluster(Box<CacheEvent>),
    ControlPlane(WatchEvent),
    Keys(ProxyKeys),
}

/// Keeps the zone's Dataplanes in sync with the pods. Returns only if a watch task fails.
pub(crate) async fn run(context: PodContext) {
    let (tx, mut rx) = mpsc::channel(256);
    let mut sources = JoinSet::new();
    let api = &context.api;
    sources.spawn(watch_source(
        api,
        Collection::builtin::<Pod>(None),
        &tx,
        CacheEvent::Pod,
    ));
    sources.spawn(watch_source(
        api,
        Collection::builtin::<Service>(None),
        &tx,
        CacheEvent::Service,
    ));
    sources.spawn(watch_source(
        api,
        Collection::builtin::<Namespace>(None),
        &tx,
        CacheEvent::Namespace,
    ));
    let keys_tx = tx.clone();
    sources.spawn(context.zone.clone().watch_keys(move |keys| {
        let keys_tx = keys_tx.clone();
        async move { keys_tx.send(ControllerEvent::Keys(keys)).await.is_ok() }
    }));
    // Watch Meshes too, so that pods waiting for their mesh are retried.
    const KINDS: &[&str] = &[Dataplane::DESCRIPTOR.name, Mesh::DESCRIPTOR.name];
    sources.spawn(context.zone.clone().watch(KINDS, move |changes| {
        let tx = tx.clone();
        async move {
            tx.send(ControllerEvent::ControlPlane(changes))
                .await
                .is_ok()
        }
    }));
    let mut controller = PodController::new(&context);
    let mut token_check = tokio::time::interval(TOKEN_CHECK_INTERVAL);
    loop {
        let next = controller.next_deadline();
        tokio::select! {
            event = rx.recv() => {
                let Some(event) = event else { return };
                controller.handle_event(event);
                // Drain queued events so that they are written in one batch.
                while let Ok(event) = rx.try_recv() {
                    controller.handle_event(event);
                }
            }
            // Watch tasks only exit because of a bug. Return so that the supervisor restarts the
            // controller.
            _ = sources.join_next() => return,
            () = sleep_until(next) => {}
            _ = token_check.tick() => controller.tokens.enqueue(controller.cache.pod_ids().cloned()),
        }
        controller.reconcile(&context).await;
    }
}

async fn sleep_until(next: Option<Instant>) {
    match next {
        Some(next) => tokio::time::sleep_until(next).await,
        None => std::future::pending().await,
    }
}

fn watch_source<K: DeserializeOwned + Send + 'static>(
    api: &ClusterApi,
    collection: Collection,
    tx: &mpsc::Sender<ControllerEvent>,
    to_event: fn(WatcherEvent<K>) -> CacheEvent,
) -> impl Future<Output = ()> + Send + use<K> {
    let tx = tx.clone();
    watch_objects(api.clone(), WatchTarget::all(collection), move |change| {
        let tx = tx.clone();
        async move {
            tx.send(ControllerEvent::Cluster(Box::new(to_event(change))))
                .await
                .is_ok()
        }
    })
}

/// Cached pods and the sync state of their Dataplanes.
struct PodController {
    cache: PodCache,
    sync: SyncState,
    /// Whether the cache has synced and the initial list was passed to `sync`.
    synced: bool,
    /// Whether the startup scan for orphaned self-registered proxies has completed.
    startup_gc_done: bool,
    /// Last reported problem of each pod.
    problems: BTreeMap<NamespacedName, String>,
    /// Services that may need `service-upstream` annotations.
    service_queue: WorkQueue<NamespacedName>,
    tokens: PodTokenIssuer,
    events: EventRecorder,
}

impl PodController {
    fn new(context: &PodContext) -> Self {
        let origin = ClusterOrigin {
            // No system namespace: a pod's Dataplane name always has the namespace suffix.
            namespace: String::new(),
            // Use a distinct label value, because Dataplane custom resources belong to the resource
            // sync controller.
            cluster: context.origin.pod_label_value(),
        };
        Self {
            cache: PodCache::new(&context.origin.namespace),
            sync: SyncState::new(origin),
            synced: false,
            startup_gc_done: false,
            problems: BTreeMap::new(),
            service_queue: WorkQueue::default(),
            tokens: PodTokenIssuer::default(),
            events: context.events.clone(),
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        let annotations =
            (self.service_queue.next_deadline(Instant::now())).filter(|_| self.synced);
        let tokens = self.tokens.next_deadline().filter(|_| self.synced);
        let writes = self.sync.next_deadline().filter(|_| self.synced);
        annotations.into_iter().chain(tokens).chain(writes).min()
    }

    fn handle_event(&mut self, event: ControllerEvent) {
        let AffectedObjects {
            pods,
            services,
            orphaned,
        } = match event {
            ControllerEvent::ControlPlane(changes) => {
                let mut changed = changes.changes.iter();
                if changed.any(|change| change.r#type == Mesh::DESCRIPTOR.name) {
                    self.tokens.retry_failed();
                }
                return self.sync.on_control_plane_changes(&changes);
            }
            ControllerEvent::Keys(keys) => {
                return self.tokens.update_keys(keys, self.cache.pod_ids().cloned());
            }
            ControllerEvent::Cluster(cache_event) => self.cache.update(*cache_event),
        };
        for (key, kind) in orphaned {
            self.sync.schedule_delete(kind, key);
        }
        self.service_queue.extend(services);
        self.tokens.enqueue(pods.iter().cloned());
        if !self.cache.has_synced() {
            return;
        }
        if self.synced {
            for id in pods {
                let change = match self.evaluate(&id) {
                    DataplaneAction::Apply(object) => WatcherEvent::Applied(object),
                    DataplaneAction::Keep => continue,
                    DataplaneAction::Delete => WatcherEvent::Deleted(object_stub(&id)),
                };
                self.sync.on_object_event(&Dataplane::DESCRIPTOR, change);
            }
            return;
        }
        self.synced = true;
        let all: Vec<NamespacedName> = self.cache.pod_ids().cloned().collect();
        let objects = all.iter().filter_map(|id| match self.evaluate(id) {
            DataplaneAction::Apply(object) => Some(object),
            DataplaneAction::Keep | DataplaneAction::Delete => None,
        });
        let objects = WatcherEvent::Listed(objects.collect());
        self.sync.on_object_event(&Dataplane::DESCRIPTOR, objects);
    }

    /// Decides what to do with a pod's Dataplane, and records an Event for each new problem.
    fn evaluate(&mut self, id: &NamespacedName) -> DataplaneAction {
        let Some((pod, role)) = self.cache.role(id) else {
            self.tokens.forget(id);
            if self.problems.remove(id).is_some() {
                self.sync.schedule_gc(&Dataplane::DESCRIPTOR);
            }
            return DataplaneAction::Delete;
        };
        let (action, problem) = match role {
            PodRole::Unmanaged => (DataplaneAction::Delete, None),
            PodRole::Proxy(object, problem) => (DataplaneAction::Apply(object), problem),
            // Keep the last valid Dataplane until the pod is fixed, so that a bad annotation does
            // not cut off a serving pod.
            PodRole::Invalid(reason) if pod.is_terminating() => {
                (DataplaneAction::Delete, Some(reason))
            }
            PodRole::Invalid(reason) => (DataplaneAction::Keep, Some(reason)),
        };
        match problem {
            None => {
                let had_problem = self.problems.remove(id).is_some();
                if had_problem && matches!(action, DataplaneAction::Delete) {
                    self.sync.schedule_gc(&Dataplane::DESCRIPTOR);
                }
            }
            Some(problem) => {
                if self.problems.get(id) != Some(&problem) {
                    let object = involved_object(pod);
                    (self.events).record(&object, true, "FailedToGenerateKumaDataplane", &problem);
                    self.problems.insert(id.clone(), problem);
                }
            }
        }
        action
    }

    async fn reconcile(&mut self, context: &PodContext) {
        if !self.synced {
            return;
        }
        let problems = &self.problems;
        let retain = |key: &ResourceKey| {
            let id = key.name.rsplit_once('.');
            id.is_some_and(|(name, namespace)| {
                problems.contains_key(&(namespace.to_owned(), name.to_owned()))
            })
        };
        self.sync.find_orphans(&context.zone, retain).await;
        self.startup_gc_done =
            self.startup_gc_done || self.gc_self_registered(context).await.is_some();
        // Issue tokens first, because pods cannot start without them.
        self.tokens.issue_pending(&self.cache, context).await;
        self.sync.delete_pending(&context.zone).await;
        self.sync.write_due(&context.zone).await;
        for outcome in self.sync.take_results() {
            let id = (outcome.namespace, outcome.name);
            let Some((pod, _)) = self.cache.role(&id) else {
                continue;
            };
            let object = involved_object(pod);
            if let Some(reason) = outcome.rejection {
                (self.events).record(&object, true, "FailedToGenerateKumaDataplane", &reason);
            } else if outcome.is_new {
                let message = "Created a Dataplane for this pod";
                (self.events).record(&object, false, "CreatedKumaDataplane", message);
            }
        }
        self.annotate_services(&context.api).await;
    }

    /// Schedules the deletion of self-registered gateways, zone ingresses and zone egresses whose
    /// pods are gone. Returns `None` if a request failed.
    async fn gc_self_registered(&mut self, context: &PodContext) -> Option<()> {
        for kind in SELF_REGISTERED_KINDS {
            let (resources, _) = context.zone.list(kind).await.ok()?;
            for resource in resources {
                let Some(id) = context.origin.registered_by(kind, &resource) else {
                    continue;
                };
                if self.cache.pod(&id).is_some_and(|pod| !pod.has_terminated()) {
                    // The watch will report its deletion. Skip the request, because there can be
                    // thousands of pods and new pods wait for this scan.
                    continue;
                }
                // The pod may be newer than the cache.
                let collection = Collection::builtin::<Pod>(Some(&id.0));
                let pod: Option<SlimPod> = context.api.get(&collection, &id.1).await.ok()?;
                if pod.is_none_or(|pod| pod.has_terminated()) {
                    self.sync
                        .schedule_delete(kind, resource_key(kind, &resource));
                }
            }
        }
        Some(())
    }

    /// Annotates Services in the mesh so that ingress controllers send to the Service IP.
    async fn annotate_services(&mut self, api: &ClusterApi) {
        let mut patches = Vec::new();
        while patches.len() < MAX_WRITES_PER_ROUND
            && let Some(id) = self.service_queue.pop(Instant::now())
        {
            let missing = self.cache.missing_annotations(&id);
            if !missing.is_empty() {
                patches.push((id, missing));
            }
        }
        let requests = patches.into_iter().map(|(id, missing)| async move {
            let collection = Collection::builtin::<Service>(Some(&id.0));
            let result = api.annotate(&collection, &id.1, &missing).await;
            (id, result)
        });
        let mut results = futures::stream::iter(requests).buffer_unordered(MAX_CONCURRENT_WRITES);
        while let Some((id, result)) = results.next().await {
            match result {
                Err(error) if !error.is_not_found() => {
                    tracing::warn!(%error, service = id.1, "failed to add service-upstream annotations to Service; retrying");
                    self.service_queue.requeue(id, &error, Instant::now());
                }
                _ => {}
            }
        }
    }
}

/// What to do with a pod's Dataplane.
enum DataplaneAction {
    /// Write this Dataplane.
    Apply(Value),
    /// Leave the existing Dataplane unchanged.
    Keep,
    /// Delete the Dataplane.
    Delete,
}

fn object_stub((namespace, name): &NamespacedName) -> Value {
    json!({ "metadata": { "name": name, "namespace": namespace } })
}

pub(super) fn involved_object(pod: &SlimPod) -> InvolvedObject {
    InvolvedObject {
        api_version: "v1".to_owned(),
        kind: "Pod".to_owned(),
        namespace: pod.metadata.namespace.clone(),
        name: pod.metadata.name.clone(),
        uid: pod.metadata.uid.clone(),
    }
}
