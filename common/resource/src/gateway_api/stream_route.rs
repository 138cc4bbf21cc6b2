//! TLSRoute, TCPRoute and UDPRoute.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{BackendRef, ParentRef, descriptor};
use crate::json_kind::JsonKind;
use crate::kind::Descriptor;

/// Routes TLS connections by their server name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TLSRoute {
    /// The Gateways and ListenerSets to attach to.
    pub parent_refs: Vec<ParentRef>,
    /// Server names or `*.DOMAIN`. Required.
    pub hostnames: Vec<String>,
    /// Exactly one rule. Required.
    pub rules: Vec<StreamRule>,
}

impl JsonKind for TLSRoute {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = descriptor("TLSRoute", "tlsroutes", &[]);
}

/// Routes TCP connections.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TCPRoute {
    /// The Gateways and ListenerSets to attach to.
    pub parent_refs: Vec<ParentRef>,
    /// Exactly one rule. Required.
    pub rules: Vec<StreamRule>,
}

impl JsonKind for TCPRoute {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = descriptor("TCPRoute", "tcproutes", &[]);
}

/// Routes UDP sessions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct UDPRoute {
    /// The Gateways and ListenerSets to attach to.
    pub parent_refs: Vec<ParentRef>,
    /// Exactly one rule. Required.
    pub rules: Vec<StreamRule>,
}

impl JsonKind for UDPRoute {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = descriptor("UDPRoute", "udproutes", &[]);
}

/// The backends of a route without matches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct StreamRule {
    /// Unique within the route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Share the connections or sessions by weight. Required.
    pub backend_refs: Vec<BackendRef>,
}
