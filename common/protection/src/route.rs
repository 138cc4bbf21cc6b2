//! The matches of all route APIs, in one form.

mod backends;
mod gateway_api;
mod kuma;

use std::cmp::{Ordering, Reverse};
use std::sync::Arc;

use torii_core::PolicyRank;
use torii_resource::edge::{MatchKind, Requests};
use torii_resource::gateway_api::SourceMeta;
use torii_resource::gateway_api::acceptance::intersection;
use torii_resource::hostname::{covers, normalize, specificity};
use torii_resource::http_match::{HttpMatch, PathMatch};
use torii_resource::tags::Tags;
use torii_resource::{Resource, ResourceKey, Stamp};

use crate::index::ProtectionIndex;
use crate::listener::Listener;
use crate::policy::Restriction;
use backends::Backends;

/// The kinds of routes that a restriction can target.
pub const ROUTE_KINDS: [&str; 6] = [
    "GRPCRoute",
    "HTTPRoute",
    "MeshGatewayRoute",
    "MeshHTTPRoute",
    "TCPRoute",
    "TLSRoute",
];

pub(crate) const KUMA_ROUTE_KINDS: [&str; 2] = ["MeshGatewayRoute", "MeshHTTPRoute"];

/// The conditions that everything meets.
pub(crate) const ANY: HttpMatch = HttpMatch {
    path: PathMatch::Prefix(String::new()),
    method: None,
    headers: Vec::new(),
    query: Vec::new(),
};

#[derive(Debug)]
pub(crate) struct Route {
    pub(crate) resource: Arc<Resource>,
    pub(crate) rules: Vec<Arc<Rule>>,
    pub(crate) matches: Vec<Arc<RouteMatch>>,
}

#[derive(Debug, PartialEq)]
pub(crate) struct Rule {
    pub(crate) route: ResourceKey,
    pub(crate) namespace: Option<Arc<str>>,
    pub(crate) is_global: bool,
    pub(crate) name: Option<String>,
    /// The policies that its filters name.
    pub(crate) filters: Vec<ResourceKey>,
    /// Its `ExternalAuth` filters.
    pub(crate) external_auth: Vec<Restriction>,
    /// A redirect, an invalid rule or one without backends gives access to nothing.
    pub(crate) answers_itself: bool,
    /// Not known for Kuma's kinds.
    pub(crate) backends: Backends,
    /// Of two equally specific matches, that of the smaller wins, and then the earlier in its route.
    pub(crate) tie_break: TieBreak,
    /// For a MeshHTTPRoute: rules with the same list are merged, and so are their policies.
    pub(crate) merged_by: Vec<HttpMatch>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TieBreak {
    GatewayApi(i64, String),
    MeshGatewayRoute(Stamp, String),
    MeshHttpRoute(Reverse<(PolicyRank, usize)>),
}

/// One match of a rule, for one hostname on one listener.
#[derive(Debug, PartialEq)]
pub(crate) struct RouteMatch {
    pub(crate) requests: Requests,
    pub(crate) rule: Arc<Rule>,
    pub(crate) rule_index: usize,
    pub(crate) listener: Arc<Listener>,
    /// The tags that a proxy must have to serve it. Empty if all proxies of the gateway do.
    pub(crate) proxy_tags: Tags,
}

impl RouteMatch {
    /// Returns whether it gets its part of `requests` even while their own match exists, whatever their ages.
    pub(crate) fn is_more_specific_than(&self, requests: &Requests) -> bool {
        // A MeshGatewayRoute without hostnames serves only the hosts that no other route names.
        let takes_host = requests.kind == MatchKind::MeshGatewayRoute
            && requests.hostname == "*"
            && self.requests.hostname != "*";
        takes_host
            || compare_specificity(&self.requests, requests).is_lt()
            || !covers(&self.listener.hostname, &requests.hostname)
    }

