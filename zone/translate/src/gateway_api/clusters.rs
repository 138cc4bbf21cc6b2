//! Translates the clusters of a Gateway's backends whose inputs changed.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use torii_gateway_api::{
    BackendTarget, BackendUse, ResolvedGateway, ResolvedListener, ResolvedService, ServicePortUse,
};
use torii_index::Protocol;
use torii_ir::{self as ir, Category, DiagnosticLocation, Diagnostics};
use torii_resource::tags::Tags;
use torii_status_proto::status::v1::Severity;

use super::{
    ApiInput, backend_traffic, backends, certificate_name, failover, port, report_tls_options,
    service, stream, trust_bundle,
};
use crate::policy::load_balancer::locality;
use crate::routing::{ClusterCache, ClusterParts, changed_services};
use crate::upstream::backend::{DestinationInfo, UpstreamKind, destination_info};
use crate::upstream::cluster::ClusterSpec;
use crate::upstream::name;
use crate::upstream::policies::PolicySource;

/// Updates `clusters`, and the cluster of each server name of the failover port in `offered`. Both are
/// those of `previous`.
pub(super) fn update(
    clusters: &mut ClusterCache,
    offered: &mut OrdMap<Arc<str>, Arc<str>>,
    previous: Option<ApiInput<'_>>,
    input: ApiInput<'_>,
) {
    let mut both = previous.into_iter().chain([input]);
    let has_failover = both.any(|version| version.gateway.failover.is_some());
    for backend in changed_backends(previous, input) {
        if let (BackendTarget::Service(used), true) = (&backend, has_failover) {
            update_offered(clusters, offered, input, used);
        }
        if let Some(name) = backends::cluster_name(&backend) {
            let parts = translate(input, &name, &backend).unwrap_or_default();
            clusters.set(name, parts);
        }
    }
    // A Gateway has few UDP listeners, so all are translated.
    let mut removed: BTreeSet<Arc<str>> = previous
        .into_iter()
        .flat_map(|previous| udp_listeners(previous.gateway))
        .map(|(name, _)| name)
        .collect();
    for (name, listener) in udp_listeners(input.gateway) {
        removed.remove(&name);
        let parts = translate_udp(input, &name, listener);
        clusters.set(name, parts);
    }
    for name in removed {
        clusters.set(name, ClusterParts::default());
    }
}

/// Updates the cluster to which the failover port passes the connections for a Service port. It has only
/// local endpoints, so a request takes one hop at most.
fn update_offered(
    clusters: &mut ClusterCache,
    offered: &mut OrdMap<Arc<str>, Arc<str>>,
    input: ApiInput<'_>,
    used: &ServicePortUse,
) {
    let Some(server_name) = failover::server_name(input, used) else {
        return;
    };
    let name = backends::local_cluster_name(used);
    let parts = failover::of(input.view).and_then(|_| {
        let (used, service) = input.gateway.uses_of(used).find(|(other, backend)| {
            backend.is_offered && failover::tls_variant(other) == failover::tls_variant(used)
        })?;
        let destination = &backends::destination(&BackendTarget::Service(used.clone()))?;
        let spec = spec(input, &name, destination, service_info(service), used.usage)?;
        // The cluster of the routes reports the same problems.
        let report = &mut Diagnostics::default();
        Some(failover::offered_parts(
            (used, service),
            service::cluster(input, spec, used, service, report)?,
            service::endpoints(input, &name, service, report),
        ))
    });
    match parts {
        Some(_) => offered.insert(server_name.into(), name.clone()),
        None => offered.remove(server_name.as_str()),
    };
    clusters.set(name, parts.unwrap_or_default());
}

fn service_info(service: &ResolvedService) -> DestinationInfo {
    DestinationInfo {
        kind: UpstreamKind::Mesh,
        protocol: if service.is_http2 {
            Protocol::Http2
        } else {
            Protocol::Http
        },
    }
}

/// Returns the UDP listeners, each with the name of its cluster.
fn udp_listeners(gateway: &ResolvedGateway) -> impl Iterator<Item = (Arc<str>, &ResolvedListener)> {
    gateway
        .listeners
        .one_per_port()
        .filter(|listener| port::is_udp(listener))
        .map(|listener| (port::port_name(gateway, listener).into(), listener))
}

