use serde_json::json;

use super::*;
use crate::explain::RequestOutcome;
use crate::status::{ReportedNode, ReportedProxy, ZoneKind};

fn status(nodes: [&str; 2], zone: &str, agent: &str) -> Status {
    let node = |(name, version): (&str, &str)| ReportedNode {
        name: name.to_owned(),
        version: version.to_owned(),
        ..ReportedNode::default()
    };
    let proxy = |id: &str| ReportedProxy {
        id: id.to_owned(),
        state: ProxyState::Acknowledged,
        agent_version: agent.to_owned(),
        ..ReportedProxy::default()
    };
    let zone = ReportedZone {
        name: "east".to_owned(),
        connected: Some(true),
        kind: ZoneKind::Torii,
        version: format!("2.13.9-preview.torii-{zone}"),
        proxies: vec![proxy("default/a"), proxy("default/b")],
        ..ReportedZone::default()
    };
    Status {
        version: nodes[0].to_owned(),
        nodes: ["n1", "n2"].into_iter().zip(nodes).map(node).collect(),
        zones: vec![zone],
        ..Status::default()
    }
}

/// Returns the resources that have a problem.
fn affected(status: Status) -> Vec<String> {
    status
        .collect_problems()
        .problems
        .into_iter()
        .map(|problem| problem.title())
        .collect()
}

#[test]
fn skew_within_policy_is_no_problem() {
    for (nodes, zone, agent) in [
        (["0.9.0", "0.10.2"], "0.9.7", "0.7.0"),
        (["0.10.0", "0.10.0"], "0.9.0", "0.10.0-rc.1"),
        (["0.10.0", ""], "0.10.3", "kuma-dp 2.14.3"),
    ] {
        assert_eq!(affected(status(nodes, zone, agent)), [""; 0]);
    }
}

#[test]
fn unsupported_skew_names_component() {
    for (nodes, zone, agent, expected) in [
        (["0.8.0", "0.10.0"], "", "", "node n1"),
        (["0.10.0", "0.10.0"], "0.8.0", "0.8.0", "Zone east"),
        (["0.9.0", "0.10.0"], "0.11.0", "0.11.0", "Zone east"),
        (["1.9.0", "1.9.0"], "0.9.0", "0.9.0", "Zone east"),
        (["0.9.0", "0.9.0"], "0.9.0", "0.6.0", "Dataplane default/a"),
        (["0.9.0", "0.9.0"], "0.9.0", "0.11.0", "Dataplane default/a"),
    ] {
        assert_eq!(affected(status(nodes, zone, agent)), [expected]);
    }
}

#[test]
fn kuma_zone_has_no_skew() {
    let mut status = status(["0.1.0", "0.1.0"], "", "");
    (status.zones[0].kind, status.zones[0].version) = (ZoneKind::Kuma, "2.14.3".into());
    assert_eq!(affected(status), [""; 0]);
}

#[test]
fn client_is_supported_within_one_minor_version() {
    let problems = |client| {
        let mut status = status(["0.9.0", "0.9.0"], "0.9.0", "");
        status.set_client_version(client);
        status.problems.len()
    };
    let clients = ["0.7.0", "0.8.0", "0.10.0", "0.11.0"];
    assert_eq!(clients.map(problems), [1, 0, 0, 1]);
}

#[test]
fn finalization_is_suggested_once_all_nodes_support_it() {
    let problems = |supported: [u32; 2]| {
        let mut status = status(["0.9.0", "0.9.0"], "0.9.0", "");
        status.cluster_version = 1;
        for (node, supported) in status.nodes.iter_mut().zip(supported) {
            node.max_cluster_version = supported;
        }
        status.collect_problems().problems.len()
    };
    assert_eq!([[1, 1], [2, 1], [2, 0], [2, 2]].map(problems), [0, 0, 0, 1]);
}

#[test]
fn response_of_later_version_decodes() {
    let mut document = serde_json::to_value(status(["0.9.0", "0.9.0"], "0.9.0", "")).unwrap();
    document["later"] = json!({ "a": 1 });
    document["problems"] = json!([{
        "severity": "later", "code": "Later", "field": "", "reason": "", "proxy": "",
    }]);
    let proxy = &mut document["zones"][0]["proxies"][0];
    for field in ["state", "type", "later"] {
        proxy[field] = json!("later");
    }
    let status: Status = serde_json::from_value(document).unwrap();
    // What this version does not understand must not look healthy.
    assert!(status.problems[0].is_error());
    assert_eq!(status.zones[0].proxies[0].state, ProxyState::Unknown);
    let outcome = json!({ "kind": "later", "detail": 1 });
    let outcome: RequestOutcome = serde_json::from_value(outcome).unwrap();
    assert!(!outcome.is_served());
}