    pub(crate) fn precedes(&self, other: &Self) -> bool {
        let hostnames = || match self.requests.kind {
            MatchKind::MeshHttpRoute => specificity(&self.requests.route_hostname)
                .cmp(&specificity(&other.requests.route_hostname)),
            _ => Ordering::Equal,
        };
        let order = compare_specificity(&self.requests, &other.requests)
            .then_with(hostnames)
            .then_with(|| self.rule.tie_break.cmp(&other.rule.tie_break))
            // An HTTPRoute and a GRPCRoute can have the same name and age.
            .then_with(|| {
                self.rule
                    .route
                    .kind
                    .as_str()
                    .cmp(other.rule.route.kind.as_str())
            })
            .then(self.rule_index.cmp(&other.rule_index));
        order.is_lt()
    }
}

/// Orders the matches of one port as `torii_ir::Route::precedence` does before it breaks ties.
pub(crate) fn compare_specificity(left: &Requests, right: &Requests) -> Ordering {
    fn gateway_api_rank(requests: &Requests) -> impl Ord {
        let matcher = &requests.matcher;
        let path = match (requests.kind, &matcher.path) {
            (MatchKind::GrpcRoute(service, method), _) => (0, service, method),
            (_, PathMatch::Exact(path)) => (2, path.len(), 0),
            (_, PathMatch::Regex(pattern)) => (1, pattern.len(), 0),
            (_, PathMatch::Prefix(path)) => (0, path.len(), 0),
        };
        let conditions = (
            path,
            matcher.method.is_some(),
            matcher.headers.len(),
            matcher.query.len(),
        );
        (specificity(&requests.route_hostname), Reverse(conditions))
    }

    if left.port.gateway.mesh.is_empty() {
        gateway_api_rank(left).cmp(&gateway_api_rank(right))
    } else {
        left.matcher.rank().cmp(&right.matcher.rank())
    }
}

/// Where the rules of a route apply.
struct Attachment<'a> {
    /// Each with [`RouteMatch::proxy_tags`].
    listeners: &'a [(&'a Arc<Listener>, Tags)],
    /// As the route lists them.
    hostnames: &'a [String],
}

impl Route {
    fn new(resource: &Arc<Resource>) -> Self {
        Self {
            resource: Arc::clone(resource),
            rules: Vec::new(),
            matches: Vec::new(),
        }
    }

    /// Reads and attaches one of Kuma's routes. One that cannot be decoded has no rules.
    pub(crate) fn of_kuma(resource: &Arc<Resource>, index: &ProtectionIndex) -> Self {
        let mut route = Self::new(resource);
        let meta = index.meta(resource);
        if resource.key.kind.as_str() == "MeshGatewayRoute" {
            route.read_mesh_gateway_route(&meta, index);
        } else {
            route.read_mesh_http_route(&meta, index);
        }
        route
    }

    fn add_rule(
        &mut self,
        rule: Rule,
        matchers: &[(MatchKind, HttpMatch)],
        attachment: &Attachment<'_>,
    ) {
        let rule = Arc::new(rule);
        let mut hostnames: Vec<_> = attachment
            .hostnames
            .iter()
            .filter_map(|name| normalize(name))
            .collect();
        if attachment.hostnames.is_empty() {
            hostnames.push("*".to_owned());
        }
        for (listener, proxy_tags) in attachment.listeners {
            let mut names = hostnames.as_slice();
            // Such a listener has one virtual host for all its routes (gateway-xds §1.7).
            if rule.route.kind.as_str() == "MeshGatewayRoute"
                && listener.hostname != "*"
                && names
                    .iter()
                    .any(|name| intersection(name, &listener.hostname).is_some())
            {
                names = std::slice::from_ref(&listener.hostname);
            }
            for route_hostname in names {
                let Some(hostname) = intersection(route_hostname, &listener.hostname) else {
                    continue;
                };
                for (kind, matcher) in matchers {
                    let requests = Requests {
                        port: (*listener.port).clone(),
                        hostname: hostname.clone(),
                        route_hostname: route_hostname.clone(),
                        kind: *kind,
                        matcher: matcher.clone(),
                    };
                    self.matches.push(Arc::new(RouteMatch {
                        requests,
                        rule: Arc::clone(&rule),
                        rule_index: self.rules.len(),
                        listener: Arc::clone(listener),
                        proxy_tags: proxy_tags.clone(),
                    }));
                }
            }
        }
        self.rules.push(rule);
    }
}

impl Rule {
    fn new(meta: &SourceMeta, tie_break: TieBreak) -> Self {
        Self {
            route: meta.key.clone(),
            namespace: None,
            is_global: meta.is_global,
            name: None,
            filters: Vec::new(),
            external_auth: Vec::new(),
            answers_itself: false,
            backends: Backends::default(),
            tie_break,
            merged_by: Vec::new(),
        }
    }
}
