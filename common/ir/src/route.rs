//! HTTP route tables, virtual hosts and routes.

mod host;

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Serialize, Serializer};

use torii_core::gateway_api::original_name;
use torii_core::hostname::specificity;
use torii_core::http_match::{HttpMatch, ValueMatch};
use torii_core::{PolicyRank, Stamp};

use crate::edge::{Challenges, DirectResponse, Guards, Protection};
use crate::name::UNRESOLVED_CLUSTER;
use crate::{
    AllowedClients, HeaderEdits, HttpPolicies, Percentage, Redirect, ResourceRef, Retry,
    RouteOrder, Source, TrafficPolicy, is_default, route_order,
};

/// The virtual hosts of an HTTP filter chain.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RouteTable {
    /// Literal value of the [`TAGS`](crate::header::TAGS) header, which backends in the mesh
    /// receive and others do not.
    pub tags_header: Arc<str>,
    /// In descending order of domain, so `*` is last.
    pub hosts: Vec<Arc<VirtualHost>>,
    /// If set, the hosts without a wildcard are here instead of in `hosts`, and Envoy gets a route
    /// configuration for each.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "values")]
    pub exact_hosts: Option<ExactHosts>,
}

/// Virtual hosts by domain. Versions share structure, so comparing them takes time proportional to
/// their differences.
pub type ExactHosts = OrdMap<Arc<str>, Arc<VirtualHost>>;

fn values<S: Serializer>(hosts: &Option<ExactHosts>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(hosts.iter().flat_map(OrdMap::values))
}

impl RouteTable {
    /// Returns the exact hosts and the others.
    pub fn all_hosts(&self) -> impl Iterator<Item = &Arc<VirtualHost>> {
        let exact = self.exact_hosts.iter().flat_map(OrdMap::values);
        exact.chain(&self.hosts)
    }
}

/// The routes of one domain.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct VirtualHost {
    /// The listener that the host belongs to.
    pub source: Source,
    /// A lowercase hostname, `*.DOMAIN`, or `*` for any.
    pub domain: String,
    /// Whether requests must arrive over TLS.
    #[serde(skip_serializing_if = "is_default")]
    pub require_tls: bool,
    /// `None` if any client that can connect may send requests.
    #[serde(skip_serializing_if = "is_default")]
    pub allowed_clients: Option<AllowedClients>,
    /// Faults that apply in order to every request, even if no route matches it.
    #[serde(skip_serializing_if = "is_default")]
    pub faults: Vec<crate::FaultInjection>,
    /// The edge policies of the listener. They also apply to requests that match no route.
    #[serde(skip_serializing_if = "is_default")]
    pub policies: Arc<HttpPolicies>,
    /// The ACME challenges that are answered before any route, and without any policy.
    #[serde(skip_serializing_if = "is_default")]
    pub challenges: Challenges,
    /// The health endpoint, which is answered in the same way.
    #[serde(skip_serializing_if = "is_default")]
    pub health: Option<Arc<crate::HealthEndpoint>>,
    /// What is refused or removed because backends could misread it.
    #[serde(skip_serializing_if = "is_default")]
    pub guards: Guards,
    /// Edits of every request, which those of a route override.
    #[serde(skip_serializing_if = "is_default")]
    pub request: HeaderEdits,
    /// Edits of every response, which those of a route override.
    #[serde(skip_serializing_if = "is_default")]
    pub response: HeaderEdits,
    /// The retries that most routes have. Each route still has its own final value; this only lets
    /// the renderer write the common one once.
    #[serde(skip)]
    pub common_retry: Option<Arc<Retry>>,
    /// In order of [precedence](Route::precedence), except that a match for only gRPC calls can come
    /// earlier, and so can a part of a protected match. The first match wins.
    pub routes: Vec<Arc<Route>>,
    /// The response to every request. Set only if there are no routes.
    #[serde(skip_serializing_if = "is_default")]
    pub fallback: Option<Fallback>,
}

// With `Eq`, two `Arc`s of one value are compared by address. Otherwise each comparison of two versions of
// a table would read all unchanged routes. Their only floats are percentages, which are never NaN.
impl Eq for VirtualHost {}
impl Eq for Route {}

