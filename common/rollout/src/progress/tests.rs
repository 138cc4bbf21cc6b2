use RolloutCommand::{Abort, Pause, Promote, Retry};
use serde_json::{Value, json};
use torii_api_types::rollout::ScopePart;

use super::*;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn queued(strategy: Value, second: i64) -> Rollout {
    let mut rollout = Rollout::default();
    rollout.status.name = format!("r-{second}");
    rollout.enqueue(serde_json::from_value(strategy).unwrap(), at(second));
    rollout
}

fn started(strategy: Value) -> Rollout {
    let mut all = [queued(strategy, 0)];
    Rollout::start_next(&mut all, [], at(0)).unwrap().clone()
}

/// Advances with these states of east and west, and returns the phase and the stage.
fn step(rollout: &mut Rollout, states: [State; 2]) -> (Phase, usize) {
    let zones = ["east", "west"].into_iter().zip(states);
    let status = |(zone, state)| RolloutZoneStatus::new(zone, &rollout.status, state, "cause");
    let zones: Vec<_> = zones.map(status).collect();
    if rollout.advance(&zones, false, at(1)) {
        rollout.complete(at(1));
    }
    (rollout.status.phase, rollout.status.stage)
}

fn command(rollout: &mut Rollout, command: RolloutCommand) -> bool {
    rollout.command(command, "user a", at(1)).is_ok()
}

#[test]
fn stage_waits_for_its_zones_and_for_those_of_earlier_stages() {
    let stages = json!([{"zones": ["east"]}, {"zones": ["west"]}, {"pause": true}]);
    let rollout = &mut started(json!({"stages": stages}));
    for (states, expected) in [
        ([State::Baking, State::Unknown], (Phase::Progressing, 0)),
        ([State::Passed, State::Unknown], (Phase::Progressing, 1)),
        ([State::Unknown, State::Passed], (Phase::Paused, 1)),
        ([State::RolledBack, State::Passed], (Phase::Progressing, 1)),
        ([State::Passed, State::Passed], (Phase::Progressing, 2)),
        ([State::Passed, State::Passed], (Phase::Paused, 2)),
    ] {
        assert_eq!(step(rollout, states), expected, "{states:?}");
    }
    command(rollout, Promote);
    assert_eq!(step(rollout, [State::Passed; 2]), (Phase::Completed, 2));
    assert!(rollout.status.unverified.is_empty());
}

#[test]
fn missing_evidence_pauses_and_is_named_after_promote() {
    for state in [
        State::Unknown,
        State::Inconclusive,
        State::InsufficientTraffic,
        State::Skipped,
        State::Unsupported,
    ] {
        let rollout = &mut started(json!({"stages": [{}]}));
        let states = [State::Unaffected, state];
        assert_eq!(step(rollout, states).0, Phase::Paused, "{state}");
        command(rollout, Promote);
        assert_eq!(step(rollout, states).0, Phase::Completed);
        assert_eq!(rollout.status.unverified, ["zone west: cause"]);
    }
    let mistyped = &mut started(json!({"stages": [{"zones": ["eats"]}]}));
    assert_eq!(step(mistyped, [State::Waiting; 2]).0, Phase::Paused);
}

#[test]
fn skipped_zone_is_listed_and_does_not_hold_up_stage() {
    let rollout = &mut started(json!({"stages": [{}]}));
    assert_eq!(
        step(rollout, [State::Passed, State::Skipped]).0,
        Phase::Completed
    );
    assert_eq!(rollout.status.unverified, ["zone west: cause"]);
}

#[test]
fn proceed_covers_lack_of_traffic_but_not_lost_zone() {
    let rollout = &mut started(json!({"stages": [{}], "onInsufficientTraffic": "Proceed"}));
    assert_eq!(
        step(rollout, [State::Passed, State::Unknown]).0,
        Phase::Paused
    );
    let states = [State::Passed, State::InsufficientTraffic];
    assert_eq!(step(rollout, states).0, Phase::Completed);
    assert_eq!(rollout.status.unverified, ["zone west: cause"]);
}

#[test]
fn failure_wins_over_promote_and_pause() {
    for first in [Promote, Pause] {
        let rollout = &mut started(json!({"stages": [{}]}));
        command(rollout, first);
        assert_eq!(
            step(rollout, [State::Passed, State::Failed]).0,
            Phase::Failed
        );
        let results = [Promote, Pause, Abort, Retry].map(|action| command(rollout, action));
        assert_eq!(results, [false, true, true, true]);
        assert_eq!(rollout.status.phase, Phase::Failed);
    }
}

