//! Desired state of an instance.

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Service;
use serde_json::Value;
use torii_resource::tags::SERVICE;

use super::deployment::DeploymentInput;
use super::gateway::{GatewayPorts, choose};
use super::observed::{ObservedDeployment, ObservedService};
use super::service::service;
use super::spec::{GatewayInstance, NamespaceMeta};
use super::status::status;
use super::token::TokenAnnotation;
use crate::control_plane::ProxyKeys;

/// Settings that are the same for all instances of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GatewaySettings {
    /// Image with `torii` and Envoy.
    pub(crate) image: String,
    /// Id that tells this cluster from others.
    pub(crate) cluster: String,
    /// Name of the zone.
    pub(crate) zone: String,
    /// Address of the zone's port for proxies, e.g. `https://torii-zone.torii-system:5678`.
    pub(crate) proxy_address: String,
    /// Digest of its CA certificate.
    pub(crate) authority: String,
}

/// Objects that an instance has now.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedInstance {
    pub(crate) service: Option<ObservedService>,
    pub(crate) deployment: Option<ObservedDeployment>,
    /// Namespace and name of another instance that serves the same gateway.
    pub(crate) beside: Option<(String, String)>,
    /// Obstacle that keeps its pods from serving, if somebody has asked.
    pub(crate) hindrance: Option<String>,
    /// Keys by which the zone knows the tokens of proxies.
    pub(crate) keys: ProxyKeys,
}

/// Obstacle that keeps an instance from being as it shall be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum InstanceError {
    /// An object of this kind has its name and is somebody else's.
    NameTaken(&'static str),
    /// Setting that asks for something that cannot be.
    Wrong(String),
    /// The API server does not take an object of this kind, in its words.
    Refused(&'static str, String),
    /// Missing token for its proxies, in the words of the zone.
    NoToken(String),
}

/// Desired state of an instance. An object that is absent here is left as it is.
#[derive(Clone, Debug)]
pub(crate) struct DesiredInstance {
    pub(crate) service: Option<Service>,
    pub(crate) deployment: Option<Deployment>,
    /// A new token is needed first, for this.
    pub(crate) token: Option<TokenAnnotation>,
    /// Status to write on the instance.
    pub(crate) status: Value,
}

/// Works out what shall be there for an instance. `trouble` is what the last try met.
///
/// Without a MeshGateway that fits nothing is taken away: a gateway that blinks must not cost a public address.
pub(crate) fn wish(
    (instance, namespace): (&GatewayInstance, Option<&NamespaceMeta>),
    gateways: &[GatewayPorts],
    settings: &GatewaySettings,
    live: &ObservedInstance,
    trouble: Option<&InstanceError>,
    now: Timestamp,
) -> DesiredInstance {
    let mesh = instance.mesh(namespace);
    // The zone adds its own tag to what proxies bring.
    let gateway = choose(gateways, mesh, &instance.tags(&settings.zone));
    let tags = instance.tags("");
    let words = instance.words();
    let wrong = words.as_ref().err().cloned().map(InstanceError::Wrong);
    let no_port = gateway
        .filter(|gateway| gateway.ports.is_empty())
        .map(|gateway| {
            InstanceError::Wrong(format!(
                "MeshGateway {}/{} has no listener",
                gateway.mesh, gateway.name
            ))
        });
    let trouble = wrong.or(no_port).or_else(|| trouble.cloned());
    let mut wish = DesiredInstance {
        service: None,
        deployment: None,
        token: None,
        status: status(instance, (mesh, gateway), live, trouble.as_ref(), now),
    };
    let (Some(gateway), Ok(words)) = (gateway.filter(|gateway| !gateway.ports.is_empty()), &words)
    else {
        return wish;
    };
    let service_tag = tags.get(SERVICE).map(String::as_str).unwrap_or_default();
    let claims = (mesh, service_tag, settings.authority.as_str());
    let (identity, new) = TokenAnnotation::wanted(claims, live, now);
    let pods = DeploymentInput {
        instance,
        mesh,
        tags: &tags,
        words,
        settings,
        identity: &identity,
        live: live.deployment.as_ref(),
    };
    wish.deployment = Some(pods.deployment());
    wish.service = Some(service(instance, gateway));
    wish.token = new.then_some(identity);
    wish
}
