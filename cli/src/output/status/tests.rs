//! Tests the rendered status output.

use torii_api_types::status::{
    ControlPlaneRole, ReportedProblem, ReportedProxy, ReportedRejection, Severity, ZoneKind,
};
use torii_resource::ResourceKey;

use super::*;

fn proxy(id: &str, state: ProxyState, acknowledged: u64) -> ReportedProxy {
    ReportedProxy {
        id: id.to_owned(),
        r#type: ReportedProxyType::BuiltinGateway,
        state,
        sent: 42,
        acknowledged,
        envoy_version: "1.40.0".to_owned(),
        agent_version: "0.1.0".to_owned(),
        ..ReportedProxy::default()
    }
}

fn zone(name: &str, connected: Option<bool>, proxies: Vec<ReportedProxy>) -> ReportedZone {
    ReportedZone {
        name: name.to_owned(),
        connected,
        authenticated: true,
        kind: ZoneKind::Torii,
        version: "2.13.9-preview.torii-0.1.0".to_owned(),
        node: "global-2".to_owned(),
        revision: 42,
        proxies,
        ..ReportedZone::default()
    }
}

fn node(number: u8, leader: bool, reachable: Option<bool>) -> ReportedNode {
    ReportedNode {
        name: format!("global-{number}"),
        address: format!("127.0.0.1{number}:5686"),
        voter: true,
        leader,
        reachable,
        version: "0.1.0".to_owned(),
        ..ReportedNode::default()
    }
}

fn status() -> Status {
    let mut east = zone(
        "east",
        Some(true),
        vec![proxy("default/gateway-east", ProxyState::Acknowledged, 42)],
    );
    east.problems.push(ReportedProblem {
        resource: Some(ResourceKey::new(
            "MeshGatewayRoute",
            "default",
            "edge-gateway-route",
        )),
        field: "conf.http.rules[0].backends[0]".to_owned(),
        reason: "service shop has no Dataplane in this zone, so requests get 503".to_owned(),
        severity: Severity::Error,
        other_proxies: 2,
        proxy: "default/gateway-east".to_owned(),
        ..ReportedProblem::default()
    });
    let mut disconnected = proxy("default/gateway-east-2", ProxyState::Disconnected, 40);
    disconnected.reason = "connection lost".to_owned();
    disconnected.disconnected_since_unix_ms = 1_798_000_000_000;
    east.proxies.push(disconnected);
    let mut west = zone(
        "west",
        Some(true),
        vec![proxy("default/gateway-west", ProxyState::Rejected, 40)],
    );
    west.fence_reason = "the global is at revision 7, which is older than 42".to_owned();
    west.authenticated = false;
    west.proxies[0].rejections.push(ReportedRejection {
        is_served_without_logs: false,
        type_url: "type.googleapis.com/envoy.config.listener.v3.Listener".to_owned(),
        resources: vec!["edge-gateway:HTTP:8080".to_owned()],
        message: "Error adding/updating listener(s): cannot bind\n".to_owned(),
        revision: 42,
    });
    west.proxies[0].pending_reason = "cluster shop is still warming".to_owned();
    let north = zone(
        "north",
        Some(false),
        vec![proxy("default/gateway-north", ProxyState::Unknown, 42)],
    );
    Status {
        role: ControlPlaneRole::Global,
        name: "global-1".to_owned(),
        version: "0.1.0".to_owned(),
        cluster_id: "c1".to_owned(),
        epoch: 1,
        revision: 42,
        nodes: vec![
            node(1, true, Some(true)),
            node(2, false, Some(false)),
            node(3, false, None),
        ],
        zones: vec![
            east,
            north,
            ReportedZone {
                name: "south".to_owned(),
                ..ReportedZone::default()
            },
            west,
        ],
        warnings: vec![
            "zone west is admitted without a token (--kds-unauthenticated-zone west)".to_owned(),
        ],
        ..Status::default()
    }
    .collect_problems()
}

#[test]
fn renders_every_kind_of_problem() {
    insta::assert_snapshot!(render(&status(), false));
}

#[test]
fn long_lists_keep_their_worst_entries() {
    let mut status = Status::default();
    for index in 0..1000 {
        status.hostnames.push(HostnameInZone {
            hostname: format!("d{index:03}.example"),
            zone: "east".to_owned(),
            state: HostnameState::Healthy,
            ..HostnameInZone::default()
        });
        status.problems.push(ReportedProblem {
            severity: Severity::Warning,
            reason: format!("problem {index}"),
            ..ReportedProblem::default()
        });
    }
    status.hostnames[999].state = HostnameState::Unhealthy;
    status.problems[999].severity = Severity::Error;
    let text = render(&status, false);
    assert!(text.lines().count() < 3 * MAX_LISTED, "{text}");
    for part in [
        "d999.example",
        "problem 999",
        "100 of 1000 hostnames",
        "100 of 1000 problems",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn empty_sections_are_omitted() {
    let text = render(
        &Status {
            role: ControlPlaneRole::Global,
            name: "global-1".to_owned(),
            ..Status::default()
        },
        false,
    );
    assert_eq!(
        text,
        "global global-1: revision 0, epoch 0, version unknown\n"
    );
}

#[test]
fn color_is_used_only_when_enabled() {
    for color in [false, true] {
        let text = render(&status(), color);
        assert_eq!(
            crate::output::sanitize::lines(&text).contains('\u{1b}'),
            color
        );
    }
}
