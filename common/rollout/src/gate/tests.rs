use torii_api_types::rollout::RolloutZoneStatus;
use torii_api_types::traffic::count_request;
use torii_resource::ResourceKey;
use torii_status_proto::traffic::v1::Outcome;

use super::*;

const GOAL: StageGoal = StageGoal {
    bake_seconds: 60,
    min_requests: 300,
};

/// Returns 100 requests, of which `count` have this outcome and duration.
fn with(count: u64, outcome: Outcome, duration_ms: u64) -> Counts {
    let mut counts = Counts::default();
    for index in 0..100 {
        if index < count {
            count_request(&mut counts, outcome, Some(duration_ms * 1_000));
        } else {
            count_request(&mut counts, Outcome::Success, Some(20_000));
        }
    }
    counts
}

fn failing(count: u64) -> Counts {
    with(count, Outcome::ServerError, 20)
}

fn input(canary: Counts, control: Option<Counts>) -> GateInput {
    let scope = GateScope {
        gateway: ResourceKey::new("Gateway", "", "edge.default"),
        port: Some(443),
        part: None,
    };
    let proxies = [(true, Some(canary)), (false, control)]
        .into_iter()
        .filter_map(|(is_canary, counts)| {
            Some(ProxyCounts {
                proxy: is_canary.to_string(),
                is_canary,
                counts: counts?,
            })
        });
    GateInput {
        scopes: [(scope.clone(), proxies.collect())].into(),
        required: [scope].into(),
        is_complete: true,
    }
}

/// Runs a stage to its end. `traffic` gets the second of the stage, which is negative in the baseline, and
/// whether the canary served the candidate `lag` seconds earlier.
fn run(
    expected: &[&str],
    lag: usize,
    traffic: impl Fn(i64, bool) -> GateInput,
) -> (RolloutZoneStatus, i64) {
    let mut gate = HealthGate::new(
        60,
        &expected.iter().map(|text| text.parse().unwrap()).collect(),
    );
    let mut served = VecDeque::from(vec![false; lag]);
    let end = (-60..5_000).find(|second| {
        assert_eq!(gate.has_baseline(), *second >= 0);
        if *second == 0 {
            gate.start_stage(GOAL);
        }
        served.push_back(gate.serves_candidate());
        gate.record(traffic(*second, served.pop_front().unwrap()));
        ![State::Baseline, State::Baking, State::RolledBack].contains(&gate.state())
    });
    let mut status = RolloutZoneStatus::default();
    gate.describe(&mut status);
    (status, end.unwrap() + 1)
}

fn broken_by(bad: Counts) -> impl Fn(i64, bool) -> GateInput {
    move |_, is_served| {
        let canary = if is_served { bad.clone() } else { failing(0) };
        input(canary, Some(failing(0)))
    }
}

#[test]
fn healthy_stage_passes_after_bake_time() {
    let (status, seconds) = run(&[], 1, broken_by(failing(0)));
    assert_eq!((status.state, seconds), (State::Passed, 60));
    assert_eq!(status.detectable.unwrap().to_string(), "0.45%");
    assert!(status.alarms.is_empty() && status.unknown.is_empty());
}

#[test]
fn candidate_that_stops_canary_late_in_long_stage_fails() {
    let healthy = input(failing(0), Some(failing(0)));
    let mut gate = HealthGate::new(5, &BTreeSet::new());
    gate.start_stage(StageGoal {
        bake_seconds: 600,
        ..GOAL
    });
    for _ in 0..2 {
        for _ in 0..400 {
            gate.record(healthy.clone());
        }
        assert_eq!(gate.state(), State::Baking);
        gate.record_loss(healthy.required.first().unwrap());
    }
    assert_eq!(gate.state(), State::Failed);
}

#[test]
fn each_signal_fails_change_unless_it_is_expected() {
    for (signal, bad) in [
        (Signal::Failed, failing(5)),
        (Signal::Refused, with(20, Outcome::Denied, 1)),
        (Signal::NoRoute, with(20, Outcome::NoRoute, 1)),
        (Signal::ClientErrors, with(20, Outcome::ClientError, 20)),
        (Signal::Redirects, with(20, Outcome::Redirect, 1)),
        (Signal::Slow, with(100, Outcome::Success, 200)),
        (Signal::Silent, Counts::default()),
    ] {
        for lag in 0..=2 {
            let (status, _) = run(&[], lag, broken_by(bad.clone()));
            let alarms: Vec<_> = status.alarms.iter().map(|alarm| alarm.signal).collect();
            assert_eq!((status.state, alarms), (State::Failed, vec![signal; 3]));
        }
        assert_eq!(
            run(&[signal.to_string().as_str()], 1, broken_by(bad))
                .0
                .alarms,
            [],
            "{signal}"
        );
    }
}