/// The response of a virtual host that has no routes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Fallback {
    /// 404, with a page that says that no route is attached.
    NotFound,
    /// 421, because another filter chain serves the domain. The client then opens a new connection
    /// (RFC 9110 §15.5.20).
    Misdirected,
}

/// Identifies a route across changes, proxies and zones. It is displayed as
/// `KIND/MESH/NAME/rule/N/match/N`, which is the route's name in Envoy. The mesh is omitted for a
/// kind that has none.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RouteId {
    /// The route resource.
    pub resource: ResourceRef,
    /// Index of the rule in the resource. The rules of a MeshHTTPRoute are counted across its items.
    pub rule: usize,
    /// Index of the match in the rule.
    pub r#match: usize,
}

impl fmt::Display for RouteId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ResourceRef { kind, mesh, name } = &self.resource;
        let name = original_name(kind, name);
        let rule = self.rule;
        let r#match = self.r#match;
        let slash = if mesh.is_empty() { "" } else { "/" };
        write!(f, "{kind}/{mesh}{slash}{name}/rule/{rule}/match/{match}")
    }
}

impl Serialize for RouteId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// One match and the handling of the requests that it matches.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Route {
    /// Within a virtual host, only the parts of one match share it.
    pub id: RouteId,
    /// The match in the route resource.
    pub source: Source,
    /// Decides between routes whose matches are equally specific.
    #[serde(skip)]
    pub tie_break: TieBreak,
    /// The conditions on the request.
    #[serde(rename = "match")]
    pub matcher: HttpMatch,
    /// Whether a path prefix is compared and replaced as text, regardless of segments. It may then
    /// end in a slash. Only the routes of sidecars have such prefixes.
    #[serde(rename = "textPrefix", skip_serializing_if = "is_default")]
    pub text_prefix: bool,
    /// Applies to the forwarded request or to the redirect's location.
    #[serde(skip_serializing_if = "is_default")]
    pub rewrite: Option<PathRewrite>,
    /// Shared by all matches of a rule.
    #[serde(flatten)]
    pub rule: Arc<Rule>,
}

/// The order that a route's API gives to equally specific matches. All routes of a virtual host have
/// the same variant.
#[derive(Clone, Debug, PartialEq)]
pub enum TieBreak {
    /// When a MeshGatewayRoute was created. The older one wins.
    Age(Stamp),
    /// For a MeshHTTPRoute, the more specific hostname wins, then the stronger policy, then the later
    /// item (targetref §3.5).
    Policy {
        /// The hostname in the route, or `*`.
        hostname: Arc<str>,
        /// The precedence of the route.
        rank: PolicyRank,
        /// Index in the route's `to`.
        item: usize,
    },
    /// The Gateway API, which also has its own order of matches.
    GatewayApi(RouteOrder),
    /// The routes of a sidecar's outbound, which are never compared. Their list has the order.
    Listed,
}

impl TieBreak {
    /// Returns the order of two routes, and the rule that decides it.
    fn compare(&self, other: &Self) -> (Ordering, &'static str) {
        match (self, other) {
            (Self::Age(age), Self::Age(other)) => (age.cmp(other), "the older route comes first"),
            (Self::GatewayApi(_) | Self::Listed, _) | (_, Self::GatewayApi(_) | Self::Listed) => {
                (Ordering::Equal, "")
            }
            (Self::Age(_), Self::Policy { .. }) => (Ordering::Less, ""),
            (Self::Policy { .. }, Self::Age(_)) => (Ordering::Greater, ""),
            (
                Self::Policy {
                    hostname,
                    rank,
                    item,
                },
                Self::Policy {
                    hostname: other_hostname,
                    rank: other_rank,
                    item: other_item,
                },
            ) => {
                if hostname != other_hostname {
                    let order = specificity(hostname).cmp(&specificity(other_hostname));
                    (order, "the more specific hostname comes first")
                } else if rank != other_rank {
                    let reason = "the route with the more specific targetRef comes first, and then the first by name";
                    (other_rank.cmp(rank), reason)
                } else {
                    (
                        other_item.cmp(item),
                        "the later item of a route comes first",
                    )
                }
            }
        }
    }
}

