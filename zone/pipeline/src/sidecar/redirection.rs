//! Decides which redirected inbound connections bypass mTLS, and reports host settings that
//! contradict the Dataplane (names §7).

use std::collections::BTreeSet;

use torii_index::SidecarView;
use torii_ir::{DiagnosticLocation, Diagnostics, MtlsMode};
use torii_render::DataplaneFeatures;
use torii_resource::ResourceKey;
use torii_translate::inbound::mtls_mode;
use torii_translate::outbound::inbound_has_listener;

/// The ports on which a sidecar closes redirected connections that match no inbound listener. It
/// passes the others to the host without authentication.
#[derive(Debug)]
pub(crate) enum ClosedPorts {
    All,
    Only(BTreeSet<u32>),
}

impl ClosedPorts {
    pub(crate) fn new(view: &SidecarView, features: &DataplaneFeatures) -> Self {
        if !requires_mtls(view) {
            return Self::Only(BTreeSet::new());
        }
        if !features.open_undeclared_ports {
            return Self::All;
        }
        // Services stay unreachable through another address of the host or the application's port.
        let networking = view.proxy.spec.networking.iter();
        let inbounds = networking.flat_map(|networking| &networking.inbound);
        let ports = inbounds.flat_map(|inbound| [inbound.port, inbound.service_port]);
        Self::Only(ports.filter(|port| (1..=65_535).contains(port)).collect())
    }
}

/// Returns whether the proxy or one of its inbounds requires a mesh certificate. A delegated gateway
/// exists to accept clients that have none.
fn requires_mtls(view: &SidecarView) -> bool {
    let networking = view.proxy.spec.networking.as_ref();
    let is_strict = |matched: &_| mtls_mode(&view.mesh.spec, matched) == MtlsMode::Strict;
    let mut inbounds = networking.iter().flat_map(|networking| &networking.inbound);
    (is_strict(&view.matched)
        || inbounds.any(|inbound| is_strict(&view.matched_for_inbound(inbound.port))))
        && networking.is_none_or(|networking| networking.gateway.is_none())
}

/// Reports the settings of the agent and its host that keep the Dataplane or mTLS from taking
/// effect.
pub(crate) fn check_host(
    view: &SidecarView,
    features: &DataplaneFeatures,
    dataplane: &ResourceKey,
    report: &mut Diagnostics,
) {
    const FIELD: &str = "networking.transparentProxying";
    let location = DiagnosticLocation {
        xds_name: "inbound:passthrough:ipv4",
        resource: dataplane,
    };
    let redirection = view.proxy.transparent_proxying();
    let (inbound_port, outbound_port) = redirection.map_or((0, 0), |ports| {
        (ports.redirect_port_inbound, ports.redirect_port_outbound)
    });
    if features.expects_redirection && (inbound_port, outbound_port) == (0, 0) {
        let reason = "kuma-dp runs with --transparent-proxy, but this Dataplane has no redirect ports, so the host's \
            connections are refused: set redirectPortInbound and redirectPortOutbound";
        report.error(location, FIELD, reason);
    }
    if inbound_port == 0 {
        return;
    }
    if features.open_undeclared_ports && requires_mtls(view) {
        let reason = "ports that are not inbounds accept plaintext from any client although mTLS is STRICT: restart kuma-dp \
            without KUMA_DATAPLANE_RUNTIME_STRICT_INBOUND_PORTS_ENABLED=false";
        report.note(location, FIELD, reason);
    }
    let networking = view.proxy.spec.networking.iter();
    let inbounds = networking.flat_map(|networking| &networking.inbound);
    for (index, inbound) in inbounds.enumerate() {
        let mut excluded = features.excluded_inbound_ports.iter();
        let is_excluded = u16::try_from(inbound.port)
            .is_ok_and(|port| excluded.any(|ports| ports.contains(&port)));
        if is_excluded && inbound_has_listener(inbound) {
            let reason = format!(
                "the transparent proxy rules exclude port {}, so mTLS and TrafficPermissions do not apply to it: any client can \
                 connect in plaintext, and clients that use mTLS fail. Stop excluding the port and restart the proxy, or remove \
                 the inbound",
                inbound.port
            );
            report.note(
                location,
                format!("networking.inbound[{index}].port"),
                reason,
            );
        }
    }
}
