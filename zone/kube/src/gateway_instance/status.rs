//! Builds the status of a MeshGatewayInstance (kubernetes §1.3): Kuma's `Ready` condition and
//! reasons, plus additional fields.

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::DeploymentCondition;
use serde_json::json;

use super::gateway::GatewayPorts;
use super::observed::{ObservedDeployment, ObservedGatewayService, ObservedInstance};
use super::spec::{GatewayInstance, InstanceStatus};
use super::template::ServiceType;
use crate::conditions::{ConditionStatus, StatusCondition, merge_conditions};

const READY: &str = "Ready";
const CONNECTED: &str = "Connected";
const GATEWAY_SHARED: &str = "GatewayShared";

/// Returns the complete status. Fields that cannot be determined now keep their last value.
pub(super) fn build_status(
    instance: &GatewayInstance,
    mesh: &str,
    gateway: Option<&GatewayPorts>,
    observed: &ObservedInstance,
    error: Option<&InstanceError>,
    now: Timestamp,
) -> InstanceStatus {
    let mut status = instance.status.clone().unwrap_or_default();
    if let Some(gateway) = gateway {
        status.gateway = Some(format!("{}/{}", gateway.mesh, gateway.name));
    }
    if let Some(service) = &observed.service {
        status.load_balancer = Some(service.status.load_balancer.clone().unwrap_or_default());
        status.address = first_address(instance, service).or(status.address);
    }
    if let Some(deployment) = &observed.deployment {
        let ready = deployment.status.ready_replicas.unwrap_or_default();
        let desired = deployment.spec.replicas.unwrap_or(1);
        status.serving = Some(match observed.connected {
            Some(connected) => format!("{connected}/{desired}"),
            None => format!("{ready}/{desired}"),
        });
        status.replicas = Some(deployment.status.replicas.unwrap_or_default());
        status.selector = Some(format!("app={}", instance.name()));
    }
    let ready = error
        .map(error_condition)
        .unwrap_or_else(|| ready_condition(instance, mesh, gateway, observed));
    let generation = instance.metadata.generation.unwrap_or_default();
    let mut updates = vec![ready];
    updates.extend(observed.duplicate.as_ref().map(shared_condition));
    updates.extend(observed.connected.map(connected_condition));
    let conditions = merge_conditions(&json!(status), &updates, generation, now);
    status.conditions = serde_json::from_value(conditions).unwrap_or_default();
    if observed.duplicate.is_none() {
        status
            .conditions
            .retain(|condition| condition.type_ != GATEWAY_SHARED);
    }
    if observed.connected.is_none() {
        status
            .conditions
            .retain(|condition| condition.type_ != CONNECTED);
    }
    status
}

fn connected_condition(connected: usize) -> StatusCondition {
    let message = format!(
        "only {connected} of the ready pods are connected to the zone control plane; the others get no updates. Their logs give the cause"
    );
    StatusCondition::new(
        CONNECTED,
        ConditionStatus::False,
        "ProxyDisconnected",
        message,
    )
}

fn shared_condition((namespace, name): &(String, String)) -> StatusCondition {
    let message = format!(
        "MeshGatewayInstance {namespace}/{name} serves the same MeshGateway with its own pods and address. Delete one of the instances if this is unintended"
    );
    StatusCondition::new(
        GATEWAY_SHARED,
        ConditionStatus::True,
        "MultipleInstances",
        message,
    )
}

fn error_condition(error: &InstanceError) -> StatusCondition {
    let reason = match error {
        InstanceError::NameConflict(_) => "NameConflict",
        InstanceError::Invalid(_) => "Invalid",
        InstanceError::ApplyFailed(..) => "ApplyFailed",
        InstanceError::TokenIssueFailed(_) => "TokenIssueFailed",
    };
    StatusCondition::new(
        READY,
        ConditionStatus::False,
        reason,
        error.message("instance"),
    )
}

impl InstanceError {
    /// Returns the message for a condition. `owner` is the word for what the workload belongs to.
    pub(crate) fn message(&self, owner: &str) -> String {
        match self {
            Self::NameConflict(kind) => format!(
                "a {kind} with this name already exists and is not owned by this {owner}. Delete it or rename the {owner}"
            ),
            Self::Invalid(reason) => reason.clone(),
            Self::ApplyFailed(kind, cause) => {
                format!("the API server rejected the {kind}: {cause}")
            }
            Self::TokenIssueFailed(cause) => {
                format!("failed to get a dataplane token from the zone: {cause}")
            }
        }
    }
}

