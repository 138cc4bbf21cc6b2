//! References to proxies, services and routes, and the items that pair them with a configuration.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::tags::{Tags, service_namespace};

/// What a reference selects. Ordered from least to most specific (targetref §2.4).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum TargetKind {
    /// The whole mesh.
    #[default]
    Mesh,
    /// Sidecars, by the name or labels of their Dataplanes.
    Dataplane,
    /// Inbounds and listeners, by tags.
    MeshSubset,
    /// The listeners of a builtin gateway.
    MeshGateway,
    /// A Gateway of Gateway API, or one of its listeners.
    Gateway,
    /// A MeshService, or the value of a `kuma.io/service` tag.
    MeshService,
    /// A Kubernetes Service, or one of its ports.
    Service,
    /// A MeshExternalService.
    MeshExternalService,
    /// A MeshMultiZoneService.
    MeshMultiZoneService,
    /// The value of a `kuma.io/service` tag, and further tags.
    MeshServiceSubset,
    /// The rules of a MeshHTTPRoute.
    MeshHTTPRoute,
    /// An HTTPRoute, or one of its rules.
    HTTPRoute,
    /// A GRPCRoute, or one of its rules.
    GRPCRoute,
}

impl TargetKind {
    /// Returns whether this is a kind of Kubernetes or Gateway API, which Kuma does not know.
    pub fn is_kubernetes(self) -> bool {
        self.is_api_route() || matches!(self, Self::Gateway | Self::Service)
    }

    /// Returns whether this is a route of Gateway API.
    pub fn is_api_route(self) -> bool {
        matches!(self, Self::HTTPRoute | Self::GRPCRoute)
    }
}

impl fmt::Display for TargetKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// A type of proxy. Delegated gateways count as gateways.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum TargetProxyType {
    /// A proxy next to an application.
    Sidecar,
    /// A builtin or delegated gateway.
    Gateway,
}

/// A reference to proxies, services or a route (targetref §2.1).
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TargetRef {
    /// The kind of the target.
    pub kind: TargetKind,
    /// The name of the target.
    #[serde(default)]
    pub name: String,
    /// The target's Kubernetes namespace. Defaults to that of the policy.
    #[serde(default)]
    pub namespace: String,
    /// Labels that the targets must have, instead of a name.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Tags that the targets must have. `*` matches any value.
    #[serde(default)]
    pub tags: Tags,
    /// The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a
    /// route. For a Service, the number of a port.
    #[serde(default)]
    pub section_name: String,
    /// The types of proxy that a Mesh or MeshSubset selects. Defaults to all.
    pub proxy_types: Option<Vec<TargetProxyType>>,
    /// Reserved.
    #[serde(default)]
    pub mesh: String,
}

impl TargetRef {
    /// Returns whether `proxyTypes` allows this type.
    pub fn allows(&self, proxy_type: TargetProxyType) -> bool {
        let types = self.proxy_types.as_deref().unwrap_or_default();
        types.is_empty() || types.contains(&proxy_type)
    }

    /// Returns whether this names a service or route in `namespace`, which is that of its policy.
    ///
    /// A name with an underscore is a service tag. Any other name may still resolve to a
    /// destination without a namespace, which [`super::MatchedPolicies::to_layers`] checks.
    pub(super) fn is_in(&self, namespace: &str) -> bool {
        matches!(
            self.kind,
            TargetKind::MeshService | TargetKind::Service | TargetKind::MeshHTTPRoute
        ) && !self.name.is_empty()
            && self.labels.is_empty()
            && (!self.name.contains('_') || service_namespace(&self.name) == Some(namespace))
            && (self.namespace.is_empty() || self.namespace == namespace)
    }

    /// Returns whether this top-level reference is validated as one for gateways (targetref §2.2).
    pub fn includes_gateways(&self) -> bool {
        match self.kind {
            TargetKind::MeshGateway | TargetKind::Gateway | TargetKind::MeshHTTPRoute => true,
            TargetKind::Mesh | TargetKind::MeshSubset => self.allows(TargetProxyType::Gateway),
            kind => kind.is_api_route(),
        }
    }
}

/// A destination of a route (targetref §3.6).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
pub struct BackendRef {
    /// The service.
    #[serde(flatten)]
    pub target: TargetRef,
    /// The port of a MeshService or MeshMultiZoneService.
    pub port: Option<u32>,
    /// The share of the traffic, relative to the other backends.
    #[serde(default = "default_weight")]
    pub weight: u32,
}

const fn default_weight() -> u32 {
    1
}

impl BackendRef {
    /// Returns whether this refers to a stored resource rather than to a `kuma.io/service` tag.
    pub fn is_resource(&self) -> bool {
        match self.target.kind {
            TargetKind::MeshService => {
                self.port.is_some()
                    || !self.target.section_name.is_empty()
                    || !self.target.labels.is_empty()
            }
            TargetKind::MeshExternalService | TargetKind::MeshMultiZoneService => true,
            _ => false,
        }
    }
}

/// The configuration for the traffic to or from a target.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", bound = "C: Deserialize<'de> + Default")]
#[schemars(bound = "C: JsonSchema + Default")]
pub struct TargetItem<C> {
    /// The destination in `to`, or the clients in `from`.
    pub target_ref: TargetRef,
    /// The configuration.
    #[serde(default)]
    pub default: C,
}

/// The configuration for inbound traffic.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(bound = "C: Deserialize<'de> + Default")]
#[schemars(bound = "C: JsonSchema + Default")]
pub struct RuleItem<C> {
    /// The clients, any of which may match. Defaults to all.
    #[serde(default)]
    pub matches: Vec<InboundMatch>,
    /// The configuration.
    #[serde(default)]
    pub default: C,
}

/// Conditions on an inbound connection, all of which must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
pub struct InboundMatch {
    /// The identity of the client.
    #[serde(rename = "spiffeID")]
    pub spiffe_id: Option<SpiffeIdMatch>,
    /// The server name that the client requested.
    pub sni: Option<SniMatch>,
}

/// A condition on the SPIFFE ID of a client.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
pub struct SpiffeIdMatch {
    /// How the value is compared.
    #[serde(rename = "type")]
    pub match_type: SpiffeIdMatchType,
    /// A SPIFFE ID, such as `spiffe://default/web`.
    pub value: String,
}

/// How a SPIFFE ID is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
pub enum SpiffeIdMatchType {
    /// The ID equals the value.
    Exact,
    /// The ID starts with the value.
    Prefix,
}

/// A condition on the TLS server name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
pub struct SniMatch {
    /// How the value is compared.
    #[serde(rename = "type")]
    pub match_type: SniMatchType,
    /// A DNS name.
    pub value: String,
}

/// How a server name is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
pub enum SniMatchType {
    /// The name equals the value.
    Exact,
}
