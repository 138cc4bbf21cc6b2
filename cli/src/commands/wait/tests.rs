//! Tests each row of the exit code table in decision 008 that depends on propagation. Exit code 1
//! occurs before waiting and is covered by `cli/tests/e2e/bad_input.rs`.

use std::time::Duration;

use torii_api_types::status::ReportedRejection;

use torii_client::context::ControlPlaneTarget;
use torii_testing::stub_server::{StubReply, StubServer};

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

fn with_problem(mut zone: ReportedZone, severity: Severity) -> ReportedZone {
    zone.problems.push(problem(severity));
    zone
}

fn propagation(zones: Vec<ReportedZone>) -> PropagationStatus {
    PropagationStatus {
        revision: 42,
        epoch: 1,
        zones,
        ..PropagationStatus::default()
    }
}

fn outcome(before: Vec<ReportedZone>, after: Vec<ReportedZone>, goal: WaitGoal) -> WaitOutcome {
    let timeout = DurationArg(Duration::from_secs(30));
    let baseline = Baseline {
        zones: before,
        ..Baseline::default()
    };
    WaitOutcome::evaluate(&propagation(after), &baseline, goal, timeout, false)
}

fn served() -> ReportedZone {
    let acknowledged = proxy("default/a", ProxyState::Acknowledged);
    zone("east", true, 42, vec![acknowledged])
}

fn zone_with_state(state: ProxyState) -> ReportedZone {
    let proxies = vec![
        proxy("default/a", ProxyState::Acknowledged),
        proxy("default/b", state),
    ];
    zone("east", true, 42, proxies)
}

