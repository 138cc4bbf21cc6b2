//! Caches the routes of one virtual host in order of precedence.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::{
    self as ir, Diagnostic, DiagnosticLocation, Diagnostics, Fallback, HeaderAction, HeaderEdit,
    ResourceRef,
};
use torii_mesh::{GatewayGroupView, IndexedRoute, ListenerPolicies};
use torii_resource::tags::Tags;

use crate::gateway::attached_rules::AttachedRules;
use crate::gateway::clusters::{ClusterCache, ClusterUse};
use crate::gateway::diff::difference;
use crate::kuma::backend::BackendPosition;
use crate::kuma::route::{self, RouteContext};
use crate::kuma::virtual_hosts::Host;
use crate::kuma::{listener, policies, redirect};
use crate::policy::fault_injection;
use crate::policy::permission::cross_mesh;

/// Maximum number of new routes that are inserted one at a time, which avoids a sort that would
/// compare all routes.
const MAX_SINGLE_INSERTS: usize = 16;

/// The inputs other than the route and the virtual host.
#[derive(Clone, Copy, Debug)]
pub(super) struct Context<'c> {
    /// Name of the route table.
    pub(super) table: &'c str,
    pub(super) view: &'c GatewayGroupView,
    /// The MeshGateway.
    pub(super) gateway: &'c ResourceRef,
    /// Whether the listener terminates TLS.
    pub(super) secure: bool,
    /// Clusters whose destination properties changed, so that their routes must be translated
    /// again.
    pub(super) changed_clusters: &'c BTreeSet<Arc<str>>,
}

impl<'c> Context<'c> {
    /// Returns the inputs for translating the routes of `host`.
    pub(super) fn for_routes(self, host: &Host<'c>) -> RouteContext<'c> {
        RouteContext {
            table: self.table,
            listener: host.listener,
            upstreams: &self.view.upstreams,
            secure: self.secure,
        }
    }
}

/// The cached state of one virtual host of a listener.
#[derive(Debug)]
pub(super) struct CachedVirtualHost {
    host: Arc<ir::VirtualHost>,
    /// The index, merged tags and policies of the listener that the routes were translated for.
    listener_index: usize,
    tags: Arc<Tags>,
    policies: Arc<ListenerPolicies>,
    secure: bool,
    /// Whether the hostname belongs to another listener.
    misdirected: bool,
    /// The route resources by name.
    routes: BTreeMap<Arc<str>, AttachedRoute>,
    /// The rules of MeshHTTPRoutes.
    rules: AttachedRules,
    /// The most recently translated traffic policy, for the next route to share.
    traffic: Arc<ir::TrafficPolicy>,
    /// Warnings about shadowed matches and redirect loops.
    notes: Vec<Diagnostic>,
}

/// A route resource of the virtual host, with its diagnostics and cluster references.
#[derive(Debug)]
struct AttachedRoute {
    route: Arc<IndexedRoute>,
    errors: Vec<Diagnostic>,
    notes: Vec<Diagnostic>,
    /// Referenced clusters and where the route references them.
    cluster_refs: Vec<(Arc<str>, BackendPosition)>,
}

impl CachedVirtualHost {
    /// Creates a virtual host without routes.
    pub(super) fn new(host: &Host<'_>, context: Context<'_>) -> Self {
        let require_tls = context.secure && !host.misdirected;
        // Browsers cache this for a year, so it does not include subdomains and does not override
        // the service's own header (gateway-xds §3.2).
        let hsts = HeaderEdit::new(
            "Strict-Transport-Security",
            "max-age=31536000",
            HeaderAction::AddIfAbsent,
        );
        let node = ir::VirtualHost {
            source: listener::source(context.gateway, host.listener),
            domain: host.hostname.clone(),
            require_tls,
            allowed_clients: cross_mesh::allowed_clients(context.view, host.listener),
            // The filter chain reports invalid faults.
            faults: fault_injection::mesh::listener(
                &host.listener.policies.matched,
                context.table,
                &mut Diagnostics::default(),
            )
            .unwrap_or_default(),
            response: ir::HeaderEdits {
                values: hsts.into_iter().filter(|_| require_tls).collect(),
                remove: Vec::new(),
            },
            common_retry: None,
            routes: Vec::new(),
            fallback: Some(if host.misdirected {
                Fallback::Misdirected
            } else {
                Fallback::NotFound
            }),
        };
        Self {
            host: Arc::new(node),
            listener_index: host.listener.index,
            tags: host.listener.tags.clone(),
            policies: host.listener.policies.clone(),
            secure: context.secure,
            misdirected: host.misdirected,
            routes: BTreeMap::new(),
            rules: AttachedRules::default(),
            traffic: Arc::default(),
            notes: Vec::new(),
        }
    }