#[test]
fn timeouts_repeat_although_they_are_counted_late() {
    let (status, _) = run(&[], 15, broken_by(with(10, Outcome::Failed, 15_000)));
    assert_eq!((status.state, status.alarms.len()), (State::Failed, 3));
}

#[test]
fn outage_of_both_versions_delays_stage() {
    for has_control in [true, false] {
        let (status, seconds) = run(&[], 1, |second, _| {
            let counts = failing(if (10..130).contains(&second) { 100 } else { 0 });
            input(counts.clone(), has_control.then_some(counts))
        });
        assert_eq!((status.state, status.alarms.len()), (State::Passed, 1));
        assert!(seconds >= 180, "{seconds}");
    }
}

#[test]
fn errors_that_outlast_rollback_are_inconclusive() {
    let lasting = |second, _| input(failing(if second > 10 { 50 } else { 0 }), None);
    assert_eq!(run(&[], 1, lasting).0.state, State::Inconclusive);
}

#[test]
fn candidate_that_overloads_shared_backend_never_passes() {
    let (status, _) = run(&[], 1, |_, is_served| {
        let counts = failing(if is_served { 30 } else { 0 });
        input(counts.clone(), Some(counts))
    });
    assert_eq!(
        (status.state, status.alarms.len()),
        (State::Inconclusive, 6)
    );
}

#[test]
fn slow_period_in_baseline_hides_no_slow_candidate() {
    let (status, _) = run(&[], 1, |second, is_served| {
        let is_slow = is_served || (-30..-20).contains(&second);
        input(with(100 * u64::from(is_slow), Outcome::Success, 200), None)
    });
    assert_eq!(status.state, State::Failed);
}

#[test]
fn burst_in_baseline_hides_no_fault() {
    let (status, _) = run(&[], 1, |second, is_served| {
        let burst = if (-30..-20).contains(&second) { 100 } else { 0 };
        input(failing(if is_served { 5 } else { burst }), None)
    });
    assert_eq!(status.state, State::Failed);
}

#[test]
fn missing_data_neither_passes_nor_fails() {
    let (idle, _) = run(&[], 1, |_, _| input(Counts::default(), None));
    assert_eq!((idle.state, idle.detectable), (State::Skipped, None));
    let (unreported, _) = run(&[], 1, |second, _| GateInput {
        is_complete: second < 10,
        ..broken_by(Counts::default())(second, second >= 10)
    });
    assert_eq!(unreported.state, State::InsufficientTraffic);
    assert_eq!(unreported.alarms, []);
}

#[test]
fn stage_says_so_if_stable_version_already_fails() {
    let (status, _) = run(&[], 1, |_, _| input(failing(100), None));
    assert!(status.unknown[0].contains("already failed"), "{status:?}");
}

#[test]
fn rare_errors_are_part_of_baseline() {
    let (status, _) = run(&[], 1, |second, _| {
        input(failing(u64::from(second % 40 == 0)), None)
    });
    assert!(status.signals[0].baseline.0 > 0, "{status:?}");
}

#[test]
fn gateway_without_baseline_is_compared_with_its_control() {
    let (status, seconds) = run(&[], 1, |second, _| {
        let counts = if second < 0 {
            Counts::default()
        } else {
            failing(3)
        };
        input(counts.clone(), Some(counts))
    });
    assert_eq!((status.state, seconds), (State::Passed, 60));
}

#[test]
fn steady_errors_of_one_replica_are_normal_for_it() {
    for (canary, control) in [(10, 0), (0, 10)] {
        let (status, seconds) = run(&[], 1, |_, _| {
            input(failing(canary), Some(failing(control)))
        });
        assert_eq!((status.state, seconds), (State::Passed, 60));
    }
}

#[test]
fn burst_on_control_does_not_delay_first_rollback() {
    let (status, _) = run(&[], 1, |second, is_served| {
        let control = failing(if (0..15).contains(&second) { 20 } else { 0 });
        input(failing(if is_served { 5 } else { 0 }), Some(control))
    });
    let first = &status.alarms[0];
    assert!(first.control > Some(first.candidate), "{first}");
    assert_eq!(status.state, State::Failed);
}

