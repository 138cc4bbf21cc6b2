//! Translates the clusters and endpoints of Kubernetes Services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sha2::{Digest as _, Sha256};
use torii_gateway_api::{
    BackendTarget, ResolvedBackendTls, ResolvedHost, ResolvedListener, ResolvedService,
    ServicePortUse,
};
use torii_ir::tls::CaBundle;
use torii_ir::{self as ir, Diagnostics, NoEndpointsReason, SecretName, Upstream};
use torii_resource::CompactMap;
use torii_resource::gateway_api::EndpointHints;

use super::{ApiInput, backend_traffic, certificate_name, stream};
use crate::upstream::cluster::{self, ClusterSpec};
use crate::upstream::resolve::EndpointValidator;

/// Where the datagrams for an unusable backend go: the discard port (RFC 863). Gateway API requires
/// that they are dropped, but Envoy would give their share to the other backends.
const DISCARD_ADDRESS: (&str, u32) = ("127.0.0.1", 9);
/// The sum of the endpoint weights of a UDP listener, apart from rounding.
const TOTAL_UDP_WEIGHT: u64 = 1 << 24;

/// Translates the cluster of a Service port. It does not depend on the endpoints: in a mesh with mTLS
/// it is prepared for sidecars, so the first pod that gets one needs only an EDS update.
pub(super) fn cluster(
    input: ApiInput<'_>,
    spec: ClusterSpec<'_>,
    used: &ServicePortUse,
    service: &ResolvedService,
    report: &mut Diagnostics,
) -> Option<ir::Cluster> {
    let upstreams = &input.view.upstreams;
    let tls = service
        .tls
        .as_ref()
        .map(|tls| Arc::new(translate_tls(input, tls)));
    let mut endpoints = Vec::new();
    for ResolvedHost { source, name, port } in &service.hosts {
        if let Some(why) = upstreams
            .local_addresses
            .registered_loop_reason(name, *port)
        {
            let location = ir::DiagnosticLocation {
                xds_name: spec.name,
                resource: &source.resource.key(),
            };
            let reason = format!("endpoint skipped: '{name}:{port}' {}", why.reason());
            report.error(location, &*source.field, reason);
            continue;
        }
        endpoints.push(ir::ExternalEndpoint {
            endpoint: ir::Endpoint {
                host: name.clone(),
                port: *port,
                weight: 1,
                tags: CompactMap::default(),
                source: source.clone(),
            },
            failover_order: 0,
            tls: None,
        });
    }
    let upstream = if !endpoints.is_empty() {
        Upstream::External {
            endpoints,
            ipv6: upstreams.ipv6,
            // Envoy has a thread for each such name, so tenants must not choose them.
            system_resolver: !input.gateway.allows_external_name,
            service_tls: tls,
            failover_tls: None,
        }
    } else if tls.is_some() {
        // A sidecar would pass plaintext to an application that expects TLS.
        Upstream::Service {
            tls,
            sidecar_tls: None,
            failover_tls: None,
        }
    } else {
        Upstream::Service {
            tls: None,
            sidecar_tls: match cluster::mesh_upstream(upstreams, spec, report)? {
                Upstream::Mesh { tls, .. } => tls,
                Upstream::External { .. } | Upstream::Service { .. } => None,
            },
            failover_tls: None,
        }
    };
    let mut cluster = cluster::with_policies(upstreams, spec, upstream, report);
    let traffic = used.traffic.as_deref();
    backend_traffic::apply(input.gateway, traffic, spec.name, &mut cluster, report);
    Some(cluster)
}

/// Returns the SDS name of a policy's CA bundle. It has a digest, so that another bundle changes the
/// cluster. Envoy then drains the connections that it verified with the old one, which it does not do
/// when only a secret changes.
pub(super) fn ca_name(tls: &ResolvedBackendTls, ca: &CaBundle) -> SecretName {
    let digest = Sha256::digest(ca.as_str());
    let digest = digest[..8]
        .iter()
        .fold(0, |sum, byte| sum << 8 | u64::from(*byte));
    SecretName::new(format!(
        "backend_ca:{}:{digest:016x}",
        tls.source.resource.name
    ))
}

fn translate_tls(input: ApiInput<'_>, tls: &ResolvedBackendTls) -> ir::ServiceTls {
    let client_certificate = input.gateway.client_certificate.as_deref();
    ir::ServiceTls {
        source: tls.source.clone(),
        sni: tls.hostname.clone(),
        ca: tls.ca.as_ref().map(|ca| ca_name(tls, ca)),
        skips_verification: tls.skips_verification,
        dns_names: tls.dns_names.clone(),
        uris: tls.uris.clone(),
        client_certificate: client_certificate.map(certificate_name),
        offers_http2: false,
    }
}

