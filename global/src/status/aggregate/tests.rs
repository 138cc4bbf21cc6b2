use torii_api_types::status::{ProxyState, Severity};
use torii_proto::torii::status::v1::{NodeStatus, ProxyReport, ZoneReport, ZoneState};

use torii_kds::kuma::ZoneInstanceId;

use super::{Connection, Disconnect, StatusAggregate};

const END: Disconnect<'_> = Disconnect {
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
        kind: "torii",
        version: "1.2.3".to_owned(),
        authenticated: true,
        at_unix_ms: number,
        process: None,
        token: None,
    }
}

fn process(instance: &str) -> ZoneInstanceId {
    format!("{instance} folder-{instance} 10.0.0.1")
        .parse()
        .unwrap()
}

#[test]
fn a_zone_that_nobody_told_of_is_unknown() {
    let zones = StatusAggregate::default().zones("n1", ["east"].into_iter());
    assert_eq!(zones.len(), 1);
    assert_eq!(zones[0].connected, None);
}

#[test]
fn a_partial_report_keeps_the_proxies_it_does_not_name_and_moves_the_idle_ones_on() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(1));
    soft.report(
        "east",
        report(
            4,
            true,
            vec![proxy("default/a", 4, false), proxy("default/b", 4, false)],
        ),
    );
    soft.report("east", report(5, false, vec![proxy("default/b", 4, true)]));
    let zone = &soft.zones("n1", ["east"].into_iter())[0];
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
fn the_proxies_of_a_zone_that_left_are_unknown() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(1));
    soft.report("east", report(4, true, vec![proxy("default/a", 4, false)]));
    assert!(soft.disconnected("east", 1, END));
    let zone = &soft.zones("n1", ["east"].into_iter())[0];
    assert_eq!(zone.connected, Some(false));
    assert_eq!(zone.proxies[0].state, ProxyState::Unknown);
    assert_eq!(zone.ended, "2027-01-15T08:00:00Z: its token has expired");
}

#[test]
fn why_a_zone_was_not_let_in_is_told_whichever_node_it_asked_and_until_it_is_back() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(1));
    soft.disconnected("east", 1, END);
    soft.peer(NodeStatus {
        node: "n2".to_owned(),
        full: true,
        zones: vec![ZoneState {
            zone: "east".to_owned(),
            ended: "its token is revoked".to_owned(),
            ended_at_unix_ms: END.at_unix_ms + 60_000,
            ..ZoneState::default()
        }],
    });
    let ended = |soft: &StatusAggregate| soft.zones("n1", ["east"].into_iter())[0].ended.clone();
    assert_eq!(ended(&soft), "2027-01-15T08:01:00Z: its token is revoked");
    soft.connected("east", connection(2));
    assert_eq!(ended(&soft), "");
    assert!(!soft.turned_away("east", END), "somebody else's old token");
}

#[test]
fn the_newest_connection_of_a_zone_wins_between_nodes() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(1));
    assert!(soft.disconnected("east", 1, END));
    soft.peer(NodeStatus {
        node: "n2".to_owned(),
        full: true,
        zones: vec![ZoneState {
            zone: "east".to_owned(),
            connected: true,
            connected_at_unix_ms: 9,
            ..ZoneState::default()
        }],
    });
    assert_eq!(soft.zones("n1", ["east"].into_iter())[0].node, "n2");
    soft.peer_lost("n2");
    assert_eq!(
        soft.zones("n1", ["east"].into_iter())[0].connected,
        Some(false)
    );
}

#[test]
fn the_end_of_an_older_connection_does_not_disconnect_a_zone() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(1));
    soft.connected("east", connection(2));
    assert!(!soft.disconnected("east", 1, END));
    assert_eq!(
        soft.zones("n1", ["east"].into_iter())[0].connected,
        Some(true)
    );
}

#[test]
fn a_zone_that_follows_an_older_state_than_before_is_shown_there() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(1));
    soft.report(
        "east",
        report(90, true, vec![proxy("default/a", 90, false)]),
    );
    let restored = ZoneReport {
        epoch: 2,
        ..report(4, false, Vec::new())
    };
    soft.report("east", restored);
    let zone = &soft.zones("n1", ["east"].into_iter())[0];
    assert_eq!((zone.epoch, zone.revision), (2, 4));
    assert_eq!(
        zone.proxies[0].acknowledged, 4,
        "a settled proxy is where its zone is"
    );
}

#[test]
fn a_kuma_zone_is_shown_with_the_version_that_it_connected_with() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(1));
    assert_eq!(soft.zones("n1", ["east"].into_iter())[0].version, "1.2.3");
}

