//! Resolves a destination that is reached through the mesh to its endpoints: local Dataplanes,
//! ingresses of other zones, or the ZoneEgress (gateway-xds §4.10, mesh-traffic §3).
//!
//! An invalid address is reported and skipped, because Envoy would reject the whole load
//! assignment.

use std::fmt;
use std::net::IpAddr;

use torii_mesh::{LocalAddresses, UpstreamView};
use torii_resource::tags::{Tags, match_rank};
use torii_resource::{CompactMap, ResourceKey, kinds};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::upstream::backend::{self, ServiceInfo, UpstreamKind};
use crate::upstream::endpoint::Address;

/// Maximum weight of an endpoint. Envoy sums the weights of a locality in 32 bits.
const MAX_WEIGHT: u32 = 1 << 20;

/// Returns the sorted endpoints of the destination's cluster.
pub(crate) fn addresses<'a>(
    upstream: &'a UpstreamView,
    (cluster, destination): (&str, &Tags),
    kind: UpstreamKind,
    report: &mut RenderDiagnostics,
) -> Vec<Address<'a>> {
    let info = ServiceInfo::lookup(upstream, destination);
    if kind == UpstreamKind::Egress {
        return merge_duplicates(through_egress(upstream, destination, info));
    }
    let selector = backend::other_tags(destination);
    let matches_tags = |tags: &CompactMap| match_rank(&selector, tags).is_some();
    let mut addresses = local_endpoints(upstream, cluster, info, matches_tags, report);
    addresses.extend(merge_duplicates(remote_endpoints(
        upstream,
        cluster,
        info,
        matches_tags,
        report,
    )));
    addresses.sort_unstable();
    addresses
}

/// Returns the endpoints in the local zone.
///
/// Each ingress address of a remote zone is weighted with all instances in that zone. To
/// compensate, each local endpoint is weighted by the number of ingress addresses
/// (mesh-traffic §3.1).
fn local_endpoints<'a>(
    upstream: &'a UpstreamView,
    cluster: &str,
    info: ServiceInfo<'a>,
    matches_tags: impl Fn(&CompactMap) -> bool,
    report: &mut RenderDiagnostics,
) -> Vec<Address<'a>> {
    let ingress_count = upstream
        .mesh
        .mtls()
        .map_or(0, |_| upstream.remote_ingress_count);
    let ready = info.service.map_or(&[][..], |service| &service.endpoints);
    let ready = ready.iter().filter(|endpoint| matches_tags(&endpoint.tags));
    let validator = EndpointValidator {
        local_addresses: &upstream.local_addresses,
        cluster,
    };
    let found = ready.filter_map(|endpoint| {
        let address = Address {
            host: resolve_host(upstream, &endpoint.address),
            port: endpoint.port,
            weight: ingress_count.clamp(1, MAX_WEIGHT),
            tags: &endpoint.tags,
            extra_metadata: None,
        };
        let fields = ("networking.address", "networking.inbound");
        let key = || ResourceKey::of::<kinds::Dataplane>(&upstream.mesh.name, &endpoint.dataplane);
        validator
            .check(&address, fields, key, report)
            .then_some(address)
    });
    found.collect()
}

/// Returns the endpoints that lead to other zones: their ingresses, or the local egress, which
/// forwards to them. Empty without mTLS, because an ingress routes by SNI.
fn remote_endpoints<'a>(
    upstream: &'a UpstreamView,
    cluster: &str,
    info: ServiceInfo<'a>,
    matches_tags: impl Fn(&CompactMap) -> bool,
    report: &mut RenderDiagnostics,
) -> Vec<Address<'a>> {
    let remote_service = info.remote.filter(|_| upstream.mesh.mtls().is_some());
    let remotes = remote_service.map_or(&[][..], |service| &service.remotes);
    let remotes = remotes.iter().filter(|remote| matches_tags(&remote.tags));
    if upstream.mesh.uses_zone_egress() {
        return remotes
            .flat_map(|remote| egress_endpoints(upstream, &remote.tags))
            .collect();
    }
    let validator = EndpointValidator {
        local_addresses: &upstream.local_addresses,
        cluster,
    };
    let found = remotes.filter_map(|remote| {
        let address = Address {
            host: resolve_host(upstream, &remote.address),
            port: remote.port,
            weight: remote.instances.min(MAX_WEIGHT),
            tags: &remote.tags,
            extra_metadata: None,
        };
        let fields = ("networking.advertisedAddress", "networking.advertisedPort");
        let key = || ResourceKey::of::<kinds::ZoneIngress>("", &remote.ingress);
        validator
            .check(&address, fields, key, report)
            .then_some(address)
    });
    found.collect()
}

