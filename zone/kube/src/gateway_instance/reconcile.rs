//! Reconciles one instance: applies its desired objects and writes its status.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::api::Patch;
use kube::{Api, Resource as _, ResourceExt as _};
use serde_json::json;
use torii_runtime::clock;

use super::apply::{AppliedKind, AppliedManifest, ReconcileError, apply_if_changed};
use super::context::InstanceContext;
use super::desired::{DesiredInstance, desired_state};
use super::gateway::GatewayPorts;
use super::objects::WorkloadObjects;
use super::observed::ObservedInstance;
use super::pod_failures;
use super::service::has_unaware_pods;
use super::spec::GatewayInstance;
use super::status::{InstanceError, rollout_failure};
use super::token::{TOKEN_ANNOTATION, TOKEN_TTL, build_secret, secret_name};
use super::workload::GatewayWorkload;
use crate::cluster::{self, ApiError, patch_params};

/// Interval for reconciling an unchanged instance, which renews a token past half of its lifetime.
pub(crate) const RESYNC_INTERVAL: Duration = Duration::from_secs(3600);
/// Requeue interval while an instance's pods are unavailable. Pods are not watched, so the cause
/// has to be polled.
pub(crate) const POD_POLL_INTERVAL: Duration = Duration::from_secs(30);

/// State carried from one reconcile of an instance to the next.
#[derive(Debug, Default)]
pub(crate) struct ReconcileState {
    service: Option<AppliedManifest>,
    deployment: Option<AppliedManifest>,
    /// Error that the status reports.
    pub(crate) error: Option<InstanceError>,
}

/// An instance and all inputs of its desired state.
pub(super) struct ReconcileInput {
    pub(super) instance: Arc<GatewayInstance>,
    pub(super) namespace: Option<Arc<Namespace>>,
    pub(super) gateways: Arc<[GatewayPorts]>,
    pub(super) observed: ObservedInstance,
}

/// Reconciles an instance and returns the time until it is due again.
pub(super) async fn reconcile(
    context: &InstanceContext,
    mut input: ReconcileInput,
    state: &mut ReconcileState,
) -> Result<Duration, ReconcileError> {
    if input.instance.metadata.deletion_timestamp.is_some() {
        // With foreground deletion the owned objects go first. Recreating them would block the
        // deletion.
        return Ok(RESYNC_INTERVAL);
    }
    let now = clock::now();
    let instance = &*input.instance;
    let settings = &context.settings;
    let workload = instance.workload();
    let namespace = input.namespace.as_deref();
    let objects = |observed: &ObservedInstance| {
        let gateways = &input.gateways;
        let desired = desired_state(instance, namespace, gateways, settings, observed, None, now);
        Some(WorkloadObjects {
            service: desired.service?,
            deployment: desired.deployment?,
            token: desired.token,
        })
    };
    let applied = apply_workload(context, &workload, objects, &mut input.observed, state).await;
    let interval = inspect_pods(context, &workload, &mut input.observed, now).await;
    let written = write_status(context, &input, state, now).await;
    applied?;
    written.map_err(ReconcileError::Transient)?;
    Ok(interval)
}

/// Sets `observed.pod_failure` if the pods have been unavailable for a while, and returns the time
/// until the workload is due again.
pub(crate) async fn inspect_pods(
    context: &InstanceContext,
    workload: &GatewayWorkload,
    observed: &mut ObservedInstance,
    now: Timestamp,
) -> Duration {
    match &observed.deployment {
        Some(deployment)
            if pod_failures::is_unavailable(deployment)
                || rollout_failure(deployment).is_some() =>
        {
            if pod_failures::is_stuck(deployment, now) || rollout_failure(deployment).is_some() {
                observed.pod_failure = pod_failures::diagnose(&context.client, workload).await;
            }
            POD_POLL_INTERVAL
        }
        _ if observed.has_unaware_pods => POD_POLL_INTERVAL,
        _ => RESYNC_INTERVAL,
    }
}

