//! Makes a long rollout take turns with those of other authors, because a zone serves one at a time.

use jiff::Timestamp;

use torii_api_types::rollout::{RolloutPhase, RolloutZoneState, RolloutZoneStatus};

use super::seconds_since;
use crate::record::Rollout;

/// Bake time of one turn. It is the longest window of the health gate, so turns do not weaken the gate.
const TURN_SECONDS: u64 = 5 * 60;
/// Time after the baseline that ends a turn in any case, because bake time can stand still.
const MAX_TURN_SECONDS: u64 = 4 * TURN_SECONDS;

impl Rollout {
    /// Returns the rollout to the queue if its turn is over and another author waits, among the `unfinished`
    /// rollouts or in a zone. It keeps its stage and its bake time.
    ///
    /// Call it after [`Self::advance`], with the same `zones` and `now`.
    pub fn end_turn_if_due(
        &mut self,
        zones: &[RolloutZoneStatus],
        unfinished: &[Self],
        now: Timestamp,
    ) {
        // An alarm must come to its verdict, and `maxBlockingPause` limits a pause.
        if self.status.phase != RolloutPhase::Progressing
            || zones
                .iter()
                .any(|zone| zone.state == RolloutZoneState::RolledBack)
        {
            return;
        }
        let longest_wait = unfinished
            .iter()
            .filter(|other| {
                other.status.phase == RolloutPhase::Queued && !other.has_same_source(self)
            })
            .map(|other| seconds_since(other.phase_since.max(other.status.created_at), now))
            .max();
        if self.stage_since == now {
            // A stage has just ended, and `zones` describes that one.
            if longest_wait.is_some_and(|seconds| seconds >= TURN_SECONDS) {
                self.requeue(now);
            }
            return;
        }
        if longest_wait.is_none() && !zones.iter().any(|zone| zone.blocks_another) {
            return;
        }
        let baking = zones
            .iter()
            .filter(|zone| self.is_in_stage(zone) && !self.is_done(zone));
        let baked = baking.map(|zone| zone.baked_seconds).min().unwrap_or(0);
        let is_overdue = seconds_since(self.stage_since, now)
            >= self.strategy.baseline_seconds() + MAX_TURN_SECONDS;
        let is_calm = zones.iter().all(|zone| zone.alarms.is_empty());
        let Some(stage) = self.strategy.stages.get_mut(self.status.stage) else {
            return;
        };
        let remaining = stage.bake_seconds().saturating_sub(baked);
        if is_overdue || is_calm && baked >= TURN_SECONDS && remaining >= TURN_SECONDS {
            stage.shorten_bake(remaining.max(TURN_SECONDS));
            self.requeue(now);
        }
    }

    fn requeue(&mut self, now: Timestamp) {
        // Zones measure a new baseline for a new attempt.
        self.status.attempt += 1;
        self.has_started = false;
        let message = format!(
            "{}: another rollout has its turn, and this one continues afterward",
            self.position()
        );
        self.set_phase(RolloutPhase::Queued, message, now);
    }
}
