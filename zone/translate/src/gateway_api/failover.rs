//! Translates the failover of Services to other zones, and the port on which other zones fail over to
//! this one (decision 047).

use std::sync::Arc;

use torii_gateway_api::{
    BackendTarget, BackendUse, ResolvedFailover, ResolvedRule, ResolvedService, ServicePortUse,
    ServiceZones,
};
use torii_index::GatewayGroupView;
use torii_ir::{
    self as ir, Category, DiagnosticLocation, Diagnostics, SanMatch, SecretContent, SecretName,
    Upstream,
};
use torii_resource::edge::ZoneList;
use torii_resource::gateway_api::zone_identity;
use torii_resource::tags::{SERVICE, Tags, ZONE};
use torii_status_proto::status::v1::Severity;

use super::backend_traffic::checked_hostname;
use super::{ApiInput, Secrets};
use crate::edge::health::connection_probe;
use crate::policy::tls;
use crate::routing::ClusterParts;
use crate::upstream::resolve::EndpointValidator;
use crate::upstream::sni;

/// Time between the checks of a host that works.
const HOST_CHECK_INTERVAL: ir::Duration = ir::Duration::from_millis(1_000);
/// Time between the checks of a host that is down. The retries of a request outlast it.
const HOST_RECOVERY_INTERVAL: ir::Duration = ir::Duration::from_millis(100);
/// Time between the checks of a Service's endpoint after a failure.
const RECOVERY_INTERVAL: ir::Duration = ir::Duration::from_millis(500);
/// Two timeouts and the intervals before them take less than 10 s.
const RESPONSE_TIMEOUT: ir::Duration = ir::Duration::from_millis(3_000);
/// By default, MySQL blocks a host after 100 connections in a row without a login (`max_connect_errors`).
const MYSQL_PORT: u32 = 3306;
/// The largest priority that Envoy accepts.
const MAX_PRIORITY: u32 = 128;
/// Two attempts in this zone, and two in each of the next two.
const RETRIES: u32 = 5;

/// Returns the failover of the Gateway that a group serves, if it can have any effect.
pub(super) fn of(view: &GatewayGroupView) -> Option<&ResolvedFailover> {
    view.upstreams.mesh.mtls()?;
    view.api.as_ref()?.gateway.failover.as_deref()
}

/// Like [`of`], if this zone may send to another.
pub(super) fn sending(view: &GatewayGroupView) -> Option<&ResolvedFailover> {
    of(view).filter(|failover| failover.sends())
}

/// Like [`of`], if the policies let a Service of this rule fail over.
pub(super) fn of_rule<'a>(
    view: &'a GatewayGroupView,
    rule: &ResolvedRule,
) -> Option<&'a ResolvedFailover> {
    sending(view).filter(|failover| {
        rule.backends.iter().any(|backend| {
            matches!(&backend.target, BackendTarget::Service(used)
                if failover.targets_in(&used.scope).is_some())
        })
    })
}

/// Returns what decides the TLS to a backend, besides its name and port. Uses that differ in it must not
/// share a server name, because the zone that has the endpoint makes that handshake.
pub(super) fn tls_variant(used: &ServicePortUse) -> Tags {
    let mut variant = Tags::new();
    if let Some(policy) = &used.tls_policy {
        variant.insert("tls".to_owned(), policy.name.clone());
    }
    if used.usage == BackendUse::TlsPassthrough {
        variant.insert("passthrough".to_owned(), "true".to_owned());
    }
    variant
}

/// Returns the server name of a Service port. Without a [variant](tls_variant), it is the one that a zone
/// ingress knows it by.
pub(super) fn server_name(input: ApiInput<'_>, used: &ServicePortUse) -> Option<String> {
    let mut name = used.mesh_name();
    let mut variant = tls_variant(used);
    // The name of a pool can be too long for a server name.
    if name.contains(ir::name::POOL_SEPARATOR) || !variant.is_empty() {
        variant.insert("kind".to_owned(), "Host".to_owned());
        name = crate::upstream::name::cluster(
            "pool",
            &Tags::from([(SERVICE.to_owned(), name)]),
            &variant,
        );
    }
    sni::sni(&name, &Tags::new(), &input.gateway.mesh).ok()
}

