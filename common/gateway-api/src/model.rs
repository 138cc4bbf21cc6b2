//! The resolver's output: a Gateway with everything that it serves.
//!
//! All references are resolved and permitted, and all values are ones that Envoy accepts. Maps are
//! persistent and unchanged entries keep their `Arc`, so a consumer can `diff` two versions.

mod backends;
mod listeners;

use std::sync::Arc;
use std::time::Duration;

use imbl::OrdMap;

use torii_ir::tls::{CaBundle, ServerCertificate};
use torii_ir::{self as ir, HeaderEdits, PathRewrite, ResourceRef, Source};
use torii_resource::ResourceKey;
use torii_resource::gateway_api::acceptance::intersection;
pub use torii_resource::gateway_api::matches::ResolvedMatch;
use torii_resource::gateway_api::{CorsFilter, NamespacedName, SourceMeta};

use crate::edge::AttachedPolicy;
use crate::failover::ResolvedFailover;

pub use backends::{BackendUse, ResolvedBackendTls, ResolvedHost, ResolvedService, ServicePortUse};
pub use listeners::{ListenerChange, ListenerId, ResolvedListeners};

/// An accepted Gateway, with the listeners of its ListenerSets.
#[derive(Clone, Debug, PartialEq)]
pub struct ResolvedGateway {
    /// The Gateway.
    pub meta: SourceMeta,
    /// The mesh of its proxies.
    pub mesh: Arc<str>,
    /// The budget of each other namespace.
    pub budget: torii_resource::gateway_api::budget::GatewayCost,
    /// The listeners that can be served.
    pub listeners: ResolvedListeners,
    /// The certificate to present to backends that a BackendTLSPolicy applies to.
    pub client_certificate: Option<Arc<ResolvedCertificate>>,
    /// Whether its class allows ExternalName Services, and the hosts of tenants.
    pub allows_external_name: bool,
    /// Every Service port that the attached routes use.
    pub services: OrdMap<ServicePortUse, Arc<ResolvedService>>,
    /// The Service ports that it offers to other zones only for another version: a rollout's, or an earlier one.
    pub staged_offers: OrdMap<ServicePortUse, Arc<ResolvedService>>,
    /// Every mesh service that the attached routes use, with the number of references.
    pub mesh_services: OrdMap<(Arc<str>, BackendUse), usize>,
    /// The ACME challenges that its HTTP listeners answer, by hostname.
    pub challenges: OrdMap<Arc<str>, ir::edge::Challenge>,
    /// Set if it is a global Gateway whose GlobalTrafficPolicy has `failover`.
    pub failover: Option<Arc<ResolvedFailover>>,
}

impl ResolvedGateway {
    /// Returns the entries of `services`, and then of `staged_offers`, for the same port as `used`. In each,
    /// those for HTTP come first.
    pub fn uses_of<'a>(
        &'a self,
        used: &'a ServicePortUse,
    ) -> impl Iterator<Item = (&'a ServicePortUse, &'a Arc<ResolvedService>)> {
        [&self.services, &self.staged_offers]
            .into_iter()
            .flat_map(move |services| {
                let first = ServicePortUse::new(used.service.clone(), used.port, BackendUse::Http);
                services.range(first..).take_while(move |(other, _)| {
                    other.service == used.service && other.port == used.port
                })
            })
    }
}

/// A listener and its routes.
#[derive(Clone, Debug, PartialEq)]
pub struct ResolvedListener {
    /// The listener in its Gateway or ListenerSet, such as `spec.listeners[0]`.
    pub source: Source,
    /// Unique within its Gateway or ListenerSet.
    pub name: Arc<str>,
    /// From 1 to 65535. A UDP listener can have the same port as a listener of another protocol.
    pub port: u32,
    /// On one TCP port, either all listeners are `Http`, or all are `Https` and `Tls*`, or there is
    /// one `Tcp` listener.
    pub protocol: ListenerProtocol,
    /// A lowercase hostname, `*.DOMAIN`, or `*` for any. Unique on the port.
    pub hostname: Arc<str>,
    /// Not empty if the listener terminates TLS. No two have the same key type and hosts.
    pub certificates: Vec<Arc<ResolvedCertificate>>,
    /// The patterns of the route hostnames that get a certificate of their own.
    pub ordered_hostnames: Vec<String>,
    /// The requirements for client certificates. Only for `Https`.
    pub client_validation: Option<ClientValidation>,
    /// The listener's `tls.options`, if it has unknown ones. They are only reported.
    pub tls_options: Option<Source>,
    /// The edge policies of the listener, its Gateway and its ListenerSet, in no order.
    pub policies: Arc<[AttachedPolicy]>,
    /// The accepted routes. Of several TCPRoutes or UDPRoutes, or TLSRoutes with the same hostname,
    /// the first by [`SourceMeta::precedence`] gets the traffic.
    pub routes: OrdMap<ResourceRef, Arc<ResolvedRoute>>,
}

