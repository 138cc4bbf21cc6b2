use torii_api_types::status::{ProxyState, Severity, ZoneKind};
use torii_status_proto::status::v1::{NodeStatus, ProxyReport, ZoneReport, ZoneState};

use torii_kds::kuma::ZoneInstanceId;

use super::{Connection, Disconnect, StatusAggregate};

const DISCONNECT: Disconnect<'_> = Disconnect {
    reason: "its token has expired",
    at_unix_ms: 1_800_000_000_000,
};

fn proxy(id: &str, acknowledged: u64, pending: bool) -> ProxyReport {
    ProxyReport {
        id: id.to_owned(),
        connected: true,
        acknowledged,
        pending,
        ..ProxyReport::default()
    }
}

fn report(revision: u64, full: bool, proxies: Vec<ProxyReport>) -> ZoneReport {
    ZoneReport {
        zone: "east".to_owned(),
        revision,
        full,
        proxies,
        ..ZoneReport::default()
    }
}

fn connection(number: u64) -> Connection {
    Connection {
        number,
        kind: ZoneKind::Torii,
        version: "1.2.3".to_owned(),
        authenticated: true,
        at_unix_ms: number,
        process: None,
        token: None,
    }
}

fn process(instance: &str) -> ZoneInstanceId {
    format!("{instance} dir-{instance} 10.0.0.1")
        .parse()
        .unwrap()
}

#[test]
fn unreported_zone_is_unknown() {
    let zones = StatusAggregate::default().zones("n1", ["east"].into_iter());
    assert_eq!(zones.len(), 1);
    assert_eq!(zones[0].connected, None);
}

#[test]
fn reports_of_deleted_zones_are_dropped_unless_connected() {
    let mut node = StatusAggregate::default();
    let mut peer = StatusAggregate::default();
    let names = ["connected", "deleted", "disconnected"];
    for zone in names {
        node.record_connect(zone, connection(1));
    }
    node.record_disconnect("deleted", 1, DISCONNECT);
    node.record_disconnect("disconnected", 1, DISCONNECT);
    peer.apply_peer_status(NodeStatus {
        zones: node.local_changes_since(0).1,
        ..NodeStatus::default()
    });
    for mut aggregate in [node, peer] {
        aggregate.forget_deleted_zones(|zone| zone == "disconnected");
        let zones = aggregate.zones("n1", names.into_iter());
        let connected: Vec<_> = zones.iter().map(|zone| zone.connected).collect();
        assert_eq!(connected, [Some(true), None, Some(false)]);
    }
}

#[test]
fn partial_report_keeps_unlisted_proxies_and_advances_idle_ones() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(1));
    aggregate.apply_report(
        "east",
        report(
            4,
            true,
            vec![proxy("default/a", 4, false), proxy("default/b", 4, false)],
        ),
    );
    aggregate.apply_report("east", report(5, false, vec![proxy("default/b", 4, true)]));
    let zone = &aggregate.zones("n1", ["east"].into_iter())[0];
    assert_eq!(zone.revision, 5);
    assert_eq!(
        (zone.proxies[0].acknowledged, zone.proxies[0].state),
        (5, ProxyState::Acknowledged)
    );
    assert_eq!(
        (zone.proxies[1].acknowledged, zone.proxies[1].state),
        (4, ProxyState::Pending)
    );
}

#[test]
fn proxies_of_disconnected_zone_are_unknown() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(1));
    aggregate.apply_report("east", report(4, true, vec![proxy("default/a", 4, false)]));
    assert!(aggregate.record_disconnect("east", 1, DISCONNECT));
    let zone = &aggregate.zones("n1", ["east"].into_iter())[0];
    assert_eq!(zone.connected, Some(false));
    assert_eq!(zone.proxies[0].state, ProxyState::Unknown);
    assert_eq!(
        zone.disconnect_reason,
        "2027-01-15T08:00:00Z: its token has expired"
    );
}

#[test]
fn latest_rejection_from_any_node_is_shown_until_zone_reconnects() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(1));
    aggregate.record_disconnect("east", 1, DISCONNECT);
    aggregate.apply_peer_status(NodeStatus {
        node: "n2".to_owned(),
        full: true,
        zones: vec![ZoneState {
            zone: "east".to_owned(),
            disconnect_reason: "its token is revoked".to_owned(),
            disconnected_at_unix_ms: DISCONNECT.at_unix_ms + 60_000,
            ..ZoneState::default()
        }],
        ..NodeStatus::default()
    });
    let reason = |aggregate: &StatusAggregate| {
        aggregate.zones("n1", ["east"].into_iter())[0]
            .disconnect_reason
            .clone()
    };
    assert_eq!(
        reason(&aggregate),
        "2027-01-15T08:01:00Z: its token is revoked"
    );
    aggregate.record_connect("east", connection(2));
    assert_eq!(reason(&aggregate), "");
    assert!(
        !aggregate.record_rejection("east", DISCONNECT),
        "a rejection must not affect a connected zone"
    );
}

