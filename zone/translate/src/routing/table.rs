//! Keeps the virtual hosts of one route table, each with its routes in order of precedence.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_gateway_api::edge::AttachedPolicy;
use torii_index::GatewayGroupView;
use torii_ir::edge::HiddenCredential;
use torii_ir::{self as ir, Diagnostics, Fallback, Source};

use super::clusters::ClusterCache;
use super::diff::list_changes;
use super::listener::{CachedListener, RouteVersion, TableListener};
use super::{RouteSource, grpc, warnings};
use crate::diagnostics::CachedDiagnostics;
use crate::edge::{self, bypass::TableHosts};
use crate::gateway::http_settings;

/// Maximum number of new routes that are inserted one at a time, which avoids a sort that would
/// compare all routes.
const MAX_SINGLE_INSERTS: usize = 16;

/// Changes one route table. Hosts that are not mentioned stay as they are.
pub(crate) struct TableBuilder<'a> {
    pub(super) name: &'a str,
    pub(super) view: &'a GatewayGroupView,
    pub(super) table: &'a mut CachedTable,
    pub(super) clusters: &'a mut ClusterCache,
    pub(super) hiding_ports: &'a BTreeSet<u32>,
}

/// The cached route table of one filter chain.
#[derive(Clone, Debug, Default)]
pub(super) struct CachedTable {
    /// By hostname.
    listeners: BTreeMap<Arc<str>, CachedListener>,
    /// The hosts that are not misdirected, by domain.
    hosts: BTreeMap<Arc<str>, CachedHost>,
    /// The warnings about shadowed matches and redirect loops, by domain.
    warnings: CachedDiagnostics<Arc<str>>,
    nodes: HostNodes,
}

/// What a virtual host was built from.
#[derive(Clone, Debug)]
struct CachedHost {
    /// The hostname of its listener.
    listener: Arc<str>,
    routes: Box<[RouteVersion]>,
    /// Whether the host must be completed even if its routes stay the same.
    is_incomplete: bool,
    /// Its matches in order of precedence, while the host has another list.
    sorted: Option<Vec<Arc<ir::Route>>>,
}

impl CachedHost {
    /// Gives `node` the matches back that the listener caches, so that they can be edited.
    fn restore_routes(&mut self, node: &mut ir::VirtualHost) {
        if let Some(routes) = self.sorted.take() {
            node.routes = routes;
        }
    }

    /// Makes `node` serve `routes` until the next edit.
    fn replace_routes(&mut self, node: &mut ir::VirtualHost, routes: Vec<Arc<ir::Route>>) {
        let previous = std::mem::replace(&mut node.routes, routes);
        self.sorted.get_or_insert(previous);
    }
}

/// The IR of a table.
#[derive(Clone, Debug, Default)]
struct HostNodes {
    exact: ir::ExactHosts,
    wildcards: ir::ExactHosts,
    is_split: bool,
    /// `None` if a host has changed since it was built.
    table: Option<Arc<ir::RouteTable>>,
}

