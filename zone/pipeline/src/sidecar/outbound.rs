//! Renders the outbound listeners, clusters and endpoints of a sidecar or delegated gateway
//! (mesh-traffic §2.2-§2.4, §5.5, §7).
//!
//! `listener` and `http` build the Envoy messages. `dns_table` publishes the mesh hostnames to the
//! DNS proxy, and `passthrough` handles redirected connections that match no other listener.

mod allowed_destinations;
pub(super) mod dns_table;
mod http;
mod listener;
pub(super) mod passthrough;
mod passthrough_chain;
mod settings;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use torii_index::{OutboundView, SidecarView, ViewChanges, VipOutbound};
use torii_ir::{DiagnosticLocation, Diagnostics, NoEndpointsReason};
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::{ResourceKey, kinds};
use torii_translate::outbound::{
    AddressOutbound, OutboundResolver, OutboundTarget, ServedOutbound, WeightedDestination,
    outbounds,
};
use torii_translate::policy::outbound::OutboundTraffic;
use torii_translate::policy::{access_log, rate_limit};
use torii_translate::upstream::backend::UpstreamKind;
use torii_translate::upstream::cluster::{ClusterSpec, endpoints, translate, translate_for_pod};
use torii_translate::upstream::policies::{PolicySource, tags_header};

use crate::patch::sidecar::patch_outbound;
use crate::sidecar::SidecarTelemetry;
use crate::sidecar::outbound::settings::OutboundSettings;
use crate::sidecar::outbound_cache::{OutboundCache, OutboundKey, RenderedOutbound};
use torii_render::DataplaneFeatures;
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};
use torii_render::{cluster, endpoint};

/// Inputs shared by all outbounds of a proxy.
struct OutboundParams<'a> {
    view: &'a SidecarView,
    client: &'a OutboundView,
    resolver: OutboundResolver<'a>,
    /// The proxy's service name.
    service: &'a str,
    /// Value of the tags header that identifies the proxy.
    tags_header: String,
    telemetry: SidecarTelemetry<'a>,
    features: &'a DataplaneFeatures,
    dataplane: &'a ResourceKey,
}

