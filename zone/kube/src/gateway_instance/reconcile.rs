//! Reconciles one instance: applies its desired objects and writes its status.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::api::{Patch, PostParams};
use kube::{Api, Resource as _, ResourceExt as _};
use serde_json::json;
use torii_runtime::clock;

use super::apply::{AppliedManifest, ReconcileError, apply_if_changed};
use super::controller::InstanceContext;
use super::desired::{DesiredInstance, InstanceError, ObservedInstance, desired_state};
use super::gateway::GatewayPorts;
use super::pod_failures;
use super::spec::GatewayInstance;
use super::token::{TOKEN_ANNOTATION, TOKEN_TTL, build_secret};
use crate::cluster::{self, ApiError, patch_params};

/// Interval for reconciling an unchanged instance, which renews a token past half of its lifetime.
const RESYNC_INTERVAL: Duration = Duration::from_secs(3600);
/// Requeue interval while an instance's pods are unavailable. Pods are not watched, so the cause
/// has to be polled.
const POD_POLL_INTERVAL: Duration = Duration::from_secs(30);

/// State carried from one reconcile of an instance to the next.
#[derive(Debug, Default)]
pub(super) struct ReconcileState {
    service: Option<AppliedManifest>,
    deployment: Option<AppliedManifest>,
    /// Error that the status reports.
    error: Option<InstanceError>,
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
    let applied = apply_desired(context, &mut input, state, now).await;
    match &applied {
        Ok(()) => state.error = None,
        Err(ReconcileError::Reported(error)) => state.error = Some(error.clone()),
        Err(ReconcileError::Transient(_)) => {}
    }
    let mut interval = RESYNC_INTERVAL;
    if let Some(deployment) = &input.observed.deployment
        && pod_failures::is_unavailable(deployment)
    {
        interval = POD_POLL_INTERVAL;
        if pod_failures::is_stuck(deployment, now) {
            input.observed.pod_failure =
                pod_failures::diagnose(&context.client, &input.instance).await;
        }
    }
    let written = write_status(context, &input, state, now).await;
    applied?;
    written.map_err(ReconcileError::Transient)?;
    Ok(interval)
}

fn desired_for(
    context: &InstanceContext,
    input: &ReconcileInput,
    state: &ReconcileState,
    now: Timestamp,
) -> DesiredInstance {
    desired_state(
        (&input.instance, input.namespace.as_deref()),
        &input.gateways,
        &context.settings,
        &input.observed,
        state.error.as_ref(),
        now,
    )
}

async fn write_status(
    context: &InstanceContext,
    input: &ReconcileInput,
    state: &ReconcileState,
    now: Timestamp,
) -> Result<(), ApiError> {
    let (instance, status) = (
        &input.instance,
        desired_for(context, input, state, now).status,
    );
    if Some(&status) == instance.status.as_ref() {
        return Ok(());
    }
    let api = Api::<GatewayInstance>::namespaced(context.client.clone(), input.namespace_name());
    let patch = Patch::Merge(json!({ "status": status }));
    let written = api
        .patch_status(instance.name(), &patch_params(), &patch)
        .await;
    match written.map_err(ApiError::from) {
        // Emit Events only after the status is written, so that retries do not create duplicates.
        Ok(_) => {
            let (before, after) = (json!(instance.status), json!(status));
            (context.events).record_transitions(&instance.object_ref(&()), &before, &after);
            Ok(())
        }
        Err(error) if error.is_not_found() => Ok(()),
        Err(error) => Err(error),
    }
}

impl ReconcileInput {
    fn namespace_name(&self) -> &str {
        GatewayInstance::namespace(&self.instance)
    }
}

/// Returns `true` if pods are unavailable and the token Secret has been deleted.
async fn is_secret_missing(context: &InstanceContext, input: &ReconcileInput) -> bool {
    let deployment = input.observed.deployment.as_ref();
    let unavailable = deployment.and_then(|deployment| deployment.status.unavailable_replicas);
    if unavailable.unwrap_or_default() == 0 {
        return false;
    }
    // A dry-run create avoids the need for permission to read Secrets in all namespaces.
    let params = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let secrets = Api::<Secret>::namespaced(context.client.clone(), input.namespace_name());
    let secret = build_secret(&input.instance, "", "");
    secrets.create(&params, &secret).await.is_ok()
}

/// Applies the objects that differ from the desired state.
async fn apply_desired(
    context: &InstanceContext,
    input: &mut ReconcileInput,
    state: &mut ReconcileState,
    now: Timestamp,
) -> Result<(), ReconcileError> {
    let secret_missing = is_secret_missing(context, input).await;
    if secret_missing && let Some(observed) = &mut input.observed.deployment {
        // The annotation describes a token that no longer exists. Remove it so that a new token is
        // issued.
        observed.annotations_mut().remove(TOKEN_ANNOTATION);
    }
    let (client, instance) = (&context.client, &*input.instance);
    let desired = desired_for(context, input, state, now);
    if let Some(service) = &desired.service {
        let cached = input.observed.service.as_ref().map(|it| &it.metadata);
        apply_if_changed(client, instance, service, cached, &mut state.service).await?;
    }
    if let Some(claims) = &desired.token {
        // The zone replaces the zone tag with its own name.
        let mut tags = instance.tags("");
        tags.remove(torii_resource::tags::ZONE);
        let token = (context.zone).gateway_token(&claims.mesh, &tags, TOKEN_TTL);
        let token = token.await.map_err(|error| {
            ReconcileError::Reported(InstanceError::TokenIssueFailed(error.to_string()))
        })?;
        let stored = cluster::apply(client, &build_secret(instance, &token, &context.ca)).await;
        stored.map_err(|error| ReconcileError::from_write("Secret", error))?;
    }
    if let Some(deployment) = &desired.deployment {
        let cached = input.observed.deployment.as_ref().map(|it| &it.metadata);
        apply_if_changed(client, instance, deployment, cached, &mut state.deployment).await?;
    }
    Ok(())
}