fn translate_udp(input: ApiInput<'_>, name: &str, listener: &ResolvedListener) -> ClusterParts {
    let mut report = Diagnostics::default();
    let endpoints = service::udp_endpoints(input, name, listener, &mut report);
    if let Some(reason) = endpoints.no_endpoints
        && !listener.routes.is_empty()
    {
        let reason = format!("{reason}; datagrams are dropped");
        let source = stream::udp_source(listener);
        report_unusable(name, &source, Category::Endpoints, reason, &mut report);
    }
    ClusterParts {
        cluster: Some(service::udp_cluster(name)),
        endpoints: Some(endpoints),
        report,
        ..ClusterParts::default()
    }
}

/// Returns the backends that were added or removed, or whose cluster or endpoints may have changed.
fn changed_backends(previous: Option<ApiInput<'_>>, input: ApiInput<'_>) -> Vec<BackendTarget> {
    let gateway = input.gateway;
    let mesh_target = |(name, usage): &(Arc<str>, _)| BackendTarget::Mesh(name.clone(), *usage);
    let all_services = gateway
        .services
        .keys()
        .chain(gateway.staged_offers.keys())
        .cloned()
        .map(BackendTarget::Service);
    let all_in_mesh = gateway.mesh_services.keys();
    let Some(previous) = previous else {
        return all_services.chain(all_in_mesh.map(mesh_target)).collect();
    };
    let services = changed_keys(&previous.gateway.services, &gateway.services).chain(changed_keys(
        &previous.gateway.staged_offers,
        &gateway.staged_offers,
    ));
    let in_mesh = changed_keys(&previous.gateway.mesh_services, &gateway.mesh_services);
    let mut changed: Vec<_> = services.cloned().map(BackendTarget::Service).collect();
    changed.extend(in_mesh.map(mesh_target));

    let before = &previous.view.upstreams;
    let after = &input.view.upstreams;
    let client_certificate = |input: ApiInput<'_>| {
        input
            .gateway
            .client_certificate
            .as_deref()
            .map(certificate_name)
    };
    let has_new_policies = previous.policies != input.policies
        || previous.gateway.failover != gateway.failover
        || backend_traffic::of_gateway(previous.gateway) != backend_traffic::of_gateway(gateway);
    if has_new_policies
        || before.mesh != after.mesh
        || before.ipv6 != after.ipv6
        || previous.gateway.allows_external_name != gateway.allows_external_name
        || gateway.failover.is_some() && before.hosts != after.hosts
        || before.local_addresses != after.local_addresses
        || client_certificate(previous) != client_certificate(input)
    {
        changed.extend(all_services);
    }
    if !gateway.mesh_services.is_empty() {
        let names = if has_new_policies {
            None
        } else {
            changed_services(previous.view, input.view)
        };
        let is_changed = |name| names.as_ref().is_none_or(|names| names.contains(name));
        changed.extend(
            all_in_mesh
                .filter(|(name, _)| is_changed(name))
                .map(mesh_target),
        );
    }
    changed
}

fn changed_keys<'a, K: Ord, V: PartialEq>(
    before: &'a OrdMap<K, V>,
    after: &'a OrdMap<K, V>,
) -> impl Iterator<Item = &'a K> {
    before.diff(after).map(|change| match change {
        DiffItem::Add(key, _) | DiffItem::Remove(key, _) => key,
        DiffItem::Update { new: (key, _), .. } => key,
    })
}

/// Returns `None` if the backend needs no cluster: no route uses it, or only UDPRoutes do.
fn translate(input: ApiInput<'_>, name: &str, backend: &BackendTarget) -> Option<ClusterParts> {
    let destination = &backends::destination(backend)?;
    match backend {
        BackendTarget::Service(port) => {
            let service = input.gateway.services.get(port)?;
            let spec = spec(input, name, destination, service_info(service), port.usage)?;
            Some(translate_service(input, spec, port, service))
        }
        BackendTarget::Mesh(service, usage) => {
            let key = (service.clone(), *usage);
            input.gateway.mesh_services.get(&key)?;
            let info = destination_info(&input.view.upstreams, destination);
            let spec = spec(input, name, destination, info, *usage)?;
            let mut parts = ClusterParts::translate(input.view, spec).without_leases(service);
            failover::confine(input, service, &mut parts);
            if let Some(cluster) = &mut parts.cluster {
                backend_traffic::apply(input.gateway, None, name, cluster, &mut parts.report);
            }
            Some(parts)
        }
        BackendTarget::Invalid => None,
    }
}

