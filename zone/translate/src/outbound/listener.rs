//! Translates an outbound into its listener and clusters (mesh-traffic §2.2-§2.4, §5.5, §7).

use std::sync::Arc;

use torii_index::Protocol;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, HeaderEdits, ResourceRef, Source};
use torii_resource::kinds::Mesh;
use torii_resource::tags::{MESH, SERVICE};

use crate::SidecarTranslator;
use crate::outbound::{
    OutboundResolver, OutboundTarget, ServedOutbound, WeightedDestination, rule,
};
use crate::policy::outbound::OutboundTraffic;
use crate::policy::{access_log, rate_limit};
use crate::upstream::backend::UpstreamKind;
use crate::upstream::cluster::{self, ClusterSpec};
use crate::upstream::policies::PolicySource;
use crate::upstream::system_ca;

impl SidecarTranslator<'_> {
    /// Translates an outbound, and also returns its destinations. The result depends on the endpoints
    /// of those only. Returns `None` if its TrafficRoute has no default destination.
    pub fn outbound(
        &self,
        outbound: ServedOutbound<'_>,
        report: &mut Diagnostics,
    ) -> Option<(ir::Outbound, OutboundTarget)> {
        let resolver = self.resolver()?;
        let target = resolver.target(outbound, report)?;
        let name = outbound.listener_name();
        let protocol = resolver.protocol(&target);
        let source = match outbound.index {
            Some(index) => self
                .dataplane()
                .field(format!("networking.outbound[{index}]")),
            None => ResourceRef::of::<Mesh>("", self.view.mesh.name.clone()).field(""),
        };
        let default_source = target.source.as_ref().unwrap_or(&source);
        let clusters = self.clusters(resolver, outbound, &target, protocol, report);
        let settings = OutboundTraffic::resolve(&resolver, outbound, &target, protocol, report);
        let traffic = if protocol.is_http() {
            let mut destinations = target.destinations();
            let external = destinations.any(|weighted| ir_target(resolver, weighted).is_external());
            let limit = || {
                rate_limit::for_external_outbound(
                    resolver.policies,
                    outbound.service,
                    &name,
                    report,
                )
            };
            let services = self.tag_sets.iter().filter_map(|tags| tags.get(SERVICE));
            let own_service = services.min().map_or("", String::as_str);
            ir::OutboundTraffic::Http(Box::new(ir::HttpOutbound {
                routes: routes(resolver, &target, &settings, default_source, external),
                // The token bucket of a rate limit belongs to the route.
                shared_routes: if external {
                    None
                } else {
                    outbound.pod_routes_name()
                },
                common_retry: settings.requests.retry.clone(),
                normalizes_path: target.normalizes_path(),
                grpc: protocol == Protocol::Grpc,
                external,
                rate_limit: external.then(limit).flatten(),
                idle_timeout: settings.http_idle,
                request_headers_timeout: settings.request_headers,
                tracing: self.tracing.for_outbound(own_service, outbound.service),
                tags_header: self.tags_header.clone(),
            }))
        } else {
            // The HTTP rules of a TrafficRoute do not apply.
            let mut backends = backends(resolver, &target.default_destinations, default_source);
            if backends.is_empty() {
                backends.push(ir::Backend {
                    source: default_source.clone(),
                    target: ir::Target::Invalid,
                    weight: 1,
                    edits: None,
                });
            }
            ir::OutboundTraffic::Tcp(Box::new(ir::TcpRoute {
                backends,
                checks: Vec::new(),
                addresses: Vec::new(),
                max_connect_attempts: settings.max_connect_attempts,
                idle_timeout: settings.tcp_idle,
            }))
        };
        let rules = protocol.is_http().then_some(&target.rules[..]);
        let mut tags = outbound.tags.clone();
        tags.remove(MESH);
        let translated = ir::Outbound {
            source,
            name,
            address: outbound.address.to_owned(),
            port: outbound.port,
            transparent: outbound.transparent,
            service: outbound.service.to_owned(),
            tags,
            logs: access_log::for_outbound(
                &self.proxy,
                &self.view.mesh,
                resolver.policies,
                outbound,
                rules,
                report,
            ),
            traffic,
            clusters,
        };
        Some((translated, target))
    }

    /// Translates only the endpoints of an outbound's clusters, each with the cluster's name.
    pub fn outbound_endpoints(
        &self,
        outbound: ServedOutbound<'_>,
        report: &mut Diagnostics,
    ) -> Vec<(Arc<str>, ir::Endpoints)> {
        let resolver = self.resolver();
        let target = resolver.and_then(|resolver| resolver.target(outbound, report));
        let Some((resolver, target)) = resolver.zip(target) else {
            return Vec::new();
        };
        let all = target.destinations().filter_map(|weighted| {
            let (upstream, info) = resolver.destination_info(weighted)?;
            // External endpoints are part of the cluster, and a pod's cluster has none.
            (info.kind != UpstreamKind::External && weighted.pod_protocol.is_none()).then(|| {
                let name = &weighted.cluster;
                let tags = &weighted.destination;
                let source = policy_source(resolver, outbound, &target);
                (
                    name.clone(),
                    cluster::endpoints(upstream, name, tags, info.kind, source, report),
                )
            })
        });
        all.collect()
    }

    fn clusters(
        &self,
        resolver: OutboundResolver<'_>,
        outbound: ServedOutbound<'_>,
        target: &OutboundTarget,
        protocol: Protocol,
        report: &mut Diagnostics,
    ) -> Vec<ir::OutboundCluster> {
        // Even behind a TCP listener, because other outbounds may share the clusters.
        let http = protocol.is_http() || resolver.upstream_protocol(target).is_http();
        let all = target.destinations().filter_map(|weighted| {
            let (upstream, info) = resolver.destination_info(weighted)?;
            let spec = ClusterSpec {
                name: &weighted.cluster,
                destination: &weighted.destination,
                info,
                http,
                policy_source: policy_source(resolver, outbound, target),
            };
            let is_pod = weighted.pod_protocol.is_some();
            let (cluster, endpoints) = if is_pod {
                (cluster::translate_for_pod(upstream, spec, report)?, None)
            } else {
                cluster::translate(upstream, spec, report)?
            };
            if let Some(reason) = endpoints
                .as_ref()
                .and_then(|endpoints| endpoints.no_endpoints)
            {
                self.report_no_endpoints(reason, weighted, outbound, report);
            }
            let is_served =
                system_ca::check(spec.name, &cluster, self.proxy.host.system_ca, report);
            is_served.then(|| ir::OutboundCluster {
                name: weighted.cluster.clone(),
                cluster,
                endpoints,
                is_pod,
            })
        });
        let mut clusters: Vec<ir::OutboundCluster> = Vec::new();
        for cluster in all {
            // Different tags can have the same cluster name. The last one wins.
            clusters.retain(|earlier| earlier.name != cluster.name);
            clusters.push(cluster);
        }
        clusters
    }

    fn report_no_endpoints(
        &self,
        no_endpoints: ir::NoEndpointsReason,
        weighted: &WeightedDestination,
        outbound: ServedOutbound<'_>,
        report: &mut Diagnostics,
    ) {
        // VIP outbounds are generated for every mesh hostname, so only declared outbounds are
        // reported. Callers of the others see the failure when they connect.
        let Some(index) = outbound.index else {
            return;
        };
        let location = DiagnosticLocation {
            xds_name: &outbound.listener_name(),
            resource: &self.view.proxy.id.key(),
        };
        let service = weighted.service();
        let reason = match &weighted.mesh {
            Some(mesh) => format!(
                "gateway '{service}' in mesh {mesh} has no crossMesh listener with these tags, so requests to it fail"
            ),
            None => format!("service '{service}': {no_endpoints}; requests to it fail"),
        };
        let field = format!("networking.outbound[{index}].tags");
        report.note(location, field, reason);
    }
}

