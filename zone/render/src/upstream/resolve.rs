//! The addresses behind a destination that is reached as a part of the mesh: instances in this zone, ways into other
//! zones, ways out through the ZoneEgress (gateway-xds §4.10, mesh-traffic §3).
//!
//! An address that Envoy would not take is reported and left out: it would refuse the whole assignment for it.

use std::fmt;
use std::net::IpAddr;

use torii_mesh::{LocalAddresses, UpstreamView};
use torii_resource::tags::{Tags, match_rank};
use torii_resource::{CompactMap, ResourceKey, kinds};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::upstream::backend::{self, ServiceInfo, UpstreamKind};
use crate::upstream::endpoint::Address;

/// Most that an address weighs: Envoy adds up all weights of a zone in 32 bits.
const HEAVIEST: u32 = 1 << 20;

/// The addresses behind the cluster of this name, which is the destination's, in order.
pub(crate) fn addresses<'a>(
    reach: &'a UpstreamView,
    (cluster, destination): (&str, &Tags),
    way: UpstreamKind,
    report: &mut RenderDiagnostics,
) -> Vec<Address<'a>> {
    let known = ServiceInfo::of(reach, destination);
    if way == UpstreamKind::Egress {
        return one_each(through_egress(reach, destination, known));
    }
    let others = backend::other_tags(destination);
    let wanted = |tags: &CompactMap| match_rank(&others, tags).is_some();
    let mut addresses = here(reach, cluster, known, wanted, report);
    addresses.extend(one_each(elsewhere(reach, cluster, known, wanted, report)));
    addresses.sort_unstable();
    addresses
}

/// Instances of the own zone. Each address that leads elsewhere stands for all instances that are there, so as many times
/// as there are such addresses one of these counts (mesh-traffic §3.1).
fn here<'a>(
    reach: &'a UpstreamView,
    cluster: &str,
    known: ServiceInfo<'a>,
    wanted: impl Fn(&CompactMap) -> bool,
    report: &mut RenderDiagnostics,
) -> Vec<Address<'a>> {
    let ways = reach.mesh.mtls().map_or(0, |_| reach.ways);
    let ready = known.service.map_or(&[][..], |service| &service.endpoints);
    let ready = ready.iter().filter(|endpoint| wanted(&endpoint.tags));
    let usable = EndpointValidator {
        home: &reach.home,
        part: cluster,
    };
    let found = ready.filter_map(|endpoint| {
        let address = Address {
            host: address(reach, &endpoint.address),
            port: endpoint.port,
            weight: ways.clamp(1, HEAVIEST),
            tags: &endpoint.tags,
            mark: None,
        };
        let fields = ("networking.address", "networking.inbound");
        let key = || ResourceKey::of::<kinds::Dataplane>(&reach.mesh.name, &endpoint.dataplane);
        usable
            .check(&address, fields, key, report)
            .then_some(address)
    });
    found.collect()
}

/// Ways to instances in other zones: their ingresses, or the own egress, which knows those. Without mTLS there are none:
/// an ingress tells services apart by the server name.
fn elsewhere<'a>(
    reach: &'a UpstreamView,
    cluster: &str,
    known: ServiceInfo<'a>,
    wanted: impl Fn(&CompactMap) -> bool,
    report: &mut RenderDiagnostics,
) -> Vec<Address<'a>> {
    let elsewhere = known.elsewhere.filter(|_| reach.mesh.mtls().is_some());
    let remotes = elsewhere.map_or(&[][..], |elsewhere| &elsewhere.remotes);
    let remotes = remotes.iter().filter(|remote| wanted(&remote.tags));
    if reach.mesh.egress() {
        return remotes
            .flat_map(|remote| egresses(reach, &remote.tags))
            .collect();
    }
    let usable = EndpointValidator {
        home: &reach.home,
        part: cluster,
    };
    let found = remotes.filter_map(|remote| {
        let address = Address {
            host: address(reach, &remote.address),
            port: remote.port,
            weight: remote.instances.min(HEAVIEST),
            tags: &remote.tags,
            mark: None,
        };
        let fields = ("networking.advertisedAddress", "networking.advertisedPort");
        let key = || ResourceKey::of::<kinds::ZoneIngress>("", &remote.ingress);
        usable
            .check(&address, fields, key, report)
            .then_some(address)
    });
    found.collect()
}

