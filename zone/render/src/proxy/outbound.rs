//! Renders the outbound listeners, clusters and endpoints of a sidecar.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::IpAddr;
use std::sync::Arc;

use torii_mesh::{OutboundView, Protocol, SidecarView, UpstreamView, VipOutbound};
use torii_proto::envoy::config::accesslog::v3::AccessLog;
use torii_proto::envoy::google::protobuf::Any;
use torii_resource::kinds::{RateLimit, Retry, Timeout, TrafficLog, TrafficRoute};
use torii_resource::policy::Policy;
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::{ResourceKey, kinds};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::dp_features::DataplaneFeatures;
use crate::outbound::dns_table::Records;
use crate::outbound::listener::OutboundSettings;
use crate::outbound::model::ServedOutbound;
use crate::outbound::target::{OutboundTarget, WeightedDestination};
use crate::outbound::{dns_table, http, listener, model, passthrough};
use crate::policy::timeout::Timeouts;
use crate::policy::tracing::{Tracer, TracingSettings};
use crate::policy::{access_log, rate_limit};
use crate::proxy::outbound_cache::{OutboundCache, OutboundKey, RenderedOutbound};
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::upstream::backend::{self, DestinationInfo, ServiceInfo, UpstreamKind};
use crate::upstream::cluster::{self, ClusterResources, ClusterSpec};
use crate::upstream::format;
use crate::upstream::policies::{PolicySource, SidecarPolicies};

/// Inputs shared by all outbounds of a proxy.
pub(crate) struct OutboundParams<'a> {
    view: &'a SidecarView,
    client: &'a OutboundView,
    policies: SidecarPolicies<'a>,
    /// The proxy's service name.
    service: &'a str,
    /// Value of the tags header that identifies the proxy.
    tags_header: String,
    tracer: Option<Tracer<'a>>,
    features: &'a DataplaneFeatures,
    dataplane: &'a ResourceKey,
}

/// Adds a listener for each outbound, and the clusters of its destinations, to `snapshot`. The
/// returned cache holds the diagnostics of the outbounds and the state needed for incremental
/// updates.
pub(super) fn render_all(
    view: &SidecarView,
    (tracer, features): (Option<Tracer<'_>>, &DataplaneFeatures),
    dataplane: &ResourceKey,
    snapshot: &mut XdsSnapshot,
    report: &mut RenderDiagnostics,
) -> OutboundCache {
    let mut cache = OutboundCache::default();
    let tag_sets = view.proxy.tag_sets();
    let Some(client) = OutboundParams::new(view, &tag_sets, (tracer, features), dataplane) else {
        return cache;
    };
    let declared = model::outbounds(&view.proxy, dataplane, report).into_iter();
    let declared = declared.filter_map(|outbound| Some(OutboundKey::Declared(outbound.index?)));
    for key in declared.chain(client.vip_keys()) {
        let rendered = client.render_outbound(&key);
        cache.insert(key, rendered, snapshot);
    }
    cache.finish();
    cache
}

/// Renders the outbounds with these keys, in key order.
pub(super) fn render_keys(
    view: &SidecarView,
    features: &DataplaneFeatures,
    keys: &BTreeSet<OutboundKey>,
) -> Vec<RenderedOutbound> {
    let dataplane = dataplane_key(view);
    let tag_sets = view.proxy.tag_sets();
    let client = OutboundParams::new(
        view,
        &tag_sets,
        (Tracer::for_sidecar(view), features),
        &dataplane,
    );
    let client = client.iter();
    client
        .flat_map(|client| keys.iter().map(|key| client.render_outbound(key)))
        .collect()
}

/// Renders only the load assignments of these outbounds, each paired with its key. Returns `None`
/// if any of them has a diagnostic to report.
pub(super) fn assignments<'a>(
    view: &SidecarView,
    features: &DataplaneFeatures,
    keys: &'a BTreeSet<OutboundKey>,
) -> Option<Vec<(&'a OutboundKey, XdsResource)>> {
    let dataplane = dataplane_key(view);
    let tag_sets = view.proxy.tag_sets();
    let client = OutboundParams::new(view, &tag_sets, (None, features), &dataplane)?;
    let mut assignments_by_key = Vec::new();
    for key in keys {
        let resources = client.outbound_assignments(key)?.into_iter();
        assignments_by_key.extend(resources.map(|resource| (key, resource)));
    }
    Some(assignments_by_key)
}

