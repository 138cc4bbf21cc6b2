//! The exit codes: a row for each line of their table (docs/decisions/018-what-wait-says.md) that a receipt shows. What ends with 1
//! is never waited for: `cli/tests/e2e/bad_input.rs`.

use std::time::Duration;

use torii_api_types::status::ReportedRejection;

use torii_client::context::ControlPlaneTarget;
use torii_testing::stub_server::{Fake, StubReply};

use super::*;

fn proxy(id: &str, state: ProxyState) -> ReportedProxy {
    ReportedProxy {
        id: id.to_owned(),
        state,
        sent: 42,
        acknowledged: 41,
        ..ReportedProxy::default()
    }
}

fn zone(name: &str, connected: bool, revision: u64, proxies: Vec<ReportedProxy>) -> ReportedZone {
    ReportedZone {
        name: name.to_owned(),
        connected: Some(connected),
        kind: "torii".to_owned(),
        epoch: 1,
        revision,
        proxies,
        ..ReportedZone::default()
    }
}

fn problem(severity: Severity) -> ReportedProblem {
    ReportedProblem {
        severity,
        resource: "MeshGateway default/edge".to_owned(),
        field: "conf.listeners[0]".to_owned(),
        reason: format!("{severity:?}"),
        ..ReportedProblem::default()
    }
}

fn with(mut zone: ReportedZone, severity: Severity) -> ReportedZone {
    zone.problems.push(problem(severity));
    zone
}

fn receipt(zones: Vec<ReportedZone>) -> PropagationStatus {
    PropagationStatus {
        revision: 42,
        epoch: 1,
        zones,
        ..PropagationStatus::default()
    }
}

fn outcome(before: Vec<ReportedZone>, after: Vec<ReportedZone>, purpose: WaitGoal) -> Outcome {
    let span = DurationArg(Duration::from_secs(30));
    let before = Baseline {
        zones: before,
        ..Baseline::default()
    };
    Outcome::of(&receipt(after), &before, purpose, span, false)
}

fn served() -> ReportedZone {
    let there = proxy("default/a", ProxyState::Acknowledged);
    zone("east", true, 42, vec![there])
}

fn of(state: ProxyState) -> ReportedZone {
    let others = vec![
        proxy("default/a", ProxyState::Acknowledged),
        proxy("default/b", state),
    ];
    zone("east", true, 42, others)
}

#[test]
fn each_line_of_the_table_of_exit_codes() {
    let idle = || {
        let mut zone = served();
        "no MeshGateway selects it".clone_into(&mut zone.proxies[0].reason);
        zone
    };
    let west = |connected| zone("west", connected, 7, Vec::new());
    let kuma = || ReportedZone {
        kind: "kuma".to_owned(),
        ..west(true)
    };
    let serve = WaitGoal::Serve;
    let dead = |severity| {
        let mut zone = with(served(), severity);
        "10.0.0.1:80 takes no connections".clone_into(&mut zone.problems[0].reason);
        zone
    };
    // What, the zones before and after, what for, the exit code, and a part of what is said.
    let rows = [
        ("everybody has it", vec![], vec![served()], serve, 0, ""),
        (
            "a zone was away before",
            vec![west(false)],
            vec![served(), west(false)],
            serve,
            0,
            "not waited for",
        ),
        (
            "a Kuma zone",
            vec![kuma()],
            vec![served(), kuma()],
            serve,
            0,
            "does not tell",
        ),
        (
            "a new problem",
            vec![served()],
            vec![with(served(), Severity::Degraded)],
            serve,
            0,
            "Degraded",
        ),
        (
            "one endpoint of a service takes no connections, others do",
            vec![served()],
            vec![dead(Severity::Degraded)],
            serve,
            0,
            "takes no connections",
        ),
        (
            "a known problem",
            vec![with(served(), Severity::Degraded)],
            vec![with(served(), Severity::Degraded)],
            serve,
            0,
            "",
        ),
        (
            "nothing is left, on purpose",
            vec![served()],
            vec![idle()],
            WaitGoal::Remove,
            0,
            "idle",
        ),
        (
            "a listener is left out, for its last route was deleted",
            vec![served()],
            vec![with(served(), Severity::Outage)],
            WaitGoal::Remove,
            0,
            "Outage",
        ),
        (
            "an Envoy rejects",
            vec![],
            vec![of(ProxyState::Rejected)],
            serve,
            3,
            "is rejected",
        ),
        (
            "a gateway is missing",
            vec![],
            vec![of(ProxyState::Missing)],
            serve,
            3,
            "missing",
        ),
        (
            "a gateway is late",
            vec![],
            vec![of(ProxyState::Pending)],
            serve,
            3,
            "is pending after 30s",
        ),
        (
            "a zone is late",
            vec![],
            vec![zone("east", true, 41, served().proxies)],
            serve,
            3,
            "has revision 41",
        ),
        (
            "a zone is lost meanwhile",
            vec![west(true)],
            vec![served(), west(false)],
            serve,
            3,
            "has lost its connection",
        ),
        (
            "a listener is left out",
            vec![],
            vec![with(served(), Severity::Outage)],
            serve,
            3,
            "Outage",
        ),
        (
            "it was left out before",
            vec![with(served(), Severity::Outage)],
            vec![with(served(), Severity::Outage)],
            serve,
            3,
            "Outage",
        ),
        (
            "a service has no endpoint left that takes connections",
            vec![dead(Severity::Outage)],
            vec![dead(Severity::Outage)],
            serve,
            3,
            "takes no connections",
        ),
        (
            "only a Kuma zone",
            vec![],
            vec![kuma()],
            serve,
            3,
            "no gateway serves",
        ),
        ("no zone", vec![], vec![], serve, 3, "no gateway serves"),
        (
            "no gateway",
            vec![],
            vec![zone("west", true, 42, vec![])],
            serve,
            3,
            "no gateway serves",
        ),
        (
            "no MeshGateway selects the gateway",
            vec![],
            vec![idle()],
            serve,
            3,
            "no gateway serves",
        ),
    ];
    for (what, before, after, purpose, code, said) in rows {
        let outcome = outcome(before, after, purpose);
        let failed = !outcome.failures.is_empty();
        assert_eq!(if failed { 3 } else { 0 }, code, "{what}: {outcome:?}");
        let lines = if failed {
            &outcome.failures
        } else {
            &outcome.doubts
        };
        assert!(lines.join("\n").contains(said), "{what}: {outcome:?}");
        assert!(
            failed || !said.is_empty() || lines.is_empty(),
            "{what}: {outcome:?}"
        );
    }
}