impl Route {
    /// Returns the timeouts, retries, rate limit and faults of a route that forwards requests.
    pub fn traffic(&self) -> Option<&TrafficPolicy> {
        match &self.rule.action {
            Action::Forward(forward) => Some(&forward.traffic),
            Action::Redirect(_) | Action::Respond(_) | Action::Fail(_) => None,
        }
    }

    /// Orders the routes of a virtual host: by the specificity of the match, then by the
    /// [`TieBreak`], then by ID (gateway-xds §3.4). Two different routes never compare equal.
    pub fn precedence(&self, other: &Self) -> Ordering {
        if let Some((order, _)) = self.gateway_api_order(other) {
            return order;
        }
        let by_match = self.matcher.rank().cmp(&other.matcher.rank());
        by_match
            .then_with(|| self.tie_break.compare(&other.tie_break).0)
            .then_with(|| self.id.cmp(&other.id))
    }

    /// Returns whether this is a match of a GRPCRoute.
    pub fn is_grpc(&self) -> bool {
        matches!(&self.tie_break, TieBreak::GatewayApi(order) if order.grpc.is_some())
    }

    /// Explains why this route has lower precedence than `earlier`.
    pub fn explain_order(&self, earlier: &Self) -> &'static str {
        let selects_calls = earlier.matcher.headers.iter().any(|header| {
            matches!(&header.value, ValueMatch::Regex(pattern) if pattern == RouteOrder::GRPC_CONTENT_TYPE)
        });
        if selects_calls && earlier.is_grpc() && !self.is_grpc() {
            return "a GRPCRoute comes first for gRPC calls";
        }
        if let Some((_, reason)) = self.gateway_api_order(earlier) {
            return reason;
        }
        let (order, tie_break) = self.tie_break.compare(&earlier.tie_break);
        if let Some(reason) = self.matcher.rank().explain_order(&earlier.matcher.rank()) {
            reason
        } else if order.is_ne() {
            tie_break
        } else if self.id.resource != earlier.id.resource {
            "equal matches are ordered by route name"
        } else {
            "equal matches in one route keep their document order"
        }
    }

    fn gateway_api_order(&self, other: &Self) -> Option<(Ordering, &'static str)> {
        match (&self.tie_break, &other.tie_break) {
            (TieBreak::GatewayApi(self_order), TieBreak::GatewayApi(order)) => {
                Some(route_order::compare([(self, self_order), (other, order)]))
            }
            _ => None,
        }
    }
}

/// A rewrite of the request path. The query string is kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum PathRewrite {
    /// Replaces the whole path.
    Full(String),
    /// For a prefix match, replaces the matched prefix and has no trailing slash. For other
    /// matches, replaces the whole path unless it is empty.
    Prefix(String),
    /// Replaces each match of an RE2 expression. `\1` in the substitution is the first group.
    Regex {
        /// The expression.
        pattern: String,
        /// The replacement.
        substitution: String,
    },
}

/// The header edits, the security settings and the action of a route.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Rule {
    /// Edits of the request.
    #[serde(skip_serializing_if = "is_default")]
    pub request: HeaderEdits,
    /// Edits of the response.
    #[serde(skip_serializing_if = "is_default")]
    pub response: HeaderEdits,
    /// All edge policies that apply, including those of the virtual host.
    #[serde(flatten)]
    pub policies: Arc<HttpPolicies>,
    /// `None` if no policy that checks clients reaches the rule.
    #[serde(skip)]
    pub protection: Option<Arc<Protection>>,
    /// What happens to the request.
    pub action: Action,
}

impl Rule {
    /// Returns whether it gives a direct response with a status from 400 to 499, or is
    /// [closed](Protection::is_closed).
    pub fn denies(&self) -> bool {
        matches!(&self.action, Action::Respond(response) if (400..500).contains(&response.status))
            || self
                .protection
                .as_ref()
                .is_some_and(|known| known.is_closed)
    }
}

/// What happens to a request that matches a route.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    /// Sends the request to a backend.
    Forward(Forward),
    /// Responds with a redirect.
    Redirect(Redirect),
    /// Responds with a fixed status and body.
    Respond(Arc<DirectResponse>),
    /// Responds with an error, so that the request does not fall through to a broader route.
    Fail(FailedRule),
}

