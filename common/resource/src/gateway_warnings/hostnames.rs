//! Warns where the `hostnames` of routes do not select the hosts that they appear to select
//! (gateway-xds §1.7).
//!
//! Only the listener without a hostname gets a virtual host for each hostname of its routes, and a
//! request never falls back from one virtual host to another.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::HttpRoute;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;

use super::{GatewayBinding, GatewayWarning, IsRelevant, ListenerBinding};
use crate::hostname::{covers, normalize, specificity};
use crate::meta::ResourceKey;
use crate::tags::ANY;
use crate::violation::MAX_LISTED;

/// Maximum number of hosts that one warning names.
const MAX_NAMED_HOSTS: usize = 3;

/// An HTTP or HTTPS listener with its normalized hostname.
struct HttpListener<'a> {
    hostname: String,
    protocol: Protocol,
    routes: Vec<HostRoute<'a>>,
}

/// An HTTP route with its valid hostnames and their indexes.
struct HostRoute<'a> {
    key: &'a ResourceKey,
    http: &'a HttpRoute,
    hostnames: Vec<(usize, String)>,
}

/// A virtual host that exists because a route names it.
struct NamedHost<'a> {
    hostname: &'a str,
    /// The first route that names it.
    named_by: &'a ResourceKey,
    routes: Vec<&'a HostRoute<'a>>,
    /// The encoded matches of all routes.
    matches: OnceCell<BTreeSet<Vec<u8>>>,
}

pub(super) fn check(
    gateway: &GatewayBinding<'_>,
    is_relevant: IsRelevant<'_>,
) -> Vec<GatewayWarning> {
    let mut ports: BTreeMap<u32, Vec<HttpListener<'_>>> = BTreeMap::new();
    for listener in &gateway.listeners {
        let port = ports.entry(listener.spec.port).or_default();
        port.extend(HttpListener::new(listener));
    }
    let mut warnings = Vec::new();
    for (port, mut listeners) in ports {
        listeners.sort_by(|a, b| specificity(&a.hostname).cmp(&specificity(&b.hostname)));
        let place = format!("port {port} of {}", gateway.key);
        let hosts = named_hosts(&listeners);
        for listener in &listeners {
            let widened =
                widened_routes(listener, &place).filter(|warning| is_relevant(&warning.resource));
            warnings.extend(widened.take(MAX_LISTED));
            // The hosts that the listener would serve if no route named them.
            let taken = hosts.iter().filter(|host| {
                let owner = listeners
                    .iter()
                    .find(|other| covers(&other.hostname, host.hostname));
                owner.is_some_and(|owner| owner.hostname == listener.hostname)
            });
            // With HTTPS, the server name selects the listener before any route is considered.
            if listener.protocol == Protocol::Http || listener.hostname == ANY {
                let taken: Vec<_> = taken.collect();
                warnings.extend(skipped_routes(listener, &taken, &place, is_relevant));
            }
        }
    }
    warnings
}

/// Warns about routes that name only some of the hosts of a wildcard listener, and serve all.
fn widened_routes(
    listener: &HttpListener<'_>,
    place: &str,
) -> impl Iterator<Item = GatewayWarning> {
    let wildcard = &listener.hostname;
    let routes = listener
        .routes
        .iter()
        .filter(move |route| wildcard != ANY && !route.covers(wildcard));
    routes.filter_map(move |route| {
        let mut hostnames = route.hostnames.iter();
        let (index, name) = hostnames.find(|(_, name)| covers(wildcard, name))?;
        Some(GatewayWarning {
            resource: route.key.clone(),
            field: format!("conf.http.hostnames[{index}]"),
            reason: format!(
                "the route serves all of {wildcard} on {place}, not only {name}, because route hostnames do not split a wildcard listener: remove the listener's hostname, or use a listener with hostname {name}"
            ),
        })
    })
}

