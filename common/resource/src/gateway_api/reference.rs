//! References from one object to another.

use std::net::IpAddr;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::{GROUP, NamespacedName};
use crate::hostname;
use crate::meta::Resource;
use crate::tags::service_namespace;
use crate::targetref::TargetKind;

/// A reference to a Secret, a ConfigMap or an object with parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ObjectRef {
    /// Empty for the core group.
    pub group: String,
    /// The kind of the object. For a certificate, defaults to `Secret`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Name of the object. Required.
    pub name: String,
    /// Defaults to the namespace of the referring object. Another one needs a ReferenceGrant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// The Gateway or ListenerSet that an object attaches to.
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
    ToSchema,
)]
#[schema(as = GatewayParentRef)]
#[serde(default, rename_all = "camelCase")]
pub struct ParentRef {
    /// The API group of the parent. Defaults to `gateway.networking.k8s.io`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// `Gateway` (the default) or `ListenerSet`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Defaults to the namespace of the referring object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Name of the parent. Required.
    pub name: String,
    /// Selects the listener with this name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub section_name: Option<String>,
    /// Selects the listeners with this port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u32>,
}

/// Returns the `parentRefs` of a route without decoding its rules, or none if they are invalid.
pub fn parent_refs(route: &Resource) -> Vec<ParentRef> {
    #[derive(Default, Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Parents {
        parent_refs: Vec<ParentRef>,
    }

    let parents: Parents = serde_json::from_slice(&route.spec).unwrap_or_default();
    parents.parent_refs
}

impl ParentRef {
    /// Returns the kind and name of the parent, or `None` if it is in another API group.
    /// `namespace` is that of the referring object.
    pub fn target(&self, namespace: &str) -> Option<(&str, NamespacedName)> {
        let name = NamespacedName::new(self.namespace.as_deref().unwrap_or(namespace), &self.name);
        (self.group.as_deref().unwrap_or(GROUP) == GROUP)
            .then(|| (self.kind.as_deref().unwrap_or("Gateway"), name))
    }
}

/// A Service, a mesh service or a host, and its share of the traffic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct BackendRef {
    /// Empty for a Service, `kuma.io` or `torii.io`.
    pub group: String,
    /// `Service` (the default), `Host` in the group `torii.io`, or `MeshService` or `ExternalService`
    /// in the group `kuma.io`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Name of the Service, the DNS name or IP address of a Host, or the `kuma.io/service` tag of a
    /// mesh service. A Host can also be `unix:PATH`, and start with `h2c://` for HTTP/2. Required.
    pub name: String,
    /// Defaults to the namespace of the route. Another one needs a ReferenceGrant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The port of a Service or Host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u32>,
    /// Relative to the other backends of the rule. Defaults to 1. A mirror has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
}

/// The kind of a [`BackendRef`] whose name is a DNS name or an IP address. Its group is `torii.io`.
pub const HOST_KIND: &str = "Host";

/// Returns the references of the kind [`HOST_KIND`] in any field of a spec.
pub fn host_references(spec: &Value) -> Vec<&Value> {
    match spec {
        Value::Object(_) if spec["kind"] == HOST_KIND => vec![spec],
        Value::Object(fields) => fields.values().flat_map(host_references).collect(),
        Value::Array(items) => items.iter().flat_map(host_references).collect(),
        _ => Vec::new(),
    }
}

/// Returns a DNS name in lower case, or an IP address in its canonical form. Returns `None` for
/// anything that names no single host, such as a wildcard or `0.0.0.0`.
pub fn parse_host(host: &str) -> Option<String> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return (!address.is_unspecified()).then(|| address.to_string());
    }
    let name = hostname::normalize(host.strip_suffix('.').unwrap_or(host))?;
    (!name.starts_with('*')).then(|| host.to_ascii_lowercase())
}

/// The longest path that fits in Linux's `sockaddr_un`, in bytes.
const MAX_SOCKET_PATH: usize = 107;