impl Action {
    /// Returns the clusters of the backends and mirrors.
    pub fn clusters(&self) -> impl Iterator<Item = &Arc<str>> {
        let forward = match self {
            Self::Forward(forward) => Some(forward),
            Self::Redirect(_) | Self::Respond(_) | Self::Fail(_) => None,
        };
        let targets = forward.into_iter().flat_map(|forward| {
            let backends = forward.backends.iter().map(|backend| &backend.target);
            backends.chain(forward.mirrors.iter().map(|mirror| &mirror.target))
        });
        targets.filter_map(Target::valid_cluster)
    }
}

/// A rule that is invalid or has no backend.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FailedRule {
    /// 500, or 503 for a GRPCRoute, which gRPC clients see as UNAVAILABLE.
    pub status: u16,
    /// The cause, for operators. Clients do not receive it.
    pub reason: String,
}

/// Splits requests between backends by weight.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Forward {
    /// Sorted by cluster name, each cluster once unless its edits differ. Never empty, and the sum
    /// of the weights is from 1 to `u32::MAX`.
    pub backends: Vec<Backend>,
    /// Receivers of copies of the requests.
    #[serde(skip_serializing_if = "is_default")]
    pub mirrors: Vec<Mirror>,
    /// `None` keeps the Host header.
    #[serde(skip_serializing_if = "is_default")]
    pub host: Option<HostRewrite>,
    /// Timeouts, retries, rate limit and faults.
    pub traffic: Arc<TrafficPolicy>,
    /// Whether the share of an invalid backend fails with 503 instead of 500, which gRPC clients see
    /// as UNAVAILABLE.
    #[serde(skip_serializing_if = "is_default")]
    pub grpc: bool,
}

impl Forward {
    /// Returns whether a request for a cluster that Envoy lacks gets 500 instead of 503. Envoy has one
    /// status for the whole route, and also lacks a valid cluster until its first DNS lookup ends.
    pub fn answers_500_without_cluster(&self) -> bool {
        !self.grpc
            && self
                .backends
                .iter()
                .any(|backend| backend.target == Target::Invalid)
    }
}

/// A destination and its share of the traffic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Backend {
    /// The first backend of the rule that has this target.
    pub source: Source,
    /// Where the traffic goes.
    pub target: Target,
    /// Relative to the weights of the other backends.
    pub weight: u32,
    /// Set only on an HTTP backend whose rule has no header edits of its own.
    #[serde(skip_serializing_if = "is_default")]
    pub edits: Option<Arc<BackendEdits>>,
}

/// The changes to the requests and responses of one backend.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct BackendEdits {
    /// Edits of the request.
    #[serde(skip_serializing_if = "is_default")]
    pub request: HeaderEdits,
    /// Edits of the response.
    #[serde(skip_serializing_if = "is_default")]
    pub response: HeaderEdits,
}

/// The destination of a backend or mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Target {
    /// A cluster whose traffic stays in the mesh for the next hop.
    Mesh(Arc<str>),
    /// A cluster outside the mesh.
    External(Arc<str>),
    /// A reference that cannot be resolved. Its requests fail with 500.
    Invalid,
}

impl Target {
    /// Returns the name of the cluster. No cluster has the name of an invalid target.
    pub fn cluster(&self) -> &str {
        self.valid_cluster().map_or(UNRESOLVED_CLUSTER, |name| name)
    }

    /// Returns the name of the cluster, or `None` for an invalid target.
    pub fn valid_cluster(&self) -> Option<&Arc<str>> {
        match self {
            Self::Mesh(name) | Self::External(name) => Some(name),
            Self::Invalid => None,
        }
    }

    /// Returns whether the traffic leaves the mesh.
    pub fn is_external(&self) -> bool {
        matches!(self, Self::External(_))
    }
}

/// Sends copies of requests to another destination and ignores its responses.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Mirror {
    /// The mirror's backend in the route resource.
    pub source: Source,
    /// Where the copies go.
    pub target: Target,
    /// Share of the requests that are copied.
    pub percentage: Percentage,
}

/// A rewrite of the Host header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HostRewrite {
    /// Sets this value.
    Literal(String),
    /// Sets the hostname of the selected endpoint, if it has one.
    Backend,
    /// Sets the request path, with every match of an RE2 expression replaced.
    FromPath {
        /// The expression.
        pattern: String,
        /// May refer to capture groups as `\1`.
        substitution: String,
    },
}
