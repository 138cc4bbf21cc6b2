//! Builds the route tables and clusters of a gateway incrementally, for all route APIs.
//!
//! An API decides which virtual hosts exist and which routes each one serves, and tells a
//! [`TableBuilder`] about those that may have changed. It translates a route through its
//! [`RouteSource`]. Caching, the order of routes, the policies of a host, and the warnings about
//! unreachable matches and redirect loops are the same for all APIs.
//!
//! A route is translated once for each listener, and all hosts that serve it share the result. It
//! is translated again when its `Arc`, its [`TableListener`] or the properties of a cluster that it
//! references change.

mod clusters;
mod diff;
mod grpc;
mod listener;
mod table;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use torii_gateway_api::edge::AttachedPolicy;
use torii_index::GatewayGroupView;
use torii_ir::{self as ir, Diagnostics};
use torii_resource::edge::Exemptions;

use crate::edge::ListenerEdge;
use crate::edge::bypass::{Bypasses, streams};
use crate::kuma::backend::{ClusterRef, RouteResource};

use table::CachedTable;

pub(crate) use clusters::{ClusterCache, ClusterLease, ClusterParts, ClusterUse, changed_services};
pub(crate) use diff::difference;
pub(crate) use listener::TableListener;
pub(crate) use table::TableBuilder;
pub(crate) use warnings::{ZERO_WEIGHTS, report_zero_weights};

/// What an API decides about its routes of type `R` on one listener.
pub(crate) trait RouteSource<R> {
    /// Translates a route. The [`ir::TieBreak`] of each match orders it among equally specific ones.
    ///
    /// `traffic` is the most recently translated traffic policy. Rules share it if theirs is equal,
    /// which it is for most routes of a listener.
    fn translate<'a>(
        &'a self,
        route: &'a Arc<R>,
        traffic: &mut Arc<ir::TrafficPolicy>,
        report: &mut Diagnostics,
    ) -> TranslatedRoute<'a>;

    /// Returns the edge policies of a route's rule, whose index is that of its [`ir::RouteId`]. They must
    /// change only with the route's `Arc` or with `listener`.
    fn policies(&self, route: &R, rule: usize, listener: &ListenerEdge) -> Vec<AttachedPolicy>;

    /// Returns whether `exemptions` has a route's rule.
    fn is_exempt(&self, route: &R, rule: usize, exemptions: &Exemptions) -> bool;

    /// Returns those of the translated `matches` of a route that the host `domain` gets.
    fn matches_on<'m>(
        &self,
        _domain: &str,
        _route: &R,
        matches: &'m [Arc<ir::Route>],
    ) -> &'m [Arc<ir::Route>] {
        matches
    }

    /// Returns whether to warn about a match that is shadowed or loops on the host `domain`.
    fn warns_on(&self, _domain: &str, _route: &ir::Route) -> bool {
        true
    }

    /// Returns the warning about a redirect to the URL of the request, with the fix.
    fn redirect_loop_warning(&self) -> String;
}

/// The result of [`RouteSource::translate`].
pub(crate) struct TranslatedRoute<'a> {
    /// One IR route for each match, in any order.
    pub(crate) matches: Vec<ir::Route>,
    /// The clusters that must exist while a host serves the route. Empty if the API keeps track of
    /// its backends itself and calls [`ClusterCache::set`].
    pub(crate) clusters: Vec<(RouteResource, ClusterRef<'a>)>,
}

/// The fields of [`ir::Gateway`] that depend on the gateway's API and are not in the
/// [`RoutingCache`].
pub(crate) struct GatewayListeners {
    pub(crate) source: Option<ir::Source>,
    pub(crate) listeners: Arc<[ir::Listener]>,
    /// Without the CA bundles of meshes and clusters.
    pub(crate) secrets: BTreeMap<ir::SecretName, Arc<ir::Secret>>,
    /// Whether a cluster may connect to another proxy.
    pub(crate) sends_to_mesh: bool,
}

