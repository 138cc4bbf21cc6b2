//! Renders a zone ingress, which routes connections from other zones by SNI without terminating TLS
//! (mesh-traffic §4.3, names §8). TLS ends at the destination sidecar, so an ingress has no
//! certificates and cannot read the traffic.
//!
//! `sni_route` determines the routes; `listener` and `cluster` build the Envoy messages.

pub(crate) mod cluster;
pub(crate) mod listener;
pub(crate) mod sni_route;

use std::sync::Arc;

use torii_index::{IngressTunnels, IngressView};
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_proto::torii::status::v1::Severity;

use crate::tunnel;
use torii_render::ProxyIdentity;
use torii_render::endpoint;
use torii_render::{Rendered, TypeUrl, XdsSnapshot};

/// Renders the complete configuration of a zone ingress: its listener, a cluster with endpoints per
/// SNI, and its reverse tunnels. `identity` is the certificate that it presents to tunnel peers.
///
/// Configuration that cannot be served is reported in [`Rendered::errors`]. The rest is still
/// served.
pub fn render_ingress(view: &IngressView, identity: Option<&ProxyIdentity>) -> Rendered {
    let mut report = Diagnostics::default();
    let mut snapshot = XdsSnapshot::new();
    let is_tunnel_initiator = matches!(view.tunnels, Some(IngressTunnels::Initiator { .. }));
    let name = if is_tunnel_initiator {
        "inbound:tunnels".to_owned()
    } else {
        listener::name(&view.proxy)
    };
    let routes = sni_route::sni_routes(view, &name, &mut report);
    let chains = routes.iter().map(listener::chain).collect();
    let listener = if is_tunnel_initiator {
        Ok(listener::build_internal(&name, chains))
    } else {
        listener::build(&view.proxy, chains)
    };
    match listener {
        Ok(resource) => {
            let clusters = routes.iter().map(|route| Arc::from(route.cluster.as_str()));
            snapshot.insert(TypeUrl::Listener, resource.with_clusters(clusters));
            for route in &routes {
                let endpoints = endpoint::render(&route.cluster, &route.endpoints);
                snapshot.insert(TypeUrl::Cluster, cluster::build(route));
                snapshot.insert(TypeUrl::Endpoint, endpoints);
            }
            if let Some(tunnels) = &view.tunnels {
                tunnel::add(
                    &view.proxy,
                    tunnels,
                    identity,
                    &name,
                    &mut snapshot,
                    &mut report,
                );
            }
        }
        Err((field, reason)) => {
            let location = DiagnosticLocation {
                xds_name: &name,
                resource: &view.proxy.id.key(),
            };
            report.error(location, field, reason);
        }
    }
    if !is_tunnel_initiator && !view.advertised {
        let location = DiagnosticLocation {
            xds_name: &name,
            resource: &view.proxy.id.key(),
        };
        let reason =
            "ZoneIngress is unreachable from other zones: set advertisedAddress and advertisedPort";
        report.note_as(
            Severity::Error,
            location,
            "networking.advertisedAddress",
            reason,
        );
    }
    Rendered::new(snapshot, report)
}