impl ResolvedListener {
    /// Returns whether the Gateway itself has the listener, rather than one of its ListenerSets.
    pub fn is_of_gateway(&self) -> bool {
        self.source.resource.kind == "Gateway"
    }
}

/// The protocol of a listener, with its TLS mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ListenerProtocol {
    /// HTTP/1.1 and HTTP/2 in plaintext.
    Http,
    /// HTTP/1.1 and HTTP/2 over TLS.
    Https,
    /// TLS that is passed through to the backend.
    TlsPassthrough,
    /// TLS that is terminated. The backend gets the decrypted bytes.
    TlsTerminate,
    /// An HTTPS or TLS listener that cannot be served, on a port where others are. It has no routes,
    /// and keeps its hostname from reaching a less specific listener.
    TlsClosed,
    /// Opaque bytes.
    Tcp,
    /// Datagrams.
    Udp,
}

impl ListenerProtocol {
    /// Returns whether the server name (SNI) selects the listener.
    pub const fn is_tls(self) -> bool {
        !matches!(self, Self::Http | Self::Tcp | Self::Udp)
    }
}

/// A certificate from a Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedCertificate {
    /// The TLSSecret.
    pub source: Source,
    /// The name of the Secret, which stays the same when its certificate is renewed.
    pub secret: NamespacedName,
    /// The current certificate, or the last valid one while the Secret is invalid.
    pub certificate: ServerCertificate,
    /// The only server name that it is served for, if it was ordered for the hostname of a route.
    pub server_name: Option<Arc<str>>,
}

/// The validation of client certificates on a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientValidation {
    /// The field of the Gateway.
    pub source: Source,
    /// The trusted CA certificates.
    pub ca: Arc<CaBundle>,
    /// Whether clients without a valid certificate are accepted too.
    pub allows_insecure: bool,
    /// Set unless they are. Other ports may lack it if `perPort` lists them.
    pub check: Option<Arc<torii_ir::edge::AccessCheck>>,
}

/// The kind of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RouteKind {
    /// HTTPRoute.
    Http,
    /// GRPCRoute.
    Grpc,
    /// TLSRoute.
    Tls,
    /// TCPRoute.
    Tcp,
    /// UDPRoute.
    Udp,
}

impl RouteKind {
    /// All kinds.
    pub const ALL: [Self; 5] = [Self::Http, Self::Grpc, Self::Tls, Self::Tcp, Self::Udp];

    /// Returns the kind of a resource, or `None` if it is not a route.
    pub fn of(key: &ResourceKey) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|kind| kind.name() == key.kind.as_str())
    }

    /// Returns the name of the kind, such as `HTTPRoute`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Http => "HTTPRoute",
            Self::Grpc => "GRPCRoute",
            Self::Tls => "TLSRoute",
            Self::Tcp => "TCPRoute",
            Self::Udp => "UDPRoute",
        }
    }
}

/// A route of any kind. It is the same for all listeners that it attaches to, except that the
/// [`BackendUse`] of a TLSRoute depends on the listener's mode.
#[derive(Clone, Debug, PartialEq)]
pub struct ResolvedRoute {
    /// The route's resource.
    pub resource: ResourceRef,
    /// The route's name.
    pub name: NamespacedName,
    /// Its creation time in Unix seconds.
    pub created: i64,
    /// Its kind.
    pub kind: RouteKind,
    /// Lowercase hostnames or `*.DOMAIN`, without duplicates. `["*"]` if the route has none.
    pub hostnames: Vec<Arc<str>>,
    /// One for each rule of the spec, in order. A TLSRoute, TCPRoute or UDPRoute has exactly one,
    /// with only backends.
    pub rules: Vec<ResolvedRule>,
}

impl ResolvedRoute {
    /// Returns the key that breaks ties between routes. The smallest wins.
    pub fn precedence(&self) -> (i64, String, &ResourceRef) {
        (self.created, self.name.to_string(), &self.resource)
    }

