//! Controller loop that watches MeshGatewayInstances and their inputs, and applies the desired
//! state.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Namespace, Secret, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use torii_resource::Kind as _;
use torii_resource::kinds::MeshGateway;
use torii_runtime::{Backoff, clock};

use super::cache::{
    AppliedManifest, CacheEvent, DEPLOYMENT, InstanceCache, NamespacedName, ReconcileInput,
    ReconcileResult, SERVICE,
};
use super::desired::{DesiredInstance, GatewaySettings, InstanceError, desired_state};
use super::gateway::GatewayPorts;
use super::pod_failures;
use super::spec::{GatewayInstance, NamespaceMeta};
use super::token::{TOKEN_ANNOTATION, TOKEN_TTL, build_secret};
use crate::api::{
    ApiError, ClusterApi, Collection, FIELD_MANAGER, WatchTarget, WatcherEvent, watch_objects,
};
use crate::control_plane::ControlPlaneClient;
use crate::events::{EventRecorder, InvolvedObject};

const PLURAL: &str = "meshgatewayinstances";
/// Maximum number of instances reconciled concurrently.
const MAX_CONCURRENT_RECONCILES: usize = 16;
/// Interval for reconciling all instances, which renews tokens past half of their lifetime.
const RESYNC_INTERVAL: Duration = Duration::from_secs(3600);
/// Requeue interval while an instance's pods are unavailable. Pods are not watched, so the cause
/// has to be polled.
const POD_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum backoff after a failed reconcile.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// Clients and settings of the MeshGatewayInstance controller.
#[derive(Clone, Debug)]
pub(crate) struct InstanceContext {
    /// Kubernetes API client.
    pub(crate) api: ClusterApi,
    /// Zone control plane that the gateways connect to.
    pub(crate) zone: ControlPlaneClient,
    /// PEM-encoded CA certificate of the zone.
    pub(crate) ca: String,
    /// Settings shared by all instances.
    pub(crate) settings: GatewaySettings,
    /// Recorder of Kubernetes Events.
    pub(crate) events: EventRecorder,
}

/// Reconciles the Service, Deployment and Secret of each instance. Returns only if one of its tasks
/// fails.
pub(crate) async fn run(context: InstanceContext) {
    let (tx, mut rx) = mpsc::channel(256);
    let mut sources = JoinSet::new();
    let api = &context.api;
    let selector = format!("app.kubernetes.io/managed-by={FIELD_MANAGER}");
    let managed = |collection| WatchTarget {
        labels: selector.clone(),
        ..WatchTarget::all(collection)
    };
    sources.spawn(watch_source(
        api,
        WatchTarget::all(Collection::custom(PLURAL, None)),
        &tx,
        CacheEvent::Instance,
    ));
    sources.spawn(watch_source(
        api,
        managed(Collection::builtin::<Service>(None)),
        &tx,
        CacheEvent::Service,
    ));
    sources.spawn(watch_source(
        api,
        managed(Collection::builtin::<Deployment>(None)),
        &tx,
        CacheEvent::Deployment,
    ));
    sources.spawn(watch_source(
        api,
        WatchTarget::all(Collection::builtin::<Namespace>(None)),
        &tx,
        CacheEvent::Namespace,
    ));
    sources.spawn(watch_gateways(context.zone.clone(), tx.clone()));
    sources.spawn(context.zone.clone().watch_keys(move |keys| {
        let tx = tx.clone();
        async move { tx.send(CacheEvent::Keys(keys)).await.is_ok() }
    }));
    let context = Arc::new(context);
    let mut cache = InstanceCache::default();
    let mut results: BTreeMap<NamespacedName, ReconcileResult> = BTreeMap::new();
    let (mut due, mut in_flight) = (BTreeMap::<NamespacedName, Instant>::new(), BTreeSet::new());
    let mut reconciles = JoinSet::new();
    let mut resync = tokio::time::interval(RESYNC_INTERVAL);
    loop {
        let now = Instant::now();
        if cache.has_synced() {
            let ready = due
                .iter()
                .filter(|(id, at)| **at <= now && !in_flight.contains(*id));
            let ready: Vec<NamespacedName> = ready
                .map(|(id, _)| id.clone())
                .take(MAX_CONCURRENT_RECONCILES.saturating_sub(in_flight.len()))
                .collect();
            for id in ready {
                due.remove(&id);
                if let Some(input) = cache.reconcile_input(&id, results.get(&id)) {
                    let previous = input.state.clone();
                    let task = reconcile(Arc::clone(&context), input);
                    in_flight.insert(id.clone());
                    reconciles.spawn(catch_panic(id, previous, task));
                }
            }
        }
        let next = due
            .iter()
            .filter(|(id, at)| **at > now && !in_flight.contains(*id))
            .map(|(_, at)| *at)
            .min();
        tokio::select! {
            event = rx.recv() => {
                let Some(event) = event else { return };
                for id in cache.update(event, &mut results) {
                    due.insert(id, Instant::now());
                }
            }
            // Watch tasks only exit because of a bug. Return so that the supervisor restarts the
            // controller.
            _ = sources.join_next() => return,
            Some(finished) = reconciles.join_next() => {
                let Ok((id, result)) = finished else { return };
                in_flight.remove(&id);
                let delay = match result.failures {
                    0 => result.pods_unavailable.then_some(POD_POLL_INTERVAL),
                    failures => Some(backoff_delay(failures)),
                };
                if let Some(delay) = delay {
                    due.entry(id.clone()).or_insert_with(|| Instant::now() + delay);
                }
                results.insert(id, result);
            }
            () = sleep_until(next) => {}
            _ = resync.tick() => {
                let all = cache.instances.iter().flat_map(BTreeMap::keys);
                due.extend(all.map(|id| (id.clone(), Instant::now())));
            }
        }
    }
}

