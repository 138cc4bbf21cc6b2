//! One attempt of a rollout in this zone: its canaries, the input of its health gate, and its status. Pure:
//! no I/O, clock or randomness.

mod choice;
mod counts;

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::rollout::{
    GateScope, RolloutZoneState as State, RolloutZoneStatus, ScopePart, Signal,
};
use torii_api_types::status::original_key;
use torii_index::ProxyId;
use torii_resource::ResourceKey;
use torii_rollout::gate::{HealthGate, StageGoal};
use torii_rollout::{RunningRollout, ZoneCanaries};

use crate::api::plan::{AffectedGateway, CandidateEffect};

/// Time after which a proxy's reports have stopped. An agent sends one at least every three seconds, from
/// its first request on.
const MAX_SILENCE_SECONDS: u64 = 5;
/// Maximum number of entries in `unknown`, and the size of `detail` in bytes.
const MAX_UNKNOWN: usize = 60;
const MAX_DETAIL_BYTES: usize = 2 << 10;

/// What the zone knows about a connected proxy.
#[derive(Clone, Debug, Default)]
pub(super) struct Replica {
    pub(super) has_counters: bool,
    /// Whether Envoy has yet to answer an update.
    pub(super) is_pending: bool,
    /// The error details of Envoy's NACKs, by the name of the resource.
    pub(super) rejections: BTreeMap<String, String>,
}

/// The state of one attempt.
#[derive(Debug)]
pub(super) struct Attempt {
    zone: String,
    pub(super) rollout: RunningRollout,
    /// The stored verdict on the current stage.
    pub(super) verdict: Option<RolloutZoneStatus>,
    pub(super) stored_choice: Option<ZoneCanaries>,
    /// `None` until it is first computed.
    pub(super) effect: Option<CandidateEffect>,
    pub(super) gate: HealthGate,
    /// The last stage that the gate has started.
    started_stage: Option<usize>,
    /// A failure that is not in the counts.
    failure: Option<RolloutZoneStatus>,
    /// Whether it waits for another rollout.
    pub(super) is_blocked: bool,
    /// Whether it has ever waited.
    has_waited: bool,
    replicas: BTreeMap<ProxyId, Replica>,
    /// The proxies that serve the candidate while the gate allows that, with their gateways.
    chosen: BTreeMap<ProxyId, ResourceKey>,
    /// The canaries of the last few seconds, the newest first.
    recent_canaries: Vec<BTreeSet<ProxyId>>,
    /// The canaries that have disconnected, until they have acknowledged their configuration again.
    lost: BTreeSet<ProxyId>,
    /// The rules that have had a request on a match that the candidate removes.
    removed_in_use: BTreeSet<ScopePart>,
    /// Seconds since the last report, for the proxies that have sent one.
    silence: BTreeMap<ProxyId, u64>,
}

fn new_gate(rollout: &RunningRollout) -> HealthGate {
    HealthGate::new(
        rollout.strategy.baseline_seconds(),
        &rollout.status.expected,
    )
}

/// Returns the position of the attempt for which the others must wait. One that has waited keeps its turn
/// while it measures its baseline, or rollouts with a shorter baseline could overtake it forever.
pub(super) fn zone_holder<'a>(
    mut attempts: impl Iterator<Item = &'a Attempt> + Clone,
) -> Option<usize> {
    let is_next = |attempt: &Attempt| {
        attempt.has_waited && attempt.result().is_none() && attempt.gateways().next().is_some()
    };
    let running = attempts.clone().position(Attempt::holds_zone);
    running.or_else(|| attempts.position(is_next))
}

impl Attempt {
    pub(super) fn new(zone: &str, rollout: RunningRollout) -> Self {
        Self {
            zone: zone.to_owned(),
            gate: new_gate(&rollout),
            rollout,
            verdict: None,
            stored_choice: None,
            effect: None,
            started_stage: None,
            failure: None,
            is_blocked: false,
            has_waited: false,
            replicas: BTreeMap::new(),
            chosen: BTreeMap::new(),
            recent_canaries: Vec::new(),
            lost: BTreeSet::new(),
            removed_in_use: BTreeSet::new(),
            silence: BTreeMap::new(),
        }
    }

    pub(super) fn has_baseline(&self) -> bool {
        self.gate.has_baseline()
    }

    fn gateways(&self) -> impl Iterator<Item = &AffectedGateway> {
        self.effect
            .iter()
            .flat_map(|effect| effect.gateways.values())
    }

