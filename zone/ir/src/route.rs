//! HTTP route tables, virtual hosts and routes.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use serde::{Serialize, Serializer};

use torii_resource::Stamp;
use torii_resource::hostname::specificity;
use torii_resource::http_match::{self, HttpMatch, MatchRank};
use torii_resource::targetref::TargetRefPolicy;

use crate::name::UNRESOLVED_CLUSTER;
use crate::{
    AllowedClients, HeaderEdits, Percentage, ResourceRef, Retry, Source, TrafficPolicy, is_default,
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
    /// Edits of every response, which those of a route override.
    #[serde(skip_serializing_if = "is_default")]
    pub response: HeaderEdits,
    /// The retries that most routes have. Each route still has its own final value; this only lets
    /// the renderer write the common one once.
    #[serde(skip)]
    pub common_retry: Option<Retry>,
    /// In order of [precedence](Route::precedence). The first match wins.
    pub routes: Vec<Arc<Route>>,
    /// The response to every request. Set if and only if there are no routes.
    #[serde(skip_serializing_if = "is_default")]
    pub fallback: Option<Fallback>,
}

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
/// `KIND/MESH/NAME/rule/N/match/N`, which is the route's name in Envoy.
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
        let (rule, r#match) = (self.rule, self.r#match);
        write!(f, "{kind}/{mesh}/{name}/rule/{rule}/match/{match}")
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
    /// Unique within a virtual host.
    pub id: RouteId,
    /// The match in the route resource.
    pub source: Source,
    /// Decides between routes whose matches are equally specific.
    #[serde(skip)]
    pub tie_break: TieBreak,
    /// The conditions on the request.
    #[serde(rename = "match")]
    pub matcher: HttpMatch,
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
        /// The route.
        policy: Arc<TargetRefPolicy>,
        /// Index in the route's `to`.
        item: usize,
    },
}

impl TieBreak {
    /// Returns the order of two routes, and the rule that decides it.
    fn compare(&self, other: &Self) -> (Ordering, &'static str) {
        match (self, other) {
            (Self::Age(own), Self::Age(other)) => (own.cmp(other), "the older route comes first"),
            (Self::Age(_), Self::Policy { .. }) => (Ordering::Less, ""),
            (Self::Policy { .. }, Self::Age(_)) => (Ordering::Greater, ""),
            (
                Self::Policy {
                    hostname,
                    policy,
                    item,
                },
                Self::Policy {
                    hostname: other_hostname,
                    policy: other_policy,
                    item: other_item,
                },
            ) => {
                if hostname != other_hostname {
                    let order = specificity(hostname).cmp(&specificity(other_hostname));
                    (order, "the more specific hostname comes first")
                } else if policy.key != other_policy.key {
                    let reason = "the route with the more specific targetRef comes first, and then the first by name";
                    (other_policy.cmp_precedence(policy), reason)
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
    /// Orders the routes of a virtual host: by the specificity of the match, then by the
    /// [`TieBreak`], then by ID (gateway-xds §3.4). Two different routes never compare equal.
    pub fn precedence(&self, other: &Self) -> Ordering {
        let by_match = self.matcher.rank().cmp(&other.matcher.rank());
        by_match
            .then_with(|| self.tie_break.compare(&other.tie_break).0)
            .then_with(|| self.id.cmp(&other.id))
    }

    /// Explains why this route has lower precedence than `earlier`.
    pub fn explain_order(&self, earlier: &Self) -> &'static str {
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
}

/// Returns the routes whose requests are all matched by an earlier route, each with a message for
/// the user. `routes` must be in order of precedence.
pub fn shadowed_routes<'a>(domain: &str, routes: &'a [Arc<Route>]) -> Vec<(&'a Route, String)> {
    let ranks: Vec<MatchRank<'_>> = routes.iter().map(|route| route.matcher.rank()).collect();
    let shadowed = http_match::find_shadowed(&ranks, |index| &routes[index].matcher);
    let messages = shadowed.into_iter().map(|(later, earlier)| {
        let (later, earlier) = (&*routes[later], &*routes[earlier]);
        let reason = format!(
            "can never match on host {domain}: shadowed by {} of {}, which has higher precedence ({})",
            earlier.source.field,
            earlier.source.resource.name,
            later.explain_order(earlier)
        );
        (later, reason)
    });
    messages.collect()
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
}

/// The header edits and the action of a route.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Rule {
    /// Edits of the request.
    #[serde(skip_serializing_if = "is_default")]
    pub request: HeaderEdits,
    /// Edits of the response.
    #[serde(skip_serializing_if = "is_default")]
    pub response: HeaderEdits,
    /// What happens to the request.
    pub action: Action,
}

/// What happens to a request that matches a route.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    /// Sends the request to a backend.
    Forward(Forward),
    /// Responds with a redirect.
    Redirect(Redirect),
}

/// Splits requests between backends by weight.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Forward {
    /// Sorted by cluster name, each cluster once. Never empty, and the sum of the weights is from 1
    /// to `u32::MAX`.
    pub backends: Vec<Backend>,
    /// Receivers of copies of the requests.
    #[serde(skip_serializing_if = "is_default")]
    pub mirrors: Vec<Mirror>,
    /// `None` keeps the Host header.
    #[serde(skip_serializing_if = "is_default")]
    pub host: Option<HostRewrite>,
    /// Timeouts, retries, rate limit and faults.
    pub traffic: Arc<TrafficPolicy>,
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
}

/// The status and location of a redirect. The path is that of the request after the route's
/// rewrite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Redirect {
    /// The response status.
    pub status: RedirectStatus,
    /// `None` keeps the scheme of the request. That can differ from the listener's scheme if a load
    /// balancer terminates TLS.
    #[serde(skip_serializing_if = "is_default")]
    pub scheme: Option<String>,
    /// `None` keeps the host of the request.
    #[serde(skip_serializing_if = "is_default")]
    pub host: Option<String>,
    /// The port of the location.
    pub port: RedirectPort,
}

/// The redirect statuses that Envoy can send. The discriminant is the status code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RedirectStatus {
    /// 301.
    MovedPermanently = 301,
    /// 302.
    Found = 302,
    /// 303.
    SeeOther = 303,
    /// 307.
    TemporaryRedirect = 307,
    /// 308.
    PermanentRedirect = 308,
}

impl RedirectStatus {
    /// Returns the status with this code, if Envoy can redirect with it.
    pub fn from_code(code: u32) -> Option<Self> {
        let all = [
            Self::MovedPermanently,
            Self::Found,
            Self::SeeOther,
            Self::TemporaryRedirect,
            Self::PermanentRedirect,
        ];
        all.into_iter().find(|status| *status as u32 == code)
    }
}

/// The port of a redirect's location.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RedirectPort {
    /// The port in the request's host, if any. The listener's port is not used because external
    /// ports are often mapped to different ones.
    FromRequest,
    /// The default port of the scheme, which is omitted from the URL.
    SchemeDefault,
    /// This port, from 1 to 65535.
    Number(u32),
}