fn spec<'a>(
    input: ApiInput<'a>,
    name: &'a str,
    destination: &'a Tags,
    info: DestinationInfo,
    usage: BackendUse,
) -> Option<ClusterSpec<'a>> {
    let protocol = match usage {
        BackendUse::Http if info.protocol.is_http() => info.protocol,
        BackendUse::Http => Protocol::Http,
        BackendUse::Grpc => Protocol::Grpc,
        BackendUse::Tcp | BackendUse::TlsPassthrough => Protocol::Tcp,
        BackendUse::Udp => return None,
    };
    Some(ClusterSpec {
        name,
        destination,
        info: DestinationInfo { protocol, ..info },
        http: protocol.is_http(),
        policy_source: PolicySource::Listener(input.policies, &input.view.tags),
    })
}

fn translate_service(
    input: ApiInput<'_>,
    spec: ClusterSpec<'_>,
    used: &ServicePortUse,
    service: &ResolvedService,
) -> ClusterParts {
    let mut report = Diagnostics::default();
    let mut cluster = service::cluster(input, spec, used, service, &mut report);
    let is_external = cluster
        .as_ref()
        .is_some_and(|cluster| matches!(cluster.upstream, ir::Upstream::External { .. }));
    let mut endpoints =
        (!is_external).then(|| service::endpoints(input, spec.name, service, &mut report));
    if let Some(cluster) = &mut cluster {
        // Whether another zone is ready must not change the cluster, which would close its connections.
        let has_failover = service.failover.is_some() || service.is_offered;
        if has_failover && !is_external && failover::of(input.view).is_some() {
            failover::add_default_check(used, cluster);
        }
        // Hosts that all lead back to the gateway are a mistake with its own error, and no outage of this zone.
        if is_external || service.hosts.is_empty() {
            let parts = (cluster, endpoints.as_mut());
            failover::add_zones(input, (used, service), spec.name, parts, &mut report);
        }
    }
    let no_endpoints = endpoints
        .as_ref()
        .and_then(|endpoints| endpoints.no_endpoints);
    let failure = no_endpoints.map(|reason| {
        let service = name::service(spec.destination).unwrap_or_default();
        let reason = format!("service '{service}': {reason}; {}", outcome(spec));
        (Category::Endpoints, reason)
    });
    let upstreams = &input.view.upstreams;
    let policies = spec.policy_source;
    locality::report_untagged_endpoints(upstreams, spec.destination, policies, &mut report);
    for (field, reason) in &service.ignored {
        let location = DiagnosticLocation {
            xds_name: spec.name,
            resource: &service.source.resource.key(),
        };
        report.note(location, *field, *reason);
    }
    let tls = service.tls.as_deref();
    report_tls_options(tls.and_then(|tls| tls.options.as_ref()), &mut report);
    ClusterParts {
        endpoints: if cluster.is_some() { endpoints } else { None },
        cluster,
        bundle: tls.and_then(|tls| {
            let ca = tls.ca.as_ref()?;
            Some((service::ca_name(tls, ca), trust_bundle(&tls.source, ca)))
        }),
        unusable: None,
        failure,
        report,
    }
}

fn outcome(spec: ClusterSpec<'_>) -> &'static str {
    if spec.http {
        "requests sent to it fail with 503"
    } else {
        "connections sent to it are closed"
    }
}

fn report_unusable(
    cluster: &str,
    source: &ir::Source,
    category: Category,
    reason: String,
    report: &mut Diagnostics,
) {
    let location = DiagnosticLocation {
        xds_name: cluster,
        resource: &source.resource.key(),
    };
    report.note_in(
        (category, Severity::Error),
        location,
        &*source.field,
        reason,
    );
}