impl TableBuilder<'_> {
    /// Sets whether each host without a wildcard gets its own route configuration. The default is
    /// `false`.
    pub(crate) fn set_split(&mut self, is_split: bool) {
        self.table.nodes.is_split = is_split;
    }

    /// Replaces the listeners, each with its hostname. Returns the hostnames of those that were
    /// added, changed or removed. They have no hosts until these are set again.
    pub(crate) fn set_listeners(
        &mut self,
        listeners: impl IntoIterator<Item = (Arc<str>, TableListener)>,
    ) -> BTreeSet<Arc<str>> {
        let table = &mut *self.table;
        let mut outdated = std::mem::take(&mut table.listeners);
        let mut changed = BTreeSet::new();
        for (hostname, settings) in listeners {
            let is_same = outdated
                .get(&hostname)
                .is_some_and(|old| old.settings == settings);
            if is_same {
                table.listeners.extend(outdated.remove_entry(&hostname));
            } else {
                changed.insert(hostname.clone());
                let listener = CachedListener::new(settings, self.name);
                table.listeners.insert(hostname, listener);
            }
        }
        for (hostname, listener) in outdated {
            listener.release_clusters(self.clusters);
            changed.insert(hostname);
        }
        if !changed.is_empty() {
            let is_outdated = |_: &_, host: &mut CachedHost| changed.contains(&host.listener);
            for (domain, _) in table.hosts.extract_if(.., is_outdated) {
                table.warnings.remove(&domain);
                table.nodes.remove(&domain);
            }
        }
        changed
    }

    /// Adds or replaces one listener whose hostname has no wildcard. If that changes it, it has no host
    /// until this is set again.
    pub(crate) fn set_exact_listener(&mut self, hostname: &Arc<str>, settings: TableListener) {
        let old = self.table.listeners.get(hostname);
        if old.is_none_or(|old| old.settings != settings) {
            self.remove_exact_listener(hostname);
            let listener = CachedListener::new(settings, self.name);
            self.table.listeners.insert(hostname.clone(), listener);
        }
    }

    /// Removes a listener whose hostname has no wildcard, and its host.
    pub(crate) fn remove_exact_listener(&mut self, hostname: &str) {
        self.remove_host(hostname);
        self.table.listeners.remove(hostname);
    }

    /// Returns the domains of all hosts.
    pub(crate) fn domains(&self) -> impl Iterator<Item = &Arc<str>> {
        let nodes = &self.table.nodes;
        nodes.exact.keys().chain(nodes.wildcards.keys())
    }

    /// Makes `domain` a host of the listener with the hostname `listener`, and gives it `routes`.
    ///
    /// `routes` must have no duplicates. Their order does not matter, but finding the changed ones is
    /// fastest if it stays the same.
    pub(crate) fn set_host<R: Any + Send + Sync>(
        &mut self,
        domain: &str,
        listener: &Arc<str>,
        routes: &[&Arc<R>],
        source: &impl RouteSource<R>,
    ) {
        let versions = routes.iter().map(|route| RouteVersion::of(route));
        match self.table.hosts.get(domain) {
            Some(host) if host.listener == *listener => {
                if !host.is_incomplete && host.routes.iter().copied().eq(versions.clone()) {
                    return;
                }
            }
            _ => self.add_host(domain, listener),
        }
        let table = &mut *self.table;
        let (Some(listener), Some(host), Some(node)) = (
            table.listeners.get_mut(listener),
            table.hosts.get_mut(domain),
            table.nodes.edit(domain),
        ) else {
            return;
        };
        let before = std::mem::replace(&mut host.routes, versions.collect());
        host.is_incomplete = false;
        host.restore_routes(node);
        let (removed, added) = list_changes(&before, &host.routes);
        remove_routes(node, &removed, listener, self.clusters);
        let mut matches = Vec::new();
        for route in added.into_iter().map(|index| routes[index]) {
            let all = listener.acquire(route, source, self.name, self.view, self.clusters);
            matches.extend_from_slice(source.matches_on(domain, route, all));
        }
        insert_sorted(&mut node.routes, matches);
        if let Some(split) = grpc::split(node) {
            host.replace_routes(node, split);
        }

        let settings = &listener.settings;
        let has_routes = !node.routes.is_empty();
        node.fallback = if has_routes { None } else { settings.fallback };
        node.common_retry = if has_routes {
            settings.common_retry.clone()
        } else {
            None
        };
        // These three read each match once, so they come before the steps that add routes.
        let http = http_settings::translate(self.view);
        let guarded = edge::guard::for_host(node, &settings.edge.client, http);
        let mut protected = edge::precedence::protect(node, listener.edge.checks(), self.name);
        let mut found = std::mem::take(&mut protected.report);
        let advanced = protected.advanced();
        warnings::find(node, &advanced, settings, self.name, source, &mut found);
        edge::report_login_conflicts(node, self.name, &mut found);
        table.warnings.set(domain.into(), found);

        if let Some(routes) = protected.add_parts(&node.routes) {
            host.replace_routes(node, routes);
        }
        let is_drained = self.view.drain.is_some();
        let policy = settings.edge.global_traffic();
        node.health =
            policy.map(|policy| Arc::new(edge::health::endpoint(policy, is_drained, node)));
        // Last, because the health endpoint must not take a refusal for the route of a path.
        if let Some(routes) = guarded.add_refusals(&node.routes) {
            host.replace_routes(node, routes);
        }
        node.guards = guarded.guards;
        node.guards.hides_login_cookies |=
            self.hiding_ports.contains(&settings.port) && node.policies.login().is_none();
    }

    /// Replaces any host of `domain` with one that has no routes.
    fn add_host(&mut self, domain: &str, listener: &Arc<str>) {
        self.remove_host(domain);
        let table = &mut *self.table;
        if let Some(cached) = table.listeners.get(listener) {
            let domain: Arc<str> = domain.into();
            table.nodes.insert(domain.clone(), cached.host(&domain));
            let host = CachedHost {
                listener: listener.clone(),
                routes: Box::default(),
                is_incomplete: true,
                sorted: None,
            };
            table.hosts.insert(domain, host);
        }
    }

    /// Makes `domain` a host that responds with 421, because another filter chain serves it. If
    /// `listener` is the hostname of a listener, that listener's policies apply to the requests.
    pub(crate) fn set_misdirected(&mut self, domain: &str, source: Source, listener: Option<&str>) {
        self.release_routes(domain);
        let listener = listener.and_then(|hostname| self.table.listeners.get(hostname));
        let (allowed_clients, faults) = listener
            .map(|listener| listener.host(domain))
            .map(|host| (host.allowed_clients, host.faults))
            .unwrap_or_default();
        let node = ir::VirtualHost {
            allowed_clients,
            faults,
            fallback: Some(Fallback::Misdirected),
            ..ir::VirtualHost::new(source, domain)
        };
        let nodes = &mut self.table.nodes;
        if nodes.map(domain).get(domain).map(Arc::as_ref) != Some(&node) {
            nodes.insert(domain.into(), node);
        }
    }

    /// Removes the host of `domain`, if there is one.
    pub(crate) fn remove_host(&mut self, domain: &str) {
        self.release_routes(domain);
        self.table.nodes.remove(domain);
    }

    fn release_routes(&mut self, domain: &str) {
        let table = &mut *self.table;
        if let Some((domain, host)) = table.hosts.remove_entry(domain)
            && let Some(listener) = table.listeners.get_mut(&host.listener)
        {
            table.warnings.remove(&domain);
            for version in host.routes {
                listener.release(version, self.clusters);
            }
        }
    }
}