/// Returns the egress endpoints for each matching ExternalService (gateway-xds §4.10).
fn through_egress<'a>(
    upstream: &'a UpstreamView,
    destination: &Tags,
    info: ServiceInfo<'a>,
) -> Vec<Address<'a>> {
    let externals = info.matching_externals(destination).into_iter();
    externals
        .flat_map(|external| egress_endpoints(upstream, &external.tags))
        .collect()
}

/// Returns one endpoint with these tags for each egress of the zone.
fn egress_endpoints<'a>(
    upstream: &'a UpstreamView,
    tags: &'a CompactMap,
) -> impl Iterator<Item = Address<'a>> {
    upstream.egresses.iter().map(move |egress| Address {
        host: &egress.address,
        port: egress.port,
        weight: 1,
        tags,
        extra_metadata: None,
    })
}

/// Merges endpoints with the same address and sums their weights. Envoy would keep only the first,
/// with its own weight (mesh-traffic §3.4).
fn merge_duplicates(mut addresses: Vec<Address<'_>>) -> Vec<Address<'_>> {
    addresses.sort_unstable();
    addresses.dedup_by(|next, merged| {
        let same = (next.host, next.port) == (merged.host, merged.port);
        if same {
            merged.weight = merged.weight.saturating_add(next.weight).min(MAX_WEIGHT);
        }
        same
    });
    addresses
}

/// Returns the resolved IP address of a hostname, or `host` itself if there is none.
fn resolve_host<'a>(upstream: &'a UpstreamView, host: &'a str) -> &'a str {
    upstream.hosts.get(host).map_or(host, |address| address)
}

/// Validates the endpoint addresses of one cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EndpointValidator<'a> {
    /// The proxy's own addresses.
    pub(crate) local_addresses: &'a LocalAddresses,
    /// Name of the cluster.
    pub(crate) cluster: &'a str,
}

impl EndpointValidator<'_> {
    /// Returns whether an endpoint is usable, and reports it if not. `host_field` and `port_field`
    /// are the paths of the address and port in `resource`.
    ///
    /// Envoy rejects the whole load assignment if one address is not an IP address or one port is
    /// invalid. An endpoint must also not point back to the proxy, because registering it would
    /// expose services that are meant only for the proxy's host.
    pub(crate) fn check(
        self,
        &Address { host, port, .. }: &Address<'_>,
        (host_field, port_field): (&str, &str),
        resource: impl Fn() -> ResourceKey,
        report: &mut RenderDiagnostics,
    ) -> bool {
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
            return true;
        };
        let resource = resource();
        let location = DiagnosticLocation {
            xds_name: self.cluster,
            resource: &resource,
        };
        report.error(location, field, reason);
        false
    }
}

/// The reason why a destination has no endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NoEndpointsReason {
    pub(crate) reason: &'static str,
    /// Whether the service has Dataplanes but none is ready, which is an outage. A service without
    /// any Dataplane may simply not be deployed yet.
    pub(crate) down: bool,
}

impl fmt::Display for NoEndpointsReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.reason)
    }
}

/// Explains why a destination has no endpoints.
pub(crate) fn no_endpoints_reason(
    upstream: &UpstreamView,
    info: ServiceInfo<'_>,
) -> NoEndpointsReason {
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
        (None, None, None) if upstream.mesh.mtls().is_some() => {
            "no Dataplane in this zone has this service, and no ZoneIngress of another zone has a ready endpoint for it"
        }
        (None, None, None) => "no Dataplane in this zone has this service",
        (Some(service), _, None) if service.endpoints.is_empty() => {
            return NoEndpointsReason {
                reason: "no Dataplane with this service is ready",
                down: true,
            };
        }
        _ => "no ready Dataplane with this service has these tags and a usable address",
    };
    NoEndpointsReason {
        reason,
        down: false,
    }
}
