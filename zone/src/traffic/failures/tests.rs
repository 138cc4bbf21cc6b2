use torii_api_types::traffic::count_request;
use torii_resource::kinds::MeshGateway;
use torii_status_proto::traffic::v1::{Counts, EndpointCounts, Outcome};

use super::*;
use crate::testing::id;

fn series(succeeded: u64, failed: u64, cause: FailureCause) -> ProxySeries {
    let mut counts = Counts {
        outcomes: vec![succeeded],
        ..Counts::default()
    };
    for _ in 0..failed {
        count_request(&mut counts, Outcome::Failed, Some(15_000_000));
    }
    ProxySeries {
        counts: Some(counts),
        failures: [(cause.into(), failed)].into(),
        ..ProxySeries::default()
    }
}

fn resets(succeeded: u64, failed: u64) -> ProxySeries {
    series(succeeded, failed, FailureCause::Reset)
}

/// Returns the seconds, of 600, in which the problems change.
fn changes(edited_at: Option<u64>, traffic: impl Fn(u64) -> ProxySeries) -> Vec<u64> {
    let resource = ir::ResourceRef::of::<MeshGateway>("default", "edge");
    let gateway = ir::Gateway {
        source: Some(resource.field("")),
        ..ir::Gateway::default()
    };
    let mut detector = FailureDetector::default();
    let mut before = Vec::new();
    let mut changes = Vec::new();
    for now in 0..600 {
        if edited_at == Some(now) {
            detector.record_change(now, &resource.key(), true);
        }
        detector.record(now, &id("gw"), &gateway, &[traffic(now)]);
        detector.finish_second(now);
        let problems: Vec<Problem> = detector.problems();
        changes.extend((problems != before).then_some(now));
        before = problems;
    }
    changes
}

#[test]
fn outage_is_reported_after_many_successes_until_recovery() {
    let traffic = |now: u64| match now {
        0..100 => resets(10_000, 1),
        100..200 => resets(0, 2),
        _ => resets(2, 0),
    };
    assert_eq!(changes(None, traffic), [103, 204]);
}

#[test]
fn problem_ends_when_traffic_stops() {
    let traffic = |now: u64| resets(0, 2 * u64::from(now <= 100));
    assert_eq!(changes(None, traffic), [3, 120]);
}

#[test]
fn problem_is_stable_at_low_rate_and_with_mixed_results() {
    let rare = |now: u64| resets(0, u64::from(now.is_multiple_of(30)));
    assert_eq!(changes(None, rare), [210]);
    let causes = [FailureCause::Reset, FailureCause::Timeout];
    let mixed = |now: u64| series(now % 7, 6, causes[now as usize % 2]);
    assert_eq!(changes(None, mixed), [3]);
}

#[test]
fn few_brief_minority_and_intended_failures_raise_nothing() {
    assert!(changes(None, |now| resets(0, u64::from(now < 7))).is_empty());
    assert!(changes(None, |now| resets(1, 100 * u64::from(now < 2))).is_empty());
    assert!(changes(None, |_| resets(6, 4)).is_empty());
    assert!(changes(None, |_| series(0, 9, FailureCause::Intended)).is_empty());
}

#[test]
fn change_makes_failure_unverified_until_requests_show_more() {
    let late = |now: u64| series(0, 5 * u64::from(now < 117), FailureCause::Timeout);
    assert_eq!(changes(Some(100), late), [3, 100, 136]);
    let fixed = |now: u64| {
        if now < 100 {
            resets(0, 5)
        } else {
            resets(5, 0)
        }
    };
    assert_eq!(changes(Some(100), fixed), [3, 100, 103]);
    assert_eq!(changes(Some(100), |_| resets(0, 5)), [3, 100, 106]);
}

/// Returns the problems of a route with two rules, after 30 s of the same report.
fn problems_of_route(report: &[ProxySeries]) -> Vec<String> {
    let resource = ir::ResourceRef {
        kind: "HTTPRoute",
        mesh: "".into(),
        name: "shop.ns".into(),
    };
    let gateway_source = ir::ResourceRef::of::<MeshGateway>("default", "edge").field("");
    let mut host = ir::VirtualHost::new(gateway_source.clone(), "*");
    for rule in 0..2 {
        host.routes.push(std::sync::Arc::new(ir::Route {
            id: ir::RouteId {
                resource: resource.clone(),
                rule,
                r#match: 0,
            },
            source: resource.field(format!("spec.rules[{rule}].matches[0]")),
            tie_break: ir::TieBreak::Listed,
            matcher: ir::HttpMatch {
                path: ir::PathMatch::Prefix(String::new()),
                method: None,
                headers: Vec::new(),
                query: Vec::new(),
            },
            text_prefix: false,
            rewrite: None,
            rule: ir::Rule::failing(String::new()).into(),
        }));
    }
    let table = ir::RouteTable {
        hosts: vec![host.into()],
        tags_header: "".into(),
        exact_hosts: None,
    };
    let gateway = ir::Gateway {
        source: Some(gateway_source),
        route_tables: [("table".into(), table.into())].into(),
        ..ir::Gateway::default()
    };
    let mut detector = FailureDetector::default();
    for now in 0..30 {
        detector.record(now, &id("gw"), &gateway, report);
        detector.finish_second(now);
    }
    let describe = |found: &Problem| {
        let subject = found.reason.split(" fail:").next().unwrap();
        format!("{:?} {}: {subject}", found.severity(), found.field)
    };
    detector.problems().iter().map(describe).collect()
}

fn of_rule(rule: u32, succeeded: u64, failed: u64) -> ProxySeries {
    ProxySeries {
        route: format!("HTTPRoute/shop.ns/rule/{rule}/match/0"),
        ..resets(succeeded, failed)
    }
}

#[test]
fn failing_rule_is_named_beside_a_busy_one() {
    for (succeeded, failed, expected) in [
        (0, 2, &["Error spec.rules[1]: most requests"][..]),
        (
            4,
            1,
            &["Warning spec.rules[1]: over a tenth of the requests"],
        ),
        (20, 1, &[]),
    ] {
        let report = [of_rule(0, 1_000, 0), of_rule(1, succeeded, failed)];
        assert_eq!(problems_of_route(&report), expected);
    }
}

#[test]
fn failing_endpoint_is_named_while_its_rule_works() {
    let mut series = of_rule(0, 100, 1);
    let failing = EndpointCounts {
        succeeded: 0,
        failures: series.failures.clone(),
    };
    let working = EndpointCounts {
        succeeded: 100,
        ..EndpointCounts::default()
    };
    series.endpoints = [
        ("10.0.0.1:80".to_owned(), failing),
        ("10.0.0.2:80".to_owned(), working),
    ]
    .into();
    assert_eq!(
        problems_of_route(&[series]),
        ["Warning : most requests to endpoint 10.0.0.1:80"]
    );
}
