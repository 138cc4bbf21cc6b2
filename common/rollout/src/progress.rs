//! The state machine of a rollout: the queue, the stages and the commands of operators.

mod turns;

use std::cell::LazyCell;

use jiff::Timestamp;

use torii_api_types::rollout::{
    RolloutCommand, RolloutPhase as Phase, RolloutZoneState as State, RolloutZoneStatus,
};
use torii_api_types::status::{ReportedZone, ZoneKind};
use torii_resource::kinds::RolloutStrategy;
use torii_resource::kinds::rollout_strategy::InsufficientTraffic;
use torii_resource::{ResourceKey, Revision};

use crate::gate::failover::FailoverVerdict;
use crate::record::Rollout;

/// Time that a zone has to reconnect and report before its stage pauses.
const REPORT_GRACE_MS: u64 = 15_000;
/// Time that a connected zone has to confirm a rollback.
const ROLLBACK_GRACE_SECONDS: u64 = 2;
/// Maximum number of entries in `unverified`, and of zones that a finished rollout keeps.
const MAX_LISTED: usize = 100;
/// Maximum size of the status of one zone that a finished rollout keeps, and of a text in it.
const MAX_ZONE_BYTES: usize = 16 << 10;
const MAX_TEXT_BYTES: usize = 1 << 10;

/// A command has no meaning in the rollout's phase. The text says what to do instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandRefused(pub String);

impl Rollout {
    /// Begins the next attempt at the end of the queue.
    pub fn enqueue(&mut self, strategy: RolloutStrategy, now: Timestamp) {
        let status = &mut self.status;
        status.stages = strategy.stages.iter().map(ToString::to_string).collect();
        (status.attempt, status.stage) = (status.attempt + 1, 0);
        (status.unverified, status.zones) = (Vec::new(), Vec::new());
        status.mentions.clear();
        status.created_at = now;
        self.strategy = strategy;
        (self.has_started, self.is_held, self.is_promoted) = (false, false, false);
        self.skipped_zones.clear();
        self.paused_seconds = 0;
        self.set_unblocked(now);
    }

    /// Returns the one of the unfinished `rollouts` that runs now, and starts it if it is queued.
    ///
    /// Sources take turns: the one that ran least recently is next, according to all `stored` rollouts. Those
    /// are read only if one must be chosen from the queue.
    pub fn start_next(
        rollouts: &mut [Self],
        stored: impl IntoIterator<Item = Self>,
        now: Timestamp,
    ) -> Option<&mut Self> {
        let is_ready = |rollout: &Self| {
            !rollout.status.phase.is_finished() && (rollout.has_started || !rollout.is_held)
        };
        let is_idle = !rollouts
            .iter()
            .any(|rollout| is_ready(rollout) && rollout.has_started);
        let stored = LazyCell::new(|| stored.into_iter().collect::<Vec<_>>());
        let last_run = |rollout: &Self| {
            let of_source = stored.iter().filter(|other| other.has_same_source(rollout));
            of_source
                .map(|other| other.stage_since)
                .max()
                .unwrap_or_default()
        };
        let order = |rollout: &&mut Self| {
            let turn = is_idle.then(|| last_run(rollout));
            (
                !rollout.has_started,
                !rollout.is_promoted,
                turn,
                rollout.status.created_at,
            )
        };
        let ready = rollouts.iter_mut().filter(|rollout| is_ready(rollout));
        let next = ready.min_by_key(order)?;
        if !next.has_started {
            (next.has_started, next.is_promoted, next.stage_since) = (true, false, now);
            next.set_unblocked(now);
        }
        Some(next)
    }

    /// Returns the state of the current stage in each zone.
    pub fn zone_statuses(&self, zones: &[ReportedZone], now: Timestamp) -> Vec<RolloutZoneStatus> {
        let unix_ms = |time: Timestamp| u64::try_from(time.as_millisecond()).unwrap_or_default();
        let statuses = zones.iter().map(|zone| {
            let mut reports = zone.rollouts.iter().flatten();
            if let Some(report) = reports.find(|report| report.is_about(&self.status)) {
                // A zone cannot speak for another.
                return RolloutZoneStatus {
                    zone: zone.name.clone(),
                    ..report.clone()
                };
            }
            let reconnected = zone.connected_at_unix_ms.max(zone.disconnected_at_unix_ms);
            let deadline = unix_ms(self.stage_since).max(reconnected) + REPORT_GRACE_MS;
            let is_connected = zone.connected == Some(true);
            let (state, message) = if zone.kind == ZoneKind::Kuma {
                let message = "it runs Kuma, and gets the change at completion";
                (State::Unsupported, message)
            } else if unix_ms(now) < deadline {
                (State::Waiting, "it has yet to report")
            } else if is_connected {
                (State::Unknown, "it does not report; see `torii status`")
            } else {
                (State::Unknown, "it is not connected")
            };
            RolloutZoneStatus::new(&zone.name, &self.status, state, message)
        });
        statuses.collect()
    }