#[test]
fn slow_requests_right_after_switch_are_no_alarm() {
    let (status, _) = run(&[], 1, |second, _| {
        let slow = if (0..3).contains(&second) { 50 } else { 0 };
        input(with(slow, Outcome::Success, 500), None)
    });
    assert_eq!((status.state, status.alarms.len()), (State::Passed, 0));
}

#[test]
fn recurring_errors_of_control_end_stage_as_inconclusive() {
    let (status, seconds) = run(&[], 1, |second, _| {
        let has_errors = second >= 0 && second % 58 < 47;
        input(failing(0), Some(failing(if has_errors { 50 } else { 0 })))
    });
    assert_eq!(
        (status.state, status.alarms.len()),
        (State::Inconclusive, 0)
    );
    assert!(seconds < 720, "{seconds}");
}

#[test]
fn expected_signal_fails_change_above_its_ceiling() {
    for (expected, count, outcome, state) in [
        ("refused", 100, Outcome::Denied, State::Failed),
        ("refused", 20, Outcome::NoRoute, State::Failed),
        ("refused=20%", 30, Outcome::Denied, State::Failed),
        ("refused=20%", 20, Outcome::Denied, State::Passed),
        (
            "refused=99%",
            99,
            Outcome::Denied,
            State::InsufficientTraffic,
        ),
        ("refused=100%", 100, Outcome::Denied, State::Passed),
    ] {
        let (status, _) = run(&[expected], 1, broken_by(with(count, outcome, 1)));
        assert_eq!(status.state, state, "{expected} {count}");
    }
}

/// A healthy port of a single replica, with a part that has one request in 17 s.
fn with_rare_part(
    part: ScopePart,
    stable: Outcome,
    candidate: Outcome,
) -> impl Fn(i64, bool) -> GateInput {
    move |second, is_served| {
        let mut all = input(failing(0), None);
        if second % 17 == 0 {
            let mut counts = Counts::default();
            count_request(
                &mut counts,
                if is_served { candidate } else { stable },
                None,
            );
            let (mut scope, proxies) = input(counts, None).scopes.pop_first().unwrap();
            scope.part = Some(part.clone());
            all.scopes.insert(scope, proxies);
        }
        all
    }
}

#[test]
fn rare_part_fails_change_only_if_it_worked_before() {
    let name = || "shop.test".to_owned();
    for (part, outcome, signal) in [
        (
            ScopePart::Hostname(name()),
            Outcome::ClientError,
            Signal::ClientErrors,
        ),
        (ScopePart::Hostname(name()), Outcome::Canceled, Signal::Slow),
        (
            ScopePart::Handshakes(name()),
            Outcome::Failed,
            Signal::Handshakes,
        ),
        (
            ScopePart::HealthEndpoint(name()),
            Outcome::Failed,
            Signal::Unhealthy,
        ),
    ] {
        let (same, _) = run(&[], 1, with_rare_part(part.clone(), outcome, outcome));
        assert_eq!((same.state, same.alarms.len()), (State::Passed, 0));
        let (broken, _) = run(
            &[],
            1,
            with_rare_part(part.clone(), Outcome::Success, outcome),
        );
        assert_eq!(broken.state, State::Failed, "{broken:?}");
        assert_eq!(broken.alarms[0].signal, signal);
        assert_eq!(broken.alarms[0].scope.part, Some(part));
    }
}

#[test]
fn drain_during_stage_is_no_alarm_and_no_evidence() {
    let mut gate = HealthGate::new(60, &BTreeSet::new());
    for _ in 0..60 {
        gate.record(input(failing(0), None));
    }
    gate.start_stage(GOAL);
    gate.set_drained(true);
    for _ in 0..100 {
        gate.record(input(Counts::default(), None));
        assert_eq!(gate.state(), State::Skipped);
    }
    gate.start_stage(StageGoal::default());
    assert_eq!(gate.state(), State::Skipped);
}

#[test]
fn expected_signal_of_rare_part_does_not_hold_stage() {
    let part = ScopePart::Hostname("shop.test".to_owned());
    let traffic = with_rare_part(part, Outcome::Success, Outcome::Denied);
    let (status, seconds) = run(&["refused"], 1, traffic);
    assert_eq!((status.state, seconds), (State::Passed, 60));
}