    /// Returns the host, which stays the same `Arc` while it does not change.
    pub(super) fn ir(&self) -> Arc<ir::VirtualHost> {
        self.host.clone()
    }

    /// Returns whether this cache entry is valid for `host`, apart from its routes.
    pub(super) fn is_reusable(&self, host: &Host<'_>, context: Context<'_>) -> bool {
        self.listener_index == host.listener.index
            && self.tags == host.listener.tags
            && Arc::ptr_eq(&self.policies, &host.listener.policies)
            && self.secure == context.secure
            && self.misdirected == host.misdirected
            && self.host.allowed_clients == cross_mesh::allowed_clients(context.view, host.listener)
    }

    /// Updates the routes to match those of `host`. Returns whether any was translated or removed.
    pub(super) fn update(
        &mut self,
        host: &Host<'_>,
        context: Context<'_>,
        clusters: &mut ClusterCache,
    ) -> bool {
        let changes = self.changed_routes(host, context.changed_clusters);
        let mut added = Vec::new();
        let removed = (self.rules).update((host, context), clusters, &mut self.traffic, &mut added);
        if changes.is_empty() && added.is_empty() && removed.is_empty() {
            return false;
        }
        for (name, route) in &changes {
            if let Some(attached) = self.routes.remove(name) {
                attached.release_clusters(clusters);
            }
            if let Some(route) = route {
                added.extend(self.attach(route, host, context, clusters));
            }
        }
        let node = Arc::make_mut(&mut self.host);
        node.routes.retain(|route| {
            !changes.contains_key(&route.id.resource.name) && !removed.contains(&route.id)
        });
        insert_sorted(&mut node.routes, added);
        let has_routes = !node.routes.is_empty();
        node.fallback = (!has_routes).then_some(Fallback::NotFound);
        let zone_failover = context.view.upstreams.prefers_local_zone();
        node.common_retry = has_routes
            .then(|| policies::common_retry(&self.policies, zone_failover))
            .flatten()
            .map(Arc::new);
        self.notes = find_notes(&self.host, host.listener.spec.port, context);
        true
    }

    /// Returns the route resources that were removed or must be translated again, by name.
    fn changed_routes(
        &self,
        host: &Host<'_>,
        changed_clusters: &BTreeSet<Arc<str>>,
    ) -> BTreeMap<Arc<str>, Option<Arc<IndexedRoute>>> {
        let before = self
            .routes
            .values()
            .map(|attached| (&attached.route.name, &attached.route));
        let after = host.routes.iter().map(|route| (&route.name, *route));
        let mut changes = BTreeMap::new();
        if !changed_clusters.is_empty() {
            let affected = self.routes.iter().filter(|(_, attached)| {
                let mut references = attached.cluster_refs.iter();
                references.any(|(cluster, _)| changed_clusters.contains(cluster))
            });
            changes.extend(
                affected.map(|(name, attached)| (name.clone(), Some(attached.route.clone()))),
            );
        }
        let changed = difference(before, after).into_iter();
        changes.extend(changed.map(|(name, route)| (name, route.cloned())));
        changes
    }

