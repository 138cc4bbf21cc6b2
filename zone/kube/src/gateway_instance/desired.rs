//! Computes the desired state of a MeshGatewayInstance.

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Namespace, Service, ServicePort};
use torii_resource::namespace::NAMESPACES_LABEL;

use super::gateway::{GatewayPorts, select_gateway};
use super::observed::ObservedInstance;
use super::service::service_port;
use super::settings::GatewaySettings;
use super::spec::{GatewayInstance, InstanceStatus};
use super::status::{InstanceError, build_status};
use super::template::ServiceType;
use super::token::TokenAnnotation;

/// Desired state of an instance. An object that is `None` is left unchanged.
#[derive(Clone, Debug)]
pub(crate) struct DesiredInstance {
    pub(crate) service: Option<Service>,
    pub(crate) deployment: Option<Deployment>,
    /// Claims of a new token that must be issued before the Deployment is applied.
    pub(crate) token: Option<TokenAnnotation>,
    /// Status to write to the instance.
    pub(crate) status: InstanceStatus,
}

/// Computes the desired state of an instance. `last_error` is the error from the previous
/// reconcile.
///
/// If no MeshGateway matches, the existing objects are kept, so that a briefly missing gateway does
/// not release a public address.
pub(crate) fn desired_state(
    instance: &GatewayInstance,
    namespace: Option<&Namespace>,
    gateways: &[GatewayPorts],
    settings: &GatewaySettings,
    observed: &ObservedInstance,
    last_error: Option<&InstanceError>,
    now: Timestamp,
) -> DesiredInstance {
    let mesh = instance.mesh(namespace);
    // The zone adds its zone tag to the tags that a proxy registers with.
    let gateway = select_gateway(gateways, mesh, &instance.tags(&settings.zone));
    let annotations = instance.proxy_annotations();
    let invalid = annotations
        .as_ref()
        .err()
        .cloned()
        .map(InstanceError::Invalid);
    let unusable = gateway.and_then(|gateway| unusable_reason(gateway, instance.namespace()));
    let usable = if unusable.is_none() { gateway } else { None };
    let error = invalid
        .or_else(|| unusable.map(InstanceError::Invalid))
        .or_else(|| last_error.cloned());
    let mut desired = DesiredInstance {
        service: None,
        deployment: None,
        token: None,
        status: build_status(instance, mesh, gateway, observed, error.as_ref(), now),
    };
    let (Some(gateway), Ok(annotations)) = (usable, &annotations) else {
        return desired;
    };
    let port = |name: String, protocol: &str, port: i32| ServicePort {
        // Use the listener port as the node port, so that clients do not have to look it up.
        node_port: (instance.spec.service_type == ServiceType::NodePort).then_some(port),
        ..service_port(name, protocol, port)
    };
    let tcp = gateway
        .ports
        .iter()
        .map(|number| port(number.to_string(), "TCP", *number));
    let udp = gateway
        .http3_ports
        .iter()
        .map(|number| port(format!("udp-{number}"), "UDP", *number));
    let ports = tcp.chain(udp).collect();
    let objects = instance
        .workload()
        .objects(mesh, ports, annotations, settings, observed, now);
    desired.deployment = Some(objects.deployment);
    desired.service = Some(objects.service);
    desired.token = objects.token;
    desired
}

/// Returns why an instance in `namespace` cannot serve the gateway, and so gets no token.
fn unusable_reason(gateway: &GatewayPorts, namespace: &str) -> Option<String> {
    let mesh = &gateway.mesh;
    let name = &gateway.name;
    if gateway
        .namespaces
        .iter()
        .any(|list| !list.allows(Some(namespace)))
    {
        return Some(format!(
            "MeshGateway {mesh}/{name} may not run in namespace {namespace}: add the namespace to its annotation {NAMESPACES_LABEL}, or move the instance"
        ));
    }
    let has_ports = !gateway.ports.is_empty();
    (!has_ports).then(|| format!("MeshGateway {mesh}/{name} has no listeners"))
}