#[test]
fn what_a_zone_refuses_is_a_problem_at_every_node_until_it_is_taken() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(1));
    soft.refused("east", "MeshGateway", "no room");
    let (_, told) = soft.own_since(0);
    assert!(
        told[0].report.as_ref().unwrap().problems[0]
            .reason
            .contains("no room")
    );
    let problems = |soft: &StatusAggregate| {
        let problems = soft.zones("n1", ["east"].into_iter()).remove(0).problems;
        let severities = problems.into_iter().map(|problem| problem.severity);
        severities.collect::<Vec<_>>()
    };
    assert_eq!(problems(&soft), [Severity::Degraded], "the zone lacks them");
    assert!(!soft.taken("east", "Mesh"), "another type");
    assert!(soft.taken("east", "MeshGateway"));
    assert_eq!(problems(&soft), []);
}

#[test]
fn other_nodes_are_told_only_of_zones_that_changed_since() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(1));
    soft.connected("west", connection(2));
    let (counter, all) = soft.own_since(0);
    assert_eq!(all.len(), 2);
    assert_eq!(soft.own_since(counter), (counter, Vec::new()));
    soft.report("west", report(4, true, Vec::new()));
    let (_, changed) = soft.own_since(counter);
    assert_eq!(changed.len(), 1);
    assert_eq!(changed[0].zone, "west");
}

#[test]
fn a_zone_whose_resource_was_deleted_is_shown_only_while_it_is_connected() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(1));
    assert_eq!(soft.zones("n1", std::iter::empty()).len(), 1);
    soft.disconnected("east", 1, END);
    assert!(soft.zones("n1", std::iter::empty()).is_empty());
}

#[test]
fn a_second_zone_of_the_name_is_a_problem_that_names_both_until_it_gives_up() {
    let mut soft = StatusAggregate::default();
    let first = Connection {
        process: Some(process("a")),
        ..connection(1)
    };
    soft.connected("east", first);
    let (_, news) = soft.rival("east", "10.0.0.2");
    let (latest, again) = soft.rival("east", "10.0.0.2");
    assert!(news && !again, "told once");
    let problems =
        |soft: &StatusAggregate| soft.zones("n1", ["east"].into_iter())[0].problems.clone();
    let told = problems(&soft);
    assert!(
        told[0].reason.contains("10.0.0.1") && told[0].reason.contains("10.0.0.2"),
        "{told:?}"
    );
    assert_eq!(told[0].severity, Severity::Degraded, "the second site");
    assert!(
        !soft.no_rival("east", latest - 1),
        "it has tried again since"
    );
    assert!(soft.no_rival("east", latest));
    assert!(problems(&soft).is_empty());
}

#[test]
fn of_two_zones_that_came_to_two_nodes_both_nodes_know_the_same_first() {
    let state = |process: &ZoneInstanceId, at: u64| ZoneState {
        zone: "east".to_owned(),
        connected: true,
        connected_at_unix_ms: at,
        process: process.to_string(),
        ..ZoneState::default()
    };
    let (a, b) = (process("a"), process("b"));
    for (own, own_at, other, other_at, rival) in [
        (&a, 5, &b, 6, None),
        (&b, 6, &a, 5, Some(&a)),
        // At the same moment.
        (&a, 5, &b, 5, None),
        (&b, 5, &a, 5, Some(&a)),
        // It has moved on to this node.
        (&a, 9, &a, 5, None),
    ] {
        let mut soft = StatusAggregate::default();
        let connection = Connection {
            at_unix_ms: own_at,
            process: Some(own.clone()),
            ..connection(1)
        };
        soft.peer(NodeStatus {
            node: "n2".to_owned(),
            full: true,
            zones: vec![state(other, other_at)],
        });
        soft.connected("east", connection);
        assert_eq!(soft.elsewhere("east", Some(own)).as_ref(), rival);
    }
}

#[test]
fn an_older_stream_that_comes_late_does_not_take_the_place_of_a_newer_one() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(2));
    soft.connected("east", connection(1));
    assert!(!soft.disconnected("east", 1, END));
    let zone = &soft.zones("n1", ["east"].into_iter())[0];
    assert_eq!(zone.connected, Some(true));
}

#[test]
fn a_zone_that_is_kumas_now_has_nothing_of_what_it_told_as_toriis() {
    let mut soft = StatusAggregate::default();
    soft.connected("east", connection(1));
    soft.report("east", report(4, true, vec![proxy("default/a", 4, false)]));
    let kuma = Connection {
        kind: "kuma",
        ..connection(2)
    };
    soft.connected("east", kuma);
    let zone = &soft.zones("n1", ["east"].into_iter())[0];
    assert_eq!((zone.revision, zone.proxies.len()), (0, 0));
    assert_eq!(zone.version, "1.2.3");
}