fn ready_condition(
    instance: &GatewayInstance,
    mesh: &str,
    gateway: Option<&GatewayPorts>,
    observed: &ObservedInstance,
) -> StatusCondition {
    if gateway.is_none() {
        let message = format!("No Gateway matched by tags in mesh: '{mesh}'");
        return StatusCondition::new(READY, ConditionStatus::False, "NoGatewayMatched", message);
    }
    const DEPLOYMENT_NOT_AVAILABLE: &str = "DeploymentNotAvailable";
    let available = observed
        .deployment
        .as_ref()
        .and_then(|deployment| condition(deployment, "Available"));
    // `Available` also waits for `minReadySeconds`, which only paces a rollout.
    let are_all_ready = observed.deployment.as_ref().is_some_and(|deployment| {
        let desired = deployment.spec.replicas.unwrap_or(1).max(1);
        deployment.status.ready_replicas >= Some(desired)
    });
    match available.and_then(|available| available.status.as_deref()) {
        Some("True") => {}
        _ if are_all_ready => {}
        Some("False") => {
            return StatusCondition::new(
                READY,
                ConditionStatus::False,
                DEPLOYMENT_NOT_AVAILABLE,
                unavailable_message(observed),
            );
        }
        _ => {
            return StatusCondition::new(
                READY,
                ConditionStatus::Unknown,
                DEPLOYMENT_NOT_AVAILABLE,
                unavailable_message(observed),
            );
        }
    }
    let service = observed.service.as_ref();
    match service.and_then(|service| first_address(instance, service)) {
        Some(_) => StatusCondition::new(READY, ConditionStatus::True, READY, ""),
        None => {
            let message = "the Service has no address yet";
            StatusCondition::new(
                READY,
                ConditionStatus::False,
                "LoadBalancerAddressNotReady",
                message,
            )
        }
    }
}

/// Returns the condition by which Kubernetes says that it cannot create or start the current pods.
pub(crate) fn rollout_failure(deployment: &ObservedDeployment) -> Option<&DeploymentCondition> {
    let with_status = |kind, status| {
        condition(deployment, kind).filter(|found| found.status.as_deref() == Some(status))
    };
    with_status("ReplicaFailure", "True").or_else(|| with_status("Progressing", "False"))
}

/// Returns the most specific message about why the pods are unavailable.
pub(crate) fn unavailable_message(observed: &ObservedInstance) -> String {
    let deployment = observed.deployment.as_ref();
    let message = deployment
        .and_then(|deployment| {
            rollout_failure(deployment).or_else(|| condition(deployment, "Available"))
        })
        .and_then(|condition| condition.message.clone());
    let message = observed.pod_failure.clone().or(message);
    message.unwrap_or_else(|| "pods are starting".to_owned())
}

pub(super) fn condition<'a>(
    deployment: &'a ObservedDeployment,
    kind: &str,
) -> Option<&'a DeploymentCondition> {
    let conditions = deployment.status.conditions.as_ref()?;
    conditions
        .iter()
        .find(|condition| condition.type_.as_deref() == Some(kind))
}

fn first_address(instance: &GatewayInstance, service: &ObservedGatewayService) -> Option<String> {
    let addresses = service_addresses(instance.spec.service_type, service);
    addresses.into_iter().next()
}

/// Returns the IP addresses and hostnames at which clients reach the Service.
pub(crate) fn service_addresses(
    service_type: ServiceType,
    service: &ObservedGatewayService,
) -> Vec<String> {
    if service_type == ServiceType::LoadBalancer {
        let balancer = service.status.load_balancer.iter();
        return balancer
            .flat_map(|balancer| balancer.ingress.iter().flatten())
            .filter_map(|ingress| ingress.ip.clone().or_else(|| ingress.hostname.clone()))
            .collect();
    }
    let spec = &service.spec;
    let secondary = spec.cluster_ips.iter().filter(|ip| **ip != spec.cluster_ip);
    std::iter::once(&spec.cluster_ip)
        .chain(secondary)
        .filter(|address| !address.is_empty() && *address != "None")
        .cloned()
        .collect()
}

/// Error that prevents an instance from reaching its desired state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum InstanceError {
    /// An object of this kind has the instance's name but another owner.
    NameConflict(&'static str),
    /// The instance or its MeshGateway is invalid.
    Invalid(String),
    /// The API server rejected an object of this kind with this message.
    ApplyFailed(&'static str, String),
    /// The zone failed to issue a dataplane token, with this message.
    TokenIssueFailed(String),
}
