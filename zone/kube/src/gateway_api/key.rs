//! The kinds that the controller watches, and the identity of their objects.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, LazyLock};

use kube::core::{ApiResource, GroupVersionKind};
use torii_resource::gateway_api::{self as api, EDGE_KINDS, EDGE_VERSION};
use torii_resource::{Descriptor, JsonKind as _, ResourceKey, edge, registry};

/// The descriptors of [`EDGE_KINDS`].
static EDGE: LazyLock<Vec<&'static Descriptor>> = LazyLock::new(|| {
    let kinds = EDGE_KINDS.into_iter().filter_map(registry::by_name);
    kinds.map(|kind| &kind.descriptor).collect()
});

/// A watched kind. Only earlier kinds can cause an object to be forwarded, so writing in reverse
/// order stores every object after those that it depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum WatchedKind {
    /// A resource that a zone has from the global control plane. It is no object of this cluster,
    /// but it can reference them. Its key has its kind in place of a namespace.
    GlobalResource,
    /// All documents of the global control plane's rollouts, as a zone has them.
    GlobalCandidates,
    GatewayClass,
    Gateway,
    ListenerSet,
    HttpRoute,
    GrpcRoute,
    TlsRoute,
    TcpRoute,
    UdpRoute,
    /// An edge policy or ACMECertificate, by its index in [`EDGE_KINDS`].
    Edge(u8),
    Service,
    EndpointSlice,
    BackendTlsPolicy,
    Namespace,
    ReferenceGrant,
    Secret,
    ConfigMap,
    /// A Secret of type `Opaque`.
    OpaqueSecret,
    /// A ConfigMap whose entries a policy reads. It is cached as a [`Self::ConfigMap`].
    ConfigMapData,
}

impl WatchedKind {
    /// The kinds of the group `gateway.networking.k8s.io`.
    const API: [Self; 10] = [
        Self::GatewayClass,
        Self::Gateway,
        Self::ListenerSet,
        Self::HttpRoute,
        Self::GrpcRoute,
        Self::TlsRoute,
        Self::TcpRoute,
        Self::UdpRoute,
        Self::BackendTlsPolicy,
        Self::ReferenceGrant,
    ];

    /// Returns the kinds that have a CRD: those of Gateway API, and the edge kinds.
    pub(super) fn custom() -> impl Iterator<Item = Self> {
        let edge = (0..).take(EDGE.len()).map(Self::Edge);
        Self::API.into_iter().chain(edge)
    }

    /// Returns the kinds that have resources in the control plane.
    pub(super) fn stored() -> impl Iterator<Item = Self> {
        let core = [
            Self::Service,
            Self::Namespace,
            Self::Secret,
            Self::ConfigMap,
            Self::OpaqueSecret,
            Self::ConfigMapData,
        ];
        Self::custom().chain(core)
    }