/// Returns the keys of the proxy's outbounds for these mesh hostnames.
pub(super) fn keys_for_hostnames(
    view: &SidecarView,
    names: &BTreeSet<Arc<str>>,
) -> BTreeSet<OutboundKey> {
    let client = view.outbound.as_ref();
    let Some(client) = client.filter(|_| view.proxy.transparent_proxying().is_some()) else {
        return BTreeSet::new();
    };
    let found = names
        .iter()
        .filter_map(|name| client.hostnames.get_key_value(name));
    found
        .flat_map(|(name, vip)| keys_for_vip(name, vip))
        .collect()
}

/// Returns one outbound key per VIP and port of a hostname.
fn keys_for_vip(name: &Arc<str>, vip: &VipOutbound) -> impl Iterator<Item = OutboundKey> {
    (0..vip.addresses.len()).flat_map(move |address| {
        let ports = vip.ports.iter();
        ports.map(move |(port, _)| OutboundKey::Vip {
            name: name.clone(),
            address,
            port: *port,
        })
    })
}

/// Builds the resource that delivers the hostname-to-VIP table to the DNS resolver.
pub(super) fn dns_table_resource(
    view: &SidecarView,
    features: &DataplaneFeatures,
) -> Option<XdsResource> {
    let redirection = view.proxy.transparent_proxying()?;
    let client = view.outbound.as_ref()?;
    let resolver = features.dns.as_ref()?;
    let ipv6 = passthrough::is_dual_stack(redirection);
    let mut records = Records::new();
    for vip in client.hostnames.values() {
        let Some(v4) = vip.addresses.first() else {
            continue;
        };
        // A hostname without an IPv6 VIP gets its IPv4-mapped address.
        let vip_v6 = view.vip_cidrs.advertised_v6(*v4);
        let v6 = ipv6.then(|| vip_v6.unwrap_or_else(|| v4.to_ipv6_mapped()));
        let names = vip.names.iter().map(|name| &**name);
        records.extend(names.map(|name| (name, (*v4, v6))));
    }
    Some(dns_table::build(resolver, &records))
}

/// Returns the key of the proxy's Dataplane.
pub(super) fn dataplane_key(view: &SidecarView) -> ResourceKey {
    ResourceKey::of::<kinds::Dataplane>(&view.proxy.id.mesh, &view.proxy.id.name)
}