/// Returns the virtual hosts that routes add to those of the port's listeners.
fn named_hosts<'a>(listeners: &'a [HttpListener<'a>]) -> Vec<NamedHost<'a>> {
    let mut by_hostname: BTreeMap<&str, Vec<&HostRoute<'_>>> = BTreeMap::new();
    let catch_all = listeners.iter().filter(|listener| listener.hostname == ANY);
    for route in catch_all.flat_map(|listener| &listener.routes) {
        for (_, hostname) in &route.hostnames {
            by_hostname.entry(hostname).or_default().push(route);
        }
    }
    let added = by_hostname
        .iter()
        .filter(|(hostname, _)| listeners.iter().all(|other| other.hostname != **hostname));
    let hosts = added.filter_map(|(hostname, naming)| {
        let wildcards = hostname
            .match_indices('.')
            .map(|(dot, _)| format!("*{}", &hostname[dot..]));
        let covering = wildcards.filter_map(|wildcard| by_hostname.get(&*wildcard));
        Some(NamedHost {
            hostname,
            named_by: naming.first()?.key,
            routes: naming.iter().chain(covering.flatten()).copied().collect(),
            matches: OnceCell::new(),
        })
    });
    hosts.collect()
}

/// Warns about the routes of `listener` that do not apply to `hosts`. A host that has the same
/// matches overrides a route on purpose, as with a default backend for all other hosts.
fn skipped_routes(
    listener: &HttpListener<'_>,
    hosts: &[&NamedHost<'_>],
    place: &str,
    is_relevant: IsRelevant<'_>,
) -> Vec<GatewayWarning> {
    let relevant_hosts: Vec<_> = hosts
        .iter()
        .filter(|host| host.routes.iter().any(|route| is_relevant(route.key)))
        .copied()
        .collect();
    let routes = listener
        .routes
        .iter()
        .filter(|route| route.covers(&listener.hostname));
    let warnings = routes.filter_map(|route| {
        let hosts = if is_relevant(route.key) {
            hosts
        } else {
            &relevant_hosts
        };
        let skipping = hosts.iter().filter(|host| !host.has_matches_of(route));
        let mut names: Vec<_> = skipping
            .map(|host| format!("{} (named by {})", host.hostname, host.named_by.name))
            .take(MAX_NAMED_HOSTS + 1)
            .collect();
        if let Some(last) = names.get_mut(MAX_NAMED_HOSTS) {
            "and others".clone_into(last);
        }
        (!names.is_empty()).then(|| GatewayWarning {
            resource: route.key.clone(),
            field: "conf.http.hostnames".to_owned(),
            reason: format!(
                "the route is skipped for {} on {place}, because a host that a route names gets only the routes that name it: add these rules to a route that names the host",
                names.join(", ")
            ),
        })
    });
    warnings.take(MAX_LISTED).collect()
}

impl<'a> HttpListener<'a> {
    /// Returns `None` for other protocols and for an invalid hostname.
    fn new(listener: &ListenerBinding<'a>) -> Option<Self> {
        let protocol = listener.spec.protocol();
        if !matches!(protocol, Protocol::Http | Protocol::Https) {
            return None;
        }
        let routes = listener.routes.iter().filter_map(|&(key, route)| {
            let Route::Http(http) = route else {
                return None;
            };
            let hostnames = http
                .hostnames
                .iter()
                .enumerate()
                .filter_map(|(i, name)| Some((i, normalize(name)?)));
            Some(HostRoute {
                key,
                http,
                hostnames: hostnames.collect(),
            })
        });
        Some(Self {
            hostname: normalize(&listener.spec.hostname)?,
            protocol,
            routes: routes.collect(),
        })
    }
}

impl HostRoute<'_> {
    /// Returns whether the route is meant for every host that `pattern` matches.
    fn covers(&self, pattern: &str) -> bool {
        self.http.hostnames.is_empty()
            || self.hostnames.iter().any(|(_, name)| covers(name, pattern))
    }

    fn encoded_matches(&self) -> impl Iterator<Item = Vec<u8>> {
        let matches = self.http.rules.iter().flat_map(|rule| &rule.matches);
        matches.map(|route_match| route_match.encode_to_vec())
    }
}

impl NamedHost<'_> {
    fn has_matches_of(&self, route: &HostRoute<'_>) -> bool {
        let encoded = self.matches.get_or_init(|| {
            self.routes
                .iter()
                .flat_map(|route| route.encoded_matches())
                .collect()
        });
        route
            .encoded_matches()
            .all(|other| encoded.contains(&other))
    }
}
