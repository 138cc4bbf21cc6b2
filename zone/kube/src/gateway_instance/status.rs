//! Status of an instance (kubernetes §1.3): Kuma's condition `Ready` with Kuma's reasons, and more words.

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::DeploymentCondition;
use serde_json::{Map, Value, json};

use super::desired::{InstanceError, ObservedInstance};
use super::gateway::GatewayPorts;
use super::observed::{ObservedDeployment, ObservedService};
use super::spec::{GatewayInstance, ServiceType};
use crate::conditions::{ConditionStatus, StatusCondition, settled};

const READY: &str = "Ready";
const SHARED: &str = "Shared";

/// The whole status. What is not known any more stays as it was said last.
pub(super) fn status(
    instance: &GatewayInstance,
    (mesh, gateway): (&str, Option<&GatewayPorts>),
    live: &ObservedInstance,
    trouble: Option<&InstanceError>,
    now: Timestamp,
) -> Value {
    let mut status = match &instance.status {
        Value::Object(status) => status.clone(),
        _ => Map::new(),
    };
    let mut say = |key: &str, value: Value| status.insert(key.to_owned(), value);
    if let Some(gateway) = gateway {
        say(
            "gateway",
            format!("{}/{}", gateway.mesh, gateway.name).into(),
        );
    }
    if let Some(service) = &live.service {
        let balancer = service.status.load_balancer.clone();
        say("loadBalancer", json!(balancer.unwrap_or_default()));
        if let Some(address) = address(instance.spec.service_type, service) {
            say("address", address.into());
        }
    }
    if let Some(deployment) = &live.deployment {
        let seen = &deployment.status;
        let wanted = deployment.spec.replicas.unwrap_or(1);
        say(
            "serving",
            format!("{}/{wanted}", seen.ready_replicas.unwrap_or_default()).into(),
        );
        say("replicas", seen.replicas.unwrap_or_default().into());
        say("selector", format!("app={}", instance.name()).into());
    }
    let ready = trouble
        .map(told)
        .unwrap_or_else(|| ready(instance, (mesh, gateway), live));
    let generation = instance.metadata.generation.unwrap_or_default();
    let mut findings = vec![ready];
    findings.extend(live.beside.as_ref().map(shared));
    let mut conditions = settled(&instance.status, &findings, generation, now);
    if let Some(conditions) = conditions.as_array_mut()
        && live.beside.is_none()
    {
        conditions.retain(|condition| condition["type"] != SHARED);
    }
    status.insert("conditions".to_owned(), conditions);
    Value::Object(status)
}

fn shared((namespace, name): &(String, String)) -> StatusCondition {
    let message = format!(
        "MeshGatewayInstance {namespace}/{name} serves the same MeshGateway, with pods and an address of its own: delete one of them if that is not meant"
    );
    StatusCondition::new(SHARED, ConditionStatus::True, "SameGateway", message)
}

fn told(trouble: &InstanceError) -> StatusCondition {
    let (reason, message) = match trouble {
        InstanceError::NameTaken(kind) => (
            "NameTaken",
            format!(
                "a {kind} of this name is there already and is not ours: delete it, or give the instance another name"
            ),
        ),
        InstanceError::Wrong(reason) => ("Invalid", reason.clone()),
        InstanceError::Refused(kind, words) => (
            "Refused",
            format!("the API server does not take the {kind}: {words}"),
        ),
        InstanceError::NoToken(words) => (
            "NoToken",
            format!("the zone gives no token for the proxies: {words}"),
        ),
    };
    StatusCondition::new(READY, ConditionStatus::False, reason, message)
}

fn ready(
    instance: &GatewayInstance,
    (mesh, gateway): (&str, Option<&GatewayPorts>),
    live: &ObservedInstance,
) -> StatusCondition {
    if gateway.is_none() {
        let message = format!("No Gateway matched by tags in mesh: '{mesh}'");
        return StatusCondition::new(READY, ConditionStatus::False, "NoGatewayMatched", message);
    }
    const DEPLOYMENT: &str = "DeploymentNotAvailable";
    let available = live
        .deployment
        .as_ref()
        .and_then(|deployment| condition(deployment, "Available"));
    match available.and_then(|available| available.status.as_deref()) {
        Some("True") => {}
        Some("False") => {
            return StatusCondition::new(READY, ConditionStatus::False, DEPLOYMENT, why_not(live));
        }
        _ => {
            return StatusCondition::new(READY, ConditionStatus::Unknown, DEPLOYMENT, why_not(live));
        }
    }
    let service = live.service.as_ref();
    match service.and_then(|service| address(instance.spec.service_type, service)) {
        Some(_) => StatusCondition::new(READY, ConditionStatus::True, READY, ""),
        None => {
            let message = "the cluster has given the Service no address yet";
            StatusCondition::new(
                READY,
                ConditionStatus::False,
                "LoadBalancerAddressNotReady",
                message,
            )
        }
    }
}

/// Returns what the cluster says about pods that do not come.
fn why_not(live: &ObservedInstance) -> String {
    let said = |kind| condition(live.deployment.as_ref()?, kind);
    let failure =
        said("ReplicaFailure").filter(|failure| failure.status.as_deref() == Some("True"));
    let stuck = said("Progressing").filter(|progress| progress.status.as_deref() == Some("False"));
    let words = failure
        .or(stuck)
        .or_else(|| said("Available"))
        .and_then(|condition| condition.message.clone());
    let words = live.hindrance.clone().or(words);
    words.unwrap_or_else(|| "its pods are being started".to_owned())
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

/// Returns the address at which clients reach the Service; `None`: it has none yet.
fn address(service_type: ServiceType, service: &ObservedService) -> Option<String> {
    if service_type == ServiceType::LoadBalancer {
        let balancer = service.status.load_balancer.as_ref()?;
        let first = balancer.ingress.as_ref()?.first()?;
        return first.ip.clone().or_else(|| first.hostname.clone());
    }
    let spec = &service.spec;
    let mut own = spec.cluster_ips.iter().chain([&spec.cluster_ip]);
    own.find(|address| !address.is_empty() && *address != "None")
        .cloned()
}
