//! Renders gateways incrementally. The output depends only on the view, and the cost is
//! proportional to what changed.
//!
//! An encoded route depends only on the inputs of `route::write`: the route, the merged tags of its
//! virtual host and the policies that match them, the properties of its destinations, the proxies'
//! tags, and the port. The cache is organized by these inputs:
//!
//! - A change of the proxies' tags clears it.
//! - Each port, virtual host and set of host tags has its own entry.
//! - Routes, policies and services are compared by `Arc` identity. The cache holds those `Arc`s, so
//!   their addresses cannot be reused.

mod clusters;
mod diff;
mod per_proxy;
mod port;
mod secret;
mod table;
mod tcp;
mod virtual_host;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_mesh::{GatewayGroupView, GatewayView, ListenerPolicies};
use torii_proto::kuma::mesh::v1alpha1::TracingBackend;
use torii_resource::tags::Tags;
use torii_resource::{ResourceKey, kinds};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::ecds::RateLimitFilters;
use crate::gateway::certificate::CertificateCache;
use crate::gateway::listener::ListenerPort;
use crate::gateway::plan::GatewayPlan;
use crate::gateway::{ineffective, listener, policies};
use crate::policy::{access_log, tracing};
use crate::resource::{Rendered, TypeUrl, XdsResource, XdsResourceError, XdsSnapshot};
use crate::upstream::name;

use clusters::ClusterCache;
use diff::difference;
use secret::ReferencedCas;
use table::CachedRouteTable;
use tcp::CachedTcpTarget;

pub use per_proxy::{PerProxyInput, PerProxyRenderer, ProxyIdentity};

/// The resources shared by all proxies of a gateway group: everything except listeners, connection
/// limits and identity certificates.
#[derive(Clone, Debug)]
pub struct SharedResources {
    view: Arc<GatewayGroupView>,
    snapshot: XdsSnapshot,
    plan: Arc<GatewayPlan>,
    /// The rate limit filters for the group's RateLimit policies.
    rate_limits: Arc<RateLimitFilters>,
    /// Whether any resource references the proxy's identity certificate.
    needs_identity: bool,
    errors: Vec<XdsResourceError>,
    notes: Vec<XdsResourceError>,
}

impl SharedResources {
    /// Returns the plan of the listeners and filter chains.
    pub(crate) fn plan(&self) -> &GatewayPlan {
        &self.plan
    }

    /// Returns the errors and the warnings.
    pub(crate) fn diagnostics(&self) -> (&[XdsResourceError], &[XdsResourceError]) {
        (&self.errors, &self.notes)
    }
}

/// Incrementally renders the shared resources of one gateway group. Unchanged resources keep their
/// `Arc`.
///
/// The cache never affects the output: after any sequence of views, the result equals that of a new
/// renderer. A view must not contain two routes with the same name and mesh, which the index
/// guarantees.
#[derive(Debug, Default)]
pub struct GroupRenderer {
    view: Option<Arc<GatewayGroupView>>,
    /// Keyed by route configuration name, which includes the gateway name and the port.
    route_tables: BTreeMap<String, CachedRouteTable>,
    /// Keyed by listener group name.
    tcp_targets: BTreeMap<String, CachedTcpTarget>,
    clusters: ClusterCache,
    certificates: CertificateCache,
    snapshot: XdsSnapshot,
    last: Option<Arc<SharedResources>>,
}

/// Incrementally renders a single gateway proxy. Combines the group and per-proxy renderers for
/// callers that do not share a group between proxies.
#[derive(Debug, Default)]
pub struct Renderer {
    group: GroupRenderer,
    per_proxy: PerProxyRenderer,
}

impl Renderer {
    /// Returns the same result as [`render_gateway`](crate::render_gateway).
    pub fn render(&mut self, view: &GatewayView) -> Rendered {
        let shared = self.group.render(&view.group);
        self.per_proxy
            .render(&shared, &PerProxyInput::new(view.proxy.clone()))
    }
}

/// Changes since the previous render, other than those to virtual hosts and routes.
struct ViewChanges {
    changed_clusters: BTreeSet<Arc<str>>,
    policies: BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
}

