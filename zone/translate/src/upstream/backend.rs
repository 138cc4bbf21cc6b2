//! Classifies a destination as a mesh service or an external service, and determines its protocol
//! (gateway-xds §4.3, §4.5).

use std::sync::Arc;

use torii_index::{
    ExternalServiceView, IndexedExternalService, Protocol, RemoteService, Service, ServiceBackend,
    UpstreamView,
};
use torii_resource::tags::{PROTOCOL, SERVICE, Tags, match_rank};
use torii_resource::targetref::TargetKind;

pub use crate::upstream::destination::{DestinationInfo, UpstreamKind};
use crate::upstream::{name, service_backend};

/// Everything that the upstream view contains about one service.
#[derive(Clone, Copy, Debug, Default)]
pub struct ServiceInfo<'a> {
    pub(crate) service: Option<&'a Service>,
    pub(crate) external: Option<&'a ExternalServiceView>,
    /// The service in other zones.
    pub(crate) remote: Option<&'a RemoteService>,
    /// Set if the service is a port of a MeshService, MeshExternalService or MeshMultiZoneService.
    pub backend: Option<&'a ServiceBackend>,
    /// The last known protocol, if the service has lost its endpoints.
    last_protocol: Option<Protocol>,
}

impl<'a> ServiceInfo<'a> {
    /// Looks up the service that a destination names.
    pub fn lookup(upstream: &'a UpstreamView, destination: &Tags) -> Self {
        let Some(name) = name::service(destination) else {
            return Self::default();
        };
        if let Some(backend) = upstream.backends.get(name) {
            return Self {
                service: backend.local.as_ref(),
                external: backend.external.as_ref(),
                remote: backend.remote.as_ref(),
                backend: Some(backend),
                last_protocol: None,
            };
        }
        Self {
            backend: None,
            service: upstream.services.get(name).map(Arc::as_ref),
            external: upstream.externals.get(name).map(Arc::as_ref),
            remote: upstream.remote_services.get(name).map(Arc::as_ref),
            last_protocol: upstream.last_protocols.get(name).copied().flatten(),
        }
    }

    /// Returns the common HTTP protocol of the service's endpoints in this zone, or else in other
    /// zones.
    ///
    /// Non-HTTP protocols are ignored. On Kubernetes every port without a known protocol is `tcp`,
    /// so the route is the better indicator.
    fn protocol(&self) -> Option<Protocol> {
        let local = self.service.and_then(|service| service.protocol);
        let common = local.or_else(|| self.remote?.protocol());
        common.filter(|protocol| protocol.is_http())
    }

    /// Returns whether endpoints in other zones get traffic only when the local ones are unhealthy,
    /// unless a policy says otherwise. This is always so for a MeshMultiZoneService.
    pub fn prefers_local_zone(&self, upstream: &UpstreamView) -> bool {
        match self.backend {
            Some(backend) => {
                backend.port.kind == TargetKind::MeshMultiZoneService && !upstream.zone.is_empty()
            }
            None => upstream.prefers_local_zone(),
        }
    }

    /// Returns the protocols of all backends of a destination, with `None` for an unknown one.
    /// Empty if the service never had endpoints.
    pub fn protocols(&self, destination: &Tags) -> Vec<Option<Protocol>> {
        if let Some(backend) = self.backend {
            return vec![Some(backend.port.protocol)];
        }
        let local = self
            .service
            .filter(|service| service.inbound_count > 0)
            .map(|service| service.protocol);
        let remote = self.remote.map(RemoteService::protocol);
        let external = self
            .matching_externals(destination)
            .into_iter()
            .map(|entry| Protocol::parse(entry.tags.get(PROTOCOL)?));
        let mut all: Vec<_> = local.into_iter().chain(remote).chain(external).collect();
        if all.is_empty() {
            all.extend(self.last_protocol.map(Some));
        }
        all
    }

    /// Returns an ExternalService whose client key the proxies may not receive. They then cannot
    /// connect to the service directly.
    pub(super) fn withheld(
        &self,
        upstream: &UpstreamView,
    ) -> Option<&'a Arc<IndexedExternalService>> {
        self.external?.withheld_from(upstream.namespace.as_deref())
    }

    /// Returns the ExternalServices that have all tags of the destination.
    pub fn matching_externals(&self, destination: &Tags) -> Vec<&'a Arc<IndexedExternalService>> {
        let all = self.external.into_iter().flat_map(|entry| &entry.services);
        all.filter(|entry| match_rank(destination, &entry.tags).is_some())
            .collect()
    }
}

/// Returns the common protocol of the ExternalServices, or `None` if any of them has no known
/// protocol.
pub fn external_protocol(services: &[&Arc<IndexedExternalService>]) -> Option<Protocol> {
    let protocols = services.iter().map(|entry| entry.tags.get(PROTOCOL));
    Protocol::common(protocols.map(|name| Protocol::parse(name?)))
}

/// Returns how a destination is reached and which protocol it uses.
pub fn destination_info(upstream: &UpstreamView, destination: &Tags) -> DestinationInfo {
    let info = ServiceInfo::lookup(upstream, destination);
    let mut found = unrestricted_info(upstream, destination, info);
    // Only a direct connection needs the key. Without it, the service has no endpoints.
    if found.kind == UpstreamKind::External && info.withheld(upstream).is_some() {
        found.kind = UpstreamKind::Mesh;
    }
    found
}

fn unrestricted_info(
    upstream: &UpstreamView,
    destination: &Tags,
    info: ServiceInfo<'_>,
) -> DestinationInfo {
    if let Some(backend) = info.backend {
        return service_backend::destination_info(upstream, backend);
    }
    let matched = info.matching_externals(destination);
    let kind = upstream_kind(upstream, info, !matched.is_empty());
    let tagged = destination
        .get(PROTOCOL)
        .and_then(|name| Protocol::parse(name));
    let protocol = match kind {
        UpstreamKind::External => external_protocol(&matched),
        // The ExternalService's protocol tag is ignored on the hop to the egress (golden 25). gRPC
        // is the exception, because a call ends with trailers, which Envoy drops over HTTP/1.1.
        UpstreamKind::Egress => {
            let grpc = || external_protocol(&matched).filter(|entry| *entry == Protocol::Grpc);
            tagged.or_else(grpc)
        }
        UpstreamKind::Mesh => tagged.or_else(|| info.protocol()),
    };
    DestinationInfo {
        kind,
        protocol: protocol.unwrap_or(Protocol::Http),
    }
}

fn upstream_kind(upstream: &UpstreamView, info: ServiceInfo<'_>, matched: bool) -> UpstreamKind {
    let Some(external) = info.external else {
        return UpstreamKind::Mesh;
    };
    if upstream.mesh.uses_zone_egress() {
        // Dataplanes of the same service take precedence. Without an egress, the service is treated
        // as having no endpoints.
        let in_mesh = info
            .service
            .is_some_and(|entry| !entry.endpoints.is_empty())
            || info.remote.is_some();
        if in_mesh || upstream.egresses.is_empty() {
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

/// Returns a destination's tags without the service tag.
pub(crate) fn other_tags(destination: &Tags) -> Tags {
    destination
        .iter()
        .filter(|(key, _)| *key != SERVICE)
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}
