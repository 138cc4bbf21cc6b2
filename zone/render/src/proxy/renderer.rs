//! The gateway's generator, with a memory: what it gives depends on the view alone, what it costs on what changed.
//!
//! What a written route depends on is in one place, `route::write`: the route, the merged tags of its host with the
//! policies that match them, the facts of its destinations, and the proxies' tags and the port. The memory is arranged
//! by these: other tags of proxies empty it, another port, host or tags of a host have their own, and routes, policies,
//! services are known by their `Arc`, which the memory holds.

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

/// Parts that all proxies of a class get: everything but listeners, limits and identities.
#[derive(Clone, Debug)]
pub struct SharedResources {
    shape: Arc<GatewayGroupView>,
    parts: XdsSnapshot,
    plan: Arc<GatewayPlan>,
    /// Counters of the requests that their RateLimits limit.
    counters: Arc<RateLimitFilters>,
    /// Whether something asks for the proxies' identities.
    identity: bool,
    errors: Vec<XdsResourceError>,
    notes: Vec<XdsResourceError>,
}

impl SharedResources {
    /// Plan of the listeners and filter chains.
    pub(crate) fn plan(&self) -> &GatewayPlan {
        &self.plan
    }

    /// Errors and notes: what is left out, and what may surprise.
    pub(crate) fn faults(&self) -> (&[XdsResourceError], &[XdsResourceError]) {
        (&self.errors, &self.notes)
    }
}

/// Generates for one class of gateways again and again, and writes only what differs from the last time. Parts that
/// stay as they are stay the same `Arc`.
///
/// It remembers, it does not decide: any sequence of shapes gives for each what a new one gives for it. In a shape there is one
/// route of a name and mesh, as in every one that an index makes.
#[derive(Debug, Default)]
pub struct GroupRenderer {
    shape: Option<Arc<GatewayGroupView>>,
    /// By name of the route configuration, which has the gateway's name and the port in it.
    tables: BTreeMap<String, CachedRouteTable>,
    /// By name of the group of listeners.
    targets: BTreeMap<String, CachedTcpTarget>,
    clusters: ClusterCache,
    certificates: CertificateCache,
    parts: XdsSnapshot,
    last: Option<Arc<SharedResources>>,
}

/// Generates for one gateway proxy again and again: both memories, for when its class is of no interest.
#[derive(Debug, Default)]
pub struct Renderer {
    shape: GroupRenderer,
    own: PerProxyRenderer,
}

impl Renderer {
    /// Renders the same as [`render_gateway`](crate::render_gateway) for this view.
    pub fn render(&mut self, view: &GatewayView) -> Rendered {
        let shared = self.shape.render(&view.shape);
        self.own
            .render(&shared, &PerProxyInput::new(view.proxy.clone()))
    }
}

/// Differences from the last time, apart from hosts and routes.
struct Differences {
    told: BTreeSet<Arc<str>>,
    policies: BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
}

impl GroupRenderer {
    /// Renders what the proxies of this shape have in common.
    pub fn render(&mut self, shape: &Arc<GatewayGroupView>) -> Arc<SharedResources> {
        if let (Some(known), Some(last)) = (&self.shape, &self.last)
            && Arc::ptr_eq(known, shape)
        {
            return last.clone();
        }
        if self
            .shape
            .as_ref()
            .is_some_and(|known| !is_like(known, shape))
        {
            *self = Self::default();
        }
        let mut shared = self.update(shape);
        if self.clusters.are_ambiguous() {
            // Two destinations with one cluster name: a new memory meets them in an order that depends on nothing else.
            *self = Self::default();
            shared = self.update(shape);
        }
        let shared = Arc::new(shared);
        self.shape = Some(shape.clone());
        self.last = Some(shared.clone());
        shared
    }

    fn update(&mut self, shape: &Arc<GatewayGroupView>) -> SharedResources {
        let mut report = RenderDiagnostics::default();
        let differences = self.differences(shape);
        let ports = listener::ports(shape, &mut report);
        self.forget_groups_but(&ports);
        self.certificates.begin();
        let mesh = &shape.reach.mesh;
        let log = policies::log(shape).and_then(|log| access_log::backend(&log.spec, mesh));
        let trace = policies::trace(shape).and_then(|trace| tracing::backend(&trace.spec, mesh));
        let mut plan = GatewayPlan {
            mesh: mesh.name.clone(),
            service: service(shape).to_owned(),
            log: log.cloned().map(Arc::new),
            trace: trace.cloned().map(Arc::new),
            ..GatewayPlan::default()
        };
        let mut secrets = BTreeMap::new();
        for port in &ports {
            let limit = port.connection_limit;
            plan.limits
                .extend((limit > 0).then(|| (port.name.clone(), limit)));
            let planned = self.port(shape, port, &differences, &mut secrets, &mut report);
            plan.ports.extend(planned);
        }
        self.certificates.sweep();
        self.clusters
            .settle(shape, &differences.policies, &mut self.parts);
        let asked = ReferencedCas {
            own_mesh: shape.reach.mesh.mtls().is_some() && self.clusters.any_in_mesh(),
            all_meshes: plan.crosses_meshes(),
        };
        secret::put(shape, asked, secrets, &mut self.parts, &mut report);
        self.put_trace(shape, trace, &mut report);
        ineffective::report(shape, &mut report);
        self.report(&ports, &mut report);
        let (errors, notes) = report.finish();
        let counters = RateLimitFilters::new(shape);
        let (last, known) = self
            .last
            .as_ref()
            .map(|last| (&last.plan, &last.counters))
            .unzip();
        SharedResources {
            shape: shape.clone(),
            parts: self.parts.clone(),
            plan: last
                .filter(|last| ***last == plan)
                .cloned()
                .unwrap_or_else(|| Arc::new(plan)),
            counters: known
                .filter(|known| ***known == counters)
                .cloned()
                .unwrap_or_else(|| Arc::new(counters)),
            identity: asked.own_mesh || asked.all_meshes,
            errors,
            notes,
        }
    }

