//! The unit that goes to Envoy: one named resource, encoded once, with a content hash as its version.
//!
//! Knows nothing of gateways or policies, and nothing of sessions.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::config::endpoint::v3::ClusterLoadAssignment;
use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::config::route::v3::{RouteConfiguration, ScopedRouteConfiguration};
use torii_proto::envoy::extensions::transport_sockets::tls::v3::Secret;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::service::runtime::v3::Runtime;
use torii_proto::torii::status::v1::Severity;
use torii_resource::ResourceKey;

/// The types of resource that Torii serves over xDS.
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
}

impl TypeUrl {
    /// Every type, in the order of `Ord`.
    pub const ALL: [Self; 8] = [
        Self::Cluster,
        Self::Endpoint,
        Self::Listener,
        Self::Route,
        Self::Secret,
        Self::Runtime,
        Self::ScopedRoute,
        Self::ExtensionConfig,
    ];

    /// The type URL as on the wire.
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
        }
    }

    /// The type of this URL; none when Torii does not serve it.
    pub fn parse(url: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.as_str() == url)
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

/// A message that is a whole xDS resource of one type.
pub trait XdsMessage: Message {
    /// Type of the resource.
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

/// Content hash of a part's body: 16 lower-case hexadecimal digits (xxh3, 64 bits). Cheap to clone.
///
/// It tells contents of one name apart; it is not a defence against an adversary.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct XdsResourceVersion(Arc<str>);

impl XdsResourceVersion {
    /// The version of these bytes.
    pub fn of(body: &[u8]) -> Self {
        Self(Arc::from(format!("{:016x}", xxh3_64(body))))
    }

    /// The digits.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The digits, for whoever keeps them: nothing is copied.
    pub fn shared(&self) -> Arc<str> {
        self.0.clone()
    }
}

impl fmt::Display for XdsResourceVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A named Envoy resource, and the names of the other resources that it uses.
#[derive(Clone, PartialEq, Eq)]
pub struct XdsResource {
    /// Resource name within its type.
    pub name: String,
    /// The same, for [`XdsResource::shared_name`].
    pub(crate) key: Arc<str>,
    /// Hash of `body`.
    pub version: XdsResourceVersion,
    /// The encoded message, without the `Any` around it.
    pub body: Bytes,
    /// Clusters that a route, listener or extension sends to, mirrors included; sorted, each once.
    pub clusters: Vec<Arc<str>>,
    /// Route configurations (RDS) that a listener or scope asks for; sorted, each once.
    pub routes: Vec<Arc<str>>,
    /// Extension configurations (ECDS) that a listener or route configuration asks for; sorted, each once.
    pub extensions: Vec<Arc<str>>,
    /// Secrets (SDS) that a cluster or listener asks for; sorted, each once.
    pub secrets: Vec<Arc<str>>,
    /// Whether a listener finds its route configurations by scopes (SRDS): Envoy asks for all scopes that there are.
    pub scoped: bool,
}

impl XdsResource {
    /// Encodes a message; it uses nothing else until `with_…` says so.
    pub fn new<M: XdsMessage>(name: impl Into<String>, message: &M) -> Self {
        Self::from_body(name, Bytes::from(message.encode_to_vec()))
    }

    /// A part from bytes that are encoded already.
    pub fn from_body(name: impl Into<String>, body: Bytes) -> Self {
        let name = name.into();
        Self {
            key: Arc::from(name.as_str()),
            name,
            version: XdsResourceVersion::of(&body),
            body,
            clusters: Vec::new(),
            routes: Vec::new(),
            extensions: Vec::new(),
            secrets: Vec::new(),
            scoped: false,
        }
    }

    /// The name, for whoever keeps it: nothing is copied, and all who have the part share it.
    pub fn shared_name(&self) -> Arc<str> {
        self.key.clone()
    }

    /// The same part with these clusters as dependencies.
    #[must_use]
    pub fn with_clusters(mut self, names: impl IntoIterator<Item = Arc<str>>) -> Self {
        self.clusters = sorted(names);
        self
    }

    /// The same part with these route configurations as dependencies.
    #[must_use]
    pub fn with_routes(mut self, names: impl IntoIterator<Item = Arc<str>>) -> Self {
        self.routes = sorted(names);
        self
    }

    /// The same part with these extension configurations as dependencies.
    #[must_use]
    pub fn with_extensions(mut self, names: impl IntoIterator<Item = Arc<str>>) -> Self {
        self.extensions = sorted(names);
        self
    }

    /// The same part; whether it finds its route configurations by scopes.
    #[must_use]
    pub fn with_scopes(mut self, scoped: bool) -> Self {
        self.scoped = scoped;
        self
    }

    /// The same part with these secrets as dependencies.
    #[must_use]
    pub fn with_secrets(mut self, names: impl IntoIterator<Item = Arc<str>>) -> Self {
        self.secrets = sorted(names);
        self
    }