#[test]
fn exit_codes_match_table() {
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
    let unhealthy = |severity| {
        let mut zone = with_problem(served(), severity);
        "10.0.0.1:80 is unreachable".clone_into(&mut zone.problems[0].reason);
        zone
    };
    // Each row: description, zones before, zones after, goal, exit code, expected message fragment.
    let rows = [
        (
            "all gateways acknowledged",
            vec![],
            vec![served()],
            serve,
            0,
            "",
        ),
        (
            "a zone was already disconnected",
            vec![west(false)],
            vec![served(), west(false)],
            serve,
            0,
            "skipped",
        ),
        (
            "a Kuma zone",
            vec![kuma()],
            vec![served(), kuma()],
            serve,
            0,
            "does not report gateway status",
        ),
        (
            "a new problem",
            vec![served()],
            vec![with_problem(served(), Severity::Degraded)],
            serve,
            0,
            "Degraded",
        ),
        (
            "one of several endpoints of a service is unreachable",
            vec![served()],
            vec![unhealthy(Severity::Degraded)],
            serve,
            0,
            "is unreachable",
        ),
        (
            "a known problem",
            vec![with_problem(served(), Severity::Degraded)],
            vec![with_problem(served(), Severity::Degraded)],
            serve,
            0,
            "",
        ),
        (
            "a removal leaves nothing to serve",
            vec![served()],
            vec![idle()],
            WaitGoal::Remove,
            0,
            "idle",
        ),
        (
            "a listener is omitted because its last route was deleted",
            vec![served()],
            vec![with_problem(served(), Severity::Outage)],
            WaitGoal::Remove,
            0,
            "Outage",
        ),
        (
            "an Envoy rejects",
            vec![],
            vec![zone_with_state(ProxyState::Rejected)],
            serve,
            3,
            "is rejected",
        ),
        (
            "a gateway is disconnected",
            vec![],
            vec![zone_with_state(ProxyState::Disconnected)],
            serve,
            3,
            "disconnected",
        ),
        (
            "a gateway is late",
            vec![],
            vec![zone_with_state(ProxyState::Pending)],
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
            "is at revision 41",
        ),
        (
            "a zone disconnects during the wait",
            vec![west(true)],
            vec![served(), west(false)],
            serve,
            3,
            "disconnected during the wait",
        ),
        (
            "a listener is omitted",
            vec![],
            vec![with_problem(served(), Severity::Outage)],
            serve,
            3,
            "Outage",
        ),
        (
            "a listener was already omitted",
            vec![with_problem(served(), Severity::Outage)],
            vec![with_problem(served(), Severity::Outage)],
            serve,
            3,
            "Outage",
        ),
        (
            "all endpoints of a service are unreachable",
            vec![unhealthy(Severity::Outage)],
            vec![unhealthy(Severity::Outage)],
            serve,
            3,
            "is unreachable",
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
    for (case, before, after, goal, code, expected) in rows {
        let outcome = outcome(before, after, goal);
        let failed = !outcome.failures.is_empty();
        assert_eq!(if failed { 3 } else { 0 }, code, "{case}: {outcome:?}");
        let lines = if failed {
            &outcome.failures
        } else {
            &outcome.warnings
        };
        assert!(lines.join("\n").contains(expected), "{case}: {outcome:?}");
        assert!(
            failed || !expected.is_empty() || lines.is_empty(),
            "{case}: {outcome:?}"
        );
    }
}

#[test]
fn success_message_lists_only_serving_proxies() {
    let text = |after| outcome(vec![], after, WaitGoal::Serve).success_message(42);
    assert_eq!(
        text(vec![served()]),
        "revision 42 is served by: east default/a\n"
    );
    let message = text(vec![zone_with_state(ProxyState::Disconnected)]);
    assert!(!message.contains("default/b"), "{message}");
}

#[test]
fn unreported_revision_is_not_served() {
    let waited = WaitResult {
        revision: 42,
        timeout: DurationArg(Duration::from_secs(30)),
        color: false,
        baseline: Baseline::default(),
        new_problems: Vec::new(),
        propagation: None,
    };
    let result = waited.finish(WaitGoal::Serve, false);
    assert_eq!(result.unwrap_err().exit().code(), 3);
}

#[test]
fn failures_describe_disconnected_and_rejected_proxies() {
    let mut rejected = proxy("default/a", ProxyState::Rejected);
    rejected.rejections.push(ReportedRejection {
        type_url: "type.googleapis.com/envoy.config.route.v3.RouteConfiguration".to_owned(),
        resources: vec!["edge-gateway:HTTP:8080".to_owned()],
        message: "no such cluster".to_owned(),
        revision: 42,
    });
    let mut disconnected = proxy("default/c", ProxyState::Disconnected);
    disconnected.reason = "authentication failed: the token expired".to_owned();
    let after = vec![
        zone(
            "east",
            true,
            42,
            vec![
                rejected,
                proxy("default/b", ProxyState::Pending),
                disconnected,
            ],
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
    rejected: zone east, default/a: Envoy rejected RouteConfiguration edge-gateway:HTTP:8080 at revision 42: no such cluster
    not served: zone east, default/b is pending after 30s (sent 42, acknowledged 41)
    disconnected: zone east, default/c: authentication failed: the token expired
    not served: zone north is at revision 41 after 30s
    ");
    assert_eq!(
        outcome.warnings,
        ["unknown: zone west is not connected; skipped"]
    );
}

#[test]
fn new_problems_excludes_baseline() {
    let baseline = Baseline {
        problems: vec![problem(Severity::Degraded)],
        ..Baseline::default()
    };
    let expired = problem(Severity::Notice);
    let current = vec![problem(Severity::Degraded), expired.clone()];
    assert_eq!(baseline.new_problems(current), [expired]);
}

/// For example, the token can expire during the wait.
#[tokio::test]
async fn failed_watch_exits_with_not_served() {
    let body = r#"{"title":"Access Denied","detail":"the token has expired"}"#;
    let node = StubServer::http(&[StubReply::respond(401, body)]).await;
    let client = RestClient::new(&ControlPlaneTarget {
        addresses: vec![node.url().parse().unwrap()],
        ca: String::new(),
        token: None,
        warnings: Vec::new(),
        origin: None,
    });
    let timeout = DurationArg(Duration::from_secs(30));
    let (baseline, terminal) = (Baseline::default(), Terminal::detect());
    let waited = wait(&client.unwrap(), 42, baseline, timeout, terminal).await;
    let result = waited.finish(WaitGoal::Serve, false);
    assert_eq!(result.unwrap_err().exit().code(), 3);
}

#[tokio::test]
async fn baseline_rejects_zone_context() {
    let status = Status {
        role: "zone".to_owned(),
        name: "east".to_owned(),
        ..Status::default()
    };
    let status = serde_json::to_string(&status).unwrap();
    let zone = StubServer::http(&[StubReply::respond(200, &status)]).await;
    let client = RestClient::new(&ControlPlaneTarget {
        addresses: vec![zone.url().parse().unwrap()],
        ca: String::new(),
        token: None,
        warnings: Vec::new(),
        origin: None,
    });
    let failure = Baseline::fetch(&client.unwrap()).await.unwrap_err();
    assert_eq!(failure.exit().code(), 2);
    assert!(failure.to_string().contains("zone east"), "{failure}");
}