fn policy_source<'a>(
    resolver: OutboundResolver<'a>,
    outbound: ServedOutbound<'a>,
    target: &'a OutboundTarget,
) -> PolicySource<'a> {
    PolicySource::Outbound {
        policies: resolver.policies,
        service: outbound.service,
        balancer: target.balancer.as_ref(),
    }
}

/// Returns one route per rule, followed by one for the default destinations, which `source` sets.
fn routes(
    resolver: OutboundResolver<'_>,
    target: &OutboundTarget,
    settings: &OutboundTraffic,
    source: &Source,
    external: bool,
) -> Vec<ir::Route> {
    let forward = |destinations, source, traffic: &Arc<ir::TrafficPolicy>| ir::Forward {
        backends: backends(resolver, destinations, source),
        mirrors: Vec::new(),
        // An external service needs its own hostname.
        host: external.then_some(ir::HostRewrite::Backend),
        traffic: traffic.clone(),
        grpc: false,
    };
    let mut routes = Vec::new();
    for (rule, traffic) in target.rules.iter().zip(&settings.rules) {
        let mut route = rule.route.clone();
        if !rule.destinations.is_empty() {
            let mut forward = forward(&rule.destinations, &rule.route.source, traffic);
            forward.host = rule.host.clone().or(forward.host);
            let mirrors = rule
                .mirrors
                .iter()
                .map(|(weighted, percentage)| ir::Mirror {
                    source: route.source.clone(),
                    target: ir_target(resolver, weighted),
                    percentage: *percentage,
                });
            forward.mirrors = mirrors.collect();
            Arc::make_mut(&mut route.rule).action = ir::Action::Forward(forward);
        }
        routes.push(route);
    }
    if !target.default_destinations.is_empty() {
        let forward = forward(&target.default_destinations, source, &settings.requests);
        let rule = ir::Rule {
            request: HeaderEdits::default(),
            response: HeaderEdits::default(),
            policies: ir::HttpPolicies::none(),
            protection: None,
            action: ir::Action::Forward(forward),
        };
        let last = routes.iter().map(|route| route.id.rule + 1).max();
        let position = (last.unwrap_or_default(), 0);
        routes.push(rule::route(
            source.clone(),
            position,
            rule::match_all(),
            Arc::new(rule),
        ));
    }
    routes
}

fn backends(
    resolver: OutboundResolver<'_>,
    destinations: &[WeightedDestination],
    source: &Source,
) -> Vec<ir::Backend> {
    let backends = destinations.iter().map(|weighted| ir::Backend {
        source: source.clone(),
        target: ir_target(resolver, weighted),
        weight: weighted.weight,
        edits: None,
    });
    backends.collect()
}

fn ir_target(resolver: OutboundResolver<'_>, weighted: &WeightedDestination) -> ir::Target {
    match resolver.destination_info(weighted) {
        Some((_, info)) if info.kind == UpstreamKind::External => {
            ir::Target::External(weighted.cluster.clone())
        }
        _ => ir::Target::Mesh(weighted.cluster.clone()),
    }
}