async fn write_status(
    context: &InstanceContext,
    input: &ReconcileInput,
    state: &ReconcileState,
    now: Timestamp,
) -> Result<(), ApiError> {
    let instance = &*input.instance;
    let DesiredInstance { status, .. } = desired_state(
        instance,
        input.namespace.as_deref(),
        &input.gateways,
        &context.settings,
        &input.observed,
        state.error.as_ref(),
        now,
    );
    if Some(&status) == instance.status.as_ref() {
        return Ok(());
    }
    let api = Api::<GatewayInstance>::namespaced(context.client.clone(), instance.namespace());
    let patch = Patch::Merge(json!({ "status": status }));
    let written = api
        .patch_status(instance.name(), &patch_params(), &patch)
        .await;
    match written.map_err(ApiError::from) {
        // Emit Events only after the status is written, so that retries do not create duplicates.
        Ok(_) => {
            let before = json!(instance.status);
            let after = json!(status);
            context
                .events
                .record_transitions(&instance.object_ref(&()), &before, &after);
            Ok(())
        }
        Err(error) if error.is_not_found() => Ok(()),
        Err(error) => Err(error),
    }
}

/// Returns `true` if pods are unavailable and the token Secret has been deleted.
async fn is_secret_missing(
    context: &InstanceContext,
    workload: &GatewayWorkload,
    observed: &ObservedInstance,
) -> bool {
    let deployment = observed.deployment.as_ref();
    let unavailable = deployment.and_then(|deployment| deployment.status.unavailable_replicas);
    if unavailable.unwrap_or_default() == 0 {
        return false;
    }
    let secrets = Api::<Secret>::namespaced(context.client.clone(), &workload.namespace);
    let secret = secrets.get_metadata_opt(&secret_name(&workload.name)).await;
    matches!(secret, Ok(None))
}

/// Applies those of the desired `objects` that have changed, and records in `state` the error that
/// the status must report. If `objects` returns `None`, the existing ones are kept.
pub(crate) async fn apply_workload<K: AppliedKind>(
    context: &InstanceContext,
    workload: &GatewayWorkload,
    objects: impl FnOnce(&ObservedInstance) -> Option<WorkloadObjects<K>>,
    observed: &mut ObservedInstance,
    state: &mut ReconcileState,
) -> Result<(), ReconcileError> {
    let secret_missing = is_secret_missing(context, workload, observed).await;
    if secret_missing && let Some(observed) = &mut observed.deployment {
        // The annotation describes a token that no longer exists. Remove it so that a new token is
        // issued.
        observed.annotations_mut().remove(TOKEN_ANNOTATION);
    }
    observed.has_unaware_pods = has_unaware_pods(&context.client, workload, observed).await;
    let applied = match objects(observed) {
        Some(objects) => apply_objects(context, workload, &objects, observed, state).await,
        None => Ok(()),
    };
    match &applied {
        Ok(()) => state.error = None,
        Err(ReconcileError::Reported(error)) => state.error = Some(error.clone()),
        Err(ReconcileError::Transient(_)) => {}
    }
    applied
}

async fn apply_objects(
    context: &InstanceContext,
    workload: &GatewayWorkload,
    objects: &WorkloadObjects<impl AppliedKind>,
    observed: &ObservedInstance,
    state: &mut ReconcileState,
) -> Result<(), ReconcileError> {
    let client = &context.client;
    let cached = observed.service.as_ref().map(|service| &service.metadata);
    apply_if_changed(
        client,
        workload,
        &objects.service,
        cached,
        &mut state.service,
    )
    .await?;
    if let Some(claims) = &objects.token {
        // The zone replaces the zone tag with its own name.
        let mut tags = workload.tags.clone();
        tags.remove(torii_resource::tags::ZONE);
        let token = context
            .zone
            .gateway_token(&claims.mesh, &tags, TOKEN_TTL)
            .await
            .map_err(|error| {
                ReconcileError::Reported(InstanceError::TokenIssueFailed(error.to_string()))
            })?;
        let stored = cluster::apply(client, &build_secret(workload, &token, &context.ca)).await;
        stored.map_err(|error| ReconcileError::from_write("Secret", error))?;
    }
    let cached = observed
        .deployment
        .as_ref()
        .map(|deployment| &deployment.metadata);
    apply_if_changed(
        client,
        workload,
        &objects.deployment,
        cached,
        &mut state.deployment,
    )
    .await
}