impl GroupRenderer {
    /// Renders the resources shared by the proxies of a group.
    pub fn render(&mut self, view: &Arc<GatewayGroupView>) -> Arc<SharedResources> {
        if let (Some(previous), Some(last)) = (&self.view, &self.last)
            && Arc::ptr_eq(previous, view)
        {
            return last.clone();
        }
        if self
            .view
            .as_ref()
            .is_some_and(|previous| !can_reuse_cache(previous, view))
        {
            *self = Self::default();
        }
        let mut shared = self.update(view);
        if self.clusters.has_name_conflict() {
            // Two destinations have the same cluster name. Render again with an empty cache, so
            // that the winner does not depend on earlier views.
            *self = Self::default();
            shared = self.update(view);
        }
        let shared = Arc::new(shared);
        self.view = Some(view.clone());
        self.last = Some(shared.clone());
        shared
    }

    fn update(&mut self, view: &Arc<GatewayGroupView>) -> SharedResources {
        let mut report = RenderDiagnostics::default();
        let changes = self.diff_view(view);
        let ports = listener::ports(view, &mut report);
        self.remove_stale_groups(&ports);
        self.certificates.mark_unused();
        let mesh = &view.upstreams.mesh;
        let log = policies::log(view).and_then(|log| access_log::backend(&log.spec, mesh));
        let trace = policies::trace(view).and_then(|trace| tracing::backend(&trace.spec, mesh));
        let mut plan = GatewayPlan {
            mesh: mesh.name.clone(),
            service: service(view).to_owned(),
            log: log.cloned().map(Arc::new),
            trace: trace.cloned().map(Arc::new),
            ..GatewayPlan::default()
        };
        let mut secrets = BTreeMap::new();
        for port in &ports {
            let limit = port.connection_limit;
            plan.connection_limits
                .extend((limit > 0).then(|| (port.name.clone(), limit)));
            let planned = self.plan_port(view, port, &changes, &mut secrets, &mut report);
            plan.ports.extend(planned);
        }
        self.certificates.evict_unused();
        self.clusters
            .flush(view, &changes.policies, &mut self.snapshot);
        let referenced_cas = ReferencedCas {
            own_mesh: view.upstreams.mesh.mtls().is_some() && self.clusters.any_in_mesh(),
            all_meshes: plan.has_cross_mesh_listener(),
        };
        secret::update(
            view,
            referenced_cas,
            secrets,
            &mut self.snapshot,
            &mut report,
        );
        self.update_tracing_cluster(view, trace, &mut report);
        ineffective::report(view, &mut report);
        self.report_cached_diagnostics(&ports, &mut report);
        let (errors, notes) = report.finish();
        let rate_limits = RateLimitFilters::new(view);
        let (last, last_rate_limits) = self
            .last
            .as_ref()
            .map(|last| (&last.plan, &last.rate_limits))
            .unzip();
        SharedResources {
            view: view.clone(),
            snapshot: self.snapshot.clone(),
            plan: last
                .filter(|last| ***last == plan)
                .cloned()
                .unwrap_or_else(|| Arc::new(plan)),
            rate_limits: last_rate_limits
                .filter(|last_rate_limits| ***last_rate_limits == rate_limits)
                .cloned()
                .unwrap_or_else(|| Arc::new(rate_limits)),
            needs_identity: referenced_cas.own_mesh || referenced_cas.all_meshes,
            errors,
            notes,
        }
    }

    /// Compares `view` with the previous view and marks the affected clusters as dirty.
    fn diff_view(&mut self, view: &GatewayGroupView) -> ViewChanges {
        let policies: BTreeMap<_, _> = view
            .listeners
            .iter()
            .map(|listener| (listener.tags.clone(), listener.policies.clone()))
            .collect();
        let Some(previous) = &self.view else {
            return ViewChanges {
                changed_clusters: BTreeSet::new(),
                policies,
            };
        };
        for listener in &previous.listeners {
            let current = policies.get(&listener.tags);
            if current.is_some_and(|current| !Arc::ptr_eq(current, &listener.policies)) {
                self.clusters.invalidate_policies(&listener.tags);
            }
        }
        let all_changed = previous.upstreams.mesh != view.upstreams.mesh
            || previous.upstreams.egresses != view.upstreams.egresses
            || previous.upstreams.remote_ingress_count != view.upstreams.remote_ingress_count
            || previous.upstreams.local_addresses != view.upstreams.local_addresses
            || previous.upstreams.hosts != view.upstreams.hosts
            || previous.upstreams.secrets != view.upstreams.secrets
            || previous.upstreams.externals != view.upstreams.externals;
        let local = difference(&previous.upstreams.services, &view.upstreams.services);
        let remote = difference(
            &previous.upstreams.remote_services,
            &view.upstreams.remote_services,
        );
        let services: BTreeSet<Arc<str>> = local
            .into_iter()
            .map(|(service, _)| service)
            .chain(remote.into_iter().map(|(service, _)| service))
            .collect();
        let changed_clusters = if all_changed {
            self.clusters.invalidate_services(None, view)
        } else if services.is_empty() {
            BTreeSet::new()
        } else {
            self.clusters.invalidate_services(Some(&services), view)
        };
        ViewChanges {
            changed_clusters,
            policies,
        }
    }

