//! Requests of `kuma-dp` and `torii dp run` (control-plane-api §11.2). Data only.

use std::fmt;

use serde::Deserialize;
use serde_json::{Map, Value};

use torii_mesh::ProxyId;

/// Caller in the same body: all that is read before the token in it is proven.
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
    /// Skips everything else: no value is built, whatever the body has.
    ///
    /// # Errors
    /// When it is not JSON, or not an object.
    pub(crate) fn parse(body: &[u8]) -> Result<Self, serde_json::Error> {
        if !body.trim_ascii_start().starts_with(b"{") {
            return Err(serde::de::Error::custom("not an object"));
        }
        serde_json::from_slice(body)
    }
}

/// The body of `POST /bootstrap`; unknown fields of newer clients are ignored.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct BootstrapRequest {
    pub(crate) mesh: String,
    pub(crate) name: String,
    pub(crate) proxy_type: String,
    pub(crate) dataplane_token: String,
    pub(crate) dataplane_token_path: String,
    /// The Dataplane as JSON text; empty when it was written to the zone before.
    pub(crate) dataplane_resource: String,
    pub(crate) version: Value,
    /// PEM of the CA that the client trusts, from `--ca-cert-file`.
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
    pub(crate) ipv6_enabled: bool,
}

/// Limits of the proxy's host.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct HostLimits {
    pub(crate) max_heap_size_bytes: u64,
}

/// Files of the proxy's metrics endpoint.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct MetricsResources {
    pub(crate) socket_path: String,
    pub(crate) cert_path: String,
    pub(crate) key_path: String,
}

/// The proxy that a caller says it is. One that belongs to no mesh may name one all the same.
pub(crate) fn proxy(proxy_type: &str, mesh: &str, name: &str) -> ProxyId {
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
    /// Reads the body of a caller whose token is genuine.
    ///
    /// # Errors
    /// When it is not a JSON object of this form. (An array of the values would do for serde.)
    pub(crate) fn parse(body: &[u8]) -> Result<Self, serde_json::Error> {
        let body: Map<String, Value> = serde_json::from_slice(body)?;
        serde_json::from_value(Value::Object(body))
    }

    /// First two numbers of the version of the client's Envoy.
    pub(crate) fn envoy(&self) -> Option<(u32, u32)> {
        let version = self.version.get("envoy")?.get("version")?.as_str()?;
        let mut numbers = version.split('.').map(str::parse);
        Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
    }

    /// Whether the client reads a bootstrap with the extensions for reverse tunnels, and its Envoy has them as they are used here.
    pub(crate) fn tunnels(&self) -> bool {
        let announced = self.features.iter().any(|one| one == "torii-tunnels");
        announced && self.envoy().is_some_and(|version| version >= (1, 40))
    }

    /// Whether the client's Envoy should speak delta xDS.
    pub(crate) fn delta(&self) -> bool {
        self.features
            .iter()
            .any(|feature| feature == "feature-delta-grpc")
    }
}

impl fmt::Debug for BootstrapRequest {
    /// Without the token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BootstrapRequest")
            .field("mesh", &self.mesh)
            .field("name", &self.name)
            .field("proxy_type", &self.proxy_type)
            .finish_non_exhaustive()
    }
}
