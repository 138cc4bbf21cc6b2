//! The kinds that the controller watches, and the identity of their objects.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use kube::core::{ApiResource, GroupVersionKind};
use torii_resource::gateway_api::{self as api, GROUP};
use torii_resource::{Descriptor, JsonKind as _, ResourceKey};

/// A watched kind. Only earlier kinds can cause an object to be forwarded, so writing in reverse
/// order stores every object after those that it depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum WatchedKind {
    /// A resource that a zone has from the global control plane. It is no object of this cluster,
    /// but it can reference them. Its key has its kind in place of a namespace.
    GlobalResource,
    GatewayClass,
    Gateway,
    ListenerSet,
    HttpRoute,
    GrpcRoute,
    TlsRoute,
    TcpRoute,
    UdpRoute,
    Service,
    EndpointSlice,
    BackendTlsPolicy,
    Namespace,
    ReferenceGrant,
    Secret,
    ConfigMap,
}

impl WatchedKind {
    /// The kinds of the group `gateway.networking.k8s.io`.
    pub(super) const API: [Self; 10] = [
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

    /// Returns the kinds that have resources in the control plane.
    pub(super) fn stored() -> impl Iterator<Item = Self> {
        let core = [
            Self::Service,
            Self::Namespace,
            Self::Secret,
            Self::ConfigMap,
        ];
        Self::API.into_iter().chain(core)
    }

    /// Returns the kinds of those resources, each after the kinds that it depends on. Otherwise a
    /// route could precede its Services and fail, or a Service could precede its BackendTLSPolicy
    /// and get plaintext, for a moment.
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
            Self::GlobalResource | Self::Gateway => &api::Gateway::DESCRIPTOR,
            Self::ListenerSet => &api::ListenerSet::DESCRIPTOR,
            Self::HttpRoute => &api::HTTPRoute::DESCRIPTOR,
            Self::GrpcRoute => &api::GRPCRoute::DESCRIPTOR,
            Self::TlsRoute => &api::TLSRoute::DESCRIPTOR,
            Self::TcpRoute => &api::TCPRoute::DESCRIPTOR,
            Self::UdpRoute => &api::UDPRoute::DESCRIPTOR,
            Self::Service | Self::EndpointSlice => &api::BackendService::DESCRIPTOR,
            Self::BackendTlsPolicy => &api::BackendTLSPolicy::DESCRIPTOR,
            Self::Namespace => &api::KubernetesNamespace::DESCRIPTOR,
            Self::ReferenceGrant => &api::ReferenceGrant::DESCRIPTOR,
            Self::Secret => &api::TLSSecret::DESCRIPTOR,
            Self::ConfigMap => &api::CABundle::DESCRIPTOR,
        }
    }

    /// Returns the `type` of its resources, which is also the `kind` of one of [`Self::API`].
    pub(super) fn resource_type(self) -> &'static str {
        self.descriptor().name
    }

    /// Returns the Kubernetes resource of one of [`Self::API`].
    pub(super) fn api_resource(self, version: &str) -> ApiResource {
        let kind = GroupVersionKind::gvk(GROUP, version, self.resource_type());
        ApiResource::from_gvk_with_plural(&kind, self.descriptor().plural)
    }

    pub(super) fn is_route(self) -> bool {
        (Self::HttpRoute..=Self::UdpRoute).contains(&self)
    }

    pub(super) fn has_status(self) -> bool {
        Self::API.contains(&self) && self != Self::ReferenceGrant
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
        let parts = resource.rsplit_once('.').filter(|_| is_namespaced);
        let (name, namespace) = parts.unwrap_or((resource, ""));
        self.key(namespace, name)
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