/// A backend of the kind [`HOST_KIND`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostBackend {
    /// Where it listens.
    pub address: HostAddress,
    /// Whether it speaks HTTP/2 without TLS.
    pub is_h2c: bool,
}

/// Where a [`HostBackend`] listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostAddress {
    /// A result of [`parse_host`], and a port other than 0.
    Tcp(String, u16),
    /// The absolute path of a Unix socket on the gateway's host.
    Unix(String),
}

/// Why a reference is no [`HostBackend`]. The text follows its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHost {
    /// The name is of no known form.
    #[error(
        "is not a DNS name, an IP address or unix:PATH: remove any port, path or scheme other than h2c://"
    )]
    Name,
    /// The port is missing or out of range.
    #[error("needs a port")]
    Port,
    /// A Unix socket has an unusable path, or a port.
    #[error(
        "needs an absolute path of at most {MAX_SOCKET_PATH} ASCII characters without spaces or commas, and no port"
    )]
    Socket,
}

impl HostBackend {
    /// Parses the name `[h2c://]HOST` with a port, or `[h2c://]unix:PATH` without one.
    ///
    /// # Errors
    /// Returns which part is invalid.
    pub fn parse(name: &str, port: Option<u64>) -> Result<Self, InvalidHost> {
        let after_scheme = name.strip_prefix("h2c://");
        let rest = after_scheme.unwrap_or(name);
        let address = if let Some(path) = rest.strip_prefix("unix:") {
            let is_valid = path.starts_with('/')
                && path.len() <= MAX_SOCKET_PATH
                && path
                    .bytes()
                    .all(|byte| byte.is_ascii_graphic() && byte != b',');
            if !is_valid || port.is_some() {
                return Err(InvalidHost::Socket);
            }
            // `unix:///PATH` is just as common.
            HostAddress::Unix(format!("/{}", path.trim_start_matches('/')))
        } else {
            let host = parse_host(rest).ok_or(InvalidHost::Name)?;
            let Some(Ok(port @ 1..)) = port.map(u16::try_from) else {
                return Err(InvalidHost::Port);
            };
            HostAddress::Tcp(host, port)
        };
        Ok(Self {
            address,
            is_h2c: after_scheme.is_some(),
        })
    }
}

/// A reference to a service in a mesh.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MeshBackend {
    /// The instances or ExternalServices with this `kuma.io/service` tag.
    Tag(String),
    /// A port of a MeshService, MeshMultiZoneService or MeshExternalService.
    Resource {
        /// One of those kinds.
        kind: TargetKind,
        /// Only a MeshService has a namespace.
        name: NamespacedName,
        /// `None` for a MeshExternalService.
        port: Option<u32>,
    },
}

impl MeshBackend {
    /// Returns what a backend in the group `kuma.io` refers to, and the namespace of that service if it
    /// has one. Returns `None` for an unsupported kind.
    pub fn parse(
        kind: &str,
        name: &NamespacedName,
        port: Option<u32>,
    ) -> Option<(Self, Option<Arc<str>>)> {
        let unqualified = |kind| Self::Resource {
            kind,
            name: NamespacedName::new("", &name.name),
            port,
        };
        Some(match kind {
            "MeshService" if port.is_some() && !name.name.contains('_') => {
                let kind = TargetKind::MeshService;
                let namespace = name.namespace.clone();
                (
                    Self::Resource {
                        kind,
                        name: name.clone(),
                        port,
                    },
                    Some(namespace),
                )
            }
            "MeshService" | "ExternalService" => (
                Self::Tag(name.name.to_string()),
                service_namespace(&name.name).map(Arc::from),
            ),
            "MeshMultiZoneService" => (unqualified(TargetKind::MeshMultiZoneService), None),
            "MeshExternalService" => (unqualified(TargetKind::MeshExternalService), None),
            _ => return None,
        })
    }
}