/// Returns the failover port, without its clusters. Reports a mesh that cannot have one.
pub(super) fn port(input: ApiInput<'_>, report: &mut Diagnostics) -> Option<ir::FailoverPort> {
    let gateway = input.gateway;
    let failover = input.gateway.failover.as_deref()?;
    let name = format!(
        "{}:failover:{}",
        gateway.meta.name.resource_name(),
        failover.port
    );
    if of(input.view).is_none() {
        let location = DiagnosticLocation {
            xds_name: &name,
            resource: &failover.source.resource.key(),
        };
        let reason = format!(
            "failover needs mTLS between the proxies, so nothing fails over: set mtls.enabledBackend in Mesh {}",
            gateway.mesh
        );
        let kind = (Category::NotApplied, Severity::Error);
        report.note_in(kind, location, &*failover.source.field, reason);
        return None;
    }
    failover.receives().then(|| ir::FailoverPort {
        source: failover.source.clone(),
        name,
        port: failover.port,
        clients: SecretName::failover_clients(&gateway.mesh),
        limits: tls::limits(&input.policies.matched),
        clusters: imbl::OrdMap::new(),
        closed: Vec::new(),
    })
}

/// Adds the secret that names the clients of a failover port. `secrets` has the CA of the mesh.
pub(crate) fn add_clients(view: &GatewayGroupView, port: &ir::FailoverPort, secrets: &mut Secrets) {
    let ca = secrets.get(&SecretName::ca(&view.upstreams.mesh.name));
    if let (Some(input), Some(failover)) = (ApiInput::of(view), of(view))
        && let Some(SecretContent::TrustBundle(pem)) = ca.map(|ca| &ca.content)
    {
        let secret = ir::Secret {
            source: port.source.clone(),
            content: SecretContent::PeerTrust(pem.clone(), identities(input, &failover.clients)),
        };
        secrets.insert(port.clients.clone(), Arc::new(secret));
    }
}

fn identities(input: ApiInput<'_>, zones: &ZoneList) -> Vec<SanMatch> {
    let identity = |zone: &str| zone_identity(&input.gateway.meta.name, zone);
    match zones {
        ZoneList::Any => vec![SanMatch::Prefix(identity(""))],
        ZoneList::Named(names) => names
            .iter()
            .map(|zone| SanMatch::Exact(identity(zone)))
            .collect(),
    }
}

/// Lets the cluster of a Service port use the failover ports of other zones, after its own endpoints.
/// `endpoints` is `None` for a host, whose cluster has them.
pub(super) fn add_zones(
    input: ApiInput<'_>,
    (used, service): (&ServicePortUse, &ResolvedService),
    name: &str,
    (cluster, endpoints): (&mut ir::Cluster, Option<&mut ir::Endpoints>),
    report: &mut Diagnostics,
) -> Option<()> {
    let policy = of(input.view)?;
    let zones = service.failover.as_deref()?;
    let (Upstream::Service { failover_tls, .. } | Upstream::External { failover_tls, .. }) =
        &mut cluster.upstream
    else {
        return None;
    };
    let gateway = input.gateway;
    *failover_tls = Some(Box::new(ir::MeshTls {
        source: policy.source.clone(),
        own_mesh: gateway.mesh.clone(),
        peer_mesh: gateway.mesh.clone(),
        peer_ids: identities(input, &zones.allowed),
        sni: server_name(input, used)?,
        limits: tls::limits(&input.policies.matched),
    }));
    let remote = remote_endpoints(input, name, (policy, zones), report);
    if remote.is_empty() {
        return None;
    }
    let Some(endpoints) = endpoints else {
        add_to_host(cluster, remote, zones);
        add_default_check(used, cluster);
        return Some(());
    };
    // A pod that is shutting down serves only while nothing else can.
    if is_terminating(service) {
        endpoints.endpoints.clear();
    }
    let priorities = zones
        .ready
        .iter()
        .map(|remote| (remote.zone.to_string(), remote.priority.min(MAX_PRIORITY)));
    endpoints.endpoints.extend(remote);
    endpoints.endpoints.sort_unstable();
    endpoints.no_endpoints = None;
    endpoints.localities = Some(ir::Localities {
        sources: Vec::new(),
        affinities: Vec::new(),
        priorities: priorities.collect(),
        weighs_zones: cluster.weighs_localities,
        overprovisioning: ir::Endpoints::FAILOVER_OVERPROVISIONING,
    });
    endpoints.failover_zone(|_| false)?;
    // Only the proxies know which of the zones works.
    let names: Vec<&str> = zones.ready.iter().map(|remote| &*remote.zone).collect();
    let zone = names.join(" or ");
    let location = DiagnosticLocation {
        xds_name: name,
        resource: &service.source.resource.key(),
    };
    let reason =
        format!("Service {used} has no ready endpoint here, so it fails over to zone {zone}");
    let kind = (Category::Endpoints, Severity::Warning);
    report.note_in(kind, location, &*service.source.field, reason);
    Some(())
}