/// Adds a listener for each outbound, and the clusters of its destinations, to `snapshot`. The
/// returned cache holds the diagnostics of the outbounds and the state needed for incremental
/// updates.
pub(super) fn render_all(
    view: &SidecarView,
    features: &DataplaneFeatures,
    dataplane: &ResourceKey,
    snapshot: &mut XdsSnapshot,
    report: &mut Diagnostics,
) -> OutboundCache {
    let mut cache = OutboundCache::default();
    let tag_sets = view.proxy.tag_sets();
    let Some(client) = OutboundParams::new(view, &tag_sets, features, dataplane) else {
        return cache;
    };
    let declared = outbounds(&view.proxy, dataplane, report)
        .into_iter()
        .filter_map(|outbound| Some(OutboundKey::Declared(outbound.index?)));
    for key in declared.chain(client.generated_keys()) {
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
    let client = OutboundParams::new(view, &tag_sets, features, &dataplane);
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
    let client = OutboundParams::new(view, &tag_sets, features, &dataplane)?;
    let mut assignments_by_key = Vec::new();
    for key in keys {
        let resources = client.outbound_assignments(key)?.into_iter();
        assignments_by_key.extend(resources.map(|resource| (key, resource)));
    }
    Some(assignments_by_key)
}

/// Returns the keys of the proxy's outbounds for the mesh hostnames and addresses that changed.
pub(super) fn changed_keys(view: &SidecarView, changes: &ViewChanges) -> BTreeSet<OutboundKey> {
    let client = view.outbound.as_ref();
    let Some(client) = client.filter(|_| view.proxy.transparent_proxying().is_some()) else {
        return BTreeSet::new();
    };
    let names = changes
        .hostnames
        .iter()
        .filter_map(|name| client.hostnames.get_key_value(name));
    let addresses = changes.addresses.iter().copied();
    let addresses = addresses.filter(|address| client.addresses.contains_key(address));
    names
        .flat_map(|(name, vip)| keys_for_vip(name, vip))
        .chain(addresses.map(OutboundKey::Address))
        .collect()
}

/// Returns one outbound key per VIP and port of a hostname.
fn keys_for_vip(name: &Arc<str>, vip: &VipOutbound) -> impl Iterator<Item = OutboundKey> {
    (0..vip.addresses.len()).flat_map(move |address| {
        vip.ports.iter().map(move |(port, _)| OutboundKey::Vip {
            name: name.clone(),
            address,
            port: *port,
        })
    })
}

/// Returns the key of the proxy's Dataplane.
pub(super) fn dataplane_key(view: &SidecarView) -> ResourceKey {
    ResourceKey::of::<kinds::Dataplane>(&view.proxy.id.mesh, &view.proxy.id.name)
}

impl<'a> OutboundParams<'a> {
    /// Creates the parameters for a proxy with these tag sets. Returns `None` if the proxy has no
    /// outbounds.
    fn new(
        view: &'a SidecarView,
        tag_sets: &'a [&'a Tags],
        features: &'a DataplaneFeatures,
        dataplane: &'a ResourceKey,
    ) -> Option<Self> {
        let client = view.outbound.as_ref()?;
        let services = tag_sets.iter().filter_map(|tags| tags.get(SERVICE));
        Some(Self {
            resolver: OutboundResolver::new(view, tag_sets)?,
            service: services.min().map_or("", String::as_str),
            tags_header: tags_header(tag_sets),
            view,
            client,
            // The proxy's own resources report the problems.
            telemetry: SidecarTelemetry::new(view, features, &mut Diagnostics::default()),
            features,
            dataplane,
        })
    }

    /// Returns one outbound key per VIP and port of all mesh hostnames, and per other address.
    fn generated_keys(&self) -> impl Iterator<Item = OutboundKey> {
        let redirected = self.view.proxy.transparent_proxying().is_some();
        let names = self.client.hostnames.iter().filter(move |_| redirected);
        let addresses = self.client.addresses.keys().copied();
        let vips = names.flat_map(|(name, vip)| keys_for_vip(name, vip));
        vips.chain(addresses.map(OutboundKey::Address))
    }

    /// Renders one outbound. The result depends on the endpoints of its own destinations only.
    fn render_outbound(&self, key: &OutboundKey) -> RenderedOutbound {
        let mut rendered = RenderedOutbound::default();
        self.for_each_listener(key, |outbound| {
            self.render_listener(outbound, &mut rendered)
        });
        patch_outbound(
            &mut rendered.resources,
            &self.telemetry.patches,
            &mut rendered.report,
        );
        rendered
    }

    /// Renders the load assignments of one outbound's clusters. Returns `None` if the outbound has
    /// a diagnostic or a destination without endpoints.
    fn outbound_assignments(&self, key: &OutboundKey) -> Option<Vec<XdsResource>> {
        let (mut resources, mut report, mut has_endpoints) =
            (Vec::new(), Diagnostics::default(), true);
        self.for_each_listener(key, |outbound| {
            let Some(target) = self.resolver.target(outbound, &mut report) else {
                return;
            };
            for weighted in target.destinations() {
                let Some((upstream, info)) = self.resolver.destination_info(weighted) else {
                    continue;
                };
                // External endpoints are inlined in the cluster, and a pod's cluster has none.
                if info.kind != UpstreamKind::External && weighted.pod_protocol.is_none() {
                    let source = self.policy_source(outbound, &target);
                    let endpoints = endpoints(
                        upstream,
                        &weighted.cluster,
                        &weighted.destination,
                        info.kind,
                        source,
                        &mut report,
                    );
                    has_endpoints &= endpoints.no_endpoints.is_none();
                    resources.push(endpoint::render(&weighted.cluster, &endpoints));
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
            OutboundKey::Address(address) => {
                let redirection = self.view.proxy.transparent_proxying();
                let is_redirected = address.is_ipv4()
                    || redirection
                        .is_some_and(|ports| passthrough::is_dual_stack(ports, self.features));
                let outbound = AddressOutbound::find(self.view, *address);
                if let Some(outbound) = outbound.filter(|_| is_redirected) {
                    visit(outbound.served());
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
                    let ipv6 = redirection
                        .is_some_and(|ports| passthrough::is_dual_stack(ports, self.features));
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

    fn policy_source<'b>(
        &'b self,
        outbound: ServedOutbound<'b>,
        target: &'b OutboundTarget<'_>,
    ) -> PolicySource<'b> {
        PolicySource::Outbound {
            policies: self.resolver.policies,
            service: outbound.service,
            balancer: target.balancer.as_ref(),
        }
    }

    fn render_listener(&self, outbound: ServedOutbound<'_>, rendered: &mut RenderedOutbound) {
        let Some(mut target) = self.resolver.target(outbound, &mut rendered.report) else {
            // The service's protocol decides whether the unusable TrafficRoute applies.
            rendered.services = [Arc::from(outbound.service)].into();
            return;
        };
        let services = target.destinations().map(WeightedDestination::service);
        let services = services.chain(target.consulted.iter().map(String::as_str));
        // Timeouts and retries are selected by the outbound's own service.
        rendered.services = services.chain([outbound.service]).map(Arc::from).collect();
        let protocol = self.resolver.protocol(&target);
        // Even behind a TCP listener, because other outbounds may share the clusters.
        let http = protocol.is_http() || self.resolver.upstream_protocol(&target).is_http();
        let mut external = false;
        for weighted in target.destinations() {
            let Some((upstream, info)) = self.resolver.destination_info(weighted) else {
                continue;
            };
            external |= info.kind == UpstreamKind::External;

            let policy_source = self.policy_source(outbound, &target);
            let spec = ClusterSpec {
                name: &weighted.cluster,
                destination: &weighted.destination,
                info,
                http,
                policy_source,
            };
            if weighted.pod_protocol.is_some() {
                let cluster = translate_for_pod(upstream, spec, &mut rendered.report);
                let cluster = cluster.map(|pod| cluster::render_original_dst(spec.name, &pod));
                let cluster = cluster.map(|cluster| (TypeUrl::Cluster, cluster));
                rendered.resources.extend(cluster);
                continue;
            }
            let Some((cluster, endpoints)) = translate(upstream, spec, &mut rendered.report) else {
                continue;
            };
            let system_ca = self.features.system_ca.as_deref();
            let resource = crate::system_ca::render_cluster(
                spec.name,
                &cluster,
                system_ca,
                &mut rendered.report,
            );
            rendered
                .resources
                .extend(resource.map(|resource| (TypeUrl::Cluster, resource)));
            if let Some(endpoints) = endpoints {
                rendered
                    .resources
                    .push((TypeUrl::Endpoint, endpoint::render(spec.name, &endpoints)));
                self.report_no_endpoints(endpoints.no_endpoints, weighted, outbound, rendered);
            }
        }
        let is_rate_limited = external && protocol.is_http();
        let settings = OutboundSettings {
            protocol,
            traffic: OutboundTraffic::resolve(
                &self.resolver,
                outbound,
                &mut target,
                protocol,
                &mut rendered.report,
            ),
            limit: is_rate_limited
                .then(|| {
                    rate_limit::for_external_outbound(
                        self.resolver.policies,
                        outbound.service,
                        &outbound.listener_name(),
                        &mut rendered.report,
                    )
                })
                .flatten(),
            logs: access_log::for_outbound(
                &self.telemetry.proxy,
                &self.view.mesh,
                self.resolver.policies,
                outbound,
                protocol.is_http().then_some(&target.rules[..]),
                &mut rendered.report,
            ),
            tracing: protocol
                .is_http()
                .then(|| {
                    self.telemetry
                        .tracing
                        .for_outbound(self.service, outbound.service)
                })
                .flatten(),
            tags_header: &self.tags_header,
            external,
        };
        let resource = listener::build(outbound, &target, &settings, self.features.port_reuse);
        rendered.resources.push((TypeUrl::Listener, resource));
    }

    fn report_no_endpoints(
        &self,
        no_endpoints: Option<NoEndpointsReason>,
        weighted: &WeightedDestination,
        outbound: ServedOutbound<'_>,
        rendered: &mut RenderedOutbound,
    ) {
        // VIP outbounds are generated for every mesh hostname, so only declared outbounds are
        // reported. Callers of the others see the failure when they connect.
        let (Some(no_endpoints), Some(index)) = (no_endpoints, outbound.index) else {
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
}
