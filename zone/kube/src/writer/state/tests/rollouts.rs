use serde_json::json;
use torii_api_types::rollout::{RolloutPhase as Phase, RolloutResource, RolloutStatus};
use torii_resource::Outcome::{self, Unchanged, Updated};

use super::*;
use crate::rollout::RolloutReason::{
    self, Completed, Paused, Progressing, Queued, Refused, RolledBack,
};
use crate::rollout::{RolloutAnnotation, RolloutCondition, RolloutRequest, STRATEGY_ANNOTATION};

const NOTHING: [&str; 0] = [];

fn annotation(strategy: &str) -> RolloutAnnotation {
    RolloutAnnotation::parse(
        |key| (key == STRATEGY_ANNOTATION).then_some(strategy),
        "shop",
        None,
    )
    .unwrap()
}

fn rollout(phase: Phase, generation: i64) -> RolloutStatus {
    let resource = RolloutResource {
        resource: gateway("a"),
        outcome: Updated,
        generation: Some(generation),
    };
    RolloutStatus {
        name: "r".to_owned(),
        namespace: "shop".to_owned(),
        strategy: "default".to_owned(),
        phase,
        resources: vec![resource],
        ..RolloutStatus::default()
    }
}

/// A new process whose cluster has generation 2 of the annotated object `a`.
struct Process {
    writer: ControlPlaneWriter,
    now: Instant,
    requests: BTreeMap<ResourceKey, RolloutRequest>,
}

impl Process {
    fn new(recorded: Option<RolloutReason>, has_stable: bool) -> Self {
        let (mut writer, now) = new_writer();
        writer.observe(list([(gateway("a"), has_stable)]), now);
        writer.enqueue(gateway("a"));
        let request = RolloutRequest {
            annotation: annotation("default"),
            uid: "u".to_owned(),
            generation: 2,
            recorded: recorded.map(|reason| RolloutCondition::new(reason, "earlier")),
        };
        Self {
            writer,
            now,
            requests: [(gateway("a"), request)].into(),
        }
    }

    fn edit(&mut self, change: impl FnOnce(&mut RolloutRequest)) {
        change(self.requests.get_mut(&gateway("a")).unwrap());
        self.writer.enqueue(gateway("a"));
    }

    /// Runs until nothing is due, and returns the requests. Staged documents get `outcome`.
    fn run(&mut self, outcome: Outcome, rollouts: &[RolloutStatus]) -> Vec<String> {
        let (writer, now, mut sent) = (&mut self.writer, self.now, Vec::new());
        writer.observe_candidates(BTreeSet::new(), now);
        while writer.deadline(now) == Some(now) {
            writer.plan(now, |_| Present);
            while let Some(keys) = writer.next_writes(now) {
                let (keys, settings) =
                    writer.select_request(keys, |key| self.requests.get(key).cloned(), now);
                let names: String = keys.iter().map(|key| &*key.name).collect();
                if settings.is_some() {
                    writer.on_accepted(&keys);
                    for key in &keys {
                        writer.on_staged(key, outcome, 1, now);
                    }
                    sent.push(format!("stage {names}"));
                } else if !keys.is_empty() {
                    writer.on_written(&keys, 1);
                    sent.push(format!("write {names}"));
                }
            }
            if writer.needs_rollouts(now) {
                writer.on_rollouts(rollouts, now);
            }
        }
        sent
    }

    fn condition(&self) -> Option<RolloutCondition> {
        self.writer
            .rollout_condition(&gateway("a"), &self.requests[&gateway("a")])
    }

    fn reason(&self) -> Option<RolloutReason> {
        self.condition().map(|condition| condition.reason)
    }
}

#[test]
fn generation_is_staged_once_and_written_plainly_after_completion() {
    let mut process = Process::new(None, true);
    assert_eq!(process.reason(), None);
    assert_eq!(
        process.run(Updated, &[rollout(Phase::Queued, 2)]),
        ["stage a"]
    );
    assert_eq!(process.reason(), Some(Queued));
    for (phase, reason) in [(Phase::Progressing, Progressing), (Phase::Paused, Paused)] {
        process.writer.take_rollout_changes();
        assert_eq!(process.run(Updated, &[rollout(phase, 2)]), NOTHING);
        assert_eq!(process.reason(), Some(reason));
        assert_eq!(process.writer.take_rollout_changes().len(), 1);
    }
    assert_eq!(
        process.run(Unchanged, &[rollout(Phase::Completed, 2)]),
        ["stage a"]
    );
    assert_eq!(process.reason(), Some(Completed));
    // The store is lost, with and without a restart.
    process.writer.observe(list([]), process.now);
    assert_eq!(process.run(Updated, &[]), ["write a"]);
    assert_eq!(
        Process::new(Some(Completed), false).run(Updated, &[]),
        ["write a"]
    );
}