async fn sleep_until(next: Option<Instant>) {
    match next {
        Some(next) => tokio::time::sleep_until(next).await,
        None => std::future::pending().await,
    }
}

fn backoff_delay(failures: u32) -> Duration {
    let doubled = 1_u32
        .checked_shl(failures.saturating_sub(1))
        .unwrap_or(u32::MAX);
    Duration::from_secs(1)
        .saturating_mul(doubled)
        .min(MAX_BACKOFF)
}

/// Watches a kind and forwards its events to the controller loop.
fn watch_source<K>(
    api: &ClusterApi,
    target: WatchTarget,
    tx: &mpsc::Sender<CacheEvent>,
    to_event: fn(WatcherEvent<K>) -> CacheEvent,
) -> impl Future<Output = ()> + Send + use<K>
where
    K: DeserializeOwned + Send + 'static,
{
    let tx = tx.clone();
    watch_objects(api.clone(), target, move |event| {
        let tx = tx.clone();
        async move { tx.send(to_event(event)).await.is_ok() }
    })
}

/// Watches the zone's MeshGateways. There are few, so every change lists all of them again.
async fn watch_gateways(zone: ControlPlaneClient, tx: mpsc::Sender<CacheEvent>) {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
    loop {
        let listed = async {
            let (gateways, revision) = zone.list(&MeshGateway::DESCRIPTOR).await?;
            let gateways = gateways
                .into_iter()
                .filter_map(GatewayPorts::from_json)
                .collect();
            if tx.send(CacheEvent::Gateways(gateways)).await.is_err() {
                return Ok(false);
            }
            zone.changes(&[MeshGateway::DESCRIPTOR.name], revision)
                .await
                .map(|_| true)
        };
        match listed.await {
            Ok(true) => backoff.reset(),
            Ok(false) => return,
            Err(error) => {
                tracing::debug!(%error, "failed to watch MeshGateways in the zone; retrying");
                backoff.wait().await;
            }
        }
    }
}

/// Runs one reconcile and counts a panic as a failed attempt, so that a bug affects only this
/// instance.
async fn catch_panic(
    id: NamespacedName,
    previous: ReconcileResult,
    task: impl Future<Output = (NamespacedName, ReconcileResult)>,
) -> (NamespacedName, ReconcileResult) {
    if let Ok(finished) = AssertUnwindSafe(task).catch_unwind().await {
        return finished;
    }
    let (namespace, name) = &id;
    tracing::error!(
        namespace,
        name,
        "MeshGatewayInstance reconcile panicked; retrying"
    );
    let failures = previous.failures.saturating_add(1);
    (
        id,
        ReconcileResult {
            failures,
            ..previous
        },
    )
}

