//! Evaluates samples of real requests under two versions of a gateway's IR (decision 048).
//!
//! A sample has no headers and no query. The conditions of the route that it matched count as true,
//! and an answer that turns on any other condition is reported as depending on it. Answers are
//! compared, and not route IDs, which shift when a rule is inserted.

mod answer;
mod conditions;
mod limit;
mod lockout;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use torii_api_types::explain::{GatewayRequest, RequestOutcome, host_and_port};
use torii_api_types::plan::{AnswerChange, Replay, ReplayGroup, SampledRoute};
use torii_api_types::status::original_key;
use torii_ir::{self as ir, Action, Traffic};

use crate::headers::Headers;
use crate::{Observations, certificate, evaluate_request, normalize, select};
use answer::{Answer, SettingsCache};
use conditions::RouteMatcher;
use limit::LimitUsage;
pub use lockout::lockouts;

/// The routes that `zone/render` puts before those of the IR, and that no route resource affects.
const BUILTIN_ROUTES: [&str; 2] = ["acme-challenge", "login"];

/// A request that a gateway received, before any rewrite.
#[derive(Clone, Copy, Debug)]
pub struct Sample<'a> {
    /// Port of the listener.
    pub port: u32,
    /// Name of the Envoy route that it matched. Empty if there was none.
    pub route: &'a str,
    /// HTTP method.
    pub method: &'a str,
    /// Value of the Host header.
    pub host: &'a str,
    /// Normalized path, without the query.
    pub path: &'a str,
    /// Number of requests that it stands for.
    pub requests: u64,
    /// When the first of them was reported, in seconds since any fixed time.
    pub first_second: u64,
    /// When the last was.
    pub last_second: u64,
}

impl Sample<'_> {
    /// Returns the request, assuming the protocol of the listener and the host as the server name.
    fn request(&self, gateway: &ir::Gateway) -> GatewayRequest {
        let mut listeners = gateway.listeners.iter();
        let tls =
            listeners.any(|listener| listener.port == self.port && select::uses_tls(listener));
        GatewayRequest {
            tls,
            port: u16::try_from(self.port).ok(),
            server_name: tls.then(|| host_and_port(self.host).0.to_owned()),
            authority: self.host.to_owned(),
            method: self.method.to_owned(),
            target: self.path.to_owned(),
            headers: Vec::new(),
            client_ip: None,
        }
    }
}

/// A request at its virtual host.
struct Located<'a> {
    gateway: &'a ir::Gateway,
    chain: &'a ir::Chain,
    table: &'a ir::RouteTable,
    host: &'a ir::VirtualHost,
    headers: Headers,
}

/// The filter chains of the listeners that requests have reached, by the listener's address.
type ChainIndexes<'a> = BTreeMap<usize, select::ChainIndex<'a>>;

/// Returns the virtual host of a request, or `None` if the request ends before it has one.
fn locate<'a>(
    gateway: &'a ir::Gateway,
    request: &GatewayRequest,
    chains: &mut ChainIndexes<'a>,
) -> Option<Located<'a>> {
    let listener = select::listener(request, &gateway.listeners)
        .value
        .filter(|listener| select::tls_mismatch(request, listener).is_none())?;
    let chain = chains
        .entry(address(listener))
        .or_insert_with(|| select::ChainIndex::new(&listener.chains))
        .find(request)?;
    let Traffic::Http { route_table } = &chain.traffic else {
        return None;
    };
    let table = gateway.route_tables.get(route_table)?;
    let rules = chain.client.request_rules(gateway.http);
    let headers = normalize::normalize_request(request, &rules).ok()?;
    Some(Located {
        gateway,
        chain,
        table,
        host: select::find_host(&headers.authority, table)?,
        headers,
    })
}

