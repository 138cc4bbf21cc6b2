//! Tests what a sidecar does with redirected connections that match none of its listeners.

use serde_json::json;

use torii_render::{DataplaneFeatures, Rendered, TypeUrl};

use super::{MTLS_OFF, PERMISSIVE, STRICT, rendered_for};
use crate::support::{problem_lines, resources_as_json};

const INBOUND: &str = "inbound: [{port: 80, servicePort: 70, tags: {kuma.io/service: web}}]";
const PORTS: &str = "redirectPortInbound: 15006, redirectPortOutbound: 15001";

fn dataplane(role: &str, ports: &str) -> String {
    format!(
        "type: Dataplane\nname: web\nnetworking: {{address: 10.0.0.1, {role}, transparentProxying: {{{ports}}}}}"
    )
}

fn dual_stack_host() -> DataplaneFeatures {
    DataplaneFeatures {
        ipv6: true,
        ..DataplaneFeatures::default()
    }
}

/// Returns whether the passthrough listeners of both families forward a connection to `port`.
fn is_forwarded(rendered: &Rendered, direction: &str, port: u16) -> bool {
    let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
    let [v4, v6] = ["ipv4", "ipv6"].map(|family| {
        let name = format!("{direction}:passthrough:{family}");
        let mut chains = listeners[&name]["filterChains"].as_array().unwrap().iter();
        let by_port = chains
            .clone()
            .find(|chain| chain["filterChainMatch"]["destinationPort"] == port);
        let chain = by_port.or_else(|| chains.find(|chain| chain["filterChainMatch"].is_null()));
        chain.unwrap()["filters"][0]["typedConfig"]["cluster"] == json!(name)
    });
    assert_eq!(v4, v6, "{direction} {port}");
    v4
}

#[test]
fn only_strict_mtls_closes_undeclared_ports() {
    let serviceless = "inbound: [{port: 49151, tags: {kuma.io/service: job}}]";
    let delegated = "gateway: {type: DELEGATED, tags: {kuma.io/service: kong}}";
    for (mesh, role, open) in [
        (STRICT, INBOUND, false),
        (STRICT, serviceless, false),
        (STRICT, "inbound: []", false),
        (STRICT, delegated, true),
        (PERMISSIVE, INBOUND, true),
        (MTLS_OFF, INBOUND, true),
    ] {
        let rendered = rendered_for(&dual_stack_host(), &[mesh, &dataplane(role, PORTS)]);
        for port in [70, 80, 7009] {
            assert_eq!(
                is_forwarded(&rendered, "inbound", port),
                open,
                "{mesh} {role} {port}"
            );
        }
    }
}

#[test]
fn disabling_strict_ports_warns_and_keeps_service_ports_closed() {
    let features = DataplaneFeatures {
        open_undeclared_ports: true,
        ..dual_stack_host()
    };
    let rendered = rendered_for(&features, &[STRICT, &dataplane(INBOUND, PORTS)]);
    let forwarded = [70, 80, 7009].map(|port| is_forwarded(&rendered, "inbound", port));
    assert_eq!(forwarded, [false, false, true]);
    let notes = problem_lines(&rendered.notes).join("\n");
    assert!(notes.contains("STRICT_INBOUND_PORTS_ENABLED"), "{notes}");
}

#[test]
fn passthrough_listeners_do_not_forward_to_themselves() {
    let rendered = rendered_for(&dual_stack_host(), &[MTLS_OFF, &dataplane(INBOUND, PORTS)]);
    assert!(!is_forwarded(&rendered, "inbound", 15006));
    assert!(!is_forwarded(&rendered, "outbound", 15001));
    assert!(is_forwarded(&rendered, "outbound", 443));
}

#[test]
fn unset_ip_family_mode_follows_host() {
    for (mode, ipv6, expected) in [
        ("", true, true),
        ("", false, false),
        (", ipFamilyMode: IPv4", true, false),
        (", ipFamilyMode: DualStack", false, true),
    ] {
        let features = DataplaneFeatures {
            ipv6,
            ..DataplaneFeatures::default()
        };
        let dataplane = dataplane(INBOUND, &format!("{PORTS}{mode}"));
        let resources = rendered_for(&features, &[STRICT, &dataplane]).resources;
        for name in ["inbound:passthrough:ipv6", "outbound:passthrough:ipv6"] {
            assert_eq!(
                resources.get(TypeUrl::Listener, name).is_some(),
                expected,
                "{mode} {ipv6}"
            );
        }
    }
}

#[test]
fn excluded_inbound_is_reported() {
    for (excluded, expected) in [(75..=85, 1), (81..=90, 0)] {
        let features = DataplaneFeatures {
            excluded_inbound_ports: [excluded].into(),
            ..DataplaneFeatures::default()
        };
        let rendered = rendered_for(&features, &[STRICT, &dataplane(INBOUND, PORTS)]);
        let notes = problem_lines(&rendered.notes).join("\n");
        let message = "networking.inbound[0].port: the transparent proxy rules exclude port 80";
        assert_eq!(notes.matches(message).count(), expected, "{notes}");
    }
}

#[test]
fn missing_redirect_ports_are_an_error_when_agent_expects_them() {
    let features = DataplaneFeatures {
        expects_redirection: true,
        ..DataplaneFeatures::default()
    };
    for (ports, expected) in [("", 1), (PORTS, 0)] {
        let rendered = rendered_for(&features, &[MTLS_OFF, &dataplane(INBOUND, ports)]);
        let errors = problem_lines(&rendered.errors).join("\n");
        assert_eq!(
            errors.matches("--transparent-proxy").count(),
            expected,
            "{errors}"
        );
    }
}
