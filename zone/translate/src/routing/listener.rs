//! Caches the translated routes of one listener, and applies its policies to its virtual hosts.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_gateway_api::edge::AttachedPolicy;
use torii_index::{GatewayGroupView, ListenerPolicies, Protocol};
use torii_ir::{self as ir, Diagnostics, Fallback, Source};
use torii_resource::tags::Tags;

use super::clusters::{ClusterCache, ClusterLease, ClusterUse};
use super::{RouteSource, warnings};
use crate::diagnostics::CachedDiagnostics;
use crate::edge::{ListenerCombination, ListenerEdge};
use crate::policy::fault_injection;
use crate::upstream::backend::destination_info;

/// What the hosts and routes of a listener depend on. If it changes, all are translated again.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TableListener {
    pub(crate) source: Source,
    pub(crate) port: u32,
    /// Whether the listener terminates TLS.
    pub(crate) secure: bool,
    /// The tags that policies select the listener by.
    pub(crate) tags: Arc<Tags>,
    pub(crate) policies: Arc<ListenerPolicies>,
    /// `None` if any client that can connect may send requests.
    pub(crate) allowed_clients: Option<ir::AllowedClients>,
    /// Edits of every response.
    pub(crate) response: ir::HeaderEdits,
    /// The retries that most routes have.
    pub(crate) common_retry: Option<Arc<ir::Retry>>,
    /// The response of a host without routes. `None` leaves it to Envoy.
    pub(crate) fallback: Option<Fallback>,
    pub(crate) edge: ListenerEdge,
}

/// Identifies a version of a route by the address of its `Arc`. The cache holds that `Arc`, so the
/// address cannot be reused. The order is arbitrary and must not affect the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RouteVersion(usize);

impl RouteVersion {
    pub(super) fn of<R>(route: &Arc<R>) -> Self {
        Self(Arc::as_ptr(route).addr())
    }
}

/// A listener and the routes that its hosts serve.
#[derive(Clone, Debug)]
pub(super) struct CachedListener {
    pub(super) settings: TableListener,
    faults: Vec<ir::FaultInjection>,
    pub(super) edge: ListenerCombination,
    routes: BTreeMap<RouteVersion, CachedRoute>,
    /// The edge policies of routes that need more than the listener's do.
    needed: BTreeMap<RouteVersion, Vec<AttachedPolicy>>,
    /// The cluster references of the routes that have any.
    leases: BTreeMap<RouteVersion, Box<[ClusterLease]>>,
    diagnostics: CachedDiagnostics<RouteVersion>,
    /// The most recently translated traffic policy, for the next rule to share.
    traffic: Arc<ir::TrafficPolicy>,
}

#[derive(Clone, Debug)]
struct CachedRoute {
    /// Keeps the [`RouteVersion`] unique.
    _input: Arc<dyn Any + Send + Sync>,
    matches: Box<[Arc<ir::Route>]>,
    /// Number of hosts that serve the route.
    hosts: usize,
}

impl CachedListener {
    /// Creates a listener of the route table `table`, without routes.
    pub(super) fn new(settings: TableListener, table: &str) -> Self {
        // The filter chain reports invalid faults.
        let ignored = &mut Diagnostics::default();
        let faults = fault_injection::mesh::listener(&settings.policies.matched, table, ignored);
        Self {
            edge: settings.edge.combine(settings.secure),
            needed: BTreeMap::new(),
            settings,
            faults: faults.unwrap_or_default(),
            routes: BTreeMap::new(),
            leases: BTreeMap::new(),
            diagnostics: CachedDiagnostics::default(),
            traffic: Arc::default(),
        }
    }

    /// Returns a virtual host without routes that has the listener's policies.
    pub(super) fn host(&self, domain: &str) -> ir::VirtualHost {
        let mut host = ir::VirtualHost {
            require_tls: self.settings.secure,
            allowed_clients: self.settings.allowed_clients.clone(),
            faults: self.faults.clone(),
            response: self.settings.response.clone(),
            fallback: self.settings.fallback,
            ..ir::VirtualHost::new(self.settings.source.clone(), domain)
        };
        self.settings
            .edge
            .apply_to_host(&self.edge, self.settings.port, &mut host);
        host
    }

