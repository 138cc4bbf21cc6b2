//! Decides whether a generation is written, staged or held, and follows its rollout.
//!
//! The watch of rollouts only says that something has changed. The writer lists them between its own
//! requests, so a list is never older than a request that it has sent.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;
use torii_api_types::rollout::{RolloutPhase, RolloutStatus};
use torii_resource::{Outcome, ResourceKey};

use super::{ControlPlaneWriter, DesiredState, UNAVAILABLE_DELAY};
use crate::rollout::{
    RolloutAnnotation, RolloutCondition, RolloutReason, RolloutRequest, RolloutSettings,
};

/// What the writer does when a generation is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// It has been stored before. Staging it in a store that lost it would be an outage.
    Write,
    /// It is forwarded as a candidate.
    Stage,
    /// It is in a rollout, or was rolled back. Nothing is sent.
    Hold,
}

/// The current generation of an annotated object.
#[derive(Debug)]
struct Generation {
    uid: String,
    number: i64,
    /// `None` after the annotation has been removed.
    settings: Option<RolloutSettings>,
    step: Step,
    /// Whether this process has staged it.
    was_staged: bool,
    /// `None` until the control plane has answered.
    condition: Option<RolloutCondition>,
}

impl Generation {
    fn new(request: RolloutRequest, settings: RolloutSettings) -> Self {
        Self {
            uid: request.uid,
            number: request.generation,
            settings: Some(settings),
            step: match request.recorded.as_ref().map(|recorded| recorded.reason) {
                Some(RolloutReason::Completed) => Step::Write,
                None | Some(RolloutReason::Refused) => Step::Stage,
                Some(_) => Step::Hold,
            },
            was_staged: false,
            condition: request.recorded,
        }
    }

    fn is_of(&self, request: &RolloutRequest) -> bool {
        self.uid == request.uid && self.number == request.generation
    }

    fn reason(&self) -> Option<RolloutReason> {
        self.condition.as_ref().map(|condition| condition.reason)
    }

    /// Returns whether a record is from before the rollback and does not show it, as in an old snapshot.
    fn was_rolled_back_after(&self, rollout: &RolloutStatus) -> bool {
        let known_at = self.condition.as_ref().and_then(|own| own.known_at);
        self.reason() == Some(RolloutReason::RolledBack)
            && known_at >= Some(rollout.created_at)
            && !matches!(rollout.phase, RolloutPhase::Failed | RolloutPhase::Aborted)
    }

    /// Updates a held generation from its rollouts, the newest first.
    fn follow(&mut self, rollouts: &[&RolloutStatus]) {
        let differs = |rollout| self.settings != Some(RolloutSettings::of(rollout));
        // With new annotations, it can join a rollout that is older than its previous one.
        let current = rollouts
            .iter()
            .copied()
            .filter(|own| !self.was_rolled_back_after(own))
            .min_by_key(|own| (own.phase.is_finished(), differs(own)));
        let Some(rollout) = current else {
            // The record has expired, or was lost with the store.
            if self.reason() != Some(RolloutReason::RolledBack) {
                self.step = Step::Stage;
            }
            return;
        };
        let (step, reason) = match rollout.phase {
            RolloutPhase::Queued => (Step::Hold, RolloutReason::Queued),
            RolloutPhase::Progressing => (Step::Hold, RolloutReason::Progressing),
            RolloutPhase::Paused | RolloutPhase::Unknown => (Step::Hold, RolloutReason::Paused),
            RolloutPhase::Failed | RolloutPhase::Aborted => (Step::Hold, RolloutReason::RolledBack),
            // The record may be that of an earlier object with this name. Only the answer
            // `Unchanged` proves that this document is stored.
            RolloutPhase::Completed => (Step::Stage, RolloutReason::Completed),
            RolloutPhase::Superseded => (Step::Stage, RolloutReason::Queued),
        };
        // The annotations may have changed while no controller ran.
        let is_outdated = !self.was_staged && differs(rollout);
        self.step = if is_outdated { Step::Stage } else { step };
        // The details of a zone are left out, because they can quote another namespace.
        let message = format!("Rollout {}: {}", rollout.name, rollout.message);
        self.condition = Some(RolloutCondition {
            known_at: Some(rollout.created_at),
            ..RolloutCondition::new(reason, message)
        });
    }
}

/// The part of a writer's state that concerns rollouts.
#[derive(Debug, Default)]
pub(super) struct Rollouts {
    generations: BTreeMap<ResourceKey, Generation>,
    /// This cluster's resources that are in an unfinished rollout.
    candidates: BTreeSet<ResourceKey>,
    /// Candidates that their object no longer has, and whose rollout no other request ends.
    orphans: BTreeSet<ResourceKey>,
    /// The queued writes that are known to be staged. Other writes and deletions do not wait for them.
    pub(super) staging: BTreeSet<ResourceKey>,
    /// Resources whose condition may have changed.
    changed: BTreeSet<ResourceKey>,
    /// When to list the rollouts.
    pub(super) list_at: Option<Instant>,
}