    /// Returns whether a stage so far includes this zone.
    fn is_due(&self) -> bool {
        let stage = self.rollout.status.stage;
        self.rollout
            .strategy
            .stages_in(&self.zone, stage)
            .next()
            .is_some()
    }

    /// Returns the result that keeps the zone on the stable version, whatever the gate says.
    fn result(&self) -> Option<&RolloutZoneStatus> {
        let stored = self
            .verdict
            .as_ref()
            .filter(|verdict| verdict.state.ends_attempt() || verdict.state == State::Inconclusive);
        stored.or(self.failure.as_ref())
    }

    /// Returns whether other rollouts must wait for this one.
    pub(super) fn holds_zone(&self) -> bool {
        self.started_stage.is_some()
            && !self
                .result()
                .is_some_and(|verdict| verdict.state.ends_attempt())
    }

    /// Returns the proxies that should serve the candidate now.
    pub(super) fn canaries(&self) -> BTreeSet<ProxyId> {
        let is_served = self.gate.serves_candidate() && self.result().is_none();
        if is_served {
            self.chosen.keys().cloned().collect()
        } else {
            BTreeSet::new()
        }
    }

    /// Starts the current stage if it is due, or fails if the candidate has an error. Both wait for the
    /// baseline, because the keys and endpoints that only the candidate uses need time to arrive. Call it only
    /// with an `effect` that was computed in this stage.
    pub(super) fn start_stage(&mut self, is_zone_free: bool) {
        let RunningRollout {
            status,
            strategy,
            documents,
            ..
        } = &self.rollout;
        let Some(effect) = &self.effect else { return };
        self.is_blocked = false;
        if !self.is_due() || self.result().is_some() {
            return;
        }
        let is_started = self.started_stage == Some(status.stage);
        if !is_started && !is_zone_free && !effect.gateways.is_empty() {
            // The other rollout changes what is normal.
            (self.is_blocked, self.has_waited) = (true, true);
            self.gate = new_gate(&self.rollout);
        }
        if !self.has_baseline() {
            return;
        }
        if let Some(error) = &effect.error {
            let subject = error.resource.as_ref().map(original_key);
            if documents
                .iter()
                .any(|change| subject == Some(original_key(&change.key)))
            {
                self.fail(format!("the candidate has an error: {error}"), "");
            } else {
                let message = "the candidate causes an error in another resource";
                self.fail(message.to_owned(), &error.to_string());
            }
        } else if let Some((message, detail)) = self.broken_health() {
            self.fail(message, &detail);
        } else if !is_started && !effect.gateways.is_empty() {
            let has_passed = self
                .verdict
                .as_ref()
                .is_some_and(|verdict| verdict.state == State::Passed);
            let stage = strategy
                .stages
                .get(status.stage)
                .filter(|stage| stage.includes(&self.zone) && !has_passed);
            self.gate
                .start_stage(stage.map_or_else(StageGoal::default, |stage| StageGoal {
                    bake_seconds: stage.bake_seconds(),
                    min_requests: strategy.required_requests(),
                }));
            self.carry_choice_over();
            self.started_stage = Some(self.rollout.status.stage);
        }
    }

    /// Returns the message and the detail for a health endpoint that the candidate is known to break.
    fn broken_health(&self) -> Option<(String, String)> {
        if self.gate.ceiling(Signal::Unhealthy) == Some(1.0) {
            return None;
        }
        let broken = self
            .gateways()
            .find_map(|gateway| gateway.broken_health.first())?;
        let advice = "If that is intended, pass `--expect unhealthy=100%`";
        let is_staged = |key: &ResourceKey| {
            let mut documents = self.rollout.documents.iter();
            documents.any(|document| original_key(&document.key) == original_key(key))
        };
        // The author may not be allowed to read other resources.
        Some(if broken.resources.iter().all(is_staged) {
            (format!("{}. {advice}", broken.message), String::new())
        } else {
            (
                format!("the candidate makes a health endpoint fail. {advice}"),
                broken.message.clone(),
            )
        })
    }

    fn fail(&mut self, message: String, detail: &str) {
        self.failure = Some(RolloutZoneStatus {
            detail: detail[..detail.floor_char_boundary(MAX_DETAIL_BYTES)].to_owned(),
            ..RolloutZoneStatus::new(&self.zone, &self.rollout.status, State::Failed, message)
        });
    }

