//! Backends of a destination: endpoints of the mesh, or external services; and what is spoken with them
//! (gateway-xds §4.3, §4.5).

use std::net::IpAddr;
use std::sync::Arc;

use torii_mesh::{
    ExternalServiceView, IndexedExternalService, Protocol, RemoteService, Service, UpstreamView,
};
use torii_resource::tags::{PROTOCOL, SERVICE, Tags, match_rank};

use crate::upstream::name;

/// Facts of a destination that a route table has to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DestinationInfo {
    /// Way of its requests.
    pub(crate) way: UpstreamKind,
    /// Protocol that HTTP routes speak with it.
    pub(crate) protocol: Protocol,
}

/// Way of requests to a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpstreamKind {
    /// To endpoints of the mesh.
    Mesh,
    /// Out of the mesh, through the ZoneEgress.
    Egress,
    /// Out of the mesh, straight.
    External,
}

/// Facts that are known of one service.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ServiceInfo<'a> {
    pub(crate) service: Option<&'a Service>,
    pub(crate) external: Option<&'a ExternalServiceView>,
    /// Other zones.
    pub(crate) elsewhere: Option<&'a RemoteService>,
    /// Protocol that was spoken when there were instances.
    departed: Option<Protocol>,
}

impl<'a> ServiceInfo<'a> {
    /// Gathers what the reach knows of the service that a destination names.
    pub(crate) fn of(reach: &'a UpstreamView, destination: &Tags) -> Self {
        let Some(name) = name::service(destination) else {
            return Self::default();
        };
        Self {
            service: reach.services.get(name).map(Arc::as_ref),
            external: reach.externals.get(name).map(Arc::as_ref),
            elsewhere: reach.elsewhere.get(name).map(Arc::as_ref),
            departed: reach.departed.get(name).copied().flatten(),
        }
    }

    /// The protocol that the service's instances have in common, in this zone or else in others. One that carries no HTTP
    /// requests says nothing: on Kubernetes every port without a known protocol is `tcp`, and the route knows better.
    fn protocol(&self) -> Option<Protocol> {
        let here = self.service.and_then(|service| service.protocol);
        let known = here.or_else(|| self.elsewhere?.protocol());
        known.filter(|protocol| protocol.is_http())
    }

    /// Protocols of everything behind a destination: none for one that is not known. Nothing when there never was anybody.
    pub(crate) fn spoken(&self, destination: &Tags) -> Vec<Option<Protocol>> {
        let here = self.service.filter(|service| service.inbounds > 0);
        let here = here.map(|service| service.protocol);
        let elsewhere = self.elsewhere.map(RemoteService::protocol);
        let outside = self.matched(destination).into_iter();
        let outside = outside.map(|one| Protocol::parse(one.tags.get(PROTOCOL)?));
        let mut all: Vec<_> = here.into_iter().chain(elsewhere).chain(outside).collect();
        if all.is_empty() {
            all.extend(self.departed.map(Some));
        }
        all
    }

    /// The external services that have all tags of the destination.
    pub(crate) fn matched(&self, destination: &Tags) -> Vec<&'a Arc<IndexedExternalService>> {
        let all = self.external.into_iter().flat_map(|one| &one.services);
        all.filter(|one| match_rank(destination, &one.tags).is_some())
            .collect()
    }
}

/// The protocol that external services have in common; none when one of them names none that is known.
pub(crate) fn spoken_outside(services: &[&Arc<IndexedExternalService>]) -> Option<Protocol> {
    let protocols = services.iter().map(|one| one.tags.get(PROTOCOL));
    Protocol::common(protocols.map(|name| Protocol::parse(name?)))
}

/// The name of a service outside, where that is the Host which it gets: `wanted` by the route, or written by the egress. Addresses
/// and endpoints of the mesh have none (gateway-xds §3.5).
pub(crate) fn own_host<'a>(
    reach: &'a UpstreamView,
    destination: &Tags,
    wanted: bool,
) -> Option<&'a str> {
    let matched = ServiceInfo::of(reach, destination).matched(destination);
    let written = match facts(reach, destination).way {
        UpstreamKind::Mesh => false,
        UpstreamKind::External => wanted,
        UpstreamKind::Egress => spoken_outside(&matched).is_some_and(Protocol::is_http),
    };
    let (host, _) = matched.first().filter(|_| written)?.host_and_port()?;
    host.parse::<IpAddr>().is_err().then(|| name::told(host))
}

/// The facts of a destination.
pub(crate) fn facts(reach: &UpstreamView, destination: &Tags) -> DestinationInfo {
    let known = ServiceInfo::of(reach, destination);
    let matched = known.matched(destination);
    let way = way(reach, known, !matched.is_empty());
    let of_tag = destination
        .get(PROTOCOL)
        .and_then(|name| Protocol::parse(name));
    let protocol = match way {
        UpstreamKind::External => spoken_outside(&matched),
        // Towards the egress the tag of the ExternalService says nothing (golden 25). But the end of a gRPC call is in trailers,
        // which Envoy drops where HTTP/1.1 is spoken.
        UpstreamKind::Egress => {
            let grpc = || spoken_outside(&matched).filter(|one| *one == Protocol::Grpc);
            of_tag.or_else(grpc)
        }
        UpstreamKind::Mesh => of_tag.or_else(|| known.protocol()),
    };
    DestinationInfo {
        way,
        protocol: protocol.unwrap_or(Protocol::Http),
    }
}

fn way(reach: &UpstreamView, known: ServiceInfo<'_>, matched: bool) -> UpstreamKind {
    let Some(external) = known.external else {
        return UpstreamKind::Mesh;
    };
    if reach.mesh.egress() {
        // Dataplanes with the same service come first, and a service without any way out is as one that nobody has.
        let inside =
            known.service.is_some_and(|one| !one.endpoints.is_empty()) || known.elsewhere.is_some();
        if inside || reach.egresses.is_empty() {
            UpstreamKind::Mesh
        } else {
            UpstreamKind::Egress
        }
    } else if external.permitted && matched {
        UpstreamKind::External
    } else {
        UpstreamKind::Mesh
    }
}

/// A destination's tags without its service.
pub(crate) fn other_tags(destination: &Tags) -> Tags {
    destination
        .iter()
        .filter(|(key, _)| *key != SERVICE)
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}
