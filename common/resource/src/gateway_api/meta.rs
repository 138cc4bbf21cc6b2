//! The identity and metadata of a stored Gateway API object.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;

use crate::cmp_text;
use crate::labels::ORIGIN_GLOBAL;
use crate::meta::{Resource, ResourceKey, label as common};

/// Labels that carry an object's Kubernetes metadata, besides `kuma.io/display-name`,
/// `k8s.kuma.io/namespace` and `kuma.io/origin`. A Gateway can also have `kuma.io/mesh` and
/// `torii.io/zones`.
pub mod label {
    /// `metadata.creationTimestamp` in Unix seconds. If absent, the resource's creation time is used.
    pub const CREATED: &str = "torii.io/created";
    /// `metadata.generation`. If absent, the revision of the resource's last change is used.
    pub const GENERATION: &str = "torii.io/generation";
    /// Marks an object whose author may not change all gateways. It cannot target Kuma's gateways,
    /// its URLs cannot reach private networks, and its backends cannot be hosts.
    pub const TENANT: &str = "torii.io/tenant";
    /// Makes `torii apply` store a Secret or ConfigMap for edge policies, instead of skipping it.
    pub const POLICY_DATA: &str = "torii.io/policy-data";
    /// On a restriction: a new value confirms that the requests which it has lost, or loses in the same
    /// write, may be served without it.
    pub const ALLOW_UNPROTECTED: &str = "torii.io/allow-unprotected";
    /// On a Gateway: the other ports that the ListenerSets of tenants may use, such as `8443_9000-9099`.
    pub const LISTENER_SET_PORTS: &str = "torii.io/listener-set-ports";
    /// On a GatewayClass: `true` lets the routes of its Gateways use Services of the type `ExternalName`,
    /// and lets tenants use hosts as backends.
    pub const ALLOW_EXTERNAL_NAME: &str = "torii.io/allow-external-name";
}

/// The namespace and name of a Kubernetes object. Displayed as `NAMESPACE/NAME`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct NamespacedName {
    /// Empty for a cluster-scoped object.
    pub namespace: Arc<str>,
    /// The name within the namespace.
    pub name: Arc<str>,
}

impl Ord for NamespacedName {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        cmp_text(&self.namespace, &other.namespace).then_with(|| cmp_text(&self.name, &other.name))
    }
}

impl PartialOrd for NamespacedName {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl NamespacedName {
    /// Creates a name.
    pub fn new(namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    /// Parses `NAMESPACE/NAME`.
    pub fn parse(text: &str) -> Option<Self> {
        let (namespace, name) = text.split_once('/')?;
        (!namespace.is_empty() && !name.is_empty()).then(|| Self::new(namespace, name))
    }

    /// Returns the name of the object's resource: `NAME.NAMESPACE`, or `NAME` without a namespace.
    pub fn resource_name(&self) -> String {
        match &*self.namespace {
            "" => self.name.to_string(),
            namespace => format!("{}.{namespace}", self.name),
        }
    }
}

impl fmt::Display for NamespacedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.namespace {
            "" => f.write_str(&self.name),
            namespace => write!(f, "{namespace}/{}", self.name),
        }
    }
}

/// The metadata of the object that a resource was made from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceMeta {
    /// The key of the resource.
    pub key: ResourceKey,
    /// The name by which other objects refer to it.
    pub name: NamespacedName,
    /// Whether it was written at the global control plane.
    pub is_global: bool,
    /// Whether it has the label [`label::TENANT`].
    pub is_tenant: bool,
    /// When it was created, in Unix seconds, which is the resolution that Kubernetes has.
    pub created: i64,
    /// The version of its spec, which a status reports as `observedGeneration`.
    pub generation: i64,
}

impl SourceMeta {
    /// Reads the labels of a resource. Without them, its key is read as `NAME.NAMESPACE`.
    pub fn of(resource: &Resource) -> Self {
        let number = |key| resource.label(key).and_then(|text| text.parse().ok());
        let is_cluster_scoped = matches!(
            resource.key.kind.as_str(),
            "GatewayClass" | "KubernetesNamespace"
        );
        let stored = resource.key.name.as_str();
        let name = match (resource.label(common::NAMESPACE), is_cluster_scoped) {
            (_, true) => NamespacedName::new("", resource.display_name()),
            (Some(namespace), _) => {
                // A display name that was filled in from the key includes the namespace.
                let name = match resource.display_name() {
                    name if name != stored => name,
                    name => name
                        .strip_suffix(namespace)
                        .and_then(|name| name.strip_suffix('.'))
                        .unwrap_or(name),
                };
                NamespacedName::new(namespace, name)
            }
            (None, _) => {
                let name = resource.display_name();
                let (name, namespace) = name.rsplit_once('.').unwrap_or((name, "default"));
                NamespacedName::new(namespace, name)
            }
        };
        let revision = i64::try_from(resource.modified.revision.0).unwrap_or(i64::MAX);
        Self {
            key: resource.key.clone(),
            name,
            is_global: resource.label(common::ORIGIN) == Some(ORIGIN_GLOBAL),
            is_tenant: resource.label(label::TENANT).is_some(),
            created: number(label::CREATED)
                .unwrap_or_else(|| Timestamp::as_second(resource.created.time)),
            generation: number(label::GENERATION).unwrap_or(revision),
        }
    }

    /// Returns the key by which Gateway API breaks ties: the oldest object wins, and then the first
    /// by `NAMESPACE/NAME`.
    pub fn precedence(&self) -> (i64, String, bool) {
        (self.created, self.name.to_string(), self.is_global)
    }
}