    /// Returns the zones that may still serve a candidate that was rolled back in `revision`.
    pub fn zones_without_rollback(
        &self,
        zones: &[ReportedZone],
        revision: Revision,
        now: Timestamp,
    ) -> Vec<RolloutZoneStatus> {
        let is_overdue = seconds_since(self.phase_since, now) >= ROLLBACK_GRACE_SECONDS;
        let name = &self.status.name;
        let behind = zones.iter().filter(|zone| {
            zone.kind != ZoneKind::Kuma
                && zone.revision < revision.0
                && (is_overdue || zone.connected != Some(true) || !zone.fence_reason.is_empty())
        });
        let statuses = behind.map(|zone| {
            let message = format!(
                "it has not confirmed the rollback, and may still serve the candidate. Run `torii rollout abort {name} --context {}`",
                zone.name
            );
            RolloutZoneStatus::new(&zone.name, &self.status, State::Unknown, message)
        });
        let has_ended = |zone: &RolloutZoneStatus| {
            self.status
                .zones
                .iter()
                .any(|recorded| recorded.zone == zone.zone && recorded.state.ends_attempt())
        };
        statuses
            .filter(|zone| self.has_reached(zone) && !has_ended(zone))
            .collect()
    }

    /// Takes at most one step, from the result of [`Self::zone_statuses`]. Returns whether the last stage
    /// is over, so that the change must be stored. `has_queue` says that another rollout waits.
    pub fn advance(
        &mut self,
        zones: &[RolloutZoneStatus],
        has_queue: bool,
        now: Timestamp,
    ) -> bool {
        // Not even `promote` overrides this.
        if let Some(zone) = zones.iter().find(|zone| zone.state.ends_attempt()) {
            let phase = match zone.state {
                State::Aborted => Phase::Aborted,
                _ => Phase::Failed,
            };
            let cause = format!("in zone {}, {}", zone.zone, shorten(&zone.message));
            self.roll_back(phase, &cause, now);
            self.status.mentions.extend(zone.quote(None, None));
            self.keep_zones(zones);
            return false;
        }
        let failover = FailoverVerdict::of(zones);
        if let FailoverVerdict::Failed(cause) = &failover {
            self.roll_back(Phase::Failed, shorten(cause), now);
            self.keep_zones(zones);
            return false;
        }
        let pause = self.pause_cause(zones);
        let is_over = self.is_promoted
            || !self.is_held
                && pause.is_none()
                && failover == FailoverVerdict::Healthy
                && self.awaited(zones).all(|zone| self.is_done(zone));
        if is_over {
            return self.end_stage(zones, now);
        }
        match pause {
            Some(cause) if !self.is_held => {
                self.set_phase(Phase::Paused, self.pause_message(&cause), now)
            }
            _ => self.set_unblocked(now),
        }
        if self.status.phase == Phase::Paused
            && (has_queue || zones.iter().any(|zone| zone.blocks_another))
            && self.paused_seconds + seconds_since(self.phase_since, now)
                >= self.strategy.max_blocking_seconds()
        {
            let cause =
                "it was paused for longer than maxBlockingPause, and another rollout was waiting";
            self.roll_back(Phase::Aborted, cause, now);
            self.keep_zones(zones);
        }
        false
    }

