//! Encoded xDS resources and per-proxy snapshots. Each resource is encoded once and versioned by a
//! hash of its content.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use torii_ir::{Category, Diagnostic, Diagnostics};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::config::endpoint::v3::ClusterLoadAssignment;
use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::config::route::v3::{RouteConfiguration, ScopedRouteConfiguration};
use torii_proto::envoy::extensions::transport_sockets::tls::v3::Secret;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::service::runtime::v3::Runtime;

use crate::slot::SlotFilters;

/// The resource types that Torii serves over xDS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TypeUrl {
    /// CDS.
    Cluster,
    /// EDS.
    Endpoint,
    /// LDS.
    Listener,
    /// RDS.
    Route,
    /// SDS.
    Secret,
    /// RTDS.
    Runtime,
    /// SRDS.
    ScopedRoute,
    /// ECDS.
    ExtensionConfig,
    /// A certificate that the data plane agent subscribes to, and gives to Envoy on demand (decision 054).
    Certificate,
}

impl TypeUrl {
    /// All types, in `Ord` order.
    pub const ALL: [Self; 9] = [
        Self::Cluster,
        Self::Endpoint,
        Self::Listener,
        Self::Route,
        Self::Secret,
        Self::Runtime,
        Self::ScopedRoute,
        Self::ExtensionConfig,
        Self::Certificate,
    ];

    /// Returns the type URL.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Cluster => "type.googleapis.com/envoy.config.cluster.v3.Cluster",
            Self::Endpoint => "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
            Self::Listener => "type.googleapis.com/envoy.config.listener.v3.Listener",
            Self::Route => "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
            Self::Secret => "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
            Self::Runtime => "type.googleapis.com/envoy.service.runtime.v3.Runtime",
            Self::ScopedRoute => {
                "type.googleapis.com/envoy.config.route.v3.ScopedRouteConfiguration"
            }
            Self::ExtensionConfig => {
                "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig"
            }
            Self::Certificate => "type.googleapis.com/torii.OnDemandCertificate",
        }
    }

    /// Returns the type URL of the message in a resource's body.
    pub const fn message_type(self) -> &'static str {
        match self {
            Self::Certificate => Self::Secret.as_str(),
            _ => self.as_str(),
        }
    }

    /// Parses a type URL. Returns `None` if Torii does not serve the type.
    pub fn parse(url: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|type_url| type_url.as_str() == url)
    }

    const fn index(self) -> usize {
        self as usize
    }
}

impl fmt::Display for TypeUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A protobuf message that is a top-level xDS resource.
pub trait XdsMessage: Message {
    /// The xDS resource type.
    const TYPE: TypeUrl;
}

impl XdsMessage for Cluster {
    const TYPE: TypeUrl = TypeUrl::Cluster;
}

impl XdsMessage for ClusterLoadAssignment {
    const TYPE: TypeUrl = TypeUrl::Endpoint;
}

impl XdsMessage for Listener {
    const TYPE: TypeUrl = TypeUrl::Listener;
}

impl XdsMessage for RouteConfiguration {
    const TYPE: TypeUrl = TypeUrl::Route;
}

impl XdsMessage for Secret {
    const TYPE: TypeUrl = TypeUrl::Secret;
}

impl XdsMessage for Runtime {
    const TYPE: TypeUrl = TypeUrl::Runtime;
}

impl XdsMessage for ScopedRouteConfiguration {
    const TYPE: TypeUrl = TypeUrl::ScopedRoute;
}

impl XdsMessage for TypedExtensionConfig {
    const TYPE: TypeUrl = TypeUrl::ExtensionConfig;
}

/// Content hash of a resource body: 64-bit xxh3 as 16 lowercase hex digits. Cheap to clone.
///
/// It distinguishes versions of one resource and is not cryptographically secure.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct XdsResourceVersion(Arc<str>);

impl XdsResourceVersion {
    /// Computes the version of an encoded resource.
    pub fn from_body(body: &[u8]) -> Self {
        Self(Arc::from(format!("{:016x}", xxh3_64(body))))
    }

    /// Returns the hex digits.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the hex digits as a shared string, without copying.
    pub fn shared(&self) -> Arc<str> {
        self.0.clone()
    }
}