#[test]
fn promote_after_pause_resumes_same_stage() {
    let rollout = &mut started(json!({"stages": [{}]}));
    command(rollout, Pause);
    assert_eq!(step(rollout, [State::Passed; 2]), (Phase::Paused, 0));
    command(rollout, Promote);
    assert_eq!(step(rollout, [State::Baking; 2]), (Phase::Progressing, 0));
}

#[test]
fn only_running_stage_awaits_verdict() {
    assert!(!queued(json!({"stages": [{}]}), 0).is_awaiting_verdict());
    assert!(!started(json!({"stages": [{"pause": true}]})).is_awaiting_verdict());
    let rollout = &mut started(json!({"stages": [{}]}));
    for (next, expected) in [(Pause, false), (Promote, true)] {
        command(rollout, next);
        assert_eq!(rollout.is_awaiting_verdict(), expected, "{next}");
    }
    step(rollout, [State::InsufficientTraffic; 2]);
    assert!(!rollout.is_awaiting_verdict());
}

#[test]
fn queue_runs_one_rollout_and_follows_commands() {
    let mut all = [0, 1, 2].map(|second| queued(json!({"stages": [{}]}), second));
    let next = |all: &mut [Rollout]| Some(Rollout::start_next(all, [], at(3))?.status.name.clone());
    command(&mut all[0], Pause);
    command(&mut all[2], Promote);
    assert_eq!(next(&mut all).unwrap(), "r-2");
    command(&mut all[1], Promote);
    assert_eq!(next(&mut all).unwrap(), "r-2");
    command(&mut all[2], Abort);
    assert_eq!(next(&mut all).unwrap(), "r-1");
    assert_eq!(
        step(&mut all[1], [State::Baking; 2]),
        (Phase::Progressing, 0)
    );
    command(&mut all[1], Abort);
    assert_eq!(next(&mut all), None);
}

#[test]
fn sources_take_turns_in_queue() {
    let mut all = [0, 1, 2, 3, 4].map(|second| queued(json!({"stages": [{}]}), second));
    for (rollout, author) in all.iter_mut().zip(["ann", "ann", "ann", "bob", "bob"]) {
        author.clone_into(&mut rollout.status.author);
    }
    let order = [10, 11, 12, 13, 14].map(|second| {
        let stored = all.clone();
        let next = Rollout::start_next(&mut all, stored, at(second)).unwrap();
        next.complete(at(second));
        next.status.name.clone()
    });
    assert_eq!(order, ["r-0", "r-3", "r-1", "r-4", "r-2"]);
}

#[test]
fn paused_rollout_blocks_queue_for_limited_time() {
    let rollout = &mut started(json!({"stages": [{"pause": true}], "maxBlockingPause": "10s"}));
    for (has_queue, second, phase) in [
        (true, 1, Phase::Paused),
        (true, 10, Phase::Paused),
        (false, 99, Phase::Paused),
        (true, 99, Phase::Aborted),
    ] {
        assert!(!rollout.advance(&[], has_queue, at(second)));
        assert_eq!(rollout.status.phase, phase, "{second}");
    }
}

#[test]
fn report_counts_only_for_its_attempt_and_stage() {
    let rollout = started(json!({"stages": [{}, {}]}));
    let state = |attempt, stage, state| {
        let report = RolloutZoneStatus {
            attempt,
            stage,
            ..RolloutZoneStatus::new("west", &rollout.status, state, "")
        };
        let zone = ReportedZone {
            name: "east".to_owned(),
            rollouts: Some(vec![report]),
            ..ReportedZone::default()
        };
        let status = rollout.zone_statuses(&[zone], at(60)).remove(0);
        assert_eq!(status.zone, "east");
        status.state
    };
    assert_eq!(state(1, 0, State::Passed), State::Passed);
    assert_eq!(state(1, 1, State::Passed), State::Unknown);
    assert_eq!(state(1, 1, State::Failed), State::Failed);
    assert_eq!(state(0, 0, State::Failed), State::Unknown);
}

#[test]
fn change_that_affects_only_zones_without_stage_pauses() {
    let rollout = &mut started(json!({"stages": [{"zones": ["east"]}]}));
    assert_eq!(
        step(rollout, [State::Unaffected, State::Waiting]).0,
        Phase::Paused
    );
    assert_eq!(step(rollout, [State::Unaffected; 2]).0, Phase::Completed);
}

#[test]
fn resuming_does_not_reset_time_for_which_pause_blocks_queue() {
    let rollout = &mut started(json!({"stages": [{}], "maxBlockingPause": "10s"}));
    for (command, second) in [(Pause, 0), (Promote, 9), (Pause, 9)] {
        rollout.command(command, "user a", at(second)).unwrap();
    }
    rollout.advance(&[], true, at(10));
    assert_eq!(rollout.status.phase, Phase::Aborted);
}

