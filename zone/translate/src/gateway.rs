//! Translates gateways incrementally. The output depends only on the view, and the cost is
//! proportional to what changed.
//!
//! A translated route depends only on the route, the merged tags of its listener and the policies
//! that match them, the properties of its destinations, and whether the listener terminates TLS.
//! The cache is organized by these inputs:
//!
//! - A change of the proxies' tags clears it.
//! - Each route table and virtual host has its own entry.
//! - Routes, policies and services are compared by `Arc` identity. The cache holds those `Arc`s, so
//!   their addresses cannot be reused.

mod attached_rules;
mod clusters;
mod diff;
mod http_settings;
mod listener_routes;
mod port;
mod proxy;
mod route_table;
mod route_warnings;
mod secrets;
mod tcp;
mod telemetry;
mod virtual_host;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_ir::{self as ir, Diagnostic, DiagnosticLocation, Diagnostics, ResourceRef};
use torii_mesh::{GatewayGroupView, ListenerPolicies};
use torii_proto::kuma::mesh::v1alpha1::TracingBackend;
use torii_resource::tags::Tags;
use torii_resource::{ResourceKey, kinds};

use crate::gateway_api::{ApiInput, GatewayApiTranslator};
use crate::kuma::certificate::CertificateCache;
use crate::kuma::{ineffective, listener, policies};
use crate::mesh_routes::gateway_routes::GatewayRoutes;
use crate::policy::{access_log, proxy_patch, rate_limit, tracing};
use crate::upstream::name;

use clusters::ClusterCache;
use diff::difference;
use listener_routes::ListenerRoutes;
use port::PortContext;
use route_table::CachedRouteTable;
use route_warnings::RouteWarnings;
use tcp::CachedTcpRoute;
use telemetry::GatewayTelemetry;

pub(crate) use clusters::set;
pub use proxy::ProxyTranslator;
pub(crate) use route_table::tags_header;

/// The IR of a gateway group, and what could not be translated.
#[derive(Clone, Debug)]
pub struct Translation {
    /// What all proxies of the group share.
    pub gateway: ir::Gateway,
    /// Translates the rest for each proxy. It stays the same `Arc` while its results and the
    /// gateway's listeners are unchanged.
    pub proxies: Arc<ProxyTranslator>,
    /// Configuration that is not served, and why. Sorted.
    pub errors: Vec<Diagnostic>,
    /// Warnings about configuration that is served, such as a backend without endpoints. Sorted.
    pub notes: Vec<Diagnostic>,
}

/// Incrementally translates one gateway group. Unchanged nodes keep their `Arc`.
///
/// The cache never affects the output: after any sequence of views, the result equals that of a new
/// translator. A view must not contain two routes with the same name and mesh, which the index
/// guarantees.
#[derive(Debug, Default)]
pub struct Translator {
    view: Option<Arc<GatewayGroupView>>,
    /// Keyed by route table name, which includes the gateway name and the port.
    route_tables: BTreeMap<Arc<str>, CachedRouteTable>,
    /// Keyed by listener group name.
    tcp_routes: BTreeMap<Arc<str>, CachedTcpRoute>,
    /// In the order of the view's listeners.
    listener_routes: Vec<ListenerRoutes>,
    route_warnings: RouteWarnings,
    policy_routes: GatewayRoutes,
    clusters: ClusterCache,
    certificates: CertificateCache,
    secrets: BTreeMap<ir::SecretName, Arc<ir::Secret>>,
    proxies: Arc<ProxyTranslator>,
    api: GatewayApiTranslator,
}

/// The fields of [`ir::Gateway`] that depend on the gateway's API.
pub(crate) struct Routing {
    pub(crate) source: Option<ir::Source>,
    pub(crate) listeners: Arc<[ir::Listener]>,
    pub(crate) route_tables: BTreeMap<Arc<str>, Arc<ir::RouteTable>>,
    pub(crate) clusters: OrdMap<Arc<str>, Arc<ir::Cluster>>,
    pub(crate) endpoints: OrdMap<Arc<str>, Arc<ir::Endpoints>>,
    /// Without the CA bundles of meshes.
    pub(crate) secrets: BTreeMap<ir::SecretName, Arc<ir::Secret>>,
    /// Whether a cluster may connect to another proxy.
    pub(crate) sends_to_mesh: bool,
}

/// Changes since the previous translation, other than those to virtual hosts and routes.
struct ViewChanges {
    changed_clusters: BTreeSet<Arc<str>>,
    policies: BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
}

impl Translator {
    /// Translates a gateway group. A problem in one listener, route or backend is reported and does
    /// not affect the others.
    pub fn translate(&mut self, view: &Arc<GatewayGroupView>) -> Translation {
        let previous = self.view.as_ref();
        if previous.is_some_and(|previous| !can_reuse_cache(previous, view)) {
            *self = Self::default();
        }
        let mut translation = self.update(view);
        if self.clusters.has_name_conflict() {
            // Two destinations have the same cluster name. Translate again with an empty cache, so
            // that the winner does not depend on earlier views.
            *self = Self::default();
            translation = self.update(view);
        }
        self.view = Some(view.clone());
        translation
    }