/// Returns how the answers to `samples` change from `before` to `after`, in the zone of `before`.
///
/// Only the samples whose path a changed route matches are evaluated in full. `now` is in seconds
/// since the Unix epoch, for the dates of certificates. `proxies` is the number of replicas, each of
/// which has its own local rate limits.
pub fn replay(
    before: &ir::Gateway,
    after: &ir::Gateway,
    samples: &[Sample<'_>],
    now: i64,
    proxies: usize,
) -> Replay {
    let mut changed_clusters = changed_names(&before.clusters, &after.clusters);
    changed_clusters.extend(changed_names(&before.endpoints, &after.endpoints));
    let mut comparison = Comparison {
        gateways: [before, after],
        now,
        chains: ChainIndexes::new(),
        newly_rejected: BTreeMap::new(),
        changed_clusters,
        changed_routes: BTreeMap::new(),
        by_authority: BTreeMap::new(),
        matcher: RouteMatcher::default(),
        settings: SettingsCache::default(),
    };
    let domains = comparison.changed_domains();
    let suffixes: Vec<_> = domains
        .iter()
        .filter_map(|domain| domain.strip_prefix('*'))
        .collect();
    let is_changed_host = |authority: &str| {
        let name = host_and_port(authority)
            .0
            .trim_end_matches('.')
            .to_ascii_lowercase();
        domains.contains(&*name) || suffixes.iter().any(|suffix| name.ends_with(suffix))
    };
    let mut result = Replay::default();
    let mut limits = LimitUsage::new(proxies);
    let mut series = BTreeMap::<_, (u64, u64)>::new();
    for sample in samples {
        result.requests = result.requests.saturating_add(sample.requests);
        result.samples += 1;
        if !is_changed_host(sample.host) || BUILTIN_ROUTES.contains(&sample.route) {
            continue;
        }
        let changed = comparison.changed_routes_for(sample);
        if changed.as_ref().is_some_and(|routes| routes.is_empty()) {
            continue;
        }
        let (count, requests) = series.entry((sample.port, sample.route)).or_default();
        (*count, *requests) = (*count + 1, requests.saturating_add(sample.requests));
        let matches = |route| comparison.matcher.has_path(route, sample.path);
        if changed.is_some_and(|routes| !routes.iter().copied().any(matches)) {
            continue;
        }
        let request = sample.request(before);
        let [old, new] = comparison.locate(&request);
        let Some((change, routes)) =
            comparison.change(sample, &request, old.as_ref(), new.as_ref())
        else {
            continue;
        };
        result.changed = result.changed.saturating_add(sample.requests);
        if change.breaking {
            result.breaking = result.breaking.saturating_add(sample.requests);
        }
        if let [Some(old), Some(new)] = routes {
            limits.add(result.groups.len(), *sample, old, new);
        }
        result.groups.push(ReplayGroup {
            requests: sample.requests,
            method: sample.method.to_owned(),
            host: request.host().to_ascii_lowercase(),
            path: sample.path.to_owned(),
            zones: vec![before.zone.to_string()],
            change,
        });
    }
    limits.mark_exceeded(&mut result);
    let partial = series
        .into_values()
        .filter(|(count, requests)| count < requests);
    result.fewest_samples = partial.map(|(count, _)| count).min();
    let mut grouped = Replay::default();
    grouped.merge(result);
    grouped
}

/// Returns one request for each route that the samples reach, and what the gateway does with it.
/// `mesh` and `name` identify the gateway in the result.
pub fn sampled_routes(
    gateway: &ir::Gateway,
    mesh: &str,
    name: &str,
    samples: &[Sample<'_>],
) -> Vec<SampledRoute> {
    // The shortest path is the least likely to contain an ID or a secret.
    let mut samples = samples.to_vec();
    samples.sort_by_key(|sample| (sample.port, sample.route, sample.path.len()));
    samples.dedup_by_key(|sample| (sample.port, sample.route));
    let mut matcher = RouteMatcher::default();
    let mut routes = BTreeMap::new();
    let mut chains = ChainIndexes::new();
    for sample in samples {
        let mut request = sample.request(gateway);
        let Some(located) = locate(gateway, &request, &mut chains) else {
            continue;
        };
        matcher.recall(&located, sample.route).add_to(&mut request);
        let evaluation = evaluate_request(gateway, &request, &Observations::default());
        let Some(rule) = evaluation.rule else {
            continue;
        };
        let services: BTreeSet<_> = evaluation
            .outcome
            .backends()
            .iter()
            .map(|backend| &backend.service)
            .collect();
        let only = if services.len() == 1 {
            services.first()
        } else {
            None
        };
        let sampled = SampledRoute {
            mesh: mesh.to_owned(),
            gateway: name.to_owned(),
            request,
            route: original_key(&rule.resource.key()).to_string(),
            rule: rule.rule,
            backend: only
                .filter(|service| !service.is_empty())
                .map(ToString::to_string),
            status: match &evaluation.outcome {
                RequestOutcome::Answered(reply) => Some(reply.status),
                _ => None,
            },
        };
        routes.entry(rule).or_insert(sampled);
    }
    routes.into_values().collect()
}

fn changed_names<'a, T: PartialEq>(
    before: &'a OrdMap<Arc<str>, T>,
    after: &'a OrdMap<Arc<str>, T>,
) -> BTreeSet<&'a str> {
    let names = before.diff(after).map(|change| match change {
        DiffItem::Add(name, _)
        | DiffItem::Remove(name, _)
        | DiffItem::Update { new: (name, _), .. } => &**name,
    });
    names.collect()
}