    /// Finds what differs from the last shape, and tells the clusters.
    fn differences(&mut self, shape: &GatewayGroupView) -> Differences {
        let policies: BTreeMap<_, _> = shape
            .listeners
            .iter()
            .map(|listener| (listener.tags.clone(), listener.policies.clone()))
            .collect();
        let Some(known) = &self.shape else {
            return Differences {
                told: BTreeSet::new(),
                policies,
            };
        };
        for listener in &known.listeners {
            let now = policies.get(&listener.tags);
            if now.is_some_and(|now| !Arc::ptr_eq(now, &listener.policies)) {
                self.clusters.governed_otherwise(&listener.tags);
            }
        }
        let everything = known.reach.mesh != shape.reach.mesh
            || known.reach.egresses != shape.reach.egresses
            || known.reach.ways != shape.reach.ways
            || known.reach.home != shape.reach.home
            || known.reach.hosts != shape.reach.hosts
            || known.reach.secrets != shape.reach.secrets
            || known.reach.externals != shape.reach.externals;
        let here = difference(&known.reach.services, &shape.reach.services);
        let elsewhere = difference(&known.reach.elsewhere, &shape.reach.elsewhere);
        let services: BTreeSet<Arc<str>> = here
            .into_iter()
            .map(|(service, _)| service)
            .chain(elsewhere.into_iter().map(|(service, _)| service))
            .collect();
        let told = if everything {
            self.clusters.changed(None, shape)
        } else if services.is_empty() {
            BTreeSet::new()
        } else {
            self.clusters.changed(Some(&services), shape)
        };
        Differences { told, policies }
    }

    fn forget_groups_but(&mut self, ports: &[ListenerPort<'_>]) {
        let named: BTreeSet<(&str, bool)> = ports
            .iter()
            .flat_map(|port| {
                port.groups
                    .iter()
                    .map(|group| (&*group.routes, port.is_http()))
            })
            .collect();
        let tables = self.tables.keys().map(|name| (&**name, true));
        let targets = self.targets.keys().map(|name| (&**name, false));
        let gone: Vec<String> = tables
            .chain(targets)
            .filter(|group| !named.contains(group))
            .map(|(name, _)| name.to_owned())
            .collect();
        for name in gone {
            self.forget(&name);
        }
    }

    /// Forgets all that is known of a group of listeners.
    fn forget(&mut self, group: &str) {
        if let Some(table) = self.tables.remove(group) {
            self.parts.remove(TypeUrl::Route, group);
            table.forget(&mut self.clusters);
        }
        if let Some(target) = self.targets.remove(group) {
            target.forget(&mut self.clusters);
        }
    }

    /// Makes the cluster of the tracing backend the one that is wanted.
    fn put_trace(
        &mut self,
        shape: &GatewayGroupView,
        backend: Option<&TracingBackend>,
        report: &mut RenderDiagnostics,
    ) {
        let before = self.last.as_ref().and_then(|last| last.plan.trace.as_ref());
        if let Some(before) = before
            && backend != Some(&**before)
        {
            let name = tracing::cluster_name(before);
            self.parts.remove(TypeUrl::Cluster, &name);
        }
        let Some(backend) = backend else {
            return;
        };
        let resource = ResourceKey::of::<kinds::Mesh>("", &shape.reach.mesh.name);
        let name = tracing::cluster_name(backend);
        let place = DiagnosticLocation {
            part: &name,
            resource: &resource,
        };
        let made =
            tracing::tracing(backend, service(shape)).and_then(|_| tracing::cluster(backend));
        match made {
            Ok(cluster) => put(
                &mut self.parts,
                TypeUrl::Cluster,
                XdsResource::new(&*name, &cluster),
            ),
            Err(reason) => report.error(place, "tracing.backends", reason),
        }
    }

    fn report(&self, ports: &[ListenerPort<'_>], report: &mut RenderDiagnostics) {
        self.clusters.report(report);
        for (name, table) in &self.tables {
            table.report(name, &self.clusters, report);
        }
        if self.clusters.some_have_nobody() {
            for port in ports.iter().filter(|port| !port.is_http()) {
                for group in &port.groups {
                    CachedTcpTarget::report_nobody(group, &self.clusters, report);
                }
            }
        }
    }
}

/// Whether the memory of one shape is of use for another.
fn is_like(known: &GatewayGroupView, shape: &GatewayGroupView) -> bool {
    known.tags == shape.tags
        && known.reach.mesh.name == shape.reach.mesh.name
        && known.reach.zone == shape.reach.zone
        && known.reach.ipv6 == shape.reach.ipv6
}

/// The proxies' own service.
fn service(shape: &GatewayGroupView) -> &str {
    name::service(&shape.tags).unwrap_or_default()
}

fn put(parts: &mut XdsSnapshot, of: TypeUrl, part: XdsResource) {
    put_shared(parts, of, Arc::new(part));
}

/// Puts a part in, unless it is there.
fn put_shared(parts: &mut XdsSnapshot, of: TypeUrl, part: Arc<XdsResource>) {
    let known = parts.get(of, &part.name);
    if known.is_none_or(|known| **known != *part) {
        parts.insert(of, part);
    }
}