async fn reconcile(
    context: Arc<InstanceContext>,
    mut input: ReconcileInput,
) -> (NamespacedName, ReconcileResult) {
    let now = clock::now();
    let outcome = apply_desired(&context, &mut input, now).await;
    match outcome {
        Ok(()) => (input.state.error, input.state.failures) = (None, 0),
        Err(error) => {
            input.state.failures = input.state.failures.saturating_add(1);
            if let Some(error) = error {
                let (namespace, name) = &input.id;
                if input.state.error.as_ref() != Some(&error) {
                    tracing::warn!(
                        namespace,
                        name,
                        ?error,
                        "failed to reconcile MeshGatewayInstance"
                    );
                }
                input.state.error = Some(error);
            }
        }
    }
    if let Some(deployment) = &input.observed.deployment {
        if pod_failures::is_stuck(deployment, now) {
            input.observed.pod_failure =
                pod_failures::diagnose(&context.api, &input.instance).await;
        }
        input.state.pods_unavailable = pod_failures::is_unavailable(deployment);
    }
    let status = desired_for(&context, &input, now).status;
    if Some(&status) != input.instance.status.as_ref() {
        let (before, status) = (json!(input.instance.status), json!(status));
        let collection = Collection::custom(PLURAL, Some(&input.id.0));
        let uid = input.instance.metadata.uid.as_deref().unwrap_or_default();
        let object = InvolvedObject::custom(GatewayInstance::KIND, (&input.id.0, &input.id.1, uid));
        match context
            .api
            .patch_status(&collection, &input.id.1, &status)
            .await
        {
            // Emit Events only after the status is written, so that retries do not create
            // duplicates.
            Ok(()) => (context.events).record_transitions(&object, &before, &status),
            Err(error) if error.is_not_found() => {}
            Err(error) => {
                tracing::debug!(%error, instance = input.id.1, "failed to update MeshGatewayInstance status; retrying");
                input.state.failures = input.state.failures.max(1);
            }
        }
    }
    (input.id, input.state)
}

fn desired_for(
    context: &InstanceContext,
    input: &ReconcileInput,
    now: Timestamp,
) -> DesiredInstance {
    let subject = (&input.instance, input.namespace.as_ref());
    desired_state(
        subject,
        &input.gateways,
        &context.settings,
        &input.observed,
        input.state.error.as_ref(),
        now,
    )
}

/// Returns `true` if pods are unavailable and the token Secret has been deleted.
async fn is_secret_missing(context: &InstanceContext, input: &ReconcileInput) -> bool {
    let status = input
        .observed
        .deployment
        .as_ref()
        .map(|observed| &observed.status);
    if status.is_none_or(|status| status.unavailable_replicas.unwrap_or_default() == 0) {
        return false;
    }
    let collection = Collection::builtin::<Secret>(Some(&input.id.0));
    // A dry-run create avoids the need for permission to read Secrets in all namespaces.
    let secret = build_secret(&input.instance, "", "");
    let missing = context.api.is_name_available(&collection, &secret).await;
    missing.unwrap_or_default()
}

/// Applies the objects that differ from the desired state. `Err(Some(_))` is reported in the
/// status; `Err(None)` is a transient error.
async fn apply_desired(
    context: &InstanceContext,
    input: &mut ReconcileInput,
    now: Timestamp,
) -> Result<(), Option<InstanceError>> {
    let secret_missing = is_secret_missing(context, input).await;
    if secret_missing && let Some(observed) = &mut input.observed.deployment {
        // The annotation describes a token that no longer exists. Remove it so that a new token is
        // issued.
        observed.metadata.annotations.remove(TOKEN_ANNOTATION);
    }
    let desired = desired_for(context, input, now);
    if let Some(service) = &desired.service {
        let observed = input.observed.service.as_ref();
        let observed = observed.map(|observed| {
            observed
                .metadata
                .resource_version
                .parse()
                .unwrap_or_default()
        });
        apply_if_changed(
            context,
            input.id.clone(),
            &input.instance,
            &mut input.state,
            SERVICE,
            service,
            observed,
            resource_version,
        )
        .await?;
    }
    if let Some(claims) = &desired.token {
        let token = context
            .zone
            .dataplane_token(&claims.mesh, &claims.service, TOKEN_TTL)
            .await;
        let token =
            token.map_err(|error| Some(InstanceError::TokenIssueFailed(error.to_string())))?;
        let secret = build_secret(&input.instance, &token, &context.ca);
        let name = secret.metadata.name.clone().unwrap_or_default();
        let collection = Collection::builtin::<Secret>(Some(&input.id.0));
        let stored = context
            .api
            .apply::<Value>(&collection, &name, &secret)
            .await;
        stored.map_err(|error| permanent_error("Secret", &error))?;
    }
    if let Some(deployment) = &desired.deployment {
        let observed = input.observed.deployment.as_ref();
        let observed = observed.map(|observed| observed.metadata.generation);
        apply_if_changed(
            context,
            input.id.clone(),
            &input.instance,
            &mut input.state,
            DEPLOYMENT,
            deployment,
            observed,
            generation,
        )
        .await?;
    }
    Ok(())
}