#[test]
fn newest_connection_wins_across_nodes() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(1));
    assert!(aggregate.record_disconnect("east", 1, DISCONNECT));
    aggregate.apply_peer_status(NodeStatus {
        node: "n2".to_owned(),
        full: true,
        zones: vec![ZoneState {
            zone: "east".to_owned(),
            connected: true,
            connected_at_unix_ms: 9,
            ..ZoneState::default()
        }],
        ..NodeStatus::default()
    });
    assert_eq!(aggregate.zones("n1", ["east"].into_iter())[0].node, "n2");
    let lost_at = DISCONNECT.at_unix_ms + 500;
    aggregate.record_peer_disconnect("n2", lost_at);
    assert_eq!(
        aggregate.zones("n1", ["east"].into_iter())[0].disconnected_at_unix_ms,
        lost_at
    );
    assert_eq!(
        aggregate.zones("n1", ["east"].into_iter())[0].connected,
        Some(false)
    );
}

#[test]
fn closing_older_connection_does_not_disconnect_zone() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(1));
    aggregate.record_connect("east", connection(2));
    assert!(!aggregate.record_disconnect("east", 1, DISCONNECT));
    assert_eq!(
        aggregate.zones("n1", ["east"].into_iter())[0].connected,
        Some(true)
    );
}

#[test]
fn lower_revision_after_restore_is_reported() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(1));
    aggregate.apply_report(
        "east",
        report(90, true, vec![proxy("default/a", 90, false)]),
    );
    let restored = ZoneReport {
        epoch: 2,
        ..report(4, false, Vec::new())
    };
    aggregate.apply_report("east", restored);
    let zone = &aggregate.zones("n1", ["east"].into_iter())[0];
    assert_eq!((zone.epoch, zone.revision), (2, 4));
    assert_eq!(
        zone.proxies[0].acknowledged, 4,
        "an idle proxy has the revision of its zone"
    );
}

#[test]
fn zone_without_reports_shows_version_from_connection() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(1));
    assert_eq!(
        aggregate.zones("n1", ["east"].into_iter())[0].version,
        "1.2.3"
    );
}

#[test]
fn nack_is_reported_as_problem_until_ack() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(1));
    aggregate.record_nack("east", "MeshGateway", "disk full");
    let (_, reported) = aggregate.local_changes_since(0);
    assert!(
        reported[0].report.as_ref().unwrap().problems[0]
            .reason
            .contains("disk full")
    );
    let problems = |aggregate: &StatusAggregate| {
        let problems = aggregate
            .zones("n1", ["east"].into_iter())
            .remove(0)
            .problems;
        let severities = problems.into_iter().map(|problem| problem.severity);
        severities.collect::<Vec<_>>()
    };
    assert_eq!(
        problems(&aggregate),
        [Severity::Error],
        "the zone is missing resources"
    );
    assert!(!aggregate.record_ack("east", "Mesh"), "another type");
    assert!(aggregate.record_ack("east", "MeshGateway"));
    assert_eq!(problems(&aggregate), []);
}

#[test]
fn peers_receive_only_changed_zones() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(1));
    aggregate.record_connect("west", connection(2));
    let (counter, all) = aggregate.local_changes_since(0);
    assert_eq!(all.len(), 2);
    assert_eq!(
        aggregate.local_changes_since(counter),
        (counter, Vec::new())
    );
    aggregate.apply_report("west", report(4, true, Vec::new()));
    let (_, changed) = aggregate.local_changes_since(counter);
    assert_eq!(changed.len(), 1);
    assert_eq!(changed[0].zone, "west");
}

#[test]
fn deleted_zone_is_listed_only_while_connected() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(1));
    assert_eq!(aggregate.zones("n1", std::iter::empty()).len(), 1);
    aggregate.record_disconnect("east", 1, DISCONNECT);
    assert!(aggregate.zones("n1", std::iter::empty()).is_empty());
}

#[test]
fn name_conflict_lists_both_addresses_until_retries_stop() {
    let mut aggregate = StatusAggregate::default();
    let first = Connection {
        process: Some(process("a")),
        ..connection(1)
    };
    aggregate.record_connect("east", first);
    let (_, is_new) = aggregate.record_name_conflict("east", "at 10.0.0.2");
    let (latest, again) = aggregate.record_name_conflict("east", "at 10.0.0.2");
    assert!(is_new && !again, "only the first rejection is new");
    let problems = |aggregate: &StatusAggregate| {
        aggregate.zones("n1", ["east"].into_iter())[0]
            .problems
            .clone()
    };
    let reported = problems(&aggregate);
    assert!(
        reported[0].reason.contains("10.0.0.1") && reported[0].reason.contains("10.0.0.2"),
        "{reported:?}"
    );
    assert_eq!(
        reported[0].severity,
        Severity::Error,
        "the second zone receives no updates"
    );
    assert!(
        !aggregate.clear_name_conflict("east", latest - 1),
        "a later rejection keeps the conflict"
    );
    assert!(aggregate.clear_name_conflict("east", latest));
    assert!(problems(&aggregate).is_empty());
}