    /// Returns the kinds of those resources, each after the kinds that it depends on. Otherwise a
    /// route could precede its Services and fail, or its policies and be open, or a Service could
    /// precede its BackendTLSPolicy and get plaintext, for a moment.
    pub(super) fn write_order() -> Vec<&'static Descriptor> {
        let kinds: BTreeSet<_> = Self::stored().collect();
        kinds.into_iter().rev().map(Self::descriptor).collect()
    }

    /// Returns the kind whose resources have this type.
    pub(super) fn from_resource_type(name: &str) -> Option<Self> {
        Self::stored().find(|kind| kind.resource_type() == name)
    }

    /// Returns the kind that objects are stored as. Slices are part of their Service.
    pub(super) fn descriptor(self) -> &'static Descriptor {
        match self {
            Self::GatewayClass => &api::GatewayClass::DESCRIPTOR,
            Self::GlobalResource | Self::GlobalCandidates | Self::Gateway => {
                &api::Gateway::DESCRIPTOR
            }
            Self::ListenerSet => &api::ListenerSet::DESCRIPTOR,
            Self::HttpRoute => &api::HTTPRoute::DESCRIPTOR,
            Self::GrpcRoute => &api::GRPCRoute::DESCRIPTOR,
            Self::TlsRoute => &api::TLSRoute::DESCRIPTOR,
            Self::TcpRoute => &api::TCPRoute::DESCRIPTOR,
            Self::UdpRoute => &api::UDPRoute::DESCRIPTOR,
            Self::Edge(index) => EDGE[usize::from(index)],
            Self::Service | Self::EndpointSlice => &api::BackendService::DESCRIPTOR,
            Self::BackendTlsPolicy => &api::BackendTLSPolicy::DESCRIPTOR,
            Self::Namespace => &api::KubernetesNamespace::DESCRIPTOR,
            Self::ReferenceGrant => &api::ReferenceGrant::DESCRIPTOR,
            Self::Secret => &api::TLSSecret::DESCRIPTOR,
            Self::ConfigMap => &api::CABundle::DESCRIPTOR,
            Self::OpaqueSecret => &api::OpaqueSecret::DESCRIPTOR,
            Self::ConfigMapData => &api::ConfigMapData::DESCRIPTOR,
        }
    }

    /// Returns the `type` of its resources, which is also the `kind` of one of [`Self::custom`].
    pub(super) fn resource_type(self) -> &'static str {
        self.descriptor().name
    }

    /// Returns the Kubernetes resource of one of [`Self::custom`].
    pub(super) fn api_resource(self, version: &str) -> ApiResource {
        let name = self.resource_type();
        let kind = GroupVersionKind::gvk(api::group_of(name), version, name);
        ApiResource::from_gvk_with_plural(&kind, self.descriptor().plural)
    }

    /// Returns the name of the CRD of one of [`Self::custom`].
    pub(super) fn crd_name(self) -> String {
        let Descriptor { name, plural, .. } = self.descriptor();
        format!("{plural}.{}", api::group_of(name))
    }

    /// Returns the version in which every supported kind that has a status is served.
    pub(super) fn version(self) -> &'static str {
        if self.is_edge() { EDGE_VERSION } else { "v1" }
    }

    pub(super) fn is_edge(self) -> bool {
        matches!(self, Self::Edge(_))
    }

    /// Returns whether the kind is that of a policy without which its targets would be open.
    pub(super) fn is_restriction(self) -> bool {
        edge::is_restriction(self.resource_type())
    }

    /// Returns whether an edge policy can target the kind.
    pub(super) fn is_target(self) -> bool {
        (Self::Gateway..=Self::TcpRoute).contains(&self)
    }

    pub(super) fn is_route(self) -> bool {
        (Self::HttpRoute..=Self::UdpRoute).contains(&self)
    }

    pub(super) fn has_status(self) -> bool {
        self.is_edge() || Self::API.contains(&self) && self != Self::ReferenceGrant
    }

    /// Returns the key of an object of this kind. `namespace` is empty if it is cluster-scoped.
    pub(super) fn key(self, namespace: &str, name: &str) -> WatchedKey {
        WatchedKey {
            kind: self,
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    /// Returns the key of the object that a resource with this name is made from.
    pub(super) fn key_of_resource(self, resource: &str) -> WatchedKey {
        let is_namespaced = !matches!(self, Self::GatewayClass | Self::Namespace);
        match resource.rsplit_once('.') {
            Some((name, namespace)) if is_namespaced => self.key(namespace, name),
            _ => self.key("", resource),
        }
    }
}

/// Kind, namespace and name of an object, which need not exist.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct WatchedKey {
    pub(super) kind: WatchedKind,
    pub(super) namespace: Arc<str>,
    pub(super) name: Arc<str>,
}

impl WatchedKey {
    /// Returns the key that sorts before all others.
    pub(super) fn first() -> Self {
        WatchedKind::GlobalResource.key("", "")
    }

    /// Returns the key of the object that a resource is made from, or `None` for other kinds.
    pub(super) fn from_resource(resource: &ResourceKey) -> Option<Self> {
        let kind = WatchedKind::from_resource_type(resource.kind.as_str())?;
        Some(kind.key_of_resource(&resource.name))
    }

    /// Returns the key of the object's resource, or `None` if its kind has none.
    pub(super) fn resource(&self) -> Option<ResourceKey> {
        let is_stored = WatchedKind::stored().any(|kind| kind == self.kind);
        is_stored.then(|| ResourceKey::new(self.kind.resource_type(), "", &self.resource_name()))
    }

    /// Returns the name of the object's resource.
    pub(super) fn resource_name(&self) -> String {
        api::NamespacedName::new(&self.namespace, &self.name).resource_name()
    }
}

impl fmt::Display for WatchedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = api::NamespacedName::new(&self.namespace, &self.name);
        write!(f, "{} {name}", self.kind.resource_type())
    }
}
