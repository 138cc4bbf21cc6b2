//! Responses that contain the Envoy configuration of a proxy.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// Maximum size of a page of the Envoy admin API that an agent returns to its zone, in bytes.
pub const MAX_ADMIN_PAGE_BYTES: usize = 16 << 20;

/// Response to `GET /torii/proxies/{mesh}/{name}/config`. Each map holds Envoy resources by name,
/// in the protobuf JSON mapping. Private keys are masked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProxyConfig {
    /// The rollout whose candidate the proxy serves. Absent if it serves the stored resources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<String>,
    /// LDS resources.
    pub listeners: BTreeMap<String, Value>,
    /// RDS resources.
    pub routes: BTreeMap<String, Value>,
    /// CDS resources.
    pub clusters: BTreeMap<String, Value>,
    /// EDS resources.
    pub endpoints: BTreeMap<String, Value>,
    /// SDS resources.
    pub secrets: BTreeMap<String, Value>,
    /// RTDS resources.
    pub runtimes: BTreeMap<String, Value>,
    /// SRDS resources.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub scoped_routes: BTreeMap<String, Value>,
    /// ECDS resources.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub extension_configs: BTreeMap<String, Value>,
}

/// The Envoy configuration of a proxy in Kuma's format (control-plane-api §9.3).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProxyConfigByType {
    /// Envoy resources by type URL and name.
    pub xds: BTreeMap<String, BTreeMap<String, Value>>,
}

/// The configuration of a proxy in the format of Envoy's `/config_dump`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EnvoyConfigDump {
    /// One `envoy.admin.v3` dump message per xDS type.
    pub configs: Vec<Value>,
}
