//! Translates gateways incrementally. The output depends only on the view, and the cost is
//! proportional to what changed.
//!
//! The route tables and clusters of all APIs are cached in [`crate::routing`]. A change of the
//! proxies' tags clears all caches. The submodules complete the translation of a MeshGateway.

pub(crate) mod http_settings;
mod listener_routes;
mod port;
mod proxy;
mod route_table;
mod route_warnings;
mod secrets;
mod tcp;
mod telemetry;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_index::GatewayGroupView;
use torii_ir::{self as ir, Diagnostic, Diagnostics, ResourceRef};
use torii_resource::kinds;

use crate::edge::{self, bypass::GatewayWays, health::ProbeClusters, needs::PolicyNeeds};
use crate::gateway_api::{ApiInput, GatewayApiTranslator, failover};
use crate::kuma::certificate::CertificateCache;
use crate::kuma::listener::{self, ListenerPort};
use crate::kuma::{ineffective, policies};
use crate::mesh_routes::gateway_routes::GatewayRoutes;
use crate::policy::{access_log, proxy_patch, rate_limit, tracing};
use crate::routing::{GatewayListeners, RoutingCache};
use crate::upstream::name;

use listener_routes::ListenerRoutes;
use port::PortContext;
use route_warnings::RouteWarnings;
use tcp::CachedTcpRoute;
use telemetry::GatewayTelemetry;

pub use proxy::ProxyTranslator;

/// The IR of a gateway group, and what could not be translated.
#[derive(Clone, Debug)]
pub struct Translation {
    /// What all proxies of the group share.
    pub gateway: ir::Gateway,
    /// Translates the rest for each proxy. It stays the same `Arc` while its results and the
    /// gateway's listeners are unchanged.
    pub proxies: Arc<ProxyTranslator>,
    /// What [`ZoneBypasses`](crate::ZoneBypasses) compares with other gateways.
    pub ways: Arc<GatewayWays>,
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
#[derive(Clone, Debug, Default)]
pub struct Translator {
    view: Option<Arc<GatewayGroupView>>,
    routing: RoutingCache,
    /// Keyed by listener group name.
    tcp_routes: BTreeMap<Arc<str>, CachedTcpRoute>,
    /// In the order of the view's listeners.
    listener_routes: Vec<ListenerRoutes>,
    route_warnings: RouteWarnings,
    policy_routes: GatewayRoutes,
    certificates: CertificateCache,
    secrets: BTreeMap<ir::SecretName, Arc<ir::Secret>>,
    proxies: Arc<ProxyTranslator>,
    api: GatewayApiTranslator,
    needs: PolicyNeeds,
    probes: ProbeClusters,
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
        let hiding_ports = self.routing.ports_beside_logins();
        // Translate again with an empty cache if two destinations have the same cluster name, so that the
        // winner does not depend on earlier views, or if a port has got its first login or lost its last.
        if self.routing.clusters.has_name_conflict() || hiding_ports != self.routing.hiding_ports {
            *self = Self::default();
            self.routing.hiding_ports = hiding_ports;
            translation = self.update(view);
        }
        self.view = Some(view.clone());
        translation
    }

    fn update(&mut self, view: &GatewayGroupView) -> Translation {
        let mut report = Diagnostics::default();
        let GatewayListeners {
            source,
            listeners,
            mut secrets,
            sends_to_mesh,
        } = match ApiInput::of(view) {
            Some(input) => {
                let previous = self.view.as_deref().and_then(ApiInput::of);
                self.api
                    .update(previous, input, &mut self.routing, &mut report)
            }
            None => self.update_mesh_gateway(view, &mut report),
        };
        self.update_policy_clusters(view);
        self.routing.report(&listeners, &mut report);
        edge::kuma::report_unused_fields(view, &mut report);

        let mesh = &view.upstreams.mesh;
        let needs_mesh_ca =
            mesh.mtls().is_some() && (sends_to_mesh || !self.needs.services.is_empty());
        let needs_all_cas = listeners
            .iter()
            .flat_map(|listener| &listener.chains)
            .any(|chain| chain.tls == ir::DownstreamTls::Mesh);
        secrets.extend(self.needs.login_secrets(&self.routing.route_tables(view)));
        secrets.extend(self.routing.clusters.trust_bundles());
        for (name, bundle) in
            secrets::trust_bundles(view, needs_mesh_ca, needs_all_cas, &mut report)
        {
            secrets.insert(name, Arc::new(bundle));
        }
        let failover_port =
            ApiInput::of(view).and_then(|input| self.api.failover_port(input, &mut report));
        if let Some(port) = &failover_port {
            failover::add_clients(view, port, &mut secrets);
        }
        self.secrets = secrets::keep_unchanged(&self.secrets, secrets);

        self.update_proxies(view, listeners, failover_port);
        let gateway = self.assemble(view, source, needs_mesh_ca || needs_all_cas, &mut report);
        self.report_ineffective(view, &gateway, &mut report);
        let (errors, notes) = report.finish();
        Translation {
            ways: Arc::new(GatewayWays::new(&gateway, &self.routing.bypasses)),
            gateway,
            proxies: self.proxies.clone(),
            errors,
            notes,
        }
    }