/// Translates the endpoints of a Service port. One that points back to the proxy is reported and
/// skipped.
pub(super) fn endpoints(
    input: ApiInput<'_>,
    cluster: &str,
    service: &ResolvedService,
    report: &mut Diagnostics,
) -> ir::Endpoints {
    let upstreams = &input.view.upstreams;
    let validator = EndpointValidator {
        local_addresses: &upstreams.local_addresses,
        cluster,
    };
    let endpoints = service.endpoints.iter().filter_map(|endpoint| {
        let has_sidecar = endpoint.mesh.as_deref() == Some(&*upstreams.mesh.name);
        let tag = has_sidecar.then_some((ir::Endpoint::SIDECAR_TAG, "true"));
        let terminating = endpoint
            .is_terminating
            .then_some((ir::Endpoint::TERMINATING_TAG, "true"));
        let endpoint = ir::Endpoint {
            host: endpoint.address.to_string(),
            port: endpoint.port,
            weight: 1,
            tags: tag.into_iter().chain(terminating).collect(),
            source: service.source.clone(),
        };
        validator.check(endpoint, &service.source.field, report)
    });
    let reason = "the Service has no ready endpoint for this port";
    ir::Endpoints {
        nearby: nearby(service),
        ..sorted(endpoints.collect(), reason)
    }
}

/// Returns the hosts that each node prefers, by the rules of kube-proxy: hints for nodes come before those for
/// zones, and neither count unless every ready endpoint has them.
fn nearby(service: &ResolvedService) -> BTreeMap<String, Arc<BTreeSet<String>>> {
    let hosts_by = |names: fn(&EndpointHints) -> &Vec<String>| {
        let mut hosts: BTreeMap<&String, Arc<BTreeSet<String>>> = BTreeMap::new();
        for endpoint in &service.endpoints {
            let hinted = endpoint.hints.as_deref().map(names);
            let Some(hinted) = hinted.filter(|names| !names.is_empty() && !endpoint.is_terminating)
            else {
                return BTreeMap::new();
            };
            for name in hinted {
                Arc::make_mut(hosts.entry(name).or_default()).insert(endpoint.address.to_string());
            }
        }
        hosts
    };
    let by_zone = hosts_by(|hints| &hints.for_zones);
    let mut nearby = BTreeMap::new();
    for (node, zone) in &service.gateway_zones {
        if let Some(hosts) = by_zone.get(zone) {
            nearby.insert(node.clone(), Arc::clone(hosts));
        }
    }
    for (node, hosts) in hosts_by(|hints| &hints.for_nodes) {
        nearby.insert(node.clone(), hosts);
    }
    nearby
}

fn sorted(mut endpoints: Vec<ir::Endpoint>, reason: &'static str) -> ir::Endpoints {
    endpoints.sort_unstable();
    endpoints.shrink_to_fit();
    ir::Endpoints {
        no_endpoints: endpoints.is_empty().then_some(NoEndpointsReason { reason }),
        endpoints,
        ..ir::Endpoints::default()
    }
}

/// Returns the cluster of a UDP listener. No policy applies to UDP.
pub(super) fn udp_cluster(name: &str) -> ir::Cluster {
    let upstream = Upstream::Service {
        tls: None,
        sidecar_tls: None,
        failover_tls: None,
    };
    cluster::without_policies(name, ir::Protocol::Udp, upstream)
}

/// Returns the endpoints of all backends of a UDP listener. The weight of each backend is divided
/// among its endpoints.
pub(super) fn udp_endpoints(
    input: ApiInput<'_>,
    cluster: &str,
    listener: &ResolvedListener,
    report: &mut Diagnostics,
) -> ir::Endpoints {
    let Some(route) = stream::oldest_route(listener) else {
        return sorted(Vec::new(), "no UDPRoute is attached to the listener");
    };
    let backends = stream::backends_of(route);
    let total: u64 = backends
        .iter()
        .map(|backend| u64::from(backend.weight))
        .sum();
    let mut merged: BTreeMap<(String, u32), ir::Endpoint> = BTreeMap::new();
    let mut has_endpoints = false;
    for backend in backends {
        let source = route
            .resource
            .field(format!("spec.rules[0].backendRefs[{}]", backend.index));
        let mut usable = match &backend.target {
            BackendTarget::Service(port) => input
                .gateway
                .services
                .get(port)
                .map(|service| endpoints(input, cluster, service, report).endpoints)
                .unwrap_or_default(),
            // The resolver does not resolve a UDPRoute to a mesh service.
            BackendTarget::Mesh(..) | BackendTarget::Invalid => Vec::new(),
        };
        has_endpoints |= !usable.is_empty();
        if usable.is_empty() {
            usable.push(ir::Endpoint {
                host: DISCARD_ADDRESS.0.to_owned(),
                port: DISCARD_ADDRESS.1,
                weight: 1,
                tags: CompactMap::default(),
                source,
            });
        }
        let share = TOTAL_UDP_WEIGHT * u64::from(backend.weight) / total;
        let weight = u32::try_from(share / usable.len() as u64).map_or(1, |weight| weight.max(1));
        for endpoint in usable {
            let address = (endpoint.host.clone(), endpoint.port);
            let empty = ir::Endpoint {
                weight: 0,
                tags: CompactMap::default(),
                ..endpoint
            };
            merged.entry(address).or_insert(empty).weight += weight;
        }
    }
    if !has_endpoints {
        merged.clear();
    }
    let reason = "no backend of the UDPRoute has a ready endpoint";
    sorted(merged.into_values().collect(), reason)
}