fn add_to_host(cluster: &mut ir::Cluster, remote: Vec<ir::Endpoint>, zones: &ServiceZones) {
    let Upstream::External { endpoints, .. } = &mut cluster.upstream else {
        return;
    };
    for endpoint in remote {
        let zone = zones
            .ready
            .iter()
            .find(|ready| endpoint.zone() == Some(&*ready.zone));
        endpoints.push(ir::ExternalEndpoint {
            failover_order: zone.map_or(1, |zone| zone.priority.min(MAX_PRIORITY)),
            endpoint,
            tls: None,
        });
    }
}

/// Keeps a dead endpoint out until it passes a check (decision 057). The check and the detectors of a
/// policy stay.
pub(super) fn add_default_check(used: &ServicePortUse, cluster: &mut ir::Cluster) {
    match used.usage {
        BackendUse::Http | BackendUse::Grpc => check_responses(used, cluster),
        BackendUse::Tcp | BackendUse::TlsPassthrough => check_connections(used, cluster),
        BackendUse::Udp => {}
    }
}

/// A policy without a TCP check turns this off, for servers that block a client that only connects.
fn check_connections(used: &ServicePortUse, cluster: &mut ir::Cluster) {
    if cluster.health_check.is_none() && used.port != MYSQL_PORT {
        cluster.health_check.get_or_insert_default().probe = Some(ir::Probe {
            unhealthy_interval: Some(RECOVERY_INTERVAL),
            ..connection_probe()
        });
    }
}

/// Makes the proxy avoid the HTTP endpoints that hang or answer a check with 502, 503 or 504.
fn check_responses(used: &ServicePortUse, cluster: &mut ir::Cluster) {
    if cluster.probe().is_some() {
        return;
    }
    let mut probe = ir::Probe {
        request: ir::ProbeRequest::Response {
            host: checked_hostname(cluster).to_owned(),
        },
        timeout: RESPONSE_TIMEOUT,
        unhealthy_interval: Some(RECOVERY_INTERVAL),
        ..connection_probe()
    };
    if used.is_host() {
        // Nothing else reports that a host has stopped listening.
        probe.interval = HOST_CHECK_INTERVAL;
        probe.unhealthy_interval = Some(HOST_RECOVERY_INTERVAL);
        probe.reuse_connection = Some(false);
    }
    set_check(used, probe, cluster);
}

/// Sets the check, and the ejections for failed connections. No response ejects, because a client can provoke one.
fn set_check(used: &ServicePortUse, probe: ir::Probe, cluster: &mut ir::Cluster) {
    cluster.health_check.get_or_insert_default().probe = Some(probe);
    let detection = &mut cluster.circuit_breaker.outlier_detection.detection;
    if let ir::Detection::ConnectionFailures(count) = *detection {
        *detection = ir::Detection::Detectors(ir::Detectors {
            split_local_errors: true,

            // The ejection of a host would outlast its restart, and the next zone's may follow at once.
            local_errors: (!used.is_host()).then_some(ir::Detector {
                consecutive: Some(count),
            }),
            ..ir::Detectors::default()
        });
    }
}

const fn is_http(used: &ServicePortUse) -> bool {
    matches!(used.usage, BackendUse::Http | BackendUse::Grpc)
}

/// Returns whether the only endpoints of a Service port are shutting down.
fn is_terminating(service: &ResolvedService) -> bool {
    service
        .endpoints
        .iter()
        .any(|endpoint| endpoint.is_terminating)
}

fn remote_endpoints(
    input: ApiInput<'_>,
    cluster: &str,
    (policy, zones): (&ResolvedFailover, &ServiceZones),
    report: &mut Diagnostics,
) -> Vec<ir::Endpoint> {
    let upstreams = &input.view.upstreams;
    let validator = EndpointValidator {
        local_addresses: &upstreams.local_addresses,
        cluster,
    };
    let mut endpoints = Vec::new();
    for zone in &zones.ready {
        let tags = [(ZONE, &*zone.zone), (ir::Endpoint::FAILOVER_TAG, "true")];
        let addresses = zone.addresses.iter();
        for host in addresses.flat_map(|address| upstreams.hosts.resolve(address)) {
            let endpoint = ir::Endpoint {
                host,
                port: zone.port,
                weight: 1,
                tags: tags.into_iter().collect(),
                source: policy.source.clone(),
            };
            endpoints.extend(validator.check(endpoint, &policy.source.field, report));
        }
    }
    endpoints
}