    /// The body as Envoy's `Any`, to be put into a discovery response.
    pub fn to_any(&self, of: TypeUrl) -> Any {
        Any {
            type_url: of.as_str().to_owned(),
            value: self.body.to_vec(),
        }
    }
}

impl fmt::Debug for XdsResource {
    /// Without the body: it may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Part")
            .field("name", &self.name)
            .field("version", &self.version)
            .field("bytes", &self.body.len())
            .field("clusters", &self.clusters)
            .field("routes", &self.routes)
            .field("extensions", &self.extensions)
            .field("secrets", &self.secrets)
            .field("scoped", &self.scoped)
            .finish()
    }
}

fn sorted(names: impl IntoIterator<Item = Arc<str>>) -> Vec<Arc<str>> {
    let mut names: Vec<_> = names.into_iter().collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// All parts of one proxy by type and name. Equal when names and versions are. Cheap to clone: a clone shares the
/// types in which it is not changed.
#[derive(Clone, Default)]
pub struct XdsSnapshot {
    types: [Arc<BTreeMap<Arc<str>, Arc<XdsResource>>>; TypeUrl::ALL.len()],
}

impl XdsSnapshot {
    /// None.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a part; one of the same type and name is replaced and returned.
    pub fn insert(
        &mut self,
        of: TypeUrl,
        part: impl Into<Arc<XdsResource>>,
    ) -> Option<Arc<XdsResource>> {
        let part = part.into();
        Arc::make_mut(&mut self.types[of.index()]).insert(part.shared_name(), part)
    }

    /// The same names, each with the part that is given for its own. Built at once, for a map that grows is half empty.
    pub(crate) fn map(
        &self,
        mut other: impl FnMut(TypeUrl, &Arc<XdsResource>) -> Arc<XdsResource>,
    ) -> Self {
        let types = TypeUrl::ALL.map(|of| {
            let parts = self.of_type(of).map(|part| other(of, part));
            Arc::new(parts.map(|part| (part.shared_name(), part)).collect())
        });
        Self { types }
    }

    /// Takes a part out.
    pub fn remove(&mut self, of: TypeUrl, name: &str) -> Option<Arc<XdsResource>> {
        Arc::make_mut(&mut self.types[of.index()]).remove(name)
    }

    /// Has of one type what the other has.
    pub(crate) fn take_type(&mut self, of: TypeUrl, other: &Self) {
        self.types[of.index()] = other.types[of.index()].clone();
    }

    /// Whether both have the very same parts of a type; false when that cannot be told without looking at them.
    pub(crate) fn shares(&self, of: TypeUrl, other: &Self) -> bool {
        Arc::ptr_eq(&self.types[of.index()], &other.types[of.index()])
    }

    /// Part of this type and name.
    pub fn get(&self, of: TypeUrl, name: &str) -> Option<&Arc<XdsResource>> {
        self.types[of.index()].get(name)
    }

    /// The parts of one type, in order of name.
    pub fn of_type(&self, of: TypeUrl) -> impl ExactSizeIterator<Item = &Arc<XdsResource>> {
        self.types[of.index()].values()
    }

    /// All parts, in order of type and name.
    pub fn iter(&self) -> impl Iterator<Item = (TypeUrl, &Arc<XdsResource>)> {
        TypeUrl::ALL
            .into_iter()
            .flat_map(|of| self.of_type(of).map(move |part| (of, part)))
    }

    /// Number of parts of all types.
    pub fn len(&self) -> usize {
        self.types.iter().map(|parts| parts.len()).sum()
    }

    /// True when there is no part at all.
    pub fn is_empty(&self) -> bool {
        self.types.iter().all(|parts| parts.is_empty())
    }
}

impl PartialEq for XdsSnapshot {
    fn eq(&self, other: &Self) -> bool {
        self.types.iter().zip(&other.types).all(|(mine, theirs)| {
            Arc::ptr_eq(mine, theirs)
                || mine.len() == theirs.len()
                    && mine
                        .iter()
                        .zip(&**theirs)
                        .all(|((name, part), (other_name, other_part))| {
                            name == other_name
                                && (Arc::ptr_eq(part, other_part)
                                    || part.version == other_part.version)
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

/// A fault in what a proxy reads: the rest is served.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("{part}: {resource}: {field}: {reason}")]
pub struct XdsResourceError {
    /// Listener or route configuration that is affected.
    pub part: String,
    /// Resource that is at fault.
    pub resource: ResourceKey,
    /// Path of the field in it, e.g. `conf.listeners[0].protocol`.
    pub field: String,
    /// Reason, and what to do.
    pub reason: String,
    /// Severity for those who send requests.
    pub severity: Severity,
}

/// Everything generated for one proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rendered {
    /// Parts that Envoy gets.
    pub parts: XdsSnapshot,
    /// Errors: what is left out, and why; sorted.
    pub errors: Vec<XdsResourceError>,
    /// Notes: what is served and may surprise, e.g. a backend that nobody serves; sorted.
    pub notes: Vec<XdsResourceError>,
}

#[cfg(test)]
mod tests;