/// The route tables and clusters of a gateway group.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoutingCache {
    /// By name, which includes the gateway name and the port.
    tables: BTreeMap<Arc<str>, CachedTable>,
    pub(crate) clusters: ClusterCache,
    pub(crate) bypasses: Bypasses,
    /// The ports whose hosts remove login cookies. It must not change while there are tables.
    pub(crate) hiding_ports: BTreeSet<u32>,
}

impl RoutingCache {
    /// Returns the builder of a route table, which is created if it does not exist.
    pub(crate) fn table<'a>(
        &'a mut self,
        name: &'a Arc<str>,
        view: &'a GatewayGroupView,
    ) -> TableBuilder<'a> {
        TableBuilder {
            name,
            view,
            table: self.tables.entry(name.clone()).or_default(),
            clusters: &mut self.clusters,
            hiding_ports: &self.hiding_ports,
        }
    }

    /// Removes the route tables whose names `keep` rejects.
    pub(crate) fn retain_tables(&mut self, keep: impl Fn(&str) -> bool) {
        for (_, table) in self.tables.extract_if(.., |name, _| !keep(name)) {
            table.release_clusters(&mut self.clusters);
        }
    }

    /// Invalidates the referenced clusters whose inputs differ between two views. If that affects
    /// their routes, those are removed from their hosts until the hosts are set again.
    pub(crate) fn invalidate(&mut self, previous: &GatewayGroupView, view: &GatewayGroupView) {
        let changed = self.clusters.invalidate(previous, view);
        if !changed.is_empty() {
            for table in self.tables.values_mut() {
                table.invalidate(&changed, &mut self.clusters);
            }
        }
    }

    /// Returns the route tables by name. Unchanged tables and hosts keep their `Arc`.
    pub(crate) fn route_tables(
        &mut self,
        view: &GatewayGroupView,
    ) -> BTreeMap<Arc<str>, Arc<ir::RouteTable>> {
        let tags_header = tags_header(view).into();
        self.tables
            .iter_mut()
            .map(|(name, table)| (name.clone(), table.ir(&tags_header)))
            .collect()
    }

    /// Returns the edge policies in effect that need a cluster, a secret or the agent, possibly with
    /// duplicates.
    pub(crate) fn needed_policies(&self) -> Vec<AttachedPolicy> {
        self.tables
            .values()
            .flat_map(CachedTable::needed_policies)
            .cloned()
            .collect()
    }

    /// Returns the ports that get the cookies of another port's login. Browsers send them to all HTTPS ports of a host.
    pub(crate) fn ports_beside_logins(&self) -> BTreeSet<u32> {
        let mut secure = BTreeSet::new();
        let mut with_login = BTreeSet::new();
        for table in self.tables.values() {
            for (port, has_login) in table.https_listeners() {
                secure.insert(port);
                with_login.extend(has_login.then_some(port));
            }
        }
        secure.retain(|port| with_login.iter().any(|other| other != port));
        secure
    }

    /// Returns the health endpoints of all virtual hosts.
    pub(crate) fn health_endpoints(&self) -> Vec<Arc<ir::HealthEndpoint>> {
        let all = self.tables.values().flat_map(CachedTable::health_endpoints);
        all.cloned().collect()
    }

    /// Copies the cached diagnostics into `report`, and adds those that involve several hosts or `listeners`.
    pub(crate) fn report(&mut self, listeners: &[ir::Listener], report: &mut Diagnostics) {
        let mut hosts = streams::tables(listeners);
        for (name, table) in &self.tables {
            hosts.insert(name.clone(), table.hosts());
        }
        self.bypasses.update(hosts, report);
        self.clusters.report(report);
        for (name, table) in &self.tables {
            table.report(name, &self.clusters, report);
        }
    }
}

/// Sidecars parse `&key=value&` for each tag, sorted by key (gateway-xds §3.1).
fn tags_header(view: &GatewayGroupView) -> String {
    let mut header = String::new();
    for (key, value) in view.tags.iter() {
        // Writing to a string cannot fail.
        let _ = write!(header, "&{key}={value}&");
    }
    if view.access.mesh.has_client_faults {
        header.push_str(ir::header::GATEWAY_TAG);
    }
    header
}
