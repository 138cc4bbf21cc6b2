//! Controller loop that syncs pods to Dataplanes, and Services to KubernetesServices, in the zone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Service;
use kube::api::Patch;
use kube::core::{ObjectMeta, PartialObjectMetaExt as _};
use kube::{Api, Client, Resource as _};
use serde_json::Value;
use tokio::time::Instant;
use torii_resource::kinds::{Dataplane, KubernetesService, Mesh};
use torii_resource::{Kind as _, ResourceKey};

use super::cache::{AffectedObjects, CacheEvent, PodCache};
use super::context::{CONTROLLER, PodContext};
use super::dataplane::PodRole;
use super::endpoint_slices::CUSTOM_SLICES;
use super::gc::resource_key;
use super::observed::SlimPod;
use super::ownership::SELF_REGISTERED_KINDS;
use super::token_issuer::PodTokenIssuer;
use crate::cluster::{
    ApiError, BatchQueue, MAX_CONCURRENT_WRITES, NamespacedName, Role, patch_params, watch_config,
};
use crate::control_plane::ProxyKeys;
use crate::control_plane::mirror::{self, MirrorEvent};
use crate::events::EventRecorder;
use crate::mesh_ca::{CA_UNAVAILABLE, CaErrorsByMesh, poll_ca_errors};
use crate::resource_sync::{ApplyResult, ClusterOrigin, StoredResource, SyncState};
use crate::telemetry;

/// Interval for checking which tokens need renewal.
const TOKEN_CHECK_INTERVAL: Duration = Duration::from_secs(3600);

enum ControllerEvent {
    Cluster(CacheEvent),
    ControlPlane(MirrorEvent<StoredResource>),
    Keys(ProxyKeys),
    CaErrors(CaErrorsByMesh),
}

/// Queue of events, and of Services that need `service-upstream` annotations.
type PodQueue = BatchQueue<ControllerEvent, NamespacedName>;

/// Starts the watches and returns the loop that keeps the zone's Dataplanes in sync with the pods.
/// The loop ends only if a watch task fails.
pub(crate) fn start(context: PodContext) -> impl Future<Output = ()> + Send {
    let client = &context.client;
    let scope = &context.scope;
    let readiness = &context.readiness;
    let mut queue = PodQueue::new(CONTROLLER, context.leadership.clone());
    let pods = scope.watch_builtin(client, watch_config(), readiness);
    let services = scope.watch_builtin(client, watch_config(), readiness);
    let custom_slices = watch_config().labels(CUSTOM_SLICES);
    let slices = scope.watch_builtin(client, custom_slices, readiness);
    for events in [
        slices.map(Box::new).map(CacheEvent::Slice).boxed(),
        pods.map(Box::new).map(CacheEvent::Pod).boxed(),
        services.map(Box::new).map(CacheEvent::Service).boxed(),
        context
            .namespaces
            .changes()
            .map(CacheEvent::Namespace)
            .boxed(),
    ] {
        queue.add_stream(events.map(ControllerEvent::Cluster));
    }
    let sink = queue.sink(ControllerEvent::Keys);
    queue.spawn(context.zone.clone().watch_keys(sink));
    let sink = queue.sink(ControllerEvent::CaErrors);
    queue.spawn(poll_ca_errors(context.zone.clone(), sink));
    let cluster = context.origin.pod_label_value();
    queue.spawn(mirror::follow(
        context.zone.clone(),
        // Follow Meshes too, so that pods waiting for their mesh are retried.
        vec![
            &Dataplane::DESCRIPTOR,
            &KubernetesService::DESCRIPTOR,
            &Mesh::DESCRIPTOR,
        ],
        move |resource| StoredResource::new(resource, &cluster),
        queue.sink(ControllerEvent::ControlPlane),
    ));
    run(context, queue)
}