    /// Reads the connected replicas, fails on a NACK, and chooses the canaries.
    pub(super) fn update_replicas(&mut self, read: impl Fn(&ProxyId) -> Option<Replica>) {
        let proxies = self.gateways().flat_map(|gateway| &gateway.proxies);
        self.replicas = proxies
            .filter_map(|id| Some((id.clone(), read(id)?)))
            .collect();
        self.silence.retain(|id, _| self.replicas.contains_key(id));
        let canaries = self.canaries();
        if let Some((id, detail)) = self.rejection(&canaries) {
            self.fail(
                format!("Envoy rejected the candidate on proxy {id}"),
                &detail,
            );
        }
        self.lost.retain(|id| {
            self.replicas
                .get(id)
                .is_none_or(|replica| replica.is_pending)
        });
        for (id, gateway) in &self.chosen {
            // A connected canary also leaves when the change no longer affects its gateway.
            let is_affected = self
                .effect
                .iter()
                .any(|effect| effect.gateways.contains_key(gateway));
            let has_left = !self.replicas.contains_key(id) && (is_affected || read(id).is_none());
            if has_left && canaries.contains(id) {
                self.lost.insert(id.clone());
                self.gate.record_loss(&GateScope {
                    gateway: gateway.clone(),
                    port: None,
                    part: Some(ScopePart::Replica(id.to_string())),
                });
            }
        }
        // The candidate may be what stops a canary, so no other replica takes its place.
        if self.gate.serves_candidate() || self.chosen.is_empty() {
            let mut chosen = BTreeMap::new();
            for (key, gateway) in self.effect.iter().flat_map(|effect| &effect.gateways) {
                chosen.extend(self.choose(gateway).into_iter().map(|id| (id, key.clone())));
            }
            self.chosen = chosen;
        }
    }

    /// Returns a NACK of a canary that no stable replica has too.
    fn rejection(&self, canaries: &BTreeSet<ProxyId>) -> Option<(ProxyId, String)> {
        let all = self
            .replicas
            .iter()
            .filter(|(_, replica)| !replica.rejections.is_empty());
        let (on_candidate, stable): (Vec<_>, Vec<_>) =
            all.partition(|(id, _)| canaries.contains(id));
        on_candidate.into_iter().find_map(|(id, replica)| {
            // A stable replica may be about to reject the same write.
            let gateway = self
                .gateways()
                .find(|gateway| gateway.proxies.contains(id))?;
            let mut control = gateway
                .proxies
                .difference(canaries)
                .filter_map(|id| self.replicas.get(id));
            if control.any(|replica| replica.is_pending && replica.rejections.is_empty()) {
                return None;
            }
            let is_shared = |name| {
                stable
                    .iter()
                    .any(|(_, replica)| replica.rejections.contains_key(name))
            };
            let (_, detail) = replica
                .rejections
                .iter()
                .find(|(name, _)| !is_shared(*name))?;
            Some((id.clone(), detail.clone()))
        })
    }

    /// Chooses a gateway's canaries. A canary stays one, and each rollout prefers other replicas.
    fn choose(&self, gateway: &AffectedGateway) -> Vec<ProxyId> {
        let Some(stage) = self.started_stage else {
            return Vec::new();
        };
        let mut usable: Vec<_> = gateway
            .proxies
            .iter()
            .filter(|id| self.why_unusable(id).is_none())
            .cloned()
            .collect();
        usable.sort_by_cached_key(|id| {
            let hash = blake3::hash(format!("{} {id}", self.rollout.status.name).as_bytes());
            (!self.chosen.contains_key(id), *hash.as_bytes())
        });
        let stages = self.rollout.strategy.stages_in(&self.zone, stage);
        usable.truncate(
            stages
                .map(|stage| stage.canaries(usable.len()))
                .max()
                .unwrap_or(0),
        );
        usable
    }