#[test]
fn zone_that_missed_rollback_is_named() {
    let rollout = &mut started(json!({"stages": [{"zones": ["east", "west"]}]}));
    command(rollout, Abort);
    let zones = [("east", 6), ("west", 7), ("north", 6)].map(|(name, revision)| ReportedZone {
        name: name.to_owned(),
        revision,
        ..ReportedZone::default()
    });
    let named = rollout.zones_without_rollback(&zones, Revision(7), at(1));
    assert_eq!(
        Vec::from_iter(named.into_iter().map(|status| status.zone)),
        ["east"]
    );
}

#[test]
fn frozen_zone_that_missed_rollback_is_named() {
    let rollout = &mut started(json!({"stages": [{}]}));
    command(rollout, Abort);
    let zones = [ReportedZone {
        connected: Some(true),
        revision: 6,
        ..ReportedZone::default()
    }];
    let named = [1, 3].map(|second| {
        rollout
            .zones_without_rollback(&zones, Revision(7), at(second))
            .len()
    });
    assert_eq!(named, [0, 1]);
}

fn queued_by(author: &str) -> Rollout {
    let mut rollout = queued(json!({"stages": [{}]}), 1);
    author.clone_into(&mut rollout.status.author);
    rollout
}

#[test]
fn long_stage_gives_turn_to_other_author_and_keeps_its_bake_time() {
    for (author, state, baked_seconds, second, expected) in [
        ("bob", State::Baking, 299, 359, (Phase::Progressing, 3_600)),
        ("bob", State::Baking, 300, 360, (Phase::Queued, 3_300)),
        ("", State::Baking, 300, 360, (Phase::Progressing, 3_600)),
        (
            "bob",
            State::RolledBack,
            300,
            360,
            (Phase::Progressing, 3_600),
        ),
        ("bob", State::Baking, 0, 1_260, (Phase::Queued, 3_600)),
        ("bob", State::Baking, 3_599, 3_659, (Phase::Queued, 300)),
    ] {
        let mut rollout = started(json!({"stages": [{"bake": "1h"}]}));
        let zone = RolloutZoneStatus {
            baked_seconds,
            ..RolloutZoneStatus::new("east", &rollout.status, state, "")
        };
        rollout.end_turn_if_due(&[zone], &[queued_by(author)], at(second));
        let bake = rollout.strategy.stages[0].bake_seconds();
        assert_eq!(
            (rollout.status.phase, bake),
            expected,
            "{state} at {second}"
        );
    }
}

#[test]
fn rollout_of_short_stages_gives_turn_and_continues_at_its_stage() {
    let mut rollout = started(json!({"stages": [{}, {}, {}]}));
    for (second, phase) in [(200, Phase::Progressing), (400, Phase::Queued)] {
        let zones = [RolloutZoneStatus::new(
            "east",
            &rollout.status,
            State::Passed,
            "",
        )];
        assert!(!rollout.advance(&zones, true, at(second)));
        rollout.end_turn_if_due(&zones, &[queued_by("bob")], at(second));
        assert_eq!(rollout.status.phase, phase);
    }
    let mut all = [rollout, queued_by("bob")];
    for (name, stage) in [("r-1", 0), ("r-0", 2)] {
        let stored = all.clone();
        let next = Rollout::start_next(&mut all, stored, at(401)).unwrap();
        assert_eq!(
            (next.status.name.as_str(), next.status.stage),
            (name, stage)
        );
        next.complete(at(401));
    }
}

#[test]
fn hidden_name_is_in_no_text_of_finished_rollout() {
    let host = |name: &str| ScopePart::Hostname(name.to_owned());
    for (state, padding) in [
        (State::Skipped, 0),
        (State::Skipped, MAX_ZONE_BYTES),
        (State::Failed, 0),
    ] {
        let mut rollout = started(json!({"stages": [{}]}));
        let mut zone = RolloutZoneStatus::new("east", &rollout.status, state, "shop.test fails");
        zone.detail = "x".repeat(padding);
        zone.mention(None, host("shop.test"));
        for (index, name) in ["blog.test", "shop.test"].into_iter().enumerate() {
            zone.unknown.push(format!("{name} is idle"));
            zone.mention(Some(index), host(name));
        }
        command(&mut rollout, Promote);
        rollout.advance(&[zone], false, at(1));
        rollout
            .status
            .hide_parts(|part, _| *part == host("blog.test"));
        let shown = serde_json::to_string(&rollout.status).unwrap();
        assert!(
            shown.contains("blog.test") && !shown.contains("shop.test"),
            "{shown}"
        );
    }
}