impl Rollouts {
    pub(super) fn is_candidate(&self, key: &ResourceKey) -> bool {
        self.candidates.contains(key)
    }

    pub(super) fn on_planned(
        &mut self,
        key: &ResourceKey,
        state: DesiredState,
        is_stored: bool,
        now: Instant,
    ) {
        self.orphans.remove(key);
        self.staging.remove(key);
        // The deletion of a stored resource ends its rollout.
        if state == DesiredState::Absent && !is_stored {
            self.withdraw(key, now);
        }
    }

    fn withdraw(&mut self, key: &ResourceKey, now: Instant) {
        if self.is_candidate(key) {
            self.orphans.insert(key.clone());
            self.list_at.get_or_insert(now);
        }
    }

    /// Returns the step for a resource that is due, and the settings if that is to stage it.
    fn decide(
        &mut self,
        key: &ResourceKey,
        request: Option<RolloutRequest>,
        now: Instant,
    ) -> (Step, Option<RolloutSettings>) {
        let settings = request
            .as_ref()
            .and_then(|request| match &request.annotation {
                RolloutAnnotation::Staged(settings) => Some(settings.clone()),
                RolloutAnnotation::Unsupported(_) => None,
            });
        let (Some(request), Some(settings)) = (request, settings) else {
            // The annotation may return before the object's status shows this write.
            if let Some(known) = self.generations.get_mut(key) {
                known.settings = None;
            }
            return (Step::Write, None);
        };
        let mut generation = match self.generations.remove(key) {
            Some(known) if known.is_of(&request) => known,
            _ => Generation::new(request, settings.clone()),
        };
        let has_new_settings = generation.settings.replace(settings.clone()) != generation.settings;
        if generation.step == Step::Hold && has_new_settings {
            generation.step = Step::Stage;
        }
        let step = generation.step;
        if step == Step::Hold {
            self.list_at.get_or_insert(now);
        }
        self.generations.insert(key.clone(), generation);
        self.changed.insert(key.clone());
        (step, (step == Step::Stage).then_some(settings))
    }
}

impl ControlPlaneWriter {
    /// Handles a change to any rollout. `candidates` are those that have this cluster's label.
    pub(crate) fn observe_candidates(&mut self, candidates: BTreeSet<ResourceKey>, now: Instant) {
        let new = candidates.difference(&self.rollouts.candidates);
        self.unplanned.extend(new.cloned());
        self.rollouts.candidates = candidates;
        let mut generations = self.rollouts.generations.values();
        if generations.any(|generation| generation.step == Step::Hold) {
            self.rollouts.list_at.get_or_insert(now);
        }
    }

    /// Returns the condition of an annotated object. While it is `None`, leave the status as it is.
    pub(crate) fn rollout_condition(
        &self,
        key: &ResourceKey,
        request: &RolloutRequest,
    ) -> Option<RolloutCondition> {
        if let RolloutAnnotation::Unsupported(cause) = request.annotation {
            return Some(RolloutCondition::unsupported(cause));
        }
        let known = self.rollouts.generations.get(key)?;
        let is_answered =
            known.step != Step::Stage || known.reason() == Some(RolloutReason::Refused);
        let is_current = known.is_of(request) && is_answered && self.has_listed;
        Some(RolloutCondition {
            lacks_stable: !self.owns(key),
            ..known.condition.clone().filter(|_| is_current)?
        })
    }

    /// Handles the deletion of an object. A route whose Gateway is being replaced loses its resource and
    /// its status too, but must not be staged again.
    pub(crate) fn forget_generation(&mut self, key: &ResourceKey) {
        self.rollouts.generations.remove(key);
    }

    /// Returns the resources whose [condition](Self::rollout_condition) may have changed.
    pub(crate) fn take_rollout_changes(&mut self) -> BTreeSet<ResourceKey> {
        std::mem::take(&mut self.rollouts.changed)
    }

    /// Returns those of `keys` that share the next request, and its settings if it stages them. Plain
    /// writes come first, because a candidate may use them. Held generations leave the queue.
    pub(in crate::writer) fn select_request(
        &mut self,
        keys: Vec<ResourceKey>,
        request: impl Fn(&ResourceKey) -> Option<RolloutRequest>,
        now: Instant,
    ) -> (Vec<ResourceKey>, Option<RolloutSettings>) {
        let (mut plain, mut staged, mut first) = (Vec::new(), Vec::new(), None);
        let mut may_have_plain = false;
        for key in keys {
            let decision = self.rollouts.decide(&key, request(&key), now);
            // A plain write may follow it in the queue.
            may_have_plain |=
                decision.0 == Step::Stage && self.rollouts.staging.insert(key.clone());
            match decision {
                (Step::Hold, _) => self.dequeue(&key),
                (Step::Write, _) => plain.push(key),
                (Step::Stage, settings) if first.is_none() || first == settings => {
                    first = settings;
                    staged.push(key);
                }
                (Step::Stage, _) => {}
            }
        }
        if plain.is_empty() && !may_have_plain {
            (staged, first)
        } else {
            (plain, None)
        }
    }

