//! The rules by which a MeshService, MeshExternalService or MeshMultiZoneService differs from a
//! service tag as a destination (targetref §5.4).

use torii_index::{Protocol, ServiceBackend, UpstreamView};
use torii_ir::{NoEndpointsReason, SanMatch};
use torii_resource::targetref::TargetKind;

use crate::upstream::destination::{DestinationInfo, UpstreamKind};

/// Returns how a backend is reached, and the protocol that HTTP routes use for it.
pub(super) fn destination_info(
    upstream: &UpstreamView,
    backend: &ServiceBackend,
) -> DestinationInfo {
    let protocol = Some(backend.port.protocol).filter(|protocol| protocol.is_http());
    DestinationInfo {
        kind: upstream_kind(upstream, backend),
        protocol: protocol.unwrap_or(Protocol::Http),
    }
}

/// A MeshExternalService that cannot be reached is a mesh cluster without endpoints.
fn upstream_kind(upstream: &UpstreamView, backend: &ServiceBackend) -> UpstreamKind {
    let mesh = &upstream.mesh;
    if backend.external.is_none() {
        UpstreamKind::Mesh
    } else if mesh.mtls().is_some() && !upstream.egresses.is_empty() {
        UpstreamKind::Egress
    } else if mesh.uses_zone_egress() || mesh.forbids_external_services() {
        UpstreamKind::Mesh
    } else {
        UpstreamKind::External
    }
}

/// Returns the identities that the backend's proxies may have. While none is known, any identity of
/// the mesh is accepted.
pub(super) fn peer_ids(mesh: &str, backend: &ServiceBackend) -> Vec<SanMatch> {
    if backend.identities.is_empty() {
        return vec![SanMatch::Prefix(format!("spiffe://{mesh}/"))];
    }
    let identities = backend.identities.iter().cloned();
    identities.map(SanMatch::Exact).collect()
}

/// Explains why a backend has no endpoints.
pub(super) fn no_endpoints_reason(
    upstream: &UpstreamView,
    backend: &ServiceBackend,
) -> NoEndpointsReason {
    let mesh = &upstream.mesh;
    let inbounds = backend.local.as_ref().map(|local| local.inbound_count);
    let reason = match backend.port.kind {
        TargetKind::MeshExternalService if backend.is_remote => {
            "the MeshExternalService is reachable only from the zone in its kuma.io/zone label"
        }
        TargetKind::MeshExternalService if backend.external.is_none() => {
            "the MeshExternalService has no endpoints: set spec.endpoints, because extensions are not supported"
        }
        TargetKind::MeshExternalService if mesh.uses_zone_egress() => {
            "MeshExternalService requires a ZoneEgress, but none is running in this zone"
        }
        TargetKind::MeshExternalService => {
            "the Mesh sets routing.defaultForbidMeshExternalServiceAccess"
        }
        _ if backend.remote.is_some() && mesh.mtls().is_none() => {
            "no ready endpoint in this zone, and cross-zone traffic requires mTLS: enable it in the Mesh"
        }
        TargetKind::MeshService if backend.is_remote => {
            "the zone of the MeshService has no connected ZoneIngress with a usable advertised address"
        }
        TargetKind::MeshService if inbounds.unwrap_or_default() == 0 => {
            "no Dataplane matches the MeshService's selector and has an inbound with the port's targetPort"
        }
        TargetKind::MeshService => {
            "no Dataplane of the MeshService is ready and has a usable address"
        }
        _ => {
            "no MeshService that the MeshMultiZoneService selects has this port and a ready endpoint, in this zone or behind the ZoneIngress of another"
        }
    };
    NoEndpointsReason { reason }
}
