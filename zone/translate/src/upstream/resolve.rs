//! Resolves a destination that is reached through the mesh to its endpoints: local Dataplanes,
//! ingresses of other zones, or the ZoneEgress (gateway-xds §4.10, mesh-traffic §3).
//!
//! An invalid address is reported and skipped, because Envoy would reject the whole load
//! assignment.

use std::net::IpAddr;

use torii_index::{Egress, HostAddresses, LocalAddresses, UpstreamView};
use torii_ir::{
    DiagnosticLocation, Diagnostics, Endpoint, Endpoints, NoEndpointsReason, ResourceRef,
};
use torii_proto::kuma::mesh::v1alpha1::mesh::mesh_services::Mode;
use torii_resource::namespace::NAMESPACES_LABEL;
use torii_resource::tags::{Tags, match_rank};
use torii_resource::{CompactMap, kinds};

use crate::upstream::backend::{self, ServiceInfo, UpstreamKind};
use crate::upstream::service_backend;

/// Maximum weight of an endpoint. Envoy sums the weights of a locality in 32 bits.
const MAX_WEIGHT: u32 = 1 << 20;

/// Returns the endpoints of a cluster that is reached through the mesh, with the zone to prefer.
pub(super) fn endpoints(
    upstream: &UpstreamView,
    cluster: &str,
    destination: &Tags,
    kind: UpstreamKind,
    report: &mut Diagnostics,
) -> Endpoints {
    let endpoints = addresses(upstream, cluster, destination, kind, report);
    let info = ServiceInfo::lookup(upstream, destination);
    let prefers_zone = info.prefers_local_zone(upstream);
    let withheld = if endpoints.is_empty() && !upstream.mesh.uses_zone_egress() {
        info.withheld(upstream)
    } else {
        None
    };
    // A list that omits the namespace is deliberate, but a missing list may be an oversight.
    if let Some(service) = withheld.filter(|service| service.namespaces.is_none()) {
        let location = DiagnosticLocation {
            xds_name: cluster,
            resource: &service.key,
        };
        let reason = format!(
            "has a client key, so proxies in Kubernetes namespaces cannot connect to it: list those that may receive the key in the label {NAMESPACES_LABEL}, or use a ZoneEgress"
        );
        report.note(location, "labels", reason);
    }
    let reason = || match info.backend {
        _ if withheld.is_some() => NoEndpointsReason {
            reason: "the service has a client key, and its label torii.io/namespaces does not list the proxy's namespace",
        },
        Some(backend) => service_backend::no_endpoints_reason(upstream, backend),
        None => no_endpoints_reason(upstream, info),
    };
    Endpoints {
        nearby: std::collections::BTreeMap::new(),
        preferred_zone: prefers_zone.then(|| upstream.zone.clone()),
        localities: None,
        no_endpoints: endpoints.is_empty().then(reason),
        endpoints,
    }
}

/// Returns the sorted endpoints of the destination's cluster.
pub fn addresses(
    upstream: &UpstreamView,
    cluster: &str,
    destination: &Tags,
    kind: UpstreamKind,
    report: &mut Diagnostics,
) -> Vec<Endpoint> {
    let info = ServiceInfo::lookup(upstream, destination);
    if kind == UpstreamKind::Egress {
        return merge_duplicates(through_egress(upstream, destination, info));
    }
    let selector = backend::other_tags(destination);
    let matches_tags = |tags: &CompactMap| match_rank(&selector, tags).is_some();
    let local = local_endpoints(upstream, info, matches_tags);
    let remote = remote_endpoints(upstream, info, matches_tags);
    let hosts = local.iter().chain(&remote);
    let counts = hosts.filter_map(|endpoint| Some(upstream.hosts.get(&endpoint.host)?.len()));
    let scale = counts.max().unwrap_or(1);
    let validator = EndpointValidator {
        local_addresses: &upstream.local_addresses,
        cluster,
    };
    let mut usable = |endpoints: Vec<Endpoint>, port_field| -> Vec<Endpoint> {
        let all = endpoints
            .into_iter()
            .flat_map(|endpoint| per_address(&upstream.hosts, endpoint, scale));
        all.filter_map(|endpoint| validator.check(endpoint, port_field, report))
            .collect()
    };
    let mut addresses = usable(local, "networking.inbound");
    addresses.extend(merge_duplicates(if leaves_through_egress(upstream, info) {
        remote
    } else {
        usable(remote, "networking.advertisedPort")
    }));
    addresses.sort_unstable();
    addresses
}

