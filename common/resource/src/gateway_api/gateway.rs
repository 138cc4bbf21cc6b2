//! GatewayClass, Gateway and ListenerSet.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ObjectRef, ParentRef, descriptor};
use crate::json_kind::JsonKind;
use crate::kind::Descriptor;
use crate::labels::LabelSelector;

/// Names the controller that serves a class of Gateways.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct GatewayClass {
    /// Torii's is `torii.io/gateway-controller`. Required.
    pub controller_name: String,
    /// The GatewayParameters with the defaults of the class's Gateways, which needs a `namespace`.
    /// Only a class in a Kubernetes cluster can have it; any other is not accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parameters_ref: Option<ObjectRef>,
    /// Free text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

impl JsonKind for GatewayClass {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor {
        namespaced: false,
        ..descriptor("GatewayClass", "gatewayclasses", &["gc"])
    };
}

/// A set of listeners, and the proxies that serve them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Gateway {
    /// Name of the GatewayClass. Required.
    pub gateway_class_name: String,
    /// The ports and hostnames to serve, from 1 to 64. Required.
    pub listeners: Vec<Listener>,
    /// The addresses to request.
    pub addresses: Vec<GatewayAddress>,
    /// Settings of the Deployment and Service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub infrastructure: Option<Infrastructure>,
    /// The ListenerSets that may attach. By default none may.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowed_listeners: Option<AllowedListeners>,
    /// Client certificates in both directions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<GatewayTls>,
}

impl JsonKind for Gateway {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = descriptor("Gateway", "gateways", &["gtw"]);
}

/// Listeners that are added to a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ListenerSet {
    /// The Gateway. Required.
    pub parent_ref: ParentRef,
    /// From 1 to 64. Required.
    pub listeners: Vec<Listener>,
}

impl JsonKind for ListenerSet {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = descriptor("ListenerSet", "listenersets", &["lset"]);
}

/// A port, protocol and hostname that routes attach to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Listener {
    /// Unique within its Gateway or ListenerSet. Required.
    pub name: String,
    /// A hostname or `*.DOMAIN`. By default any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// The port that clients connect to, from 1 to 65535. Required.
    pub port: u32,
    /// `HTTP`, `HTTPS`, `TLS`, `TCP` or `UDP`. Required.
    pub protocol: String,
    /// The certificates and TLS mode. Required for `HTTPS` and `TLS`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<ListenerTls>,
    /// By default, all routes of the same namespace that the protocol supports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowed_routes: Option<AllowedRoutes>,
}

/// The TLS settings of a listener.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ListenerTls {
    /// `Terminate` (the default) or `Passthrough`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
    /// Secrets of type `kubernetes.io/tls`.
    pub certificate_refs: Vec<ObjectRef>,
    /// Torii defines `torii.io/acme`, which orders the certificate, and with it `torii.io/acme-contact`
    /// and `torii.io/acme-hostnames`. Others have no effect.
    pub options: BTreeMap<String, String>,
}

/// The routes that may attach to a listener.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct AllowedRoutes {
    /// The namespaces whose routes may attach. Defaults to `Same`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<NamespaceSelection>,
    /// The kinds of route that may attach. Defaults to all that the protocol supports.
    pub kinds: Vec<RouteGroupKind>,
}

/// The ListenerSets that may attach to a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct AllowedListeners {
    /// The namespaces whose ListenerSets may attach. Defaults to `None`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<NamespaceSelection>,
}

/// A set of namespaces.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct NamespaceSelection {
    /// `All`, `Same`, `Selector` or `None`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The labels of the namespaces. Required for `Selector`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<LabelSelector>,
}

/// A kind of route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RouteGroupKind {
    /// Defaults to `gateway.networking.k8s.io`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// For example `HTTPRoute`. Required.
    pub kind: String,
}

/// An address of a Gateway.
#[derive(
    Clone,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    utoipa::ToSchema,
)]
#[serde(default, rename_all = "camelCase")]
pub struct GatewayAddress {
    /// `IPAddress` (the default) or `Hostname`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r#type: Option<String>,
    /// Empty requests any address of the type.
    pub value: String,
}

/// Settings of the objects that are created for a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Infrastructure {
    /// Added to the Deployment, its pods and the Service.
    pub labels: BTreeMap<String, String>,
    /// Added to the Deployment, its pods and the Service.
    pub annotations: BTreeMap<String, String>,
    /// An object with further settings, in the Gateway's namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parameters_ref: Option<ObjectRef>,
}

/// The TLS settings of all listeners and backends of a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct GatewayTls {
    /// Connections to backends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend: Option<BackendTls>,
    /// Connections from clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frontend: Option<FrontendTls>,
}

/// The TLS settings of connections to backends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct BackendTls {
    /// The Secret with the certificate that the Gateway presents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_certificate_ref: Option<ObjectRef>,
}

/// The validation of client certificates on HTTPS listeners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct FrontendTls {
    /// Applies to the ports that `perPort` does not list. Required.
    pub default: FrontendTlsConfig,
    /// Replaces `default` for single ports.
    pub per_port: Vec<PortTls>,
}

/// The validation of client certificates on one port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PortTls {
    /// From 1 to 65535. Required.
    pub port: u32,
    /// The client certificate settings of the port. Required.
    pub tls: FrontendTlsConfig,
}

/// Whether client certificates are validated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct FrontendTlsConfig {
    /// If absent, no certificate is requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validation: Option<FrontendValidation>,
}

/// The requirements for client certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct FrontendValidation {
    /// ConfigMaps with the key `ca.crt`. Required.
    pub ca_certificate_refs: Vec<ObjectRef>,
    /// `AllowValidOnly` (the default) or `AllowInsecureFallback`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
}