#[test]
fn rolled_back_generation_is_held_without_its_record_or_its_stable_version() {
    for phase in [Phase::Failed, Phase::Aborted] {
        // It was rolled back while no controller ran.
        let mut process = Process::new(Some(Progressing), true);
        assert_eq!(process.run(Updated, &[rollout(phase, 2)]), NOTHING);
        let served =
            |process: &Process| process.condition().unwrap().conditions(&["Served"])[1].reason;
        assert_eq!(served(&process), "NotRolledOut");
        process.writer.observe(list([]), process.now);
        assert_eq!(process.run(Updated, &[]), NOTHING);
        assert_eq!(
            (process.reason(), served(&process)),
            (Some(RolledBack), "NoStableGeneration")
        );
    }
    let mut restarted = Process::new(Some(RolledBack), true);
    assert_eq!(
        restarted.run(Updated, &[rollout(Phase::Completed, 1)]),
        NOTHING
    );
    assert_eq!(
        restarted.condition(),
        Some(RolloutCondition::new(RolledBack, "earlier"))
    );
}

#[test]
fn retry_or_change_ends_the_hold() {
    let held = || {
        let mut process = Process::new(Some(RolledBack), true);
        assert_eq!(process.run(Updated, &[rollout(Phase::Failed, 2)]), NOTHING);
        process
    };
    let running = [
        rollout(Phase::Superseded, 2),
        rollout(Phase::Progressing, 3),
        rollout(Phase::Progressing, 2),
    ];
    let running = running.map(|own| RolloutStatus {
        created_at: jiff::Timestamp::MAX,
        ..own
    });
    let mut retried = held();
    assert_eq!(retried.run(Updated, &running), NOTHING);
    assert_eq!(retried.reason(), Some(Progressing));

    let changes: [fn(&mut RolloutRequest); 3] = [
        |own| (own.generation, own.recorded) = (3, None),
        |own| (own.uid, own.recorded) = ("recreated".to_owned(), None),
        |own| own.annotation = annotation("other"),
    ];
    for change in changes {
        for mut process in [held(), Process::new(Some(RolledBack), true)] {
            process.edit(change);
            assert_eq!(process.run(Updated, &running), ["stage a"]);
        }
    }
}

#[test]
fn removed_annotation_is_a_plain_write_even_if_it_returns_at_once() {
    let mut process = Process::new(Some(RolledBack), true);
    process.run(Updated, &[]);
    let requests = std::mem::take(&mut process.requests);
    process.writer.enqueue(gateway("a"));
    assert_eq!(process.run(Updated, &[]), ["write a"]);
    process.requests = requests;
    process.edit(|_| {});
    process.run(Unchanged, &[]);
    assert_eq!(process.reason(), Some(Completed));
}

#[test]
fn superseded_lost_or_unconfirmed_rollout_is_started_again_with_backoff() {
    for phase in [Some(Phase::Superseded), None, Some(Phase::Completed)] {
        let mut process = Process::new(Some(Progressing), true);
        let rollouts = phase.map(|phase| rollout(phase, 2));
        assert_eq!(
            process.run(Updated, rollouts.as_slice()),
            ["stage a", "stage a"]
        );
        assert_eq!(
            (process.reason(), delay(&process.writer, process.now)),
            (None, Some(1))
        );
    }
}

#[test]
fn plain_writes_precede_one_request_for_each_setting() {
    let mut process = Process::new(None, true);
    for (name, annotation) in [
        ("b", annotation("other")),
        ("c", annotation("")),
        ("d", RolloutAnnotation::Unsupported("")),
    ] {
        let request = RolloutRequest {
            annotation,
            ..process.requests[&gateway("a")].clone()
        };
        process.requests.insert(gateway(name), request);
    }
    enqueue(&mut process.writer, &["b", "c", "d", "e"].map(gateway));
    assert_eq!(
        process.run(Unchanged, &[]),
        ["write de", "stage ac", "stage b"]
    );
}