impl CachedTable {
    /// Removes the routes that reference any of the `changed` clusters from their hosts.
    pub(super) fn invalidate(&mut self, changed: &BTreeSet<Arc<str>>, clusters: &mut ClusterCache) {
        let stale: BTreeSet<_> = self
            .listeners
            .values()
            .flat_map(|listener| listener.routes_to(changed))
            .collect();
        for (domain, host) in &mut self.hosts {
            let (removed, kept): (Vec<RouteVersion>, Vec<RouteVersion>) =
                host.routes.iter().partition(|route| stale.contains(route));
            if !removed.is_empty()
                && let Some(listener) = self.listeners.get_mut(&host.listener)
                && let Some(node) = self.nodes.edit(domain)
            {
                host.restore_routes(node);
                remove_routes(node, &removed, listener, clusters);
                host.routes = kept.into();
                host.is_incomplete = true;
            }
        }
    }

    /// Returns the table, which stays the same `Arc` while no host changes.
    pub(super) fn ir(&mut self, tags_header: &Arc<str>) -> Arc<ir::RouteTable> {
        let nodes = &mut self.nodes;
        let table = nodes
            .table
            .take()
            .filter(|table| {
                table.tags_header == *tags_header && table.exact_hosts.is_some() == nodes.is_split
            })
            .unwrap_or_else(|| {
                let exact = (!nodes.is_split).then(|| nodes.exact.values().rev());
                let wildcards = nodes.wildcards.values().rev();
                Arc::new(ir::RouteTable {
                    tags_header: tags_header.clone(),
                    hosts: exact
                        .into_iter()
                        .flatten()
                        .chain(wildcards)
                        .cloned()
                        .collect(),
                    exact_hosts: nodes.is_split.then(|| nodes.exact.clone()),
                })
            });
        nodes.table.insert(table).clone()
    }

