//! Kubernetes Gateway API: the kinds of its standard channel, the Kubernetes objects that they refer
//! to, and their status (decision 024).
//!
//! A resource is named `NAME.NAMESPACE`, belongs to no mesh, and holds the object's `spec` as
//! written. Its labels carry the rest of the object's metadata ([`SourceMeta`]).
//!
//! Enumerations are strings, because a newer API server may accept values that this version does
//! not know. The resolver reports those as `UnsupportedValue`.
//!
//! The types have Gateway API's names. Write them as `gateway_api::Gateway` where they could be
//! ambiguous.

pub mod acceptance;
mod admission;
pub mod budget;
mod crd;
mod gateway;
mod http_route;
pub mod matches;
mod meta;
mod policy;
mod reference;
mod route_regexes;
pub mod status;
mod stream_route;
mod supporting;
mod unknown_fields;

use crate::kind::{Access, Descriptor, Scope, SyncFlags};
use crate::tags::{SERVICE, Tags};

pub(crate) use admission::admit;
pub use gateway::{
    AllowedListeners, AllowedRoutes, BackendTls, FrontendTls, FrontendTlsConfig,
    FrontendValidation, Gateway, GatewayAddress, GatewayClass, GatewayTls, Infrastructure,
    Listener, ListenerSet, ListenerTls, NamespaceSelection, PortTls, RouteGroupKind,
};
pub use http_route::{
    CorsFilter, Filter, Fraction, GRPCRoute, GrpcMatch, GrpcMethodMatch, GrpcRule, HTTPRoute,
    Header, HeaderFilter, HttpBackendRef, HttpRouteMatch, HttpRule, MirrorFilter, NamedMatch,
    PathMatch, PathModifier, RedirectFilter, RewriteFilter, RouteRetry, RouteTimeouts,
};
pub use meta::{NamespacedName, SourceMeta, label};
pub use policy::{
    BackendTLSPolicy, BackendValidation, GrantFrom, GrantTo, PolicyTarget, ReferenceGrant,
    SubjectAltName,
};
pub use reference::{
    BackendRef, HOST_KIND, HostAddress, HostBackend, InvalidHost, MeshBackend, ObjectRef,
    ParentRef, host_references, parent_refs, parse_host,
};
pub use stream_route::{StreamRule, TCPRoute, TLSRoute, UDPRoute};
pub use supporting::{
    BackendEndpoint, BackendPort, BackendService, CABundle, ConfigMapData, EndpointConditions,
    EndpointHints, KubernetesNamespace, OpaqueSecret, TLSSecret,
};
pub use torii_core::gateway_api::{
    EDGE_KINDS, KINDS, SUPPORTING_KINDS, copy_name, is_kind, is_object_kind, original_name,
};
pub use unknown_fields::UnknownFields;

/// The API group of the kinds.
pub const GROUP: &str = "gateway.networking.k8s.io";
/// The API group of [`EDGE_KINDS`] and [`HOST_KIND`].
pub const EDGE_GROUP: &str = "torii.io";
/// The TCP port on which the pods of a Gateway answer probes. It is reserved in every zone, so that a
/// Gateway has the same listeners in all of them.
pub const PROBE_PORT: u32 = 9902;
/// The only version of [`EDGE_KINDS`].
pub const EDGE_VERSION: &str = "v1alpha1";
/// The API group of backends in the mesh: `MeshService` and `ExternalService`.
pub const MESH_GROUP: &str = "kuma.io";
/// The `controllerName` of Torii's GatewayClasses.
pub const CONTROLLER: &str = "torii.io/gateway-controller";
/// The class of Gateways that are served in their own zone.
pub const LOCAL_CLASS: &str = "torii";
/// The class of Gateways that are written at the global control plane and served in its zones.
pub const GLOBAL_CLASS: &str = "torii-global";
/// The gateway tag with which a Dataplane names its Gateway, as `NAMESPACE/NAME`.
pub const GATEWAY_TAG: &str = "torii.io/gateway";
/// Marks a gateway proxy whose Service has `externalTrafficPolicy: Cluster`, and which so sees the address of a
/// node in place of the client's. It only limits the proxy, so a token need not list it.
pub const MASQUERADE_TAG: &str = "torii.io/masqueraded-clients";

/// Returns the API group of one of [`KINDS`] or [`EDGE_KINDS`].
pub fn group_of(kind: &str) -> &'static str {
    if EDGE_KINDS.contains(&kind) {
        EDGE_GROUP
    } else {
        GROUP
    }
}

/// Returns the `kuma.io/service` of a Gateway's proxies, which is their identity in the mesh.
///
/// Kubernetes names have no underscores, so no other Gateway, Service or MeshGatewayInstance has
/// the same one.
pub fn service_name(gateway: &NamespacedName) -> String {
    format!("{}_{}_gateway", gateway.name, gateway.namespace)
}

/// Returns the URI in the certificates of a Gateway's proxies in `zone`, by which a failover port
/// knows its clients. No tag or service name yields a URI with this scheme. With an empty `zone`, it is
/// the prefix that all zones share.
pub fn zone_identity(gateway: &NamespacedName, zone: &str) -> String {
    format!("torii://gateway/{gateway}/{zone}")
}

/// Turns a value of [`GATEWAY_TAG`] that is `NAME.NAMESPACE` into `NAMESPACE/NAME`. `kuma-dp` refuses a slash in a tag.
pub fn normalize_gateway_tag(value: &mut String) {
    if !value.contains('/')
        && let Some((name, namespace)) = value.rsplit_once('.')
    {
        *value = NamespacedName::new(namespace, name).to_string();
    }
}

/// Returns the Gateway that a proxy with these tags may serve. The service tag is the one that the
/// proxy's token is checked for, so it decides who gets the Gateway's private keys.
pub fn claimed_gateway(tags: &Tags) -> Option<NamespacedName> {
    let name = NamespacedName::parse(tags.get(GATEWAY_TAG)?)?;
    (*tags.get(SERVICE)? == service_name(&name)).then_some(name)
}

/// Describes a namespaced kind that users write on either control plane.
pub(crate) const fn descriptor(
    name: &'static str,
    plural: &'static str,
    short_names: &'static [&'static str],
) -> Descriptor {
    Descriptor {
        name,
        plural,
        aliases: &[],
        short_names,
        scope: Scope::Global,
        sync: SyncFlags::GLOBAL_TO_ZONE_AND_LOCAL,
        access: Access::Open,
        message: "",
        hashed: false,
        namespaced: true,
    }
}