impl fmt::Display for XdsResourceVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// An encoded Envoy resource and the names of the resources that it depends on.
#[derive(Clone, PartialEq, Eq)]
pub struct XdsResource {
    /// Resource name, unique within its type.
    pub name: String,
    /// A shared copy of `name`, for [`XdsResource::shared_name`].
    pub(crate) key: Arc<str>,
    /// Hash of `body`.
    pub version: XdsResourceVersion,
    /// The encoded message, without the `Any` wrapper.
    pub body: Bytes,
    /// Clusters that a route, listener or extension references, including mirrors. Sorted and
    /// unique.
    pub clusters: Vec<Arc<str>>,
    /// Route configurations (RDS) that a listener or scope references. Sorted and unique.
    pub routes: Vec<Arc<str>>,
    /// Extension configurations (ECDS) that a listener or route configuration references. Sorted
    /// and unique.
    pub extensions: Vec<Arc<str>>,
    /// Secrets (SDS) that a cluster or listener references. Sorted and unique.
    pub secrets: Vec<Arc<str>>,
    /// The filters of the edge policies that a slot holds, or that a route configuration configures.
    pub filters: SlotFilters,
    /// Whether a listener uses scoped routes (SRDS), in which case Envoy subscribes to all scopes.
    pub scoped: bool,
    /// The shorter listener that a scoped one was converted from, which routes the same way.
    pub unscoped: Option<Arc<Self>>,
    /// The RDS name for the inline routes of a listener, if other listeners have the same routes.
    pub shared_routes: Option<Arc<str>>,
}

impl XdsResource {
    /// Encodes a message. Use the `with_*` methods to add dependencies.
    pub fn new<M: XdsMessage>(name: impl Into<String>, message: &M) -> Self {
        Self::from_body(name, Bytes::from(message.encode_to_vec())).with_decoded_filters(M::TYPE)
    }

    /// Creates a resource from an encoded message. A slot or a gateway's route configuration also needs
    /// its [`filters`](Self::filters).
    pub fn from_body(name: impl Into<String>, body: Bytes) -> Self {
        let name = name.into();
        Self {
            key: Arc::from(name.as_str()),
            name,
            version: XdsResourceVersion::from_body(&body),
            body,
            clusters: Vec::new(),
            routes: Vec::new(),
            extensions: Vec::new(),
            secrets: Vec::new(),
            filters: SlotFilters::NONE,
            scoped: false,
            unscoped: None,
            shared_routes: None,
        }
    }

    /// Returns the name as a shared string, without copying.
    pub fn shared_name(&self) -> Arc<str> {
        self.key.clone()
    }

    /// Sets the filters of the edge policies.
    #[must_use]
    pub fn with_filters(mut self, filters: SlotFilters) -> Self {
        self.filters = filters;
        self
    }

    /// Sets the filters of the edge policies from the body, which has this type.
    #[must_use]
    pub fn with_decoded_filters(mut self, type_url: TypeUrl) -> Self {
        self.filters = SlotFilters::decode(type_url, &self.body);
        self
    }

    /// Sets the clusters that this resource depends on.
    #[must_use]
    pub fn with_clusters(mut self, names: impl IntoIterator<Item = Arc<str>>) -> Self {
        self.clusters = sorted(names);
        self
    }

    /// Sets the route configurations that this resource depends on.
    #[must_use]
    pub fn with_routes(mut self, names: impl IntoIterator<Item = Arc<str>>) -> Self {
        self.routes = sorted(names);
        self
    }

    /// Sets the extension configurations that this resource depends on.
    #[must_use]
    pub fn with_extensions(mut self, names: impl IntoIterator<Item = Arc<str>>) -> Self {
        self.extensions = sorted(names);
        self
    }

    /// Sets whether this listener uses scoped routes.
    #[must_use]
    pub fn with_scopes(mut self, scoped: bool) -> Self {
        self.scoped = scoped;
        self
    }

    /// Sets the secrets that this resource depends on.
    #[must_use]
    pub fn with_secrets(mut self, names: impl IntoIterator<Item = Arc<str>>) -> Self {
        self.secrets = sorted(names);
        self
    }

    /// Wraps the body in an `Any` for a discovery response.
    pub fn to_any(&self, type_url: TypeUrl) -> Any {
        Any {
            type_url: type_url.as_str().to_owned(),
            value: self.body.to_vec(),
        }
    }
}

impl fmt::Debug for XdsResource {
    /// Omits the body because it may contain a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("XdsResource")
            .field("name", &self.name)
            .field("version", &self.version)
            .field("bytes", &self.body.len())
            .field("clusters", &self.clusters)
            .field("routes", &self.routes)
            .field("extensions", &self.extensions)
            .field("secrets", &self.secrets)
            .field("scoped", &self.scoped)
            .finish_non_exhaustive()
    }
}

fn sorted(names: impl IntoIterator<Item = Arc<str>>) -> Vec<Arc<str>> {
    let mut names: Vec<_> = names.into_iter().collect();
    names.sort_unstable();
    names.dedup();
    names.shrink_to_fit();
    names
}

/// All xDS resources of one proxy, by type and name.
///
/// Two snapshots are equal if their names and versions are equal. Clones share structure, so
/// cloning, changing and comparing them takes time proportional to their differences.
#[derive(Clone, Default)]
pub struct XdsSnapshot {
    types: [OrdMap<Arc<str>, Arc<XdsResource>>; TypeUrl::ALL.len()],
}

impl XdsSnapshot {
    /// Creates an empty snapshot.
    pub fn new() -> Self {
        Self::default()
    }