    pub(super) fn hosts(&self) -> TableHosts {
        let listener = self.listeners.values().next();
        TableHosts {
            gateway: None,
            port: listener.map_or(0, |listener| listener.settings.port),
            hosts: [self.nodes.exact.clone(), self.nodes.wildcards.clone()],
        }
    }

    /// Releases all cluster references.
    pub(super) fn release_clusters(self, clusters: &mut ClusterCache) {
        for listener in self.listeners.into_values() {
            listener.release_clusters(clusters);
        }
    }

    /// Returns the health endpoints of all hosts. Without a policy, it looks at none of them.
    pub(super) fn health_endpoints(&self) -> impl Iterator<Item = &Arc<ir::HealthEndpoint>> {
        let mut listeners = self.listeners.values();
        let has_policy =
            listeners.any(|listener| listener.settings.edge.global_traffic().is_some());
        let maps = [&self.nodes.exact, &self.nodes.wildcards].into_iter();
        let hosts = maps
            .filter(move |_| has_policy)
            .flat_map(|all| all.values());
        hosts.filter_map(|host| host.health.as_ref())
    }

    pub(super) fn needed_policies(&self) -> impl Iterator<Item = &AttachedPolicy> {
        self.listeners
            .values()
            .flat_map(CachedListener::needed_policies)
    }

    /// Returns the port of each listener that browsers can reach with HTTPS, and whether it has a login.
    pub(super) fn https_listeners(&self) -> impl Iterator<Item = (u32, bool)> {
        self.listeners.values().filter_map(|listener| {
            let settings = &listener.settings;
            let mut policies = listener.needed_policies();
            let has_login = policies.any(|attached| {
                attached
                    .policy
                    .hidden_credentials
                    .contains(&HiddenCredential::LoginCookies)
            });
            let is_https = settings.secure || settings.edge.client.trusted_proxies.is_some();
            is_https.then_some((settings.port, has_login))
        })
    }

    /// Copies the cached diagnostics into `report`. `name` is the name of the table.
    pub(super) fn report(&self, name: &str, clusters: &ClusterCache, report: &mut Diagnostics) {
        for listener in self.listeners.values() {
            listener.report(name, clusters, report);
        }
        self.warnings.report(report);
    }
}

impl HostNodes {
    fn map(&mut self, domain: &str) -> &mut ir::ExactHosts {
        if domain.starts_with('*') {
            &mut self.wildcards
        } else {
            &mut self.exact
        }
    }

    fn insert(&mut self, domain: Arc<str>, node: ir::VirtualHost) {
        self.table = None;
        self.map(&domain).insert(domain, Arc::new(node));
    }

    /// Returns a host to change. Earlier translations keep their own version of it.
    fn edit(&mut self, domain: &str) -> Option<&mut ir::VirtualHost> {
        self.table = None;
        self.map(domain).get_mut(domain).map(Arc::make_mut)
    }

    fn remove(&mut self, domain: &str) {
        if self.map(domain).contains_key(domain) {
            self.table = None;
            self.map(domain).remove(domain);
        }
    }
}

/// Removes the matches of routes from a host of `listener`.
fn remove_routes(
    host: &mut ir::VirtualHost,
    routes: &[RouteVersion],
    listener: &mut CachedListener,
    clusters: &mut ClusterCache,
) {
    let matches: BTreeSet<_> = routes
        .iter()
        .flat_map(|version| listener.matches(*version))
        .map(Arc::as_ptr)
        .collect();
    host.routes
        .retain(|route| !matches.contains(&Arc::as_ptr(route)));
    for version in routes {
        listener.release(*version, clusters);
    }
}

/// Inserts `added` into `routes`, which must be in order of precedence.
fn insert_sorted(routes: &mut Vec<Arc<ir::Route>>, added: Vec<Arc<ir::Route>>) {
    routes.reserve_exact(added.len());
    if added.len() > MAX_SINGLE_INSERTS {
        routes.extend(added);
        routes.sort_by(|left, right| left.precedence(right));
        return;
    }
    for route in added {
        let at = routes.partition_point(|existing| existing.precedence(&route).is_lt());
        routes.insert(at, route);
    }
}