/// Identifies a node while its IR is borrowed.
fn address<T>(node: &T) -> usize {
    std::ptr::from_ref(node).addr()
}

/// The routes that differ between two versions of a host, or `None` if the host itself differs.
type ChangedRoutes<'a> = Option<Arc<[&'a ir::Route]>>;

/// Two versions of a gateway, and what has been computed about them.
struct Comparison<'a> {
    gateways: [&'a ir::Gateway; 2],
    now: i64,
    chains: ChainIndexes<'a>,
    /// The results of [`Self::is_newly_rejected`], by the address of the new chain and the server name.
    newly_rejected: BTreeMap<(usize, Option<String>), bool>,
    changed_clusters: BTreeSet<&'a str>,
    /// By the addresses of both chains and hosts.
    changed_routes: BTreeMap<[usize; 4], ChangedRoutes<'a>>,
    /// The same, by the Host header and the port of samples.
    by_authority: BTreeMap<String, BTreeMap<u32, ChangedRoutes<'a>>>,
    matcher: RouteMatcher,
    settings: SettingsCache,
}

impl<'a> Comparison<'a> {
    /// Returns the domains of the virtual hosts that may differ, or `*` if the listeners or secrets do.
    fn changed_domains(&self) -> BTreeSet<&'a str> {
        let [before, after] = self.gateways;
        if before.listeners != after.listeners
            || before.secrets != after.secrets
            || before.on_demand_certificates != after.on_demand_certificates
        {
            return BTreeSet::from(["*"]);
        }
        let tables = before.route_tables.iter().chain(&after.route_tables);
        let hosts =
            tables.flat_map(|(name, table)| table.all_hosts().map(move |host| (name, host)));
        let mut changed = BTreeMap::new();
        for (table, host) in hosts {
            let has_changed_backend = || {
                let mut routes = host.routes.iter();
                !self.changed_clusters.is_empty()
                    && routes.any(|route| self.has_changed_backend(route))
            };
            // A host that was not translated again is the same node in both versions.
            let key = (address(&**host), table);
            if changed.remove(&key).is_none() || has_changed_backend() {
                changed.insert(key, host.domain.as_str());
            }
        }
        changed.into_values().collect()
    }

    fn locate(&mut self, request: &GatewayRequest) -> [Option<Located<'a>>; 2] {
        let chains = &mut self.chains;
        self.gateways
            .map(|gateway| locate(gateway, request, chains))
    }

    fn changed_routes_for(&mut self, sample: &Sample<'_>) -> ChangedRoutes<'a> {
        let by_port = self.by_authority.get(sample.host);
        if let Some(known) = by_port.and_then(|ports| ports.get(&sample.port)) {
            return known.clone();
        }
        let root = Sample {
            method: "GET",
            path: "/",
            ..*sample
        };
        let request = root.request(self.gateways[0]);
        let changed = match self.locate(&request) {
            [Some(old), Some(new)] if !self.is_newly_rejected(&request, &old, &new) => {
                self.changed_routes(&old, &new)
            }
            _ => None,
        };
        let by_port = self.by_authority.entry(sample.host.to_owned()).or_default();
        by_port.entry(sample.port).or_insert(changed).clone()
    }

    fn changed_routes(&mut self, old: &Located<'a>, new: &Located<'a>) -> ChangedRoutes<'a> {
        let key = [
            address(old.chain),
            address(new.chain),
            address(old.host),
            address(new.host),
        ];
        if let Some(known) = self.changed_routes.get(&key) {
            return known.clone();
        }
        let is_same_host = old.host.guards.paths == new.host.guards.paths
            && self.settings.of_host(old) == self.settings.of_host(new);
        let changed = is_same_host.then(|| {
            // A route that was not translated again is the same node in both versions.
            let mut changed = BTreeMap::new();
            for route in old.host.routes.iter().chain(new.host.routes.iter()) {
                let route: &ir::Route = route;
                if changed.remove(&address(route)).is_none() || self.has_changed_backend(route) {
                    changed.insert(address(route), route);
                }
            }
            changed.into_values().collect()
        });
        self.changed_routes.entry(key).or_insert(changed).clone()
    }

    /// Returns whether the client accepts the certificate before the change, and not after it.
    fn is_newly_rejected(
        &mut self,
        request: &GatewayRequest,
        old: &Located<'_>,
        new: &Located<'_>,
    ) -> bool {
        let name = request.server_name.as_deref();
        let now = Some(self.now);
        let rejects = |located: &Located<'_>| {
            certificate::rejection(located.gateway, located.chain, name, now).is_some()
        };
        let key = (address(new.chain), request.server_name.clone());
        *self
            .newly_rejected
            .entry(key)
            .or_insert_with(|| rejects(new) && !rejects(old))
    }

    fn has_changed_backend(&self, route: &ir::Route) -> bool {
        let mut of_policies = route.rule.policies.clusters();
        if of_policies.any(|name| self.changed_clusters.contains(&**name)) {
            return true;
        }
        let Action::Forward(forward) = &route.rule.action else {
            return false;
        };
        let mut backends = forward.backends.iter();
        backends.any(|backend| self.changed_clusters.contains(backend.target.cluster()))
    }

    /// Returns how the answer to a sample changes, if it does or may, and its route in both versions.
    fn change(
        &mut self,
        sample: &Sample<'_>,
        request: &GatewayRequest,
        old: Option<&Located<'a>>,
        new: Option<&Located<'a>>,
    ) -> Option<(AnswerChange, [Option<&'a ir::Route>; 2])> {
        let known = old
            .map(|old| self.matcher.recall(old, sample.route))
            .unwrap_or_default();
        let [unrouted_before, unrouted_after] = self
            .gateways
            .map(|gateway| move || Answer::without_host(gateway, request));
        let before = old.map_or_else(unrouted_before, |old| {
            self.settings.answer(old, known.route)
        });
        let mut new_route = None;
        let (mut after, mut others) = match new {
            None => (unrouted_after(), Vec::new()),
            Some(new) => {
                let (route, others) = self.matcher.predict(new, &known);
                new_route = route;
                let after = self.settings.answer(new, route);
                let others: Vec<_> = others
                    .into_iter()
                    .filter_map(|(route, unknown)| {
                        let answer = self.settings.answer(new, Some(route));
                        (answer != after).then_some((answer, unknown))
                    })
                    .collect();
                (after, others)
            }
        };
        if old
            .zip(new)
            .is_some_and(|(old, new)| self.is_newly_rejected(request, old, new))
        {
            after.fail("certificate rejected");
            others.clear();
        }
        // One change stands for all possible answers, and must not hide one that breaks.
        let answers = std::iter::once(&after).chain(others.iter().map(|(answer, _)| answer));
        let changes = answers.filter_map(|answer| before.change_to(answer));
        let mut change = changes.min_by_key(|change| !change.breaking)?;
        let unknown = others.into_iter().flat_map(|(_, unknown)| unknown);
        change.depends_on.extend(unknown.collect::<BTreeSet<_>>());
        if let Some(route) = known.route {
            change.route = original_key(&route.id.resource.key()).to_string();
        }
        Some((change, [known.route, new_route]))
    }
}