    fn why_unusable(&self, id: &ProxyId) -> Option<&'static str> {
        match self.replicas.get(id) {
            None => Some("is not connected"),
            Some(replica) if !replica.has_counters => Some("has no traffic counters"),
            Some(replica) if !replica.rejections.is_empty() && !self.chosen.contains_key(id) => {
                Some("rejects the stable version")
            }
            Some(_) => None,
        }
    }

    /// Returns why the counts of a canary may not be those of the candidate.
    fn why_incomplete(&self, id: &ProxyId) -> Option<&'static str> {
        if !self.chosen.contains_key(id) {
            return None;
        }
        let replica = self.replicas.get(id)?;
        if self
            .silence
            .get(id)
            .is_some_and(|seconds| *seconds > MAX_SILENCE_SECONDS)
        {
            return Some("has stopped reporting its traffic");
        }
        (replica.is_pending || !replica.rejections.is_empty())
            .then_some("has not acknowledged its configuration")
    }

    /// Returns the status. `has_current_effect` is the condition of [`Self::start_stage`].
    pub(super) fn status(&self, has_current_effect: bool) -> RolloutZoneStatus {
        let lost = self.lost.iter().take(MAX_UNKNOWN).map(|id| {
            format!("proxy {id} left as a canary, and may serve the candidate until it reconnects")
        });
        if let Some(result) = self.result() {
            let mut status = result.clone();
            let new: Vec<_> = lost
                .filter(|reason| !result.unknown.contains(reason))
                .collect();
            status.unknown.extend(new);
            return status;
        }
        let rollout = &self.rollout.status;
        let new = |state, message| RolloutZoneStatus::new(&self.zone, rollout, state, message);
        let is_unaffected = self.gateways().next().is_none() && self.has_baseline();
        let is_started = self.started_stage == Some(rollout.stage);
        let mut status = match self.gate.state() {
            State::Failed => new(State::Failed, ""),
            _ if let Some(error) = &self.rollout.error => return new(State::Unknown, error),
            _ if is_unaffected && has_current_effect && self.started_stage.is_none() => {
                new(State::Unaffected, "the change affects none of its gateways")
            }
            _ if !self.is_due() => return new(State::Waiting, "no stage so far includes it"),
            _ if self.is_blocked => return new(State::Waiting, "another rollout is running there"),
            state if is_started || state == State::Baseline => new(state, ""),
            // All its gateways have left since an earlier stage.
            _ if is_unaffected && has_current_effect => new(
                State::Unaffected,
                "the change no longer affects any of its gateways",
            ),
            _ => new(State::Waiting, "it is starting the stage"),
        };
        if status.message.is_empty() {
            self.gate.describe(&mut status);
        }
        if status.state == State::Passed {
            self.check_coverage(&mut status);
        }
        status.canaries = self.canaries().iter().map(ToString::to_string).collect();
        status.unknown.extend(lost);
        let unverified = self.effect.iter().flat_map(|effect| &effect.unverified);
        status.unknown.extend(unverified.map(ToString::to_string));
        let lacks_data = status.state == State::InsufficientTraffic;
        let gaps = self
            .gateways()
            .flat_map(|gateway| gateway.proxies.difference(&self.lost))
            .filter_map(|id| {
                let incomplete = || {
                    if lacks_data {
                        self.why_incomplete(id)
                    } else {
                        None
                    }
                };
                Some(format!(
                    "proxy {id} {}",
                    self.why_unusable(id).or_else(incomplete)?
                ))
            });
        status.unknown.extend(gaps);
        if status.bake_seconds > 0 && (lacks_data || status.state == State::Passed) {
            for (part, text) in self.unverified_parts() {
                let index = status.unknown.len();
                if index < MAX_UNKNOWN {
                    status.mention(Some(index), part);
                }
                status.unknown.push(text);
            }
        }
        if let Some(omitted @ 1..) = status.unknown.len().checked_sub(MAX_UNKNOWN) {
            status.unknown.truncate(MAX_UNKNOWN);
            status.unknown.push(format!("and {omitted} more"));
        }
        status
    }

    /// Keeps the requests of one gateway, route or canary from vouching for another.
    fn check_coverage(&self, status: &mut RolloutZoneStatus) {
        for key in self.effect.iter().flat_map(|effect| effect.gateways.keys()) {
            if !self.chosen.values().any(|served| served == key) && status.bake_seconds > 0 {
                status.state = State::InsufficientTraffic;
                status.message = format!("no replica of {key} can be a canary");
            }
        }
        let silent = self
            .chosen
            .keys()
            .filter(|id| !self.silence.contains_key(id));
        status
            .unknown
            .extend(silent.map(|id| format!("proxy {id} has reported no request")));
    }

    /// Returns whether a restarted zone would decide otherwise without this status.
    pub(super) fn must_store(&self, status: &RolloutZoneStatus) -> bool {
        let stored = self.verdict.as_ref().map(|verdict| verdict.state);
        match status.state {
            State::Failed | State::Inconclusive | State::Passed => stored != Some(status.state),
            State::RolledBack => stored == Some(State::Passed),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests;