fn permanent_error(kind: &'static str, error: &ApiError) -> Option<InstanceError> {
    error
        .is_permanent()
        .then(|| InstanceError::ApplyFailed(kind, error.to_string()))
}

/// Returns the resource version. A Service has no generation, so every change counts.
fn resource_version(meta: &ObjectMeta) -> u64 {
    meta.resource_version
        .as_deref()
        .and_then(|version| version.parse().ok())
        .unwrap_or_default()
}

fn generation(meta: &ObjectMeta) -> u64 {
    meta.generation
        .and_then(|generation| generation.try_into().ok())
        .unwrap_or_default()
}

#[expect(
    clippy::too_many_arguments,
    reason = "shared by the Service and the Deployment"
)]
async fn apply_if_changed<K>(
    context: &InstanceContext,
    (namespace, name): NamespacedName,
    instance: &GatewayInstance,
    state: &mut ReconcileResult,
    kind: &'static str,
    object: &K,
    observed_version: Option<u64>,
    version: fn(&ObjectMeta) -> u64,
) -> Result<(), Option<InstanceError>>
where
    K: Resource<DynamicType = ()> + Serialize + DeserializeOwned,
{
    let manifest_digest = digest(object);
    let applied = state.applied.get(kind);
    let is_current = |applied: &AppliedManifest| {
        applied.digest == manifest_digest
            && observed_version.is_none_or(|observed| observed <= applied.version)
    };
    if applied.is_some_and(is_current) {
        return Ok(());
    }
    let collection = Collection::builtin::<K>(Some(&namespace));
    if observed_version.is_none() {
        // Server-side apply would silently take over an object that has another owner.
        let existing: Option<NamespaceMeta> = context
            .api
            .get(&collection, &name)
            .await
            .map_err(|error| permanent_error(kind, &error))?;
        if existing.is_some_and(|existing| {
            !instance.owns(
                existing
                    .metadata
                    .owner_references
                    .as_deref()
                    .unwrap_or_default(),
            )
        }) {
            return Err(Some(InstanceError::NameConflict(kind)));
        }
    }
    let mut stored = context.api.apply::<K>(&collection, &name, object).await;
    if observed_version.is_some() && stored.as_ref().is_err_and(ApiError::is_invalid) {
        // Another manager's change can make the merged object invalid, e.g. by adding a port with a
        // duplicate name.
        stored = match context.api.overwrite_spec(&collection, &name, object).await {
            Ok(()) => context.api.apply(&collection, &name, object).await,
            Err(error) => Err(error),
        };
    }
    let stored = stored.map_err(|error| permanent_error(kind, &error))?;
    state.applied.insert(
        kind,
        AppliedManifest {
            digest: manifest_digest,
            version: version(stored.meta()),
        },
    );
    Ok(())
}

fn digest(object: &impl Serialize) -> u64 {
    let mut hasher = DefaultHasher::new();
    serde_json::to_string(object)
        .unwrap_or_default()
        .hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reconcile_panic_counts_as_failure_of_that_instance() {
        let id = ("shop".to_owned(), "edge".to_owned());
        let panicking = async { panic!("test panic") };
        let (returned_id, state) =
            catch_panic(id.clone(), ReconcileResult::default(), panicking).await;
        assert_eq!((returned_id, state.failures), (id, 1));
    }
}
