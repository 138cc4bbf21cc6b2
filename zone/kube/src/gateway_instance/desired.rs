//! Computes the desired state of a MeshGatewayInstance.

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Namespace, Service, ServicePort};

use super::gateway::{GatewayPorts, select_gateway};
use super::observed::{ObservedDeployment, ObservedGatewayService};
use super::service::service_port;
use super::spec::{GatewayInstance, InstanceStatus, ServiceType};
use super::status::build_status;
use super::token::TokenAnnotation;
use crate::control_plane::ProxyKeys;
use crate::proxy::ProxySettings;

/// Settings shared by all instances in a cluster.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct GatewaySettings {
    /// Image and default resources of the gateway container.
    pub(crate) proxy: ProxySettings,
    /// Unique cluster ID.
    pub(crate) cluster: String,
    /// Name of the zone.
    pub(crate) zone: String,
    /// URL of the zone's xDS port, e.g. `https://torii-zone.torii-system:5678`.
    pub(crate) xds_address: String,
    /// Digest of the zone's CA certificate.
    pub(crate) ca_digest: String,
}

/// Observed state of an instance.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedInstance {
    pub(crate) service: Option<ObservedGatewayService>,
    pub(crate) deployment: Option<ObservedDeployment>,
    /// Namespace and name of another instance that serves the same gateway.
    pub(crate) duplicate: Option<(String, String)>,
    /// Why the pods are not ready, if they have been inspected.
    pub(crate) pod_failure: Option<String>,
    /// Number of proxies that are connected to the zone, if that is less than the ready pods.
    pub(crate) connected: Option<usize>,
    /// The zone's signing keys for dataplane tokens.
    pub(crate) keys: ProxyKeys,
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
    let no_port = gateway
        .filter(|gateway| gateway.ports.is_empty())
        .map(|gateway| {
            InstanceError::Invalid(format!(
                "MeshGateway {}/{} has no listeners",
                gateway.mesh, gateway.name
            ))
        });
    let error = invalid.or(no_port).or_else(|| last_error.cloned());
    let mut desired = DesiredInstance {
        service: None,
        deployment: None,
        token: None,
        status: build_status(instance, mesh, gateway, observed, error.as_ref(), now),
    };
    let (Some(gateway), Ok(annotations)) = (
        gateway.filter(|gateway| !gateway.ports.is_empty()),
        &annotations,
    ) else {
        return desired;
    };
    let port = |port: &i32| ServicePort {
        // Use the listener port as the node port, so that clients do not have to look it up.
        node_port: Some(*port).filter(|_| instance.spec.service_type == ServiceType::NodePort),
        ..service_port(port.to_string(), "TCP", *port)
    };
    let ports = gateway.ports.iter().map(port).collect();
    let objects = instance
        .workload()
        .objects(mesh, ports, annotations, settings, observed, now);
    desired.deployment = Some(objects.deployment);
    desired.service = Some(objects.service);
    desired.token = objects.token;
    desired
}
