use serde_json::{Value, json};
use torii_api_types::plan::ClientEffect;
use torii_api_types::status::{ProblemCode, ReportedProblem};
use torii_status_proto::traffic::v1::Counts;

use super::*;
use crate::testing::id;
use crate::traffic::SeriesKey;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

fn gateway(name: &str, proxies: &[&str]) -> (ResourceKey, AffectedGateway) {
    let affected = AffectedGateway {
        proxies: proxies.iter().copied().map(id).collect(),
        ports: [80].into(),
        ..AffectedGateway::default()
    };
    (ResourceKey::new("MeshGateway", "default", name), affected)
}

fn attempt(stages: &Value) -> Attempt {
    let strategy = json!({"baseline": "5s", "stages": stages});
    let rollout = RunningRollout {
        strategy: serde_json::from_value(strategy).unwrap(),
        ..RunningRollout::default()
    };
    let mut attempt = Attempt::new("east", rollout);
    attempt.effect = Some(CandidateEffect {
        gateways: [gateway("edge", &NAMES)].into(),
        ..CandidateEffect::default()
    });
    attempt
}

fn healthy(proxy: &ProxyId) -> Option<Replica> {
    Some(Replica {
        has_counters: NAMES.contains(&proxy.name.as_str()),
        ..Replica::default()
    })
}

fn successes(route: &str) -> BTreeMap<(u32, SeriesKey), Counts> {
    let counts = Counts {
        outcomes: vec![100],
        ..Counts::default()
    };
    let key = SeriesKey::Route(ResourceKey::new("", "", ""), route.to_owned());
    BTreeMap::from([((80, key), counts)])
}

/// Lets 15 seconds pass with successful requests, and returns the status.
fn run(attempt: &mut Attempt, is_zone_free: bool) -> RolloutZoneStatus {
    let series = successes("");
    for _ in 0..15 {
        attempt.record_second(&NAMES.map(|name| (id(name), series.clone())).into());
        attempt.start_stage(is_zone_free);
        attempt.update_replicas(healthy);
    }
    attempt.status(true)
}

#[test]
fn canaries_grow_with_stages() {
    let stages = json!([{"zones": ["west"]}, {"bake": "5s"}, {"replicas": "75%"}]);
    let attempt = &mut attempt(&stages);
    assert_eq!(run(attempt, true).state, State::Waiting);
    assert!(attempt.canaries().is_empty());
    attempt.rollout.status.stage = 1;
    assert_eq!(run(attempt, true).state, State::Passed);
    let first = attempt.canaries();
    assert_eq!(first.len(), 1);
    attempt.rollout.status.stage = 2;
    assert_eq!(attempt.status(false).state, State::Waiting);
    assert_eq!(run(attempt, true).canaries.len(), 3);
    assert!(attempt.canaries().is_superset(&first));
}

#[test]
fn lost_canary_is_retried_once_and_never_replaced() {
    let attempt = &mut attempt(&json!([{}]));
    run(attempt, true);
    let first = attempt.canaries();
    let without_canary = |id: &ProxyId| {
        if first.contains(id) {
            None
        } else {
            healthy(id)
        }
    };
    for _ in 0..30 {
        attempt.update_replicas(without_canary);
        attempt.record_second(&BTreeMap::new());
        assert!(attempt.canaries().is_empty());
    }
    assert_eq!(run(attempt, true).state, State::Baking);
    assert_eq!(attempt.canaries(), first);
    attempt.update_replicas(without_canary);
    assert_eq!(attempt.status(true).state, State::Failed);
    assert!(attempt.canaries().is_empty());
}

#[test]
fn inserted_rule_is_not_verified_by_requests_of_rule_that_it_shifts() {
    let attempt = &mut attempt(&json!([{"bake": "5s"}]));
    let rule = |rule: usize, path: &str| ScopePart::Rule {
        route: ResourceKey::new("HTTPRoute", "", "shop.default"),
        rule,
        path: path.to_owned(),
    };
    for gateway in attempt.effect.as_mut().unwrap().gateways.values_mut() {
        gateway.parts.stable_rules = [("0".to_owned(), rule(1, "/"))].into();
        gateway.parts.candidate_rules = [
            ("0".to_owned(), rule(0, "/checkout")),
            ("1".to_owned(), rule(1, "/")),
        ]
        .into();
    }
    // The canary switches after five seconds, and its reports follow three seconds later.
    for second in 0..20 {
        let canaries = attempt.canaries();
        let reports = NAMES.map(|name| {
            let has_switched = second >= 8 && canaries.contains(&id(name));
            (id(name), successes(if has_switched { "1" } else { "0" }))
        });
        attempt.record_second(&reports.into());
        attempt.start_stage(true);
        attempt.update_replicas(healthy);
    }
    let mention = attempt.status(true).quote(Some(0), None).unwrap();
    assert_eq!(mention.part, rule(0, "/checkout"));
    let unknown = attempt.status(true).unknown;
    assert!(
        unknown.len() == 1 && unknown[0].contains("/checkout"),
        "{unknown:?}"
    );
}