#[test]
fn plain_writes_and_deletions_do_not_wait_for_staging() {
    let Process {
        mut writer,
        now,
        requests,
    } = Process::new(None, true);
    let (plain, deleted) = (gateway("plain"), gateway("deleted"));
    writer.observe(list([(gateway("a"), true), (deleted.clone(), true)]), now);
    enqueue(&mut writer, &[plain.clone(), deleted.clone()]);
    writer.plan(now, |key| if *key == deleted { Absent } else { Present });
    writer.batch_size = 1;
    let select = |writer: &mut ControlPlaneWriter| {
        let keys = writer.next_writes(now).unwrap();
        writer
            .select_request(keys, |key| requests.get(key).cloned(), now)
            .0
    };
    assert_eq!(select(&mut writer), []);
    assert_eq!(select(&mut writer), std::slice::from_ref(&plain));
    assert!(writer.next_deletions(now).is_none());
    writer.on_written(&[plain], 1);
    assert_eq!(writer.next_deletions(now).unwrap().1, [deleted]);
    assert_eq!(select(&mut writer), [gateway("a")]);
}

#[test]
fn refused_generation_is_staged_again_and_never_written() {
    let mut process = Process::new(Some(Refused), false);
    assert_eq!(
        process.run(Updated, &[rollout(Phase::Queued, 2)]),
        ["stage a"]
    );
}

#[test]
fn rollout_is_ended_once_its_unstored_object_is_known_to_be_deleted() {
    let running = [rollout(Phase::Progressing, 2), rollout(Phase::Failed, 1)];
    for is_stored in [false, true] {
        let (mut writer, now) = new_writer();
        writer.observe(list([(gateway("a"), is_stored)]), now);
        writer.observe_candidates([gateway("a")].into(), now);
        writer.accept_all(now, 1, |_| Unknown);
        assert_eq!(writer.orphaned_rollouts(&running), NOTHING);
        writer.recheck();
        let (_, deleted) = writer.accept_all(now, 1, |_| Absent);
        assert_eq!(writer.needs_rollouts(now), !is_stored);
        let counts = (deleted.len(), writer.orphaned_rollouts(&running).len());
        assert_eq!(counts, if is_stored { (1, 0) } else { (0, 1) });
    }
}

#[test]
fn accepted_generation_counts_as_stored_unless_it_has_a_rollout() {
    let accepted = json!({ "type": "Accepted", "status": "True", "observedGeneration": 2 });
    let paused =
        json!({ "type": "torii.io/RolledOut", "reason": "Paused", "observedGeneration": 2 });
    let reason = |found: Option<RolloutCondition>| found.map(|own| own.reason);
    assert_eq!(
        reason(RolloutCondition::recorded([&accepted], 2)),
        Some(Completed)
    );
    assert_eq!(
        reason(RolloutCondition::recorded([&accepted, &paused], 2)),
        Some(Paused)
    );
    assert_eq!(RolloutCondition::recorded([&accepted, &paused], 3), None);
}

#[test]
fn record_from_before_the_rollback_is_no_retry() {
    for phase in [Phase::Superseded, Phase::Completed, Phase::Progressing] {
        let mut process = Process::new(Some(Progressing), true);
        process.run(Updated, &[rollout(Phase::Failed, 2)]);
        let old = [rollout(phase, 2)];
        assert_eq!(
            process.writer.outdated_rollouts(&old).is_empty(),
            phase.is_finished()
        );
        assert_eq!(process.run(Updated, &old), NOTHING);
        assert_eq!(process.reason(), Some(RolledBack));
    }
}

#[test]
fn generation_is_remembered_while_its_gateway_is_replaced() {
    for (reason, sent) in [(Completed, "write a"), (RolledBack, "")] {
        let mut process = Process::new(Some(reason), true);
        process.run(Updated, &[]);
        process.edit(|own| own.recorded = None);
        process.writer.accept_all(process.now, 2, |_| Absent);
        process.edit(|_| {});
        assert_eq!(process.run(Updated, &[]).concat(), sent);
    }
}

#[test]
fn refused_generation_ends_the_rollout_of_the_previous_one() {
    let (mut process, running) = (Process::new(None, true), [rollout(Phase::Progressing, 2)]);
    process.run(Updated, &running);
    process
        .writer
        .on_staging_refused(&gateway("a"), "invalid", process.now);
    assert_eq!(process.writer.orphaned_rollouts(&running), ["r"]);
}