    fn remove_stale_groups(&mut self, ports: &[ListenerPort<'_>]) {
        let active: BTreeSet<(&str, bool)> = ports
            .iter()
            .flat_map(|port| {
                port.groups
                    .iter()
                    .map(|group| (&*group.routes, port.is_http()))
            })
            .collect();
        let tables = self.route_tables.keys().map(|name| (&**name, true));
        let targets = self.tcp_targets.keys().map(|name| (&**name, false));
        let stale: Vec<String> = tables
            .chain(targets)
            .filter(|group| !active.contains(group))
            .map(|(name, _)| name.to_owned())
            .collect();
        for name in stale {
            self.remove_group(&name);
        }
    }

    /// Removes all cached state of a listener group.
    fn remove_group(&mut self, group: &str) {
        if let Some(table) = self.route_tables.remove(group) {
            self.snapshot.remove(TypeUrl::Route, group);
            table.release_clusters(&mut self.clusters);
        }
        if let Some(target) = self.tcp_targets.remove(group) {
            target.release_clusters(&mut self.clusters);
        }
    }

    /// Adds, updates or removes the cluster of the tracing backend.
    fn update_tracing_cluster(
        &mut self,
        view: &GatewayGroupView,
        backend: Option<&TracingBackend>,
        report: &mut RenderDiagnostics,
    ) {
        let before = self.last.as_ref().and_then(|last| last.plan.trace.as_ref());
        if let Some(before) = before
            && backend != Some(&**before)
        {
            let name = tracing::cluster_name(before);
            self.snapshot.remove(TypeUrl::Cluster, &name);
        }
        let Some(backend) = backend else {
            return;
        };
        let resource = ResourceKey::of::<kinds::Mesh>("", &view.upstreams.mesh.name);
        let name = tracing::cluster_name(backend);
        let location = DiagnosticLocation {
            xds_name: &name,
            resource: &resource,
        };
        let result =
            tracing::tracing(backend, service(view)).and_then(|_| tracing::cluster(backend));
        match result {
            Ok(cluster) => upsert(
                &mut self.snapshot,
                TypeUrl::Cluster,
                XdsResource::new(&*name, &cluster),
            ),
            Err(reason) => report.error(location, "tracing.backends", reason),
        }
    }

    fn report_cached_diagnostics(
        &self,
        ports: &[ListenerPort<'_>],
        report: &mut RenderDiagnostics,
    ) {
        self.clusters.report(report);
        for (name, table) in &self.route_tables {
            table.report(name, &self.clusters, report);
        }
        if self.clusters.any_without_endpoints() {
            for port in ports.iter().filter(|port| !port.is_http()) {
                for group in &port.groups {
                    CachedTcpTarget::report_no_endpoints(group, &self.clusters, report);
                }
            }
        }
    }
}

/// Returns whether the cache built for `previous` is valid for `view`.
fn can_reuse_cache(previous: &GatewayGroupView, view: &GatewayGroupView) -> bool {
    previous.tags == view.tags
        && previous.upstreams.mesh.name == view.upstreams.mesh.name
        && previous.upstreams.zone == view.upstreams.zone
        && previous.upstreams.ipv6 == view.upstreams.ipv6
}

/// Returns the service name of the group's proxies.
fn service(view: &GatewayGroupView) -> &str {
    name::service(&view.tags).unwrap_or_default()
}

fn upsert(snapshot: &mut XdsSnapshot, type_url: TypeUrl, resource: XdsResource) {
    upsert_shared(snapshot, type_url, Arc::new(resource));
}

/// Inserts a resource unless an equal one is already present.
fn upsert_shared(snapshot: &mut XdsSnapshot, type_url: TypeUrl, resource: Arc<XdsResource>) {
    let existing = snapshot.get(type_url, &resource.name);
    if existing.is_none_or(|existing| **existing != *resource) {
        snapshot.insert(type_url, resource);
    }
}