    /// Updates the clusters that edge policies and health endpoints need, besides those of the routes.
    fn update_policy_clusters(&mut self, view: &GatewayGroupView) {
        self.needs.update(
            self.routing.needed_policies(),
            view,
            &mut self.routing.clusters,
        );
        self.probes.update(
            &self.routing.health_endpoints(),
            &view.upstreams.zone,
            &view.backend_faults,
            &mut self.routing.clusters,
        );
    }

    /// Replaces the translator for single proxies, unless it is unchanged.
    fn update_proxies(
        &mut self,
        view: &GatewayGroupView,
        listeners: Arc<[ir::Listener]>,
        failover_port: Option<ir::FailoverPort>,
    ) {
        let mesh = &view.upstreams.mesh;
        let service: Arc<str> = name::service(&view.tags).unwrap_or_default().into();
        let log = policies::log(view).and_then(|log| access_log::legacy::backend(&log.spec, mesh));
        let trace =
            policies::trace(view).and_then(|trace| tracing::legacy::backend(&trace.spec, mesh));
        let proxies = ProxyTranslator {
            mesh: mesh.name.clone(),
            service,
            telemetry: GatewayTelemetry::new(view, &listeners),
            listeners,
            failover_port,
            log: log.cloned(),
            trace: trace.cloned(),
        };
        if *self.proxies != proxies {
            self.proxies = Arc::new(proxies);
        }
    }

    /// Builds the IR from the updated caches, and translates the settings that have no cache.
    fn assemble(
        &mut self,
        view: &GatewayGroupView,
        source: Option<ir::Source>,
        needs_identity: bool,
        report: &mut Diagnostics,
    ) -> ir::Gateway {
        let mesh = &view.upstreams.mesh;
        ir::Gateway {
            source,
            mesh: mesh.name.clone(),
            zone: view.upstreams.zone.clone(),
            drain: view.drain.clone(),
            http: http_settings::translate(view),
            listeners: self.proxies.listeners.clone(),
            failover_port: self.proxies.failover_port.clone(),
            route_tables: self.routing.route_tables(view),
            clusters: self.routing.clusters.clusters.clone(),
            endpoints: self.routing.clusters.endpoints.clone(),
            secrets: self.secrets.clone(),
            on_demand_certificates: self.api.on_demand_certificates(),
            needs_identity,
            agent_users: self.needs.agent_users.clone(),
            rate_limits: rate_limit::for_gateway(view),
            collector: self
                .proxies
                .trace
                .as_ref()
                .and_then(|backend| tracing::legacy::collector(backend, &mesh.name, report)),
            proxy_patches: proxy_patch::mesh::translate(&view.matched, report),
            patches: policies::template(view)
                .map(|template| proxy_patch::legacy::translate(template, report)),
            service: self.proxies.service.clone(),
        }
    }

    /// Reports the backends that fail, and the policies that have no effect.
    fn report_ineffective(
        &self,
        view: &GatewayGroupView,
        gateway: &ir::Gateway,
        report: &mut Diagnostics,
    ) {
        self.routing
            .clusters
            .report_failures(gateway, &self.needs.services, report);
        ineffective::report(view, report);
        if let Some(source) = &gateway.source {
            let backends = |service: Option<&str>| self.routing.clusters.destinations(service);
            ineffective::report_listener_policies(view, &source.resource.key(), backends, report);
        }
    }