    /// Handles the answer for a staged document. Returns whether it is stored at `revision`.
    pub(in crate::writer) fn on_staged(
        &mut self,
        key: &ResourceKey,
        outcome: Outcome,
        revision: u64,
        now: Instant,
    ) -> bool {
        let Some(generation) = self.rollouts.generations.get_mut(key) else {
            return false;
        };
        if outcome == Outcome::Unchanged {
            generation.step = Step::Write;
            if generation.reason() != Some(RolloutReason::Completed) {
                generation.condition = Some(RolloutCondition::stored());
            }
            self.on_written(std::slice::from_ref(key), revision);
            return true;
        }
        (generation.step, generation.was_staged, generation.condition) = (Step::Hold, true, None);
        self.rollouts.candidates.insert(key.clone());
        self.rollouts.list_at = Some(now);
        false
    }

    /// Records why the control plane did not stage a document, and ends the rollout of the one it replaces.
    pub(in crate::writer) fn on_staging_refused(
        &mut self,
        key: &ResourceKey,
        cause: &str,
        now: Instant,
    ) {
        self.rollouts.withdraw(key, now);
        if let Some(generation) = self.rollouts.generations.get_mut(key) {
            let message = format!("The control plane did not start a rollout: {cause}");
            generation.condition = Some(RolloutCondition::new(RolloutReason::Refused, message));
        }
    }

    pub(in crate::writer) fn needs_rollouts(&self, now: Instant) -> bool {
        self.rollouts.list_at.is_some_and(|at| at <= now)
    }

    /// Returns the rollouts to end, because one of their objects was deleted or replaced.
    pub(in crate::writer) fn orphaned_rollouts<'a>(
        &self,
        list: &'a [RolloutStatus],
    ) -> Vec<&'a str> {
        let orphaned = forwarded(list).filter(|rollout| {
            let mut resources = rollout.resources.iter();
            !rollout.phase.is_finished()
                && resources.any(|own| self.rollouts.orphans.contains(&own.resource))
        });
        orphaned.map(|rollout| &*rollout.name).collect()
    }

    /// Returns the rollouts to abort, because the control plane has lost their rollback.
    pub(in crate::writer) fn outdated_rollouts<'a>(
        &self,
        list: &'a [RolloutStatus],
    ) -> Vec<&'a str> {
        let running = forwarded(list).filter(|rollout| !rollout.phase.is_finished());
        let outdated = running.filter(|rollout| {
            rollout.resources.iter().any(|own| {
                let known = self.rollouts.generations.get(&own.resource);
                known.is_some_and(|known| {
                    own.generation == Some(known.number) && known.was_rolled_back_after(rollout)
                })
            })
        });
        outdated.map(|rollout| &*rollout.name).collect()
    }

    /// Handles a list of the rollouts, after the [orphaned](Self::orphaned_rollouts) ones have ended.
    pub(in crate::writer) fn on_rollouts(&mut self, list: &[RolloutStatus], now: Instant) {
        self.rollouts.list_at = None;
        self.rollouts.orphans.clear();
        let mut by_generation = BTreeMap::<_, Vec<_>>::new();
        for rollout in forwarded(list) {
            for own in &rollout.resources {
                by_generation
                    .entry((&own.resource, own.generation))
                    .or_default()
                    .push(rollout);
            }
        }
        let mut repeated = Vec::new();
        for (key, generation) in &mut self.rollouts.generations {
            if generation.step != Step::Hold {
                continue;
            }
            let before = generation.condition.clone();
            let rollouts = by_generation.get(&(key, Some(generation.number)));
            generation.follow(rollouts.map_or(&[], Vec::as_slice));
            if generation.condition != before {
                self.rollouts.changed.insert(key.clone());
            }
            match (generation.step, before) {
                // Its rollout ended at once, which could go on forever.
                (Step::Stage, None) => repeated.push(key.clone()),
                (Step::Stage, Some(_)) => drop(self.unplanned.insert(key.clone())),
                _ => {}
            }
        }
        for key in repeated {
            self.on_foreign_change(key, now);
        }
    }

    /// Handles a failure to list the rollouts or to end one.
    pub(in crate::writer) fn on_rollouts_failed(&mut self, now: Instant) {
        self.rollouts.list_at = Some(now + UNAVAILABLE_DELAY);
        // A canary must not serve a deleted route without its deleted policy.
        if !self.rollouts.orphans.is_empty() && !self.deletions.keys.is_empty() {
            self.deletions.pause(now);
        }
    }
}

/// Returns the rollouts that `torii-kube` has started in this control plane.
fn forwarded(list: &[RolloutStatus]) -> impl Iterator<Item = &RolloutStatus> {
    list.iter()
        .filter(|rollout| !rollout.from_global && !rollout.namespace.is_empty())
}