/// The ways out of the mesh, for each external service (gateway-xds §4.10).
fn through_egress<'a>(
    reach: &'a UpstreamView,
    destination: &Tags,
    known: ServiceInfo<'a>,
) -> Vec<Address<'a>> {
    let externals = known.matched(destination).into_iter();
    externals
        .flat_map(|external| egresses(reach, &external.tags))
        .collect()
}

/// Every egress of the zone, for something with these tags.
fn egresses<'a>(
    reach: &'a UpstreamView,
    tags: &'a CompactMap,
) -> impl Iterator<Item = Address<'a>> {
    reach.egresses.iter().map(move |egress| Address {
        host: &egress.address,
        port: egress.port,
        weight: 1,
        tags,
        mark: None,
    })
}

/// Keeps one of all that have the same address, with the weight of all: Envoy would keep the first with its own (mesh-traffic
/// §3.4).
fn one_each(mut addresses: Vec<Address<'_>>) -> Vec<Address<'_>> {
    addresses.sort_unstable();
    addresses.dedup_by(|next, kept| {
        let same = (next.host, next.port) == (kept.host, kept.port);
        if same {
            kept.weight = kept.weight.saturating_add(next.weight).min(HEAVIEST);
        }
        same
    });
    addresses
}

/// The address of a host name, if it is known.
fn address<'a>(reach: &'a UpstreamView, given: &'a str) -> &'a str {
    reach.hosts.get(given).map_or(given, |address| address)
}

/// Judges the addresses of one part.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EndpointValidator<'a> {
    /// Home of the proxy.
    pub(crate) home: &'a LocalAddresses,
    /// Name of the cluster.
    pub(crate) part: &'a str,
}

impl EndpointValidator<'_> {
    /// Envoy refuses the whole assignment for one address that is no IP address or a port that is none. And none may lead the
    /// proxy back to itself: whoever registered it would open what is there for the proxy's own machine alone. `fields` are
    /// those of address and port in the resource.
    pub(crate) fn check(
        self,
        &Address { host, port, .. }: &Address<'_>,
        (of_host, of_port): (&str, &str),
        resource: impl Fn() -> ResourceKey,
        report: &mut RenderDiagnostics,
    ) -> bool {
        let (field, reason) = if !(1..=65_535).contains(&port) {
            (of_port, format!("{port} is not a port"))
        } else if host.parse::<IpAddr>().is_err() {
            let reason = format!(
                "'{host}' is not an IP address, and none is known for it: the endpoint is left out"
            );
            (of_host, reason)
        } else if let Some(back) = self.home.registered_leads_back(host, port) {
            let reason = format!(
                "'{host}:{port}' {}; the endpoint is left out",
                back.reason()
            );
            (of_host, reason)
        } else {
            return true;
        };
        let resource = resource();
        let place = DiagnosticLocation {
            part: self.part,
            resource: &resource,
        };
        report.error(place, field, reason);
        false
    }
}

/// Why there is no address behind a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NoEndpointsReason {
    pub(crate) reason: &'static str,
    /// Somebody has the service, and all who do are out of use: visitors find nobody where there was somebody, or should be.
    /// What nobody has may still be on its way.
    pub(crate) down: bool,
}

impl fmt::Display for NoEndpointsReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.reason)
    }
}

/// Why there is no address behind a destination.
pub(crate) fn nobody(reach: &UpstreamView, known: ServiceInfo<'_>) -> NoEndpointsReason {
    let no_egress = reach.mesh.egress() && reach.egresses.is_empty();
    let reason = match (known.service, known.external, known.elsewhere) {
        (_, Some(_), _) if no_egress => "it is an external one, and this zone has no ZoneEgress",
        (None, Some(external), _) if !external.permitted => {
            "it is an external one, and no TrafficPermission lets the gateway reach it"
        }
        (None, Some(_), _) => "no ExternalService with this service has these tags",
        (_, _, Some(_)) if reach.mesh.mtls().is_none() => {
            "this zone has no ready instance, and other zones are reached with mTLS alone: enable it in the Mesh"
        }
        (_, _, Some(_)) if no_egress => {
            "this zone has no ready instance, and no ZoneEgress that leads to other zones"
        }
        (None, None, None) if reach.mesh.mtls().is_some() => {
            "no Dataplane of this zone has this service, and no ingress of another zone leads to a ready one"
        }
        (None, None, None) => "no Dataplane of this zone has this service",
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