    /// Returns the hostnames that the route serves on a listener with this hostname. Each comes
    /// with the route's own hostname, whose specificity decides between routes.
    pub fn hostnames_on<'a>(
        &'a self,
        listener: &'a Arc<str>,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a Arc<str>)> {
        let hostnames = self.hostnames.iter();
        hostnames.filter_map(move |hostname| Some((intersection(listener, hostname)?, hostname)))
    }
}

/// A rule of a route. The large fields that few rules have are boxed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ResolvedRule {
    /// The name by which a policy selects the rule.
    pub name: Option<Box<str>>,
    /// The valid matches. One that cannot be evaluated, such as an invalid regular expression, is
    /// missing. In a protected rule it is replaced with a wider one, and the rule is invalid.
    pub matches: Vec<ResolvedMatch>,
    /// If true, only the name, the matches and the policies are set, and requests that match fail with 500.
    pub is_invalid: bool,
    /// Whether it is invalid, and a filter or policy may have refused some of its requests.
    pub is_closed: bool,
    /// Edits of the request. Values are literal.
    pub request: HeaderEdits,
    /// Edits of the response.
    pub response: HeaderEdits,
    /// Applies to the forwarded request or to the redirect's location. `Prefix` has no trailing
    /// slash, so `/` is the empty string, and then all matches are prefix matches.
    pub path: Option<PathRewrite>,
    /// Replaces the Host header of the forwarded request.
    pub host: Option<String>,
    /// If set, the rule has no backends.
    pub redirect: Option<Box<ResolvedRedirect>>,
    /// The CORS filter. Its values are valid in headers.
    pub cors: Option<Box<CorsFilter>>,
    /// Only those with a valid backend and a share above zero.
    pub mirrors: Vec<ResolvedMirror>,
    /// In document order, without those of weight 0. Two can have the same target. If there are
    /// none and there is no redirect, requests fail with 500 and connections are closed.
    pub backends: Vec<ResolvedBackend>,
    /// Whether the rule lists backends, and all of them have weight 0.
    pub has_only_zero_weights: bool,
    /// `timeouts.request`. Zero disables it.
    pub request_timeout: Option<Duration>,
    /// `timeouts.backendRequest`. Zero disables it.
    pub backend_timeout: Option<Duration>,
    /// `retry`.
    pub retry: Option<Box<ResolvedRetry>>,
    /// The edge policies of the rule and its route, and its `ExternalAuth` filters in document order.
    pub policies: Box<[AttachedPolicy]>,
}

/// A redirect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedRedirect {
    /// The response status.
    pub status: ir::RedirectStatus,
    /// `http` or `https`. `None` keeps that of the request.
    pub scheme: Option<String>,
    /// `None` keeps that of the request.
    pub host: Option<String>,
    /// `None` selects the port of `scheme` if that is set, and otherwise the listener's.
    pub port: Option<u32>,
}

/// A receiver of copies of requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedMirror {
    /// Index in the rule's `filters`.
    pub index: usize,
    /// Never `Invalid`.
    pub target: BackendTarget,
    /// From 1 to 1,000,000.
    pub per_million: u32,
}

/// A backend and its share of a rule's traffic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedBackend {
    /// Index in the rule's `backendRefs`.
    pub index: usize,
    /// Where the traffic goes.
    pub target: BackendTarget,
    /// From 1 to 1,000,000 for each reference that it stands for.
    pub weight: u32,
    /// Edits of the requests to this backend, after those of the rule.
    pub request: HeaderEdits,
    /// Edits of its responses.
    pub response: HeaderEdits,
}

/// When a failed request is sent again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedRetry {
    /// Statuses from 400 to 599 to retry, besides connection errors.
    pub codes: Vec<u32>,
    /// Maximum number of retries.
    pub attempts: u32,
    /// Minimum time between attempts. Never zero.
    pub backoff: Option<Duration>,
}

/// The destination of a backend or mirror.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackendTarget {
    /// A key of [`ResolvedGateway::services`].
    Service(ServicePortUse),
    /// A key of [`ResolvedGateway::mesh_services`]: a `kuma.io/service` in the Gateway's mesh, which
    /// can also be that of an ExternalService.
    Mesh(Arc<str>, BackendUse),
    /// A reference that is invalid or not permitted, or a Service whose BackendTLSPolicy is invalid.
    /// Its share of requests fails with 500, of connections is closed, and of datagrams is dropped.
    Invalid,
}