#[test]
fn only_rejection_of_canaries_alone_fails_candidate() {
    let rejecting = Replica {
        has_counters: true,
        rejections: [("edge:80".to_owned(), "bad".to_owned())].into(),
        is_pending: false,
    };
    let stable = |is_pending| Replica {
        has_counters: true,
        is_pending,
        ..Replica::default()
    };
    let attempt = &mut attempt(&json!([{}]));
    run(attempt, true);
    let canaries = attempt.canaries();
    for (control, state) in [
        (stable(true), State::Baking),
        (rejecting.clone(), State::Baking),
        (stable(false), State::Failed),
    ] {
        attempt.update_replicas(|proxy| {
            Some(
                if canaries.contains(proxy) {
                    &rejecting
                } else {
                    &control
                }
                .clone(),
            )
        });
        assert_eq!(attempt.status(true).state, state);
    }
    assert!(attempt.canaries().is_empty());
}

#[test]
fn gateway_without_counters_keeps_stage_from_passing() {
    let attempt = &mut attempt(&json!([{"bake": "5s"}]));
    attempt
        .effect
        .as_mut()
        .unwrap()
        .gateways
        .extend([gateway("old", &["kuma"])]);
    let status = run(attempt, true);
    assert_eq!(
        (status.state, status.baked_seconds),
        (State::InsufficientTraffic, 5)
    );
    assert!(
        status
            .unknown
            .contains(&"proxy default/kuma has no traffic counters".to_owned())
    );
}

#[test]
fn other_rollout_or_stored_verdict_keeps_stable_version() {
    let attempt = &mut attempt(&json!([{}]));
    assert_eq!(run(attempt, false).state, State::Waiting);
    assert!(attempt.canaries().is_empty());
    for state in [State::Failed, State::Aborted, State::Inconclusive] {
        attempt.verdict = Some(RolloutZoneStatus::new(
            "east",
            &attempt.rollout.status,
            state,
            "",
        ));
        assert_eq!(run(attempt, true).state, state);
        assert!(attempt.canaries().is_empty());
    }
    attempt.verdict = None;
    assert_eq!(run(attempt, true).canaries.len(), 1);
}

#[test]
fn waiting_rollout_is_not_overtaken_while_it_measures_baseline() {
    let mut waiting = attempt(&json!([{}]));
    let mut running = attempt(&json!([{}]));
    assert_eq!(zone_holder([&waiting, &running].into_iter()), None);
    run(&mut running, true);
    run(&mut waiting, false);
    assert_eq!(zone_holder([&waiting, &running].into_iter()), Some(1));
    let next = attempt(&json!([{}]));
    assert_eq!(zone_holder([&next, &waiting].into_iter()), Some(1));
    assert_eq!(run(&mut waiting, true).canaries.len(), 1);
}

#[test]
fn configuration_error_during_stage_fails_candidate() {
    let attempt = &mut attempt(&json!([{}]));
    assert_eq!(run(attempt, true).state, State::Baking);
    let error = ReportedProblem::error(ProblemCode::InvalidConfiguration, "RefNotPermitted");
    attempt.effect.as_mut().unwrap().error = Some(error);
    assert_eq!(run(attempt, true).state, State::Failed);
    assert!(attempt.canaries().is_empty());
}

#[test]
fn canary_that_never_reports_is_named() {
    let attempt = &mut attempt(&json!([{"bake": "5s", "replicas": "all"}]));
    let effect = attempt.effect.as_mut().unwrap();
    effect.gateways.extend([gateway("edge", &["a", "mute"])]);
    run(attempt, true);
    attempt.update_replicas(|_| healthy(&id("a")));
    let status = attempt.status(true);
    assert_eq!(status.state, State::Passed);
    assert_eq!(
        status.unknown,
        ["proxy default/mute has reported no request"]
    );
}

#[test]
fn lost_canary_is_named_until_it_reconnects() {
    let attempt = &mut attempt(&json!([{}]));
    run(attempt, true);
    let first = attempt.canaries();
    attempt.update_replicas(|proxy| healthy(proxy).filter(|_| !first.contains(proxy)));
    attempt.fail("a cause".to_owned(), "");
    let unknown = attempt.status(true).unknown;
    assert!(
        unknown.len() == 1 && unknown[0].contains("may serve the candidate"),
        "{unknown:?}"
    );
    attempt.update_replicas(healthy);
    assert!(attempt.status(true).unknown.is_empty());
}

#[test]
fn broken_health_endpoint_fails_candidate_before_it_is_served() {
    let attempt = &mut attempt(&json!([{}]));
    for gateway in attempt.effect.as_mut().unwrap().gateways.values_mut() {
        gateway.broken_health.push(ClientEffect {
            zone: "east".to_owned(),
            message: "shop.test would be unhealthy".to_owned(),
            breaking: true,
            resources: vec![ResourceKey::new("HTTPRoute", "", "web.other")],
        });
    }
    let status = run(attempt, true);
    assert_eq!((status.state, attempt.started_stage), (State::Failed, None));
    assert!(status.detail.contains("shop.test") && !status.message.contains("shop.test"));
}

#[test]
fn restarted_zone_waits_for_its_earlier_canary() {
    let before = &mut attempt(&json!([{}]));
    run(before, true);
    let first = before.canaries();
    let after = &mut attempt(&json!([{}]));
    after.stored_choice = before.unstored_choice();
    for _ in 0..30 {
        after.record_second(&BTreeMap::new());
        after.start_stage(true);
        after.update_replicas(|id| {
            if first.contains(id) {
                None
            } else {
                healthy(id)
            }
        });
        assert!(after.canaries().is_empty());
    }
    run(after, true);
    assert_eq!(after.canaries(), first);
    assert_eq!(after.unstored_choice(), None);
}