/// Returns whether traffic to other zones goes through the ZoneEgress. As in Kuma, traffic to a
/// MeshService never does (targetref §5.4).
fn leaves_through_egress(upstream: &UpstreamView, info: ServiceInfo<'_>) -> bool {
    upstream.mesh.uses_zone_egress() && info.backend.is_none()
}

/// Returns the endpoints in the local zone.
///
/// Each ingress address of a remote zone is weighted with all instances in that zone. To
/// compensate, each local endpoint is weighted by the number of ingress addresses
/// (mesh-traffic §3.1).
fn local_endpoints(
    upstream: &UpstreamView,
    info: ServiceInfo<'_>,
    matches_tags: impl Fn(&CompactMap) -> bool,
) -> Vec<Endpoint> {
    let ingress_count = if upstream.mesh.mtls().is_some() && info.backend.is_none() {
        upstream.remote_ingress_count
    } else {
        0
    };
    let ready = info.service.map_or(&[][..], |service| &service.endpoints);
    let ready = ready.iter().filter(|endpoint| matches_tags(&endpoint.tags));
    let found = ready.map(|endpoint| {
        let dataplane = ResourceRef::of::<kinds::Dataplane>(
            upstream.mesh.name.clone(),
            endpoint.dataplane.clone(),
        );
        Endpoint {
            host: endpoint.address.clone(),
            port: endpoint.port,
            weight: ingress_count.clamp(1, MAX_WEIGHT),
            tags: endpoint.tags.clone(),
            source: dataplane.field("networking.address"),
        }
    });
    found.collect()
}

/// Returns the endpoints that lead to other zones: their ingresses, or the local egress, which
/// forwards to them. Empty without mTLS, because an ingress routes by SNI.
fn remote_endpoints(
    upstream: &UpstreamView,
    info: ServiceInfo<'_>,
    matches_tags: impl Fn(&CompactMap) -> bool,
) -> Vec<Endpoint> {
    if upstream.mesh.mtls().is_none() {
        return Vec::new();
    }
    let remotes = info.remote.map_or(&[][..], |service| &service.remotes);
    let remotes = remotes.iter().filter(|remote| matches_tags(&remote.tags));
    if leaves_through_egress(upstream, info) {
        return remotes
            .flat_map(|remote| egress_endpoints(&upstream.egresses, &remote.tags))
            .collect();
    }
    let found = remotes.map(|remote| {
        let ingress = ResourceRef::of::<kinds::ZoneIngress>("", remote.ingress.clone());
        Endpoint {
            host: remote.address.to_string(),
            port: remote.port,
            weight: remote.instances.min(MAX_WEIGHT),
            tags: remote.tags.clone(),
            source: ingress.field("networking.advertisedAddress"),
        }
    });
    found.collect()
}

/// Returns the egress endpoints for each matching ExternalService (gateway-xds §4.10).
fn through_egress(
    upstream: &UpstreamView,
    destination: &Tags,
    info: ServiceInfo<'_>,
) -> Vec<Endpoint> {
    info.matching_externals(destination)
        .into_iter()
        .flat_map(|external| egress_endpoints(&upstream.egresses, &external.tags))
        .collect()
}

/// Returns one endpoint with these tags for each egress.
pub fn egress_endpoints(egresses: &[Egress], tags: &CompactMap) -> impl Iterator<Item = Endpoint> {
    egresses.iter().map(|egress| Endpoint {
        host: egress.address.clone(),
        port: egress.port,
        weight: 1,
        tags: tags.clone(),
        source: ResourceRef::of::<kinds::ZoneEgress>("", egress.name.clone())
            .field("networking.address"),
    })
}

/// Merges endpoints with the same address and sums their weights. Envoy would keep only the first,
/// with its own weight (mesh-traffic §3.4). Disconnected instances count only if there are no others
/// at their address.
fn merge_duplicates(mut addresses: Vec<Endpoint>) -> Vec<Endpoint> {
    addresses.sort_unstable();
    addresses.dedup_by(|next, merged| {
        let same = (&next.host, next.port) == (&merged.host, merged.port);
        if same && merged.is_disconnected() == next.is_disconnected() {
            merged.weight = merged.weight.saturating_add(next.weight).min(MAX_WEIGHT);
        } else if same && merged.is_disconnected() {
            std::mem::swap(merged, next);
        }
        same
    });
    addresses
}