#[test]
fn only_who_serves_is_said_to() {
    let text = |after| outcome(vec![], after, WaitGoal::Serve).success(42);
    assert_eq!(
        text(vec![served()]),
        "revision 42 is served by: east default/a\n"
    );
    let said = text(vec![of(ProxyState::Missing)]);
    assert!(!said.contains("default/b"), "{said}");
}

#[test]
fn a_revision_that_nobody_has_told_of_is_not_served() {
    let waited = WaitResult {
        revision: 42,
        span: DurationArg(Duration::from_secs(30)),
        paint: false,
        before: Baseline::default(),
        news: Vec::new(),
        receipt: None,
    };
    let ended = waited.finish(WaitGoal::Serve, false);
    assert_eq!(ended.unwrap_err().exit().code(), 3);
}

#[test]
fn what_is_missing_and_what_was_rejected_is_said() {
    let mut rejected = proxy("default/a", ProxyState::Rejected);
    rejected.rejections.push(ReportedRejection {
        type_url: "type.googleapis.com/envoy.config.route.v3.RouteConfiguration".to_owned(),
        resources: vec!["edge-gateway:HTTP:8080".to_owned()],
        message: "no such cluster".to_owned(),
        revision: 42,
    });
    let mut missing = proxy("default/c", ProxyState::Missing);
    missing.reason = "it is refused: its token expired".to_owned();
    let after = vec![
        zone(
            "east",
            true,
            42,
            vec![rejected, proxy("default/b", ProxyState::Pending), missing],
        ),
        zone("north", true, 41, Vec::new()),
        zone(
            "west",
            false,
            7,
            vec![proxy("default/d", ProxyState::Unknown)],
        ),
    ];
    let outcome = outcome(Vec::new(), after, WaitGoal::Serve);
    insta::assert_snapshot!(outcome.failures.join("\n"), @r"
    rejected: zone east, default/a: its Envoy rejected RouteConfiguration edge-gateway:HTTP:8080 of revision 42: no such cluster
    not served: zone east, default/b is pending after 30s (sent 42, acknowledged 41)
    missing: zone east, default/c: it is refused: its token expired
    not served: zone north has revision 41 after 30s
    ");
    assert_eq!(
        outcome.doubts,
        ["unknown: zone west is not connected: not waited for"]
    );
}

#[test]
fn what_was_known_before_a_change_is_no_news() {
    let before = Baseline {
        problems: vec![problem(Severity::Degraded)],
        ..Baseline::default()
    };
    let ended = problem(Severity::Notice);
    let now = vec![problem(Severity::Degraded), ended.clone()];
    assert_eq!(before.news(now), [ended]);
}

/// A token may end in the middle of it.
#[tokio::test]
async fn a_change_that_nobody_tells_of_is_stored_all_the_same() {
    let refused = r#"{"title":"Access Denied","detail":"the token has ended"}"#;
    let node = Fake::http(&[StubReply::say(401, refused)]).await;
    let client = RestClient::new(&ControlPlaneTarget {
        addresses: vec![node.url().parse().unwrap()],
        ca: String::new(),
        token: None,
        warnings: Vec::new(),
        origin: None,
    });
    let span = DurationArg(Duration::from_secs(30));
    let (before, terminal) = (Baseline::default(), Terminal::detect());
    let waited = wait(&client.unwrap(), 42, before, span, terminal).await;
    let ended = waited.finish(WaitGoal::Serve, false);
    assert_eq!(ended.unwrap_err().exit().code(), 3);
}

#[tokio::test]
async fn a_zone_is_not_asked_to_write_what_it_cannot_wait_for() {
    let status = Status {
        role: "zone".to_owned(),
        name: "east".to_owned(),
        ..Status::default()
    };
    let status = serde_json::to_string(&status).unwrap();
    let zone = Fake::http(&[StubReply::say(200, &status)]).await;
    let client = RestClient::new(&ControlPlaneTarget {
        addresses: vec![zone.url().parse().unwrap()],
        ca: String::new(),
        token: None,
        warnings: Vec::new(),
        origin: None,
    });
    let failure = Baseline::ask(&client.unwrap()).await.unwrap_err();
    assert_eq!(failure.exit().code(), 2);
    assert!(failure.to_string().contains("zone east"), "{failure}");
}