    fn update(&mut self, view: &GatewayGroupView) -> Translation {
        let mut report = Diagnostics::default();
        let Routing {
            source,
            listeners,
            route_tables,
            clusters,
            endpoints,
            mut secrets,
            sends_to_mesh,
        } = match ApiInput::of(view) {
            Some(input) => {
                let previous = self.view.as_deref().and_then(ApiInput::of);
                self.api.update(previous, input, &mut report)
            }
            None => self.update_mesh_gateway(view, &mut report),
        };
        let mesh = &view.upstreams.mesh;
        let own_ca = mesh.mtls().is_some() && sends_to_mesh;
        let mut chains = listeners.iter().flat_map(|listener| &listener.chains);
        let all_cas = chains.any(|chain| chain.tls == ir::DownstreamTls::Mesh);
        let bundles = secrets::trust_bundles(view, own_ca, all_cas, &mut report).into_iter();
        secrets.extend(bundles.map(|(name, secret)| (name, Arc::new(secret))));
        self.secrets = secrets::keep_unchanged(&self.secrets, secrets);

        let service: Arc<str> = name::service(&view.tags).unwrap_or_default().into();
        let log = policies::log(view).and_then(|log| access_log::legacy::backend(&log.spec, mesh));
        let trace =
            policies::trace(view).and_then(|trace| tracing::legacy::backend(&trace.spec, mesh));
        let proxies = ProxyTranslator {
            mesh: mesh.name.clone(),
            service: service.clone(),
            telemetry: GatewayTelemetry::new(view, &listeners),
            listeners,
            log: log.cloned(),
            trace: trace.cloned(),
        };
        if *self.proxies != proxies {
            self.proxies = Arc::new(proxies);
        }

        let gateway = ir::Gateway {
            source,
            mesh: mesh.name.clone(),
            zone: view.upstreams.zone.clone(),
            http: http_settings::translate(view),
            listeners: self.proxies.listeners.clone(),
            route_tables,
            clusters,
            endpoints,
            secrets: self.secrets.clone(),
            needs_identity: own_ca || all_cas,
            rate_limits: rate_limit::for_gateway(view),
            collector: trace.and_then(|backend| collector(backend, &mesh.name, &mut report)),
            proxy_patches: proxy_patch::mesh::translate(&view.matched, &mut report),
            patches: policies::template(view)
                .map(|template| proxy_patch::legacy::translate(template, &mut report)),
            service,
        };
        ineffective::report(view, &mut report);
        let (errors, notes) = report.finish();
        Translation {
            gateway,
            proxies: self.proxies.clone(),
            errors,
            notes,
        }
    }

    /// Translates the listeners and routes of Kuma's kinds.
    fn update_mesh_gateway(
        &mut self,
        view: &GatewayGroupView,
        report: &mut Diagnostics,
    ) -> Routing {
        let changes = self.diff_view(view);
        self.update_routes(view);
        self.policy_routes
            .update(self.view.as_deref(), view, report);
        let resource = view
            .gateway
            .as_ref()
            .map(|gateway| ResourceRef::from_key::<kinds::MeshGateway>(&gateway.key));
        let (listeners, secrets) = self.update_listeners(view, resource.as_ref(), &changes, report);
        self.clusters.flush(view, &changes.policies);
        self.report_cached_diagnostics(report);
        let tables = self.route_tables.iter();
        Routing {
            source: resource.map(|resource| resource.field("conf")),
            listeners: listeners.into(),
            route_tables: tables
                .map(|(name, table)| (name.clone(), table.ir()))
                .collect(),
            clusters: self.clusters.clusters.clone(),
            endpoints: self.clusters.endpoints.clone(),
            secrets: (secrets.into_iter())
                .map(|(name, secret)| (name, Arc::new(secret)))
                .collect(),
            sends_to_mesh: self.clusters.any_in_mesh(),
        }
    }

    /// Updates the index of each listener's routes, and the warnings about them.
    fn update_routes(&mut self, view: &GatewayGroupView) {
        self.listener_routes
            .resize_with(view.listeners.len(), ListenerRoutes::default);
        let listeners = self.listener_routes.iter_mut().zip(&view.listeners);
        let changes = listeners.flat_map(|(cached, listener)| cached.update(&listener.routes));
        let changes: Vec<_> = changes.collect();
        self.route_warnings
            .update(self.view.as_deref(), view, &changes);
    }