    /// Inserts a resource. Returns the replaced resource of the same type and name, if any.
    pub fn insert(
        &mut self,
        type_url: TypeUrl,
        resource: impl Into<Arc<XdsResource>>,
    ) -> Option<Arc<XdsResource>> {
        let resource = resource.into();
        self.types[type_url.index()].insert(resource.shared_name(), resource)
    }

    /// Inserts a resource unless an equal one is already present, which then keeps its `Arc`.
    pub fn upsert(&mut self, type_url: TypeUrl, resource: impl Into<Arc<XdsResource>>) {
        let resource = resource.into();
        if self.get(type_url, &resource.name) != Some(&resource) {
            self.insert(type_url, resource);
        }
    }

    /// Returns a snapshot in which each resource is replaced by `transform`.
    pub fn map(
        &self,
        mut transform: impl FnMut(TypeUrl, &Arc<XdsResource>) -> Arc<XdsResource>,
    ) -> Self {
        let types = TypeUrl::ALL.map(|type_url| {
            let resources = self
                .of_type(type_url)
                .map(|resource| transform(type_url, resource));
            resources
                .map(|resource| (resource.shared_name(), resource))
                .collect()
        });
        Self { types }
    }

    /// Removes and returns a resource.
    pub fn remove(&mut self, type_url: TypeUrl, name: &str) -> Option<Arc<XdsResource>> {
        self.types[type_url.index()].remove(name)
    }

    /// Replaces all resources of one type with those of `other`.
    pub fn copy_type_from(&mut self, type_url: TypeUrl, other: &Self) {
        self.types[type_url.index()] = other.types[type_url.index()].clone();
    }

    /// Returns whether both snapshots share the same map for a type. `false` does not imply that
    /// the contents differ.
    pub fn shares_type(&self, type_url: TypeUrl, other: &Self) -> bool {
        let resources = &self.types[type_url.index()];
        let other = &other.types[type_url.index()];
        resources.ptr_eq(other) || resources.is_empty() && other.is_empty()
    }

    /// Returns the names of the resources of one type that were added, removed or changed since
    /// `before`.
    pub fn changed_since<'a>(
        &'a self,
        type_url: TypeUrl,
        before: &'a Self,
    ) -> impl Iterator<Item = &'a Arc<str>> {
        let changes = before.types[type_url.index()].diff(&self.types[type_url.index()]);
        changes.map(|change| match change {
            DiffItem::Add(name, _) | DiffItem::Remove(name, _) => name,
            DiffItem::Update { new: (name, _), .. } => name,
        })
    }

    /// Returns the resource with this type and name.
    pub fn get(&self, type_url: TypeUrl, name: &str) -> Option<&Arc<XdsResource>> {
        self.types[type_url.index()].get(name)
    }

    /// Returns the resources of one type, sorted by name.
    pub fn of_type(&self, type_url: TypeUrl) -> impl ExactSizeIterator<Item = &Arc<XdsResource>> {
        self.types[type_url.index()].values()
    }

    /// Returns all resources, sorted by type and name.
    pub fn iter(&self) -> impl Iterator<Item = (TypeUrl, &Arc<XdsResource>)> {
        TypeUrl::ALL.into_iter().flat_map(|type_url| {
            self.of_type(type_url)
                .map(move |resource| (type_url, resource))
        })
    }

    /// Returns the number of resources of all types.
    pub fn len(&self) -> usize {
        self.types.iter().map(|resources| resources.len()).sum()
    }

    /// Returns whether the snapshot has no resources.
    pub fn is_empty(&self) -> bool {
        self.types.iter().all(|resources| resources.is_empty())
    }
}

impl PartialEq for XdsSnapshot {
    fn eq(&self, other: &Self) -> bool {
        TypeUrl::ALL.into_iter().all(|type_url| {
            self.changed_since(type_url, other).all(|name| {
                let [resource, other] = [self, other].map(|snapshot| snapshot.get(type_url, name));
                resource.map(|resource| &resource.version) == other.map(|other| &other.version)
            })
        })
    }
}

impl Eq for XdsSnapshot {}

impl fmt::Debug for XdsSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// The rendered configuration of one proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rendered {
    /// The resources to send to Envoy.
    pub resources: XdsSnapshot,
    /// Configuration that is not served, and why. Sorted.
    pub errors: Vec<Diagnostic>,
    /// Warnings about configuration that is served, such as a backend without endpoints. Sorted.
    pub notes: Vec<Diagnostic>,
    /// Whether each patch for proxies of many shapes matches this one. Sorted.
    pub patch_matches: Vec<Diagnostic>,
}

impl Rendered {
    /// Combines a proxy's resources with what was reported while they were rendered.
    pub fn new(resources: XdsSnapshot, report: Diagnostics) -> Self {
        let (errors, notes) = report.finish();
        let (patch_matches, notes) = notes.into_iter().partition(|note| {
            matches!(
                note.category,
                Category::PatchMatched | Category::PatchUnmatched
            )
        });
        Self {
            resources,
            errors,
            notes,
            patch_matches,
        }
    }
}

#[cfg(test)]
mod tests;