    /// Returns the zones that must agree before the stage ends.
    fn awaited<'a>(
        &'a self,
        zones: &'a [RolloutZoneStatus],
    ) -> impl Iterator<Item = &'a RolloutZoneStatus> {
        zones.iter().filter(|zone| {
            let is_skipped = self.skipped_zones.contains(&zone.zone)
                && matches!(zone.state, State::Unknown | State::Waiting);
            self.is_in_stage(zone) || self.has_reached(zone) && !is_skipped
        })
    }

    fn is_in_stage(&self, zone: &RolloutZoneStatus) -> bool {
        let stage = self.strategy.stages.get(self.status.stage);
        stage.is_some_and(|stage| stage.includes(&zone.zone))
    }

    fn has_reached(&self, zone: &RolloutZoneStatus) -> bool {
        let mut stages = self.strategy.stages_in(&zone.zone, self.status.stage);
        stages.next().is_some()
    }

    fn proceeds_without_data(&self) -> bool {
        self.strategy.on_insufficient_traffic == Some(InsufficientTraffic::Proceed)
    }

    fn is_done(&self, zone: &RolloutZoneStatus) -> bool {
        match zone.state {
            State::Passed | State::Unaffected | State::Unsupported | State::Skipped => true,
            State::InsufficientTraffic => self.proceeds_without_data(),
            _ => false,
        }
    }

    /// Returns why the stage cannot end by itself for now. The text has no count, because it is stored.
    fn pause_cause(&self, zones: &[RolloutZoneStatus]) -> Option<String> {
        let stage = self.strategy.stages.get(self.status.stage)?;
        let mut unfinished = self.awaited(zones).filter(|zone| !self.is_done(zone));
        let of_zone = unfinished.find_map(|zone| {
            let cause = match zone.state {
                State::InsufficientTraffic => "has counted too few requests",
                State::Inconclusive => "cannot tell whether the change causes its alarms",
                State::Unknown => "has no verdict, because its state is unknown",
                _ => return None,
            };
            Some(format!("zone {} {cause}", zone.zone))
        });
        let mut named = stage.zones.iter().filter(|name| *name != "*");
        let missing = named.find(|name| zones.iter().all(|zone| zone.zone != **name));
        let states = || zones.iter().filter(|zone| self.is_in_stage(zone));
        let is_last = self.status.stage + 1 == self.strategy.stages.len();
        let is_idle = |zone: &RolloutZoneStatus| {
            matches!(
                zone.state,
                State::Unsupported | State::Unaffected | State::Skipped
            )
        };
        // The change may affect only zones that no stage includes.
        let has_no_evidence = states().all(is_idle)
            && states().any(|zone| zone.state == State::Unsupported)
            || is_last
                && self.awaited(zones).all(is_idle)
                && zones.iter().any(|zone| zone.state != State::Unaffected);
        if of_zone.is_some() {
            of_zone
        } else if stage.pause {
            Some("the strategy pauses here".to_owned())
        } else if let Some(name) = missing {
            Some(format!("zone {name} does not exist"))
        } else {
            (has_no_evidence && !self.proceeds_without_data())
                .then(|| "none of its zones can verify the change".to_owned())
        }
    }

    fn end_stage(&mut self, zones: &[RolloutZoneStatus], now: Timestamp) -> bool {
        let number = self.status.stage + 1;
        let is_last = number >= self.strategy.stages.len();
        for zone in zones {
            let is_verified = matches!(zone.state, State::Passed | State::Unaffected);
            let is_due = is_last || self.has_reached(zone);
            if is_due && !is_verified {
                self.list_unverified(zone, None, &zone.message);
            }
            for (index, gap) in zone.unknown.iter().enumerate().take(MAX_LISTED) {
                self.list_unverified(zone, Some(index), gap);
            }
            if is_due && matches!(zone.state, State::Unknown | State::Waiting) {
                self.skipped_zones.insert(zone.zone.clone());
            }
        }
        if is_last && zones.iter().all(|zone| zone.state == State::Unaffected) {
            let gap = "no gateway served the change, because it affects none";
            self.status.unverified.push(gap.to_owned());
        }
        self.is_promoted = false;
        if is_last {
            self.keep_zones(zones);
        } else {
            (self.status.stage, self.stage_since, self.phase_since) = (number, now, now);
            self.paused_seconds = 0;
            self.set_unblocked(now);
        }
        is_last
    }

    /// Lists `gap`, which is the zone's message or the entry `source` of its `unknown`.
    fn list_unverified(&mut self, zone: &RolloutZoneStatus, source: Option<usize>, gap: &str) {
        let text = format!("zone {}: {}", zone.zone, shorten(gap));
        let index = self.status.unverified.len();
        if index < MAX_LISTED && !self.status.unverified.contains(&text) {
            self.status.mentions.extend(zone.quote(source, Some(index)));
            self.status.unverified.push(text);
        }
    }

    /// Keeps the evidence with which the rollout ends, within limits that no zone can exceed.
    fn keep_zones(&mut self, zones: &[RolloutZoneStatus]) {
        let mut zones: Vec<_> = zones.iter().collect();
        zones.sort_by_key(|zone| (!zone.state.ends_attempt(), zone.state == State::Unaffected));
        let kept = zones.into_iter().take(MAX_LISTED).map(|zone| {
            let kept = RolloutZoneStatus {
                canaries: Vec::new(),
                canary_gateways: Vec::new(),
                ..zone.clone()
            };
            if serde_json::to_vec(&kept).is_ok_and(|json| json.len() <= MAX_ZONE_BYTES) {
                return kept;
            }
            RolloutZoneStatus {
                mentions: zone.quote(None, None).into_iter().collect(),
                ..RolloutZoneStatus::new(
                    &zone.zone,
                    &self.status,
                    zone.state,
                    shorten(&zone.message),
                )
            }
        });
        self.status.zones = kept.collect();
    }

    /// Returns whether `promote` would now end a stage that the health gate is still evaluating.
    pub fn is_awaiting_verdict(&self) -> bool {
        // A stage with `pause` is `Progressing` until the next step.
        let stage = self.strategy.stages.get(self.status.stage);
        self.status.phase == Phase::Progressing && !stage.is_some_and(|stage| stage.pause)
    }

    /// Applies a command of `user`. For `Retry` it only checks the phase: the caller admits the change again
    /// and calls [`Self::enqueue`].
    ///
    /// # Errors
    /// Fails if the user would wrongly believe that the command has taken effect.
    pub fn command(
        &mut self,
        command: RolloutCommand,
        user: &str,
        now: Timestamp,
    ) -> Result<(), CommandRefused> {
        use RolloutCommand::{Abort, Pause, Promote, Retry};
        let name = &self.status.name;
        let phase = self.status.phase;
        match command {
            Abort | Pause | Retry if phase == Phase::Completed => {
                let revision = self.status.revision.map(|revision| revision.to_string());
                let revision = revision.as_deref().unwrap_or("REVISION");
                return Err(CommandRefused(format!(
                    "rollout {name} has completed, and its change is stored. To revert it, run `torii undo {revision}`"
                )));
            }
            Promote if phase.is_finished() && phase != Phase::Completed => {
                return Err(CommandRefused(format!(
                    "rollout {name} is {phase}, and no proxy serves its change. Run `torii rollout retry {name}` to start it again"
                )));
            }
            _ if phase.is_finished() => {}
            Retry => {}
            Abort => self.roll_back(Phase::Aborted, &format!("{user} aborted it"), now),
            Promote if !self.is_held => self.is_promoted = true,
            Promote | Pause => {
                (self.is_held, self.is_promoted) = (command == Pause, false);
                self.set_unblocked(now);
            }
        }
        Ok(())
    }

    /// Records that the change is stored.
    pub fn complete(&mut self, now: Timestamp) {
        let mut message = "the change is stored, and all proxies get it".to_owned();
        if !self.status.expected.is_empty() {
            let names: Vec<_> = self
                .status
                .expected
                .iter()
                .map(ToString::to_string)
                .collect();
            message += &format!(". Expected signals: {}", names.join(", "));
        }
        if !self.status.unverified.is_empty() {
            let name = &self.status.name;
            message += &format!(". Parts are unverified: see `torii rollout status {name}`");
        }
        self.set_phase(Phase::Completed, message, now);
    }

    /// Finishes the rollout as `Failed` or `Aborted`.
    pub fn roll_back(&mut self, phase: Phase, cause: &str, now: Timestamp) {
        let name = &self.status.name;
        let message = format!(
            "{cause}. The change is not stored; `torii rollout retry {name}` starts it again"
        );
        self.set_phase(phase, message, now);
    }

    /// Finishes the rollout because one of its resources was written.
    pub fn supersede(&mut self, key: &ResourceKey, now: Timestamp) {
        let message = format!("{key} was written again, so none of this change is served");
        self.set_phase(Phase::Superseded, message, now);
    }

    /// Sets the phase of an unfinished rollout that no zone holds up.
    fn set_unblocked(&mut self, now: Timestamp) {
        let (phase, message) = if self.is_held {
            (Phase::Paused, self.pause_message("an operator paused it"))
        } else if self.has_started {
            let stage = self
                .status
                .stages
                .get(self.status.stage)
                .map_or("", String::as_str);
            (Phase::Progressing, format!("{}: {stage}", self.position()))
        } else {
            let message = "it starts as soon as no other rollout is running";
            (Phase::Queued, message.to_owned())
        };
        self.set_phase(phase, message, now);
    }

    fn position(&self) -> String {
        let number = self.status.stage + 1;
        let count = self.status.stages.len();
        format!("stage {number} of {count}")
    }

    fn pause_message(&self, cause: &str) -> String {
        let position = self.position();
        let name = &self.status.name;
        format!("{position}: {cause}. `torii rollout promote {name}` continues")
    }

    fn set_phase(&mut self, phase: Phase, message: String, now: Timestamp) {
        if self.status.phase != phase {
            if self.status.phase == Phase::Paused && self.has_started {
                self.paused_seconds += seconds_since(self.phase_since, now);
            }
            self.phase_since = now;
        }
        (self.status.phase, self.status.message) = (phase, message);
    }
}

fn seconds_since(earlier: Timestamp, now: Timestamp) -> u64 {
    u64::try_from(now.duration_since(earlier).as_secs()).unwrap_or_default()
}

fn shorten(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_TEXT_BYTES)]
}

#[cfg(test)]
mod tests;