    /// Translates the listeners and routes of Kuma's kinds.
    fn update_mesh_gateway(
        &mut self,
        view: &GatewayGroupView,
        report: &mut Diagnostics,
    ) -> GatewayListeners {
        if let Some(previous) = &self.view {
            self.routing.invalidate(previous, view);
        }
        self.update_routes(view);
        self.policy_routes
            .update(self.view.as_deref(), view, report);
        let resource = view
            .gateway
            .as_ref()
            .map(|gateway| ResourceRef::from_key::<kinds::MeshGateway>(&gateway.key));
        let (listeners, secrets) = self.update_listeners(view, resource.as_ref(), report);
        let clusters = &mut self.routing.clusters;
        clusters.flush(view);
        for (name, route) in &self.tcp_routes {
            route.report_unusable(name, clusters, report);
        }
        self.route_warnings.report(report);
        edge::kuma::report_unselected(view, report);
        GatewayListeners {
            source: resource.map(|resource| resource.field("conf")),
            listeners: listeners.into(),
            secrets: secrets
                .into_iter()
                .map(|(name, secret)| (name, Arc::new(secret)))
                .collect(),
            sends_to_mesh: clusters.any_in_mesh(),
        }
    }

    /// Updates the index of each listener's routes, and the warnings about them.
    fn update_routes(&mut self, view: &GatewayGroupView) {
        self.listener_routes
            .resize_with(view.listeners.len(), ListenerRoutes::default);
        let listeners = self.listener_routes.iter_mut().zip(&view.listeners);
        let changes: Vec<_> = listeners
            .flat_map(|(cached, listener)| cached.update(&listener.routes))
            .collect();
        self.route_warnings
            .update(self.view.as_deref(), view, &changes);
    }

    /// Translates the listeners and their certificates, and updates their route tables.
    fn update_listeners(
        &mut self,
        view: &GatewayGroupView,
        gateway: Option<&ResourceRef>,
        report: &mut Diagnostics,
    ) -> (Vec<ir::Listener>, BTreeMap<ir::SecretName, ir::Secret>) {
        let ports = listener::ports(view, report);
        self.certificates.mark_unused();
        let mut listeners = Vec::new();
        let mut secrets = BTreeMap::new();
        if let Some(gateway) = gateway {
            for port in &ports {
                let context = PortContext {
                    view,
                    gateway,
                    port,
                };
                listeners.extend(self.translate_port(context, &mut secrets, report));
            }
        }
        self.certificates.evict_unused();
        self.remove_unserved(&ports, &listeners);
        (listeners, secrets)
    }

    /// Removes the route tables that no filter chain of `listeners` uses, and the TCP routes of the
    /// listener groups that no longer exist.
    fn remove_unserved(&mut self, ports: &[ListenerPort<'_>], listeners: &[ir::Listener]) {
        let tables: BTreeSet<&str> = listeners
            .iter()
            .flat_map(|listener| &listener.chains)
            .filter_map(|chain| match &chain.traffic {
                ir::Traffic::Http { route_table } => Some(&**route_table),
                _ => None,
            })
            .collect();
        self.routing.retain_tables(|name| tables.contains(name));
        let groups: BTreeSet<&str> = ports
            .iter()
            .filter(|port| !port.is_http())
            .flat_map(|port| &port.groups)
            .map(|group| &*group.routes)
            .collect();
        let is_removed = |name: &Arc<str>, _: &mut _| !groups.contains(&**name);
        for (_, route) in self.tcp_routes.extract_if(.., is_removed) {
            route.release_clusters(&mut self.routing.clusters);
        }
    }
}

/// Returns whether the cache built for `previous` is valid for `view`.
fn can_reuse_cache(previous: &GatewayGroupView, view: &GatewayGroupView) -> bool {
    let api = |view| ApiInput::of(view).map(ApiInput::resource);
    previous.tags == view.tags
        && previous.drain == view.drain
        && api(previous) == api(view)
        && previous.upstreams.mesh.name == view.upstreams.mesh.name
        && previous.upstreams.zone == view.upstreams.zone
        && previous.upstreams.ipv6 == view.upstreams.ipv6
        && previous.upstreams.prefers_local_zone() == view.upstreams.prefers_local_zone()
}
