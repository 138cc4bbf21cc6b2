//! Renders the parts of a sidecar's access logs, tracing and metrics that belong to no inbound or
//! outbound (targetref §4.7-§4.9).

use torii_ir::Diagnostics;
use torii_render::policy::{access_log, collector, metrics};
use torii_render::{TypeUrl, XdsSnapshot};
use torii_resource::policy::PASS_THROUGH;
use torii_resource::targetref::Destination;
use torii_translate::{SidecarTranslator, policy as translate};

use crate::sidecar::outbound_cache::OutboundCache;

/// Adds the logs of passthrough traffic, the metrics ports, and the collectors that any listener
/// references.
pub(super) fn add_resources(
    sidecar: &SidecarTranslator<'_>,
    snapshot: &mut XdsSnapshot,
    outbounds: &OutboundCache,
    reuse_port: bool,
    report: &mut Diagnostics,
) {
    let view = sidecar.view;
    let mut collectors = sidecar.tracing.collectors(report);
    if !view.matched.is_empty() {
        log_passthrough(sidecar, snapshot, report);
        let networking = view.proxy.spec.networking.iter();
        let inbounds = networking.flat_map(|networking| &networking.inbound);
        let ports: Vec<_> = inbounds.map(|inbound| inbound.port).collect();
        let listeners =
            translate::metrics::listeners(&sidecar.proxy, &view.matched, &ports, report);
        metrics::add(&listeners, reuse_port, snapshot);
        collectors.extend(translate::access_log::mesh::collectors(
            &sidecar.proxy,
            &view.matched,
        ));
    }
    for node in &collectors {
        let is_referenced = snapshot
            .of_type(TypeUrl::Listener)
            .flat_map(|listener| &listener.clusters)
            .chain(outbounds.dependencies(TypeUrl::Cluster))
            .any(|cluster| *cluster == node.cluster);
        if is_referenced {
            snapshot.insert(TypeUrl::Cluster, collector::render(node));
        }
    }
}

fn log_passthrough(
    sidecar: &SidecarTranslator<'_>,
    snapshot: &mut XdsSnapshot,
    report: &mut Diagnostics,
) {
    let view = sidecar.view;
    let destination = Destination::Tagged {
        service: PASS_THROUGH,
        zone: &view.zone,
    };
    for name in ["outbound:passthrough:ipv4", "outbound:passthrough:ipv6"] {
        let Some(listener) = snapshot.get(TypeUrl::Listener, name) else {
            continue;
        };
        let [http, tcp] = [Some(&[][..]), None].map(|rules| {
            translate::access_log::mesh::outbound(
                &sidecar.proxy,
                &view.matched,
                destination,
                "external",
                rules,
                report,
            )
        });
        if let Some(listener) = access_log::with_logs(listener, &http, &tcp) {
            snapshot.insert(TypeUrl::Listener, listener);
        }
    }
}
