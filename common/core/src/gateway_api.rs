//! The names of Gateway API's kinds, and of the copies that zones keep of global objects.

/// No Kubernetes name has an underscore, so a name with this suffix is never that of a zone's own
/// object.
const COPY_SUFFIX: &str = "_global";

/// The kinds of the API group.
pub const KINDS: [&str; 10] = [
    "BackendTLSPolicy",
    "GRPCRoute",
    "Gateway",
    "GatewayClass",
    "HTTPRoute",
    "ListenerSet",
    "ReferenceGrant",
    "TCPRoute",
    "TLSRoute",
    "UDPRoute",
];

/// The kinds of the group `torii.io` that extend Gateway API: the edge policies (decision 041).
pub const EDGE_KINDS: [&str; 13] = [
    "ACMECertificate",
    "AuthenticationPolicy",
    "AuthorizationPolicy",
    "BackendTrafficPolicy",
    "BodyLimitPolicy",
    "CORSPolicy",
    "ClientTrafficPolicy",
    "CompressionPolicy",
    "ErrorPagePolicy",
    "GlobalTrafficPolicy",
    "HTTPRouteFilter",
    "RateLimitPolicy",
    "SessionPersistencePolicy",
];

/// The kinds that hold what Torii reads from the core Kubernetes objects and the outside services
/// that [`KINDS`] and [`EDGE_KINDS`] refer to.
pub const SUPPORTING_KINDS: [&str; 9] = [
    "ACMEStatus",
    "BackendService",
    "CABundle",
    "ConfigMapData",
    "IssuerMetadata",
    "KubernetesNamespace",
    "OpaqueSecret",
    "RetainedMatches",
    "TLSSecret",
];

/// Returns whether a kind is one of [`KINDS`] or [`EDGE_KINDS`], which are stored as written.
pub fn is_object_kind(kind: &str) -> bool {
    KINDS.contains(&kind) || EDGE_KINDS.contains(&kind)
}

/// Returns whether a kind is one of [`KINDS`], [`EDGE_KINDS`] or [`SUPPORTING_KINDS`].
pub fn is_kind(kind: &str) -> bool {
    is_object_kind(kind) || SUPPORTING_KINDS.contains(&kind)
}

/// Returns the name under which zones store an object of the global control plane.
pub fn copy_name(name: &str) -> String {
    format!("{name}{COPY_SUFFIX}")
}

/// Returns the name that a stored resource of any kind was written with, which is the one to show to
/// users. Reverses [`copy_name`].
pub fn original_name<'a>(kind: &str, stored: &'a str) -> &'a str {
    match stored.strip_suffix(COPY_SUFFIX) {
        Some(original) if is_kind(kind) => original,
        _ => stored,
    }
}