    /// Records that one more host serves a route, and returns the route's matches. Translates the
    /// route if no host served it. `table` is the name of the route table.
    pub(super) fn acquire<R: Any + Send + Sync>(
        &mut self,
        route: &Arc<R>,
        source: &impl RouteSource<R>,
        table: &str,
        view: &GatewayGroupView,
        clusters: &mut ClusterCache,
    ) -> &[Arc<ir::Route>] {
        let version = RouteVersion::of(route);
        let cached = self.routes.entry(version).or_insert_with(|| {
            let mut report = Diagnostics::default();
            let mut translated = source.translate(route, &mut self.traffic, &mut report);
            let edge = &self.settings.edge;
            let policies_of = |rule| {
                let is_exempt = |all: &_| source.is_exempt(route, rule, all);
                edge.for_rule(source.policies(route, rule, edge), is_exempt)
            };
            let is_grpc = |cluster: &str| {
                let mut references = translated.clusters.iter().map(|(_, reference)| reference);
                references.any(|reference| {
                    *reference.cluster == *cluster
                        && destination_info(&view.upstreams, reference.destination).protocol
                            == Protocol::Grpc
                })
            };
            let needed = edge.apply_to_route(
                &self.edge,
                &mut translated.matches,
                policies_of,
                is_grpc,
                table,
                &mut report,
            );
            if !needed.is_empty() {
                self.needed.insert(version, needed);
            }
            warnings::report_unsatisfiable(&translated.matches, table, &mut report);
            self.diagnostics.set(version, report);
            if !translated.clusters.is_empty() {
                let leases = translated.clusters.into_iter().map(|(route, reference)| {
                    clusters.acquire(route, &reference, ClusterUse::Http, view)
                });
                self.leases.insert(version, leases.collect());
            }
            CachedRoute {
                _input: Arc::<R>::clone(route),
                matches: translated.matches.into_iter().map(Arc::new).collect(),
                hosts: 0,
            }
        });
        cached.hosts += 1;
        &cached.matches
    }

    /// Returns the matches of a route that a host serves.
    pub(super) fn matches(&self, version: RouteVersion) -> &[Arc<ir::Route>] {
        self.routes
            .get(&version)
            .map_or(&[], |cached| &cached.matches)
    }

    /// Records that one host fewer serves a route, and forgets the route if none does.
    pub(super) fn release(&mut self, version: RouteVersion, clusters: &mut ClusterCache) {
        let Some(cached) = self.routes.get_mut(&version) else {
            return;
        };
        cached.hosts -= 1;
        if cached.hosts == 0 {
            self.routes.remove(&version);
            self.needed.remove(&version);
            self.diagnostics.remove(&version);
            clusters.release(self.leases.remove(&version).unwrap_or_default());
        }
    }

    /// Releases the cluster references of all routes.
    pub(super) fn release_clusters(self, clusters: &mut ClusterCache) {
        clusters.release(self.leases.into_values().flatten());
    }

    /// Returns the routes that reference any of `clusters`.
    pub(super) fn routes_to(&self, clusters: &BTreeSet<Arc<str>>) -> BTreeSet<RouteVersion> {
        self.leases
            .iter()
            .filter(|(_, leases)| leases.iter().any(|lease| clusters.contains(lease.name())))
            .map(|(version, _)| *version)
            .collect()
    }

    /// Returns the edge policies in effect that need a cluster, a secret or the agent.
    pub(super) fn needed_policies(&self) -> impl Iterator<Item = &AttachedPolicy> {
        self.edge
            .needed()
            .iter()
            .chain(self.needed.values().flatten())
    }

    /// Copies the diagnostics of all routes into `report`, and reports their unusable backends.
    pub(super) fn report(&self, table: &str, clusters: &ClusterCache, report: &mut Diagnostics) {
        self.diagnostics.report(report);
        self.edge.report(table, report);
        clusters.report_unusable(table, self.leases.values().flatten(), report);
    }
}