    /// Translates a route resource and records its diagnostics and cluster references.
    fn attach(
        &mut self,
        route: &Arc<IndexedRoute>,
        host: &Host<'_>,
        context: Context<'_>,
        clusters: &mut ClusterCache,
    ) -> Vec<ir::Route> {
        let mut report = Diagnostics::default();
        let (routes, references) = route::translate(
            route,
            context.for_routes(host),
            &mut self.traffic,
            &mut report,
        );
        let cluster_refs = references.iter().map(|reference| {
            (
                clusters.acquire(reference, ClusterUse::Http, context.view),
                reference.position,
            )
        });
        let (errors, notes) = report.finish();
        let attached = AttachedRoute {
            route: route.clone(),
            errors,
            notes,
            cluster_refs: cluster_refs.collect(),
        };
        self.routes.insert(route.name.clone(), attached);
        routes
    }

    /// Releases all cluster references.
    pub(super) fn release_clusters(self, clusters: &mut ClusterCache) {
        self.rules.release_clusters(clusters);
        for attached in self.routes.into_values() {
            attached.release_clusters(clusters);
        }
    }

    /// Copies the cached diagnostics of all routes into `report`.
    pub(super) fn report(&self, report: &mut Diagnostics) {
        for attached in self.routes.values() {
            report.extend_errors(&attached.errors);
            report.extend_notes(&attached.notes);
        }
        self.rules.report(report);
        report.extend_notes(&self.notes);
    }

    /// Reports unusable backends.
    pub(super) fn report_unusable(
        &self,
        table: &str,
        clusters: &ClusterCache,
        report: &mut Diagnostics,
    ) {
        self.rules.report_unusable(table, clusters, report);
        for attached in self.routes.values() {
            let location = DiagnosticLocation {
                xds_name: table,
                resource: &attached.route.key,
            };
            for (cluster, position) in &attached.cluster_refs {
                if let Some((service, reason)) = clusters.unusable_backend(cluster) {
                    position.report_unusable(location, service, reason, report);
                }
            }
        }
    }
}

impl AttachedRoute {
    fn release_clusters(&self, clusters: &mut ClusterCache) {
        for (cluster, _) in &self.cluster_refs {
            clusters.release(cluster, ClusterUse::Http);
        }
    }
}

/// Inserts `added` into `routes`, which must be in order of precedence.
fn insert_sorted(routes: &mut Vec<Arc<ir::Route>>, added: Vec<ir::Route>) {
    if added.len() > MAX_SINGLE_INSERTS {
        routes.extend(added.into_iter().map(Arc::new));
        routes.sort_by(|left, right| left.precedence(right));
        return;
    }
    for route in added {
        let at = routes.partition_point(|existing| existing.precedence(&route).is_lt());
        routes.insert(at, Arc::new(route));
    }
}

/// Returns warnings for shadowed matches and for the first redirect loop of each route resource.
fn find_notes(host: &ir::VirtualHost, port: u32, context: Context<'_>) -> Vec<Diagnostic> {
    let shadowed = ir::shadowed_routes(&host.domain, &host.routes);
    // A shadowed redirect never runs, so it cannot loop.
    let shadowed_ids: BTreeSet<_> = shadowed.iter().map(|(route, _)| &route.id).collect();
    let mut loops = BTreeMap::new();
    for route in &host.routes {
        if redirect::is_loop(route, &host.domain, (context.secure, port))
            && !shadowed_ids.contains(&route.id)
        {
            loops.entry(&route.id.resource).or_insert(&**route);
        }
    }
    // The message omits the hostname so that the mistake is reported once, not once per virtual
    // host.
    let scheme = if context.secure { "HTTPS" } else { "HTTP" };
    let loops = loops.into_values().map(|route| {
        let reason = format!(
            "redirect loop: {scheme} requests are redirected to their own URL. Restrict the selectors to the other listeners, or set a different scheme, hostname, port or path"
        );
        (route, reason)
    });
    let mut report = Diagnostics::default();
    for (route, reason) in shadowed.into_iter().chain(loops) {
        let location = DiagnosticLocation {
            xds_name: context.table,
            resource: &route.source.resource.key(),
        };
        report.note(location, &*route.source.field, reason);
    }
    report.finish().1
}