async fn run(context: PodContext, mut queue: PodQueue) {
    context.namespaces.synced().await;
    let mut controller = PodController::new(&context);
    let mut token_check_at = Instant::now() + TOKEN_CHECK_INTERVAL;
    loop {
        let deadline = controller.next_deadline().unwrap_or(token_check_at);
        let Some(batch) = queue.next(Some(deadline.min(token_check_at))).await else {
            return;
        };
        let started = Instant::now();
        if token_check_at <= started {
            token_check_at = started + TOKEN_CHECK_INTERVAL;
            controller.tokens.enqueue(controller.cache.pod_ids());
        }
        for event in batch.events {
            controller.handle_event(event, &mut queue);
        }
        match batch.role {
            Role::Standby => continue,
            Role::ResumedLeader => {
                controller.sync.cancel_forced_deletions();
                controller.startup_gc_done = false;
            }
            Role::Leader => {}
        }
        let succeeded = controller.reconcile(&context).await;
        let failed = annotate_services(&context.client, &controller.cache, batch.writes).await;
        telemetry::record_reconcile(
            CONTROLLER,
            succeeded && failed.is_empty(),
            started.elapsed(),
        );
        for (id, error) in failed {
            tracing::warn!(%error, service = id.1, "failed to add service-upstream annotations to Service; retrying");
            queue.retry_write(id, &error);
        }
    }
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
    /// Last reported warning about the addresses of each pod that bypass the mesh.
    bypasses: BTreeMap<NamespacedName, String>,
    /// UIDs of the pods that have an Event about the current CA error of their mesh.
    without_ca: BTreeSet<Option<String>>,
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
        let mut kinds = SELF_REGISTERED_KINDS.to_vec();
        kinds.push(&KubernetesService::DESCRIPTOR);
        Self {
            cache: PodCache::new(&context.origin.namespace, context.namespaces.clone()),
            sync: SyncState::new(origin, &kinds),
            synced: false,
            startup_gc_done: false,
            problems: BTreeMap::new(),
            bypasses: BTreeMap::new(),
            without_ca: BTreeSet::new(),
            tokens: PodTokenIssuer::default(),
            events: context.events.clone(),
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        if !self.synced {
            return None;
        }
        let tokens = self.tokens.next_deadline();
        let writes = self.sync.next_deadline();
        tokens.into_iter().chain(writes).min()
    }

    fn handle_event(&mut self, event: ControllerEvent, queue: &mut PodQueue) {
        let AffectedObjects {
            pods,
            services,
            orphaned,
        } = match event {
            ControllerEvent::ControlPlane(event) => {
                let mut changed = event.resources.iter();
                if changed.any(|(key, _)| key.kind.as_str() == Mesh::DESCRIPTOR.name) {
                    self.tokens.retry_failed();
                }
                return self.sync.on_control_plane_event(event);
            }
            ControllerEvent::Keys(keys) => {
                return self.tokens.update_keys(keys, self.cache.pod_ids());
            }
            ControllerEvent::CaErrors(errors) => return self.report_ca_errors(&errors),
            ControllerEvent::Cluster(cache_event) => self.cache.update(cache_event),
        };
        for key in orphaned {
            self.sync.schedule_delete(key);
        }
        for id in &services {
            if !self.cache.missing_annotations(id).is_empty() {
                queue.schedule_write(id.clone());
            }
        }
        self.tokens.enqueue(pods.iter().cloned());
        if !self.cache.has_synced() {
            return;
        }
        let (pods, services) = if self.synced {
            (pods, services)
        } else {
            (self.cache.pod_ids(), self.cache.service_ids())
        };
        let kind = &KubernetesService::DESCRIPTOR;
        for id in services {
            match self.cache.service_addresses(&id) {
                Some(object) => self.sync.upsert(kind, object),
                None => self.sync.remove(&(kind.name, id.0, id.1)),
            }
        }
        self.sync.mark_listed(kind);
        let kind = &Dataplane::DESCRIPTOR;
        for id in pods {
            self.report_bypass(&id);
            match self.evaluate(&id) {
                DataplaneAction::Apply(object) => self.sync.upsert(kind, object),
                DataplaneAction::Keep => {}
                DataplaneAction::Delete => self.sync.remove(&(kind.name, id.0, id.1)),
            }
        }
        self.synced = true;
        self.sync.mark_listed(kind);
    }

    /// Records an Event for each running pod whose proxy cannot get a certificate.
    fn report_ca_errors(&mut self, errors: &CaErrorsByMesh) {
        let reported = std::mem::take(&mut self.without_ca);
        let ids = self.cache.pod_ids();
        for pod in ids.iter().filter_map(|id| self.cache.pod(id)) {
            let is_in_mesh = !pod.is_not_running() && pod.zone_proxy_kind().is_none();
            if is_in_mesh && let Some(message) = errors.get(&self.cache.mesh(&pod)) {
                if !reported.contains(&pod.metadata.uid) {
                    self.events
                        .record(&pod.object_ref(&()), true, CA_UNAVAILABLE, message);
                }
                self.without_ca.insert(pod.metadata.uid.clone());
            }
        }
    }

    /// Records an Event when the addresses of a pod that bypass the mesh change.
    fn report_bypass(&mut self, id: &NamespacedName) {
        let reported = self.bypasses.remove(id);
        if let Some(pod) = self.cache.pod(id)
            && let Some(warning) = self.cache.bypass_warning(&pod)
        {
            if reported.as_ref() != Some(&warning) {
                self.events
                    .record(&pod.object_ref(&()), true, "MeshBypassed", &warning);
            }
            self.bypasses.insert(id.clone(), warning);
        }
    }

    /// Decides what to do with a pod's Dataplane, and records an Event for each new problem.
    fn evaluate(&mut self, id: &NamespacedName) -> DataplaneAction {
        let Some((pod, role)) = self.cache.role(id) else {
            self.tokens.forget(id);
            if self.problems.remove(id).is_some() {
                self.sync.recheck_orphans();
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
                if self.problems.remove(id).is_some() {
                    self.sync.recheck_orphans();
                }
            }
            Some(problem) => {
                if self.problems.get(id) != Some(&problem) {
                    let object = pod.object_ref(&());
                    self.events
                        .record(&object, true, "FailedToGenerateKumaDataplane", &problem);
                    self.problems.insert(id.clone(), problem);
                }
            }
        }
        action
    }

    /// Writes the tokens and Dataplanes that are due. Returns `false` if any write failed.
    async fn reconcile(&mut self, context: &PodContext) -> bool {
        if !self.synced {
            return true;
        }
        self.startup_gc_done =
            self.startup_gc_done || self.gc_self_registered(context).await.is_some();
        // Issue tokens first, because pods cannot start without them.
        let issued = self.tokens.issue_pending(&self.cache, context).await;
        let problems = &self.problems;
        let retain = |key: &ResourceKey| {
            let id = key.name.rsplit_once('.');
            key.kind.as_str() == Dataplane::DESCRIPTOR.name
                && id.is_some_and(|(name, namespace)| {
                    problems.contains_key(&(namespace.to_owned(), name.to_owned()))
                })
        };
        let check = |_| std::future::ready(Ok(()));
        self.sync.flush(&context.zone, retain, check).await;
        for outcome in self.sync.take_results() {
            if outcome.kind == KubernetesService::DESCRIPTOR.name {
                self.report_service(&outcome);
                continue;
            }
            let id = (outcome.namespace, outcome.name);
            let Some(pod) = self.cache.pod(&id) else {
                continue;
            };
            let object = pod.object_ref(&());
            if let Some(reason) = outcome.rejection {
                self.events
                    .record(&object, true, "FailedToGenerateKumaDataplane", &reason);
            } else if outcome.is_new {
                let message = "Created a Dataplane for this pod";
                self.events
                    .record(&object, false, "CreatedKumaDataplane", message);
            }
        }
        !self.sync.take_write_failure() && issued
    }

    /// Records an Event for a Service whose addresses the zone rejected.
    fn report_service(&self, outcome: &ApplyResult) {
        let service = self.cache.service(&outcome.namespace, &outcome.name);
        if let Some((service, reason)) = service.zip(outcome.rejection.as_ref()) {
            let object = service.object_ref(&());
            self.events
                .record(&object, true, "FailedToRouteService", reason);
        }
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
                let pods = Api::<SlimPod>::namespaced(context.client.clone(), &id.0);
                let pod = pods.get_opt(&id.1).await.ok()?;
                if pod.is_none_or(|pod| pod.has_terminated()) {
                    self.sync.schedule_delete(resource_key(kind, &resource));
                }
            }
        }
        Some(())
    }
}

/// Annotates Services in the mesh so that ingress controllers send to the Service IP. Returns the
/// writes that failed.
async fn annotate_services(
    client: &Client,
    cache: &PodCache,
    services: Vec<NamespacedName>,
) -> Vec<(NamespacedName, ApiError)> {
    let mut requests = Vec::new();
    for id in services {
        let missing = cache.missing_annotations(&id);
        if missing.is_empty() {
            continue;
        }
        let api = Api::<Service>::namespaced(client.clone(), &id.0);
        let metadata = ObjectMeta {
            annotations: Some(missing),
            ..ObjectMeta::default()
        };
        requests.push(async move {
            let patch = Patch::Merge(metadata.into_request_partial::<Service>());
            let patched = api.patch_metadata(&id.1, &patch_params(), &patch).await;
            let error = ApiError::from(patched.err()?);
            (!error.is_not_found()).then_some((id, error))
        });
    }
    let results = futures::stream::iter(requests).buffer_unordered(MAX_CONCURRENT_WRITES);
    results.filter_map(std::future::ready).collect().await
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