#[test]
fn name_conflict_on_another_node_is_reported_by_every_node() {
    let mut nodes: [StatusAggregate; 3] = Default::default();
    let names = ["n1", "n2", "n3"];
    let first = Connection {
        process: Some(process("a")),
        ..connection(1)
    };
    nodes[0].record_connect("east", first);
    let (rejection, _) = nodes[1].record_name_conflict("east", "at 10.0.0.2");
    let problems = |nodes: &mut [StatusAggregate; 3]| {
        for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2)] {
            let (_, zones) = nodes[from].local_changes_since(0);
            nodes[to].apply_peer_status(NodeStatus {
                node: names[from].to_owned(),
                full: true,
                zones,
                ..NodeStatus::default()
            });
        }
        [0, 1, 2].map(|index| {
            let mut zones = nodes[index].zones(names[index], ["east"].into_iter());
            zones.remove(0).problems
        })
    };
    for reported in problems(&mut nodes) {
        let [problem] = &reported[..] else {
            panic!("{reported:?}");
        };
        let expected = "at 10.0.0.1 is connected, and the zone at 10.0.0.2 is rejected";
        assert!(problem.reason.contains(expected), "{problem:?}");
    }
    nodes[1].clear_name_conflict("east", rejection);
    assert!(problems(&mut nodes).iter().all(Vec::is_empty));
}

#[test]
fn nodes_agree_on_first_of_two_conflicting_zones() {
    let state = |process: &ZoneInstanceId, at: u64| ZoneState {
        zone: "east".to_owned(),
        connected: true,
        connected_at_unix_ms: at,
        process: process.to_string(),
        ..ZoneState::default()
    };
    let a = process("a");
    let b = process("b");
    for (local, local_at, other, other_at, conflict) in [
        (&a, 5, &b, 6, None),
        (&b, 6, &a, 5, Some(&a)),
        // Both connect at the same time.
        (&a, 5, &b, 5, None),
        (&b, 5, &a, 5, Some(&a)),
        // The same instance has moved to this node.
        (&a, 9, &a, 5, None),
    ] {
        let mut aggregate = StatusAggregate::default();
        let connection = Connection {
            at_unix_ms: local_at,
            process: Some(local.clone()),
            ..connection(1)
        };
        aggregate.apply_peer_status(NodeStatus {
            node: "n2".to_owned(),
            full: true,
            zones: vec![state(other, other_at)],
            ..NodeStatus::default()
        });
        aggregate.record_connect("east", connection);
        assert_eq!(
            aggregate.conflicting_instance("east", Some(local)),
            conflict.cloned().map(Some)
        );
    }
}

#[test]
fn kuma_zone_on_another_node_conflicts_only_with_torii() {
    let mut aggregate = StatusAggregate::default();
    let kuma = ZoneState {
        zone: "east".to_owned(),
        connected: true,
        ..ZoneState::default()
    };
    aggregate.apply_peer_status(NodeStatus {
        node: "n2".to_owned(),
        full: true,
        zones: vec![kuma],
        ..NodeStatus::default()
    });
    let torii = process("a");
    assert_eq!(
        aggregate.conflicting_instance("east", Some(&torii)),
        Some(None)
    );
    assert_eq!(aggregate.conflicting_instance("east", None), None);
    aggregate.record_name_conflict("east", "at 10.0.0.1");
    let zones = aggregate.zones("n1", ["east"].into_iter());
    let expected = "the zone that runs Kuma is connected, and the zone at 10.0.0.1 is rejected";
    assert!(zones[0].problems[0].reason.contains(expected), "{zones:?}");
}

#[test]
fn late_older_stream_does_not_replace_newer_stream() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(2));
    aggregate.record_connect("east", connection(1));
    assert!(!aggregate.record_disconnect("east", 1, DISCONNECT));
    let zone = &aggregate.zones("n1", ["east"].into_iter())[0];
    assert_eq!(zone.connected, Some(true));
}

#[test]
fn switching_to_kuma_clears_previous_report() {
    let mut aggregate = StatusAggregate::default();
    aggregate.record_connect("east", connection(1));
    aggregate.apply_report("east", report(4, true, vec![proxy("default/a", 4, false)]));
    let kuma = Connection {
        kind: ZoneKind::Kuma,
        ..connection(2)
    };
    aggregate.record_connect("east", kuma);
    let zone = &aggregate.zones("n1", ["east"].into_iter())[0];
    assert_eq!((zone.revision, zone.proxies.len()), (0, 0));
    assert_eq!(zone.version, "1.2.3");
}
