//! References from one object to another.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{GROUP, NamespacedName};

/// A reference to a Secret, a ConfigMap or an object with parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ObjectRef {
    /// Empty for the core group.
    pub group: String,
    /// A reference to a certificate defaults to `Secret`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Name of the object.
    pub name: String,
    /// Defaults to the namespace of the referring object. Another one needs a ReferenceGrant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// The Gateway or ListenerSet that an object attaches to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(as = GatewayParentRef)]
#[serde(default, rename_all = "camelCase")]
pub struct ParentRef {
    /// Defaults to `gateway.networking.k8s.io`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// Defaults to `Gateway`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Defaults to the namespace of the referring object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Name of the parent.
    pub name: String,
    /// Selects the listener with this name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub section_name: Option<String>,
    /// Selects the listeners with this port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u32>,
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

/// A Service or a mesh service, and its share of the traffic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct BackendRef {
    /// Empty for a Service, or `kuma.io`.
    pub group: String,
    /// `Service` (the default), or `MeshService` or `ExternalService` in the group `kuma.io`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Name of the Service, or the `kuma.io/service` tag of a mesh service.
    pub name: String,
    /// Defaults to the namespace of the route. Another one needs a ReferenceGrant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The port of a Service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u32>,
    /// Relative to the other backends of the rule. Defaults to 1. A mirror has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
}