/// Turns the cluster and the local endpoints of a Service port into those behind the failover port.
///
/// Without a healthy endpoint, Envoy closes a connection at once, which fails the other zone's check. So
/// panic mode is off, except with the default check of responses: a slow application can fail that in
/// every zone, and the other zones then still send requests here.
pub(super) fn offered_parts(
    (used, service): (&ServicePortUse, &ResolvedService),
    mut cluster: ir::Cluster,
    mut endpoints: ir::Endpoints,
) -> ClusterParts {
    if is_terminating(service) {
        endpoints.endpoints.clear();
    }
    let needs_check = is_http(used) && cluster.probe().is_none();
    if !needs_check || used.is_host() {
        cluster.circuit_breaker.panic_threshold = Some(0.0);
    }
    if needs_check && used.is_host() {
        // The other zones check the responses of a host through this port.
        let probe = ir::Probe {
            interval: HOST_CHECK_INTERVAL,
            unhealthy_interval: Some(HOST_RECOVERY_INTERVAL),
            unhealthy_threshold: 1,
            ..connection_probe()
        };
        set_check(used, probe, &mut cluster);
    } else {
        add_default_check(used, &mut cluster);
    }
    if let Upstream::Service { tls: Some(tls), .. }
    | Upstream::External {
        service_tls: Some(tls),
        ..
    } = &mut cluster.upstream
    {
        Arc::make_mut(tls).offers_http2 = cluster.protocol == ir::Protocol::Http2;
    }
    let is_external = matches!(cluster.upstream, Upstream::External { .. });
    ClusterParts {
        cluster: Some(cluster),
        endpoints: (!is_external).then_some(endpoints),
        ..ClusterParts::default()
    }
}

/// Keeps the traffic of a mesh service that stands for a Service within the zones of the policy.
pub(super) fn confine(input: ApiInput<'_>, service: &str, parts: &mut ClusterParts) {
    if ServicePortUse::from_mesh_name(service, BackendUse::Http).is_none() {
        return;
    }
    let (Some(failover), Some(all)) = (of(input.view), &mut parts.endpoints) else {
        return;
    };
    let local_zone = &*input.view.upstreams.zone;
    all.endpoints.retain(|endpoint| {
        let zone = endpoint.zone();
        zone.is_none_or(|zone| zone == local_zone || failover.targets.contains(zone))
    });
    if all.endpoints.is_empty() && all.no_endpoints.is_none() {
        let reason = "only zones that the GlobalTrafficPolicy does not list have instances";
        all.no_endpoints = Some(ir::NoEndpointsReason { reason });
        let failure = format!("service '{service}': {reason}; traffic to it fails");
        parts.failure = Some((Category::Endpoints, failure));
    }
}

/// Makes a route retry the requests that were not sent, in the next zone if need be.
///
/// Envoy has one limit for all retries of a request. That of `retry` therefore stays, or requests that
/// were sent would be repeated more often.
pub(super) fn retry(failover: &ResolvedFailover, retry: Option<ir::Retry>) -> ir::Retry {
    let mut retry = retry.unwrap_or_else(|| ir::Retry {
        sources: Vec::new(),
        retries: Some(RETRIES),
        retry_on: Vec::new(),
        safe_methods: false,
        zone_failover: true,
        status_codes: Vec::new(),
        methods: Vec::new(),
        per_try_timeout: None,
        back_off: None,
        options: ir::RetryOptions::default(),
    });
    // Another zone can answer at once, so the default need not wait for a restart.
    if retry.sources.is_empty() {
        retry.back_off = None;
    }
    for condition in ir::Retry::UNSENT_CONDITIONS {
        if !retry.retry_on.iter().any(|existing| existing == condition) {
            retry.retry_on.push(condition.to_owned());
        }
    }
    retry.zone_failover = true;
    if let Some(selection) = &mut retry.options.host_selection {
        selection.attempts_per_priority.get_or_insert(1);
    }
    retry.sources.push(failover.source.clone());
    retry
}

/// Warns if a retry policy keeps some unsent requests from moving to another zone.
pub(super) fn check_retry(retry: &ir::Retry, table: &str, report: &mut Diagnostics) {
    let is_limited = !retry.methods.is_empty() || !retry.options.request_headers.is_empty();
    if let Some(source) = retry.sources.first()
        && is_limited
    {
        let location = DiagnosticLocation {
            xds_name: table,
            resource: &source.resource.key(),
        };
        let reason = "limits all retries to some requests, so the others fail over to another zone only once the local endpoints are ejected: remove the methods and request headers";
        report.note(location, &*source.field, reason);
    }
}