/// Returns one endpoint for each IP address of `endpoint`'s host. Together they have `scale` times
/// its weight, so that the number of DNS records does not change its share of the traffic.
fn per_address(hosts: &HostAddresses, endpoint: Endpoint, scale: usize) -> Vec<Endpoint> {
    let addresses = hosts.resolve(&endpoint.host);
    let weight = (endpoint.weight as usize * scale).div_ceil(addresses.len());
    let weight = u32::try_from(weight).unwrap_or(u32::MAX).min(MAX_WEIGHT);
    let endpoints = std::iter::repeat_n(endpoint, addresses.len()).zip(addresses);
    endpoints
        .map(|(endpoint, host)| Endpoint {
            host,
            weight,
            ..endpoint
        })
        .collect()
}

/// Validates the endpoint addresses of one cluster.
#[derive(Clone, Copy, Debug)]
pub struct EndpointValidator<'a> {
    /// The proxy's own addresses.
    pub local_addresses: &'a LocalAddresses,
    /// Name of the cluster.
    pub cluster: &'a str,
}

impl EndpointValidator<'_> {
    /// Returns the endpoint if it is usable, and reports it if not. `port_field` is the path of the
    /// port in the endpoint's resource.
    ///
    /// Envoy rejects the whole load assignment if one address is not an IP address or one port is
    /// invalid. An endpoint must also not point back to the proxy, because registering it would
    /// expose services that are meant only for the proxy's host.
    pub fn check(
        self,
        endpoint: Endpoint,
        port_field: &str,
        report: &mut Diagnostics,
    ) -> Option<Endpoint> {
        let host = &endpoint.host;
        let port = endpoint.port;
        let host_field = &*endpoint.source.field;
        let (field, reason) = if !(1..=65_535).contains(&port) {
            (port_field, format!("{port} is not a valid port"))
        } else if host.parse::<IpAddr>().is_err() {
            let reason = format!(
                "endpoint skipped: '{host}' is not an IP address and has not been resolved to one"
            );
            (host_field, reason)
        } else if let Some(loop_reason) = self.local_addresses.registered_loop_reason(host, port) {
            let reason = format!("endpoint skipped: '{host}:{port}' {}", loop_reason.reason());
            (host_field, reason)
        } else {
            return Some(endpoint);
        };
        let location = DiagnosticLocation {
            xds_name: self.cluster,
            resource: &endpoint.source.resource.key(),
        };
        report.error(location, field, reason);
        None
    }
}

/// Explains why a destination has no endpoints.
fn no_endpoints_reason(upstream: &UpstreamView, info: ServiceInfo<'_>) -> NoEndpointsReason {
    let no_egress = upstream.mesh.uses_zone_egress() && upstream.egresses.is_empty();
    let reason = match (info.service, info.external, info.remote) {
        (_, Some(_), _) if no_egress => {
            "ExternalService requires a ZoneEgress, but none is running in this zone"
        }
        (None, Some(external), _) if !external.permitted => {
            "no TrafficPermission allows the gateway to reach this ExternalService"
        }
        (None, Some(_), _) => "no ExternalService with this service name matches these tags",
        (_, _, Some(_)) if upstream.mesh.mtls().is_none() => {
            "no ready endpoint in this zone, and cross-zone traffic requires mTLS: enable it in the Mesh"
        }
        (_, _, Some(_)) if no_egress => {
            "no ready endpoint in this zone, and no ZoneEgress to reach other zones"
        }
        (None, None, None) if upstream.mesh.services_mode() == Mode::Exclusive => {
            "no Dataplane in this zone has this service, and service tags do not cross zones while meshServices.mode is Exclusive: deploy it, or refer to a MeshService or MeshMultiZoneService"
        }
        (None, None, None) if upstream.mesh.mtls().is_some() => {
            "no Dataplane in this zone has this service, and no ZoneIngress of another zone has a ready endpoint for it: deploy it, or run a ZoneIngress in the zone that has it"
        }
        (None, None, None) => "no Dataplane in this zone has this service",
        (Some(service), _, None) if service.endpoints.is_empty() => {
            "no Dataplane with this service is ready"
        }
        _ => "no ready Dataplane with this service has these tags and a usable address",
    };
    NoEndpointsReason { reason }
}
