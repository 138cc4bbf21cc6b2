//! The ingress of a zone: which parts there are (mesh-traffic §4.3).

use std::sync::Arc;

use torii_mesh::{IngressTunnels, IngressView};
use torii_proto::torii::status::v1::Severity;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::ingress::{cluster, listener, sni_route};
use crate::proxy::renderer::ProxyIdentity;
use crate::resource::{Rendered, TypeUrl, XdsSnapshot};
use crate::tunnel;
use crate::upstream::endpoint;

/// Renders everything that the Envoy of an ingress gets: its listener, a cluster with its endpoints for each server name, and
/// its tunnels. `identity` is what it shows at the other end of those.
///
/// What cannot be served is in [`Rendered::errors`], and the rest is served.
pub fn render_ingress(view: &IngressView, identity: Option<&ProxyIdentity>) -> Rendered {
    let mut report = RenderDiagnostics::default();
    let mut parts = XdsSnapshot::new();
    let hidden = matches!(view.tunnels, Some(IngressTunnels::Hidden { .. }));
    let name = if hidden {
        "inbound:tunnels".to_owned()
    } else {
        listener::name(&view.proxy)
    };
    let passages = sni_route::passages(view, &name, &mut report);
    let chains = passages.iter().map(listener::chain).collect();
    let listener = if hidden {
        Ok(listener::inside(&name, chains))
    } else {
        listener::part(&view.proxy, chains)
    };
    match listener {
        Ok(part) => {
            let clusters = passages.iter().map(|one| Arc::from(one.cluster.as_str()));
            parts.insert(TypeUrl::Listener, part.with_clusters(clusters));
            for passage in &passages {
                let endpoints = endpoint::part(&passage.cluster, &passage.addresses, None);
                parts.insert(TypeUrl::Cluster, cluster::part(passage));
                parts.insert(TypeUrl::Endpoint, endpoints);
            }
            if let Some(tunnels) = &view.tunnels {
                tunnel::add(
                    &view.proxy,
                    tunnels,
                    identity,
                    &name,
                    &mut parts,
                    &mut report,
                );
            }
        }
        Err((field, reason)) => {
            let place = DiagnosticLocation {
                part: &name,
                resource: &view.proxy.id.key(),
            };
            report.left_out(place, field, reason);
        }
    }
    if !hidden && !view.advertised {
        let place = DiagnosticLocation {
            part: &name,
            resource: &view.proxy.id.key(),
        };
        let reason = "other zones do not know where to connect, so nobody comes: give the address by which they reach this ingress, and \
                      advertisedPort";
        report.note_as(
            Severity::Degraded,
            place,
            "networking.advertisedAddress",
            reason,
        );
    }
    let (errors, notes) = report.finish();
    Rendered {
        parts,
        errors,
        notes,
    }
}