    /// Translates the listeners and their certificates, and updates their route tables.
    fn update_listeners(
        &mut self,
        view: &GatewayGroupView,
        gateway: Option<&ResourceRef>,
        changes: &ViewChanges,
        report: &mut Diagnostics,
    ) -> (Vec<ir::Listener>, BTreeMap<ir::SecretName, ir::Secret>) {
        let ports = listener::ports(view, report);
        let active: BTreeSet<(&str, bool)> = ports
            .iter()
            .flat_map(|port| {
                port.groups
                    .iter()
                    .map(|group| (&*group.routes, port.is_http()))
            })
            .collect();
        let tables = self.route_tables.keys().map(|name| (name, true));
        let tcp_routes = self.tcp_routes.keys().map(|name| (name, false));
        let stale: Vec<Arc<str>> = tables
            .chain(tcp_routes)
            .filter(|(name, http)| !active.contains(&(&***name, *http)))
            .map(|(name, _)| name.clone())
            .collect();
        for name in stale {
            self.remove_group(&name);
        }
        self.certificates.mark_unused();
        let (mut listeners, mut secrets) = (Vec::new(), BTreeMap::new());
        if let Some(gateway) = gateway {
            for port in &ports {
                let context = PortContext {
                    view,
                    gateway,
                    port,
                    changes,
                };
                listeners.extend(self.translate_port(context, &mut secrets, report));
            }
        }
        self.certificates.evict_unused();
        (listeners, secrets)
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
        let changed_clusters = match changed_services(previous, view) {
            Some(services) if services.is_empty() => BTreeSet::new(),
            services => self.clusters.invalidate_services(services.as_ref(), view),
        };
        ViewChanges {
            changed_clusters,
            policies,
        }
    }

    /// Removes all cached state of a listener group.
    fn remove_group(&mut self, group: &str) {
        if let Some(table) = self.route_tables.remove(group) {
            table.release_clusters(&mut self.clusters);
        }
        if let Some(route) = self.tcp_routes.remove(group) {
            route.release_clusters(&mut self.clusters);
        }
    }

    fn report_cached_diagnostics(&self, report: &mut Diagnostics) {
        self.clusters.report(report);
        self.route_warnings.report(report);
        let unusable = self.clusters.any_unusable().then_some(&self.clusters);
        for (name, table) in &self.route_tables {
            table.report(name, unusable, report);
        }
        if let Some(clusters) = unusable {
            for (name, route) in &self.tcp_routes {
                route.report_unusable(name, clusters, report);
            }
        }
    }
}

/// Returns the mesh services whose clusters or endpoints may differ between two views, or `None` if
/// those of all services may.
pub(crate) fn changed_services(
    previous: &GatewayGroupView,
    view: &GatewayGroupView,
) -> Option<BTreeSet<Arc<str>>> {
    let all_changed = previous.upstreams.mesh != view.upstreams.mesh
        || previous.upstreams.egresses != view.upstreams.egresses
        || previous.upstreams.remote_ingress_count != view.upstreams.remote_ingress_count
        || previous.upstreams.local_addresses != view.upstreams.local_addresses
        || previous.upstreams.hosts != view.upstreams.hosts
        || previous.upstreams.secrets != view.upstreams.secrets
        || previous.upstreams.externals != view.upstreams.externals
        || !previous.has_same_permissions(view);
    let local = difference(&previous.upstreams.services, &view.upstreams.services);
    let remote = difference(
        &previous.upstreams.remote_services,
        &view.upstreams.remote_services,
    );
    let backends = difference(&previous.upstreams.backends, &view.upstreams.backends);
    let services: BTreeSet<Arc<str>> = local
        .into_iter()
        .map(|(service, _)| service)
        .chain(remote.into_iter().map(|(service, _)| service))
        .chain(backends.into_iter().map(|(service, _)| service))
        .collect();
    (!all_changed).then_some(services)
}

/// Returns whether the cache built for `previous` is valid for `view`.
fn can_reuse_cache(previous: &GatewayGroupView, view: &GatewayGroupView) -> bool {
    let api = |view| ApiInput::of(view).map(ApiInput::resource);
    previous.tags == view.tags
        && api(previous) == api(view)
        && previous.upstreams.mesh.name == view.upstreams.mesh.name
        && previous.upstreams.zone == view.upstreams.zone
        && previous.upstreams.ipv6 == view.upstreams.ipv6
        && previous.upstreams.prefers_local_zone() == view.upstreams.prefers_local_zone()
}

/// Returns the collector of a tracing backend, or reports why the backend is invalid.
fn collector(
    backend: &TracingBackend,
    mesh: &str,
    report: &mut Diagnostics,
) -> Option<ir::Collector> {
    match tracing::legacy::translate(backend, mesh, "") {
        Ok((_, collector)) => Some(collector),
        Err(reason) => {
            let location = DiagnosticLocation {
                xds_name: &tracing::legacy::cluster_name(backend),
                resource: &ResourceKey::of::<kinds::Mesh>("", mesh),
            };
            report.error(location, "tracing.backends", reason);
            None
        }
    }
}