impl<'a> OutboundParams<'a> {
    /// Creates the parameters for a proxy with these tag sets. Returns `None` if the proxy has no
    /// outbounds.
    pub(crate) fn new(
        view: &'a SidecarView,
        tag_sets: &'a [&'a Tags],
        (tracer, features): (Option<Tracer<'a>>, &'a DataplaneFeatures),
        dataplane: &'a ResourceKey,
    ) -> Option<Self> {
        let client = view.outbound.as_ref()?;
        let services = tag_sets.iter().filter_map(|tags| tags.get(SERVICE));
        Some(Self {
            policies: SidecarPolicies {
                client,
                proxy: tag_sets,
            },
            service: services.min().map_or("", String::as_str),
            tags_header: tags_header(tag_sets),
            view,
            client,
            tracer,
            features,
            dataplane,
        })
    }

    /// Returns one outbound key per VIP and port of all mesh hostnames.
    fn vip_keys(&self) -> impl Iterator<Item = OutboundKey> {
        let redirected = self.view.proxy.transparent_proxying().is_some();
        let names = self.client.hostnames.iter().filter(move |_| redirected);
        names.flat_map(|(name, vip)| keys_for_vip(name, vip))
    }

    /// Renders one outbound. The result depends on the endpoints of its own destinations only.
    fn render_outbound(&self, key: &OutboundKey) -> RenderedOutbound {
        let mut rendered = RenderedOutbound::default();
        self.for_each_listener(key, |outbound| {
            self.render_listener(outbound, &mut rendered)
        });
        rendered
    }

    /// Renders the load assignments of one outbound's clusters. Returns `None` if the outbound has
    /// a diagnostic or a destination without endpoints.
    fn outbound_assignments(&self, key: &OutboundKey) -> Option<Vec<XdsResource>> {
        let (mut resources, mut report, mut has_endpoints) =
            (Vec::new(), RenderDiagnostics::default(), true);
        self.for_each_listener(key, |outbound| {
            let target = self.resolve_target(outbound, &mut report);
            for weighted in target.iter().flat_map(OutboundTarget::destinations) {
                let Some((upstream, info)) = self.destination_info(weighted) else {
                    continue;
                };
                // External endpoints are inlined in the cluster.
                if info.kind != UpstreamKind::External {
                    let cluster_ref = (&*weighted.cluster, &weighted.destination);
                    let (resource, no_endpoints) =
                        cluster::assignment(upstream, cluster_ref, info.kind, &mut report);
                    has_endpoints &= no_endpoints.is_none();
                    resources.push(resource);
                }
            }
        });
        (has_endpoints && report.is_empty()).then_some(resources)
    }

    /// Calls `visit` for each listener of an outbound: one per IP family.
    fn for_each_listener(&self, key: &OutboundKey, mut visit: impl FnMut(ServedOutbound<'_>)) {
        match key {
            OutboundKey::Declared(index) => {
                if let Some(outbound) = ServedOutbound::from_dataplane(&self.view.proxy, *index) {
                    visit(outbound);
                }
            }
            OutboundKey::Vip {
                name,
                address,
                port,
            } => {
                let vip = self.client.hostnames.get(name);
                let found = vip.and_then(|vip| {
                    let address = vip.addresses.get(*address)?;
                    Some((*address, vip.target(*port)?.tags()))
                });
                if let Some((address, tags)) = found {
                    let redirection = self.view.proxy.transparent_proxying();
                    let ipv6 = redirection.is_some_and(passthrough::is_dual_stack);
                    let v6 = self.view.vip_cidrs.to_v6(address).filter(|_| ipv6);
                    // Envoy rejects adding an address to an existing listener, so each address gets
                    // its own listener.
                    for address in [IpAddr::V4(address)].into_iter().chain(v6.map(IpAddr::V6)) {
                        let address = address.to_string();
                        visit(ServedOutbound::for_vip(&address, *port, &tags));
                    }
                }
            }
        }
    }

    /// Returns the TrafficRoute that applies to connections to a service.
    pub(crate) fn route(&self, service: &str) -> Option<&'a Policy<TrafficRoute>> {
        self.policies.select(service)
    }

    /// Resolves the destinations of an outbound and reports invalid rules. Returns `None` if its
    /// TrafficRoute has no default destination.
    pub(crate) fn resolve_target(
        &self,
        outbound: ServedOutbound<'_>,
        report: &mut RenderDiagnostics,
    ) -> Option<OutboundTarget<'a>> {
        let route = self.route(outbound.service);
        let mut target = OutboundTarget::resolve(route.map(|route| &route.spec), outbound.tags);
        let name = outbound.listener_name();
        if let Some(route) = route {
            let location = DiagnosticLocation {
                xds_name: &name,
                resource: &route.key,
            };
            target.rules.retain(|(index, rule, destinations)| {
                let empty = || {
                    (
                        "split".to_owned(),
                        "at least one destination must have a weight greater than 0".to_owned(),
                    )
                };
                let error =
                    http::validate_rule(rule).or_else(|| destinations.is_empty().then(empty));
                let Some((field, reason)) = error else {
                    return true;
                };
                report.error(location, format!("conf.http[{index}].{field}"), reason);
                false
            });
            if target.default_destinations.is_empty() {
                report.error(
                    location,
                    "conf.split",
                    "at least one destination must have a weight greater than 0",
                );
                return None;
            }
        }
        Some(target)
    }

    fn render_listener(&self, outbound: ServedOutbound<'_>, rendered: &mut RenderedOutbound) {
        let Some(target) = self.resolve_target(outbound, &mut rendered.report) else {
            return;
        };
        let services = target.destinations().map(WeightedDestination::service);
        rendered.services = services.map(Arc::from).collect();
        let protocol = self.protocol(&target);
        let mut external = false;
        for weighted in target.destinations() {
            let Some((upstream, info)) = self.destination_info(weighted) else {
                continue;
            };
            external |= info.kind == UpstreamKind::External;
            let policy_source = PolicySource::Outbound {
                policies: self.policies,
                service: outbound.service,
                balancer: target.balancer,
            };
            let spec = ClusterSpec {
                name: &weighted.cluster,
                destination: &weighted.destination,
                info,
                http: protocol.is_http(),
                policy_source,
            };
            if let Some(built) = cluster::build(upstream, spec, &mut rendered.report) {
                self.add_cluster(built, weighted, outbound, rendered);
            }
        }
        let is_rate_limited = external && protocol.is_http();
        let timeouts = self.policies.layers::<Timeout>(outbound.service);
        let settings = OutboundSettings {
            protocol,
            timeouts: Timeouts::for_sidecar(&timeouts, protocol),
            retries: self.policies.layers::<Retry>(outbound.service),
            limit: is_rate_limited
                .then(|| self.external_rate_limit(outbound, &mut rendered.report))
                .flatten(),
            log: self.build_access_log(outbound, protocol, &mut rendered.report),
            tracing: protocol
                .is_http()
                .then(|| self.tracing_settings(outbound))
                .flatten(),
            tags_header: &self.tags_header,
            external,
        };
        let resource = listener::build(outbound, &target, &settings);
        rendered.resources.push((TypeUrl::Listener, resource));
    }

    fn add_cluster(
        &self,
        built: ClusterResources,
        weighted: &WeightedDestination,
        outbound: ServedOutbound<'_>,
        rendered: &mut RenderedOutbound,
    ) {
        rendered.resources.push((TypeUrl::Cluster, built.cluster));
        let endpoints = built.endpoints.into_iter();
        rendered
            .resources
            .extend(endpoints.map(|resource| (TypeUrl::Endpoint, resource)));
        // VIP outbounds are generated for every mesh hostname, so only declared outbounds are
        // reported. Callers of the others see the failure when they connect.
        let (Some(no_endpoints), Some(index)) = (built.no_endpoints, outbound.index) else {
            return;
        };
        let location = DiagnosticLocation {
            xds_name: &outbound.listener_name(),
            resource: self.dataplane,
        };
        let service = weighted.service();
        let reason = match &weighted.mesh {
            Some(mesh) => format!(
                "gateway '{service}' in mesh {mesh} has no crossMesh listener with these tags, so requests to it fail"
            ),
            None => format!("service '{service}': {no_endpoints}; requests to it fail"),
        };
        let field = format!("networking.outbound[{index}].tags");
        rendered.report.note(location, field, reason);
    }

    /// Returns the upstream view and the properties of a destination. Returns `None` for a mesh
    /// that no outbound references.
    pub(crate) fn destination_info(
        &self,
        weighted: &WeightedDestination,
    ) -> Option<(&'a UpstreamView, DestinationInfo)> {
        let upstream = match &weighted.mesh {
            None => &self.client.upstreams,
            // A TrafficRoute may reference a mesh that no outbound does. That mesh's gateways are
            // then not in the view.
            Some(mesh) => &self.client.cross_mesh.get(mesh.as_str())?.upstreams,
        };
        Some((
            upstream,
            backend::destination_info(upstream, &weighted.destination),
        ))
    }

    /// Returns the common protocol of all destinations, or TCP if any is unknown.
    ///
    /// A destination that never had endpoints is ignored, and one that lost its endpoints keeps its
    /// last known protocol. The protocol of a cross-mesh gateway is unknown here, and the proxy
    /// cannot see into TLS that the client originates (mesh-traffic §2.3, §5.5).
    pub(crate) fn protocol(&self, target: &OutboundTarget<'_>) -> Protocol {
        let protocols = target
            .destinations()
            .flat_map(|weighted| match weighted.mesh {
                Some(_) => vec![None],
                None => ServiceInfo::lookup(&self.client.upstreams, &weighted.destination)
                    .protocols(&weighted.destination),
            });
        Protocol::common(protocols).unwrap_or(Protocol::Tcp)
    }

    /// Returns the rate limit for requests that leave the mesh. Other requests are limited at their
    /// destination (policies §4.6).
    fn external_rate_limit(
        &self,
        outbound: ServedOutbound<'_>,
        report: &mut RenderDiagnostics,
    ) -> Option<Any> {
        let policy = self.policies.select::<RateLimit>(outbound.service)?;
        let limit = rate_limit::per_route(&policy.spec);
        limit.unwrap_or_else(|reason| {
            let location = DiagnosticLocation {
                xds_name: &outbound.listener_name(),
                resource: &policy.key,
            };
            report.error(location, "conf", reason);
            None
        })
    }

    fn tracing_settings(&self, outbound: ServedOutbound<'_>) -> Option<TracingSettings> {
        let direction = format!("OUTBOUND_{}", outbound.service);
        self.tracer?.settings(self.service, &direction)
    }

    fn build_access_log(
        &self,
        outbound: ServedOutbound<'_>,
        protocol: Protocol,
        report: &mut RenderDiagnostics,
    ) -> Option<AccessLog> {
        let mesh = &self.view.mesh;
        let log = self.policies.select::<TrafficLog>(outbound.service)?;
        let backend = access_log::backend(&log.spec, mesh)?;
        let networking = self.view.proxy.spec.networking.as_ref();
        let origin = access_log::LogOrigin {
            mesh: &mesh.name,
            service: self.service,
            address: networking.map_or("", |networking| &networking.address),
            destination: outbound.service,
            direction: "OUTBOUND",
            pipe: self.features.log_pipe.as_deref(),
        };
        let result = if access_log::points_to_proxy(backend, &self.view.proxy.local_addresses()) {
            Err(access_log::loop_error())
        } else if protocol.is_http() {
            access_log::http(backend, &origin)
        } else {
            access_log::tcp(backend, &origin)
        };
        result
            .inspect_err(|reason| {
                let location = DiagnosticLocation {
                    xds_name: "all outbounds",
                    resource: &ResourceKey::of::<kinds::Mesh>("", &mesh.name),
                };
                let field = format!("logging.backends[{}]", backend.name);
                report.error(location, field, reason.as_str());
            })
            .ok()
    }
}

/// Serializes all values of each tag in the format that other proxies parse: `&key=value,value&`
/// for each key, sorted by key.
fn tags_header(tag_sets: &[&Tags]) -> String {
    let mut values_by_key: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (key, value) in tag_sets.iter().copied().flatten() {
        values_by_key.entry(key).or_default().insert(value);
    }
    let mut text = String::new();
    for (key, values) in values_by_key {
        let values: Vec<_> = values.into_iter().collect();
        // Writing to a string cannot fail.
        let _ = write!(text, "&{key}={}&", values.join(","));
    }
    format::escape_literal(&text)
}
