//! Bootstrap request types, as sent by `kuma-dp` and `torii dp run` (control-plane-api §11.2).

use std::fmt;

use serde::Deserialize;
use serde_json::{Map, Value};

use torii_index::ProxyId;

use super::redirection::AgentRedirection;

/// The fields of a bootstrap request that are parsed before authentication.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BootstrapCaller {
    #[serde(default)]
    pub(crate) mesh: String,
    #[serde(default)]
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) proxy_type: String,
    #[serde(default, rename = "dataplaneToken")]
    pub(crate) token: String,
}

impl BootstrapCaller {
    /// Parses the caller's identity, skipping all other fields without building values for them.
    ///
    /// # Errors
    /// Fails if the body is not a JSON object.
    pub(crate) fn parse(body: &[u8]) -> Result<Self, serde_json::Error> {
        if !body.trim_ascii_start().starts_with(b"{") {
            return Err(serde::de::Error::custom("expected a JSON object"));
        }
        serde_json::from_slice(body)
    }
}

/// The body of `POST /bootstrap`. Unknown fields from newer clients are ignored.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct BootstrapRequest {
    pub(crate) mesh: String,
    pub(crate) name: String,
    pub(crate) proxy_type: String,
    pub(crate) dataplane_token: String,
    pub(crate) dataplane_token_path: String,
    /// The Dataplane as JSON. Empty if it is already stored in the zone.
    pub(crate) dataplane_resource: String,
    pub(crate) version: Value,
    /// The CA that the client trusts (`--ca-cert-file`), as PEM.
    pub(crate) ca_cert: String,
    pub(crate) dynamic_metadata: Option<Map<String, Value>>,
    pub(crate) dns_port: u32,
    pub(crate) readiness_port: u32,
    pub(crate) features: Vec<String>,
    pub(crate) resources: HostLimits,
    pub(crate) access_log_socket_path: String,
    pub(crate) workdir: String,
    pub(crate) metrics_resources: MetricsResources,
    pub(crate) system_ca_path: String,
    /// Whether the host has IPv6. Older versions of `kuma-dp` do not report it.
    pub(crate) ipv6_enabled: Option<bool>,
    /// The settings of `kuma-dp run --transparent-proxy`.
    pub(crate) dataplane_config: Option<AgentRedirection>,
}

/// Resource limits of the proxy's host.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct HostLimits {
    pub(crate) max_heap_size_bytes: u64,
}

/// File paths of the proxy's metrics endpoint.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct MetricsResources {
    pub(crate) socket_path: String,
    pub(crate) cert_path: String,
    pub(crate) key_path: String,
}

/// Returns the proxy id that a request claims. The mesh is ignored for an ingress or egress.
pub(crate) fn proxy_id(proxy_type: &str, mesh: &str, name: &str) -> ProxyId {
    match proxy_type {
        "ingress" => ProxyId::ingress(name),
        "egress" => ProxyId::egress(name),
        _ => ProxyId {
            mesh: mesh.to_owned(),
            name: name.to_owned(),
        },
    }
}

impl BootstrapRequest {
    /// Parses the body of an authenticated request.
    ///
    /// # Errors
    /// Fails if the body is not a JSON object of the expected shape. Arrays are rejected, although
    /// serde would accept them.
    pub(crate) fn parse(body: &[u8]) -> Result<Self, serde_json::Error> {
        let body: Map<String, Value> = serde_json::from_slice(body)?;
        serde_json::from_value(Value::Object(body))
    }

    /// Returns the major and minor version of the client's Envoy.
    pub(crate) fn envoy_version(&self) -> Option<(u32, u32)> {
        let version = self.version.get("envoy")?.get("version")?.as_str()?;
        let mut numbers = version.split('.').map(str::parse);
        Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
    }

    /// Returns whether both the agent and its Envoy support the reverse tunnel extensions.
    pub(crate) fn supports_tunnels(&self) -> bool {
        let announced = self
            .features
            .iter()
            .any(|feature| feature == "torii-tunnels");
        announced
            && self
                .envoy_version()
                .is_some_and(|version| version >= (1, 40))
    }

    /// Returns whether the client's Envoy should use delta xDS.
    pub(crate) fn supports_delta(&self) -> bool {
        self.features
            .iter()
            .any(|feature| feature == "feature-delta-grpc")
    }
}

impl fmt::Debug for BootstrapRequest {
    /// Omits the token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BootstrapRequest")
            .field("mesh", &self.mesh)
            .field("name", &self.name)
            .field("proxy_type", &self.proxy_type)
            .finish_non_exhaustive()
    }
}
