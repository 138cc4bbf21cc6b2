//! One attempt of a rollout in this zone: its canaries, the input of its health gate, and its status. Pure:
//! no I/O, clock or randomness.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::rollout::{GateScope, RolloutZoneState as State, RolloutZoneStatus};
use torii_api_types::status::original_key;
use torii_api_types::traffic::add_counts;
use torii_index::ProxyId;
use torii_resource::ResourceKey;
use torii_rollout::RunningRollout;
use torii_rollout::gate::{GateInput, HealthGate, ProxyCounts, StageGoal};
use torii_status_proto::traffic::v1::Counts;

use crate::api::plan::{AffectedGateway, CandidateEffect};
use crate::traffic::CountsByProxy;

/// Time after which a proxy's reports have stopped. An agent sends one at least every three seconds, from
/// its first request on.
const MAX_SILENCE_SECONDS: u64 = 5;
/// How many more canaries than it has a stage may lose. A candidate that stops its proxies must not move on
/// from one replica to the next forever.
const MAX_EXTRA_LOSSES: usize = 3;
/// Maximum number of entries in `unknown`, and the size of `detail` in bytes.
const MAX_UNKNOWN: usize = 20;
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
    /// `None` until it is first computed.
    pub(super) effect: Option<CandidateEffect>,
    gate: HealthGate,
    /// The last stage that the gate has started.
    started_stage: Option<usize>,
    /// A failure that is not in the counts.
    failure: Option<RolloutZoneStatus>,
    /// Whether it waits for another rollout.
    pub(super) is_blocked: bool,
    /// Whether it has ever waited.
    has_waited: bool,
    replicas: BTreeMap<ProxyId, Replica>,
    /// The proxies that serve the candidate while the gate allows that.
    chosen: BTreeSet<ProxyId>,
    /// The canaries that have disconnected in this stage.
    losses: usize,
    /// The canaries that have disconnected, until they have acknowledged their configuration again.
    lost: BTreeSet<ProxyId>,
    /// The new routes that have had a request.
    used_routes: BTreeSet<ResourceKey>,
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
    let is_next =
        |own: &Attempt| own.has_waited && own.result().is_none() && own.gateways().next().is_some();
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
            effect: None,
            started_stage: None,
            failure: None,
            is_blocked: false,
            has_waited: false,
            replicas: BTreeMap::new(),
            chosen: BTreeSet::new(),
            losses: 0,
            lost: BTreeSet::new(),
            used_routes: BTreeSet::new(),
            silence: BTreeMap::new(),
        }
    }

    pub(super) fn has_baseline(&self) -> bool {
        self.gate.has_baseline()
    }

    fn gateways(&self) -> impl Iterator<Item = &AffectedGateway> {
        self.effect.iter().flat_map(|own| own.gateways.values())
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
        let stored = self.verdict.as_ref();
        let stored =
            stored.filter(|own| own.state.ends_attempt() || own.state == State::Inconclusive);
        stored.or(self.failure.as_ref())
    }

    /// Returns whether other rollouts must wait for this one.
    pub(super) fn holds_zone(&self) -> bool {
        self.started_stage.is_some() && !self.result().is_some_and(|own| own.state.ends_attempt())
    }

    /// Returns the proxies that should serve the candidate now.
    pub(super) fn canaries(&self) -> BTreeSet<ProxyId> {
        let is_served = self.gate.serves_candidate() && self.result().is_none();
        self.chosen.iter().filter(|_| is_served).cloned().collect()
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
                .any(|own| subject == Some(original_key(&own.key)))
            {
                self.fail(format!("the candidate has an error: {error}"), "");
            } else {
                let message = "the candidate causes an error in another resource";
                self.fail(message.to_owned(), &error.to_string());
            }
        } else if !is_started && !effect.gateways.is_empty() {
            let has_passed = self
                .verdict
                .as_ref()
                .is_some_and(|own| own.state == State::Passed);
            let stage = strategy.stages.get(status.stage);
            let stage = stage.filter(|own| own.includes(&self.zone) && !has_passed);
            self.gate
                .start_stage(stage.map_or_else(StageGoal::default, |stage| StageGoal {
                    bake_seconds: stage.bake_seconds(),
                    min_requests: strategy.required_requests(),
                }));
            (self.started_stage, self.losses) = (Some(status.stage), 0);
        }
    }

    fn fail(&mut self, message: String, detail: &str) {
        self.failure = Some(RolloutZoneStatus {
            detail: detail[..detail.floor_char_boundary(MAX_DETAIL_BYTES)].to_owned(),
            ..RolloutZoneStatus::new(&self.zone, &self.rollout.status, State::Failed, message)
        });
    }

    /// Reads the connected replicas, fails on a NACK, and chooses the canaries.
    pub(super) fn update_replicas(&mut self, read: impl Fn(&ProxyId) -> Option<Replica>) {
        let proxies = self.gateways().flat_map(|own| &own.proxies);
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
        let lost = canaries.iter().filter(|id| !self.replicas.contains_key(id));
        self.losses += lost.clone().count();
        self.lost.extend(lost.cloned());
        self.lost
            .retain(|id| self.replicas.get(id).is_none_or(|own| own.is_pending));
        if !canaries.is_empty() && self.losses > canaries.len() + MAX_EXTRA_LOSSES {
            let losses = self.losses;
            let cause =
                format!("{losses} canaries have disconnected; check the logs of the proxies");
            self.gate.give_up(cause);
        }
        self.chosen = self.gateways().flat_map(|own| self.choose(own)).collect();
    }

    /// Returns a NACK of a canary that no stable replica has too.
    fn rejection(&self, canaries: &BTreeSet<ProxyId>) -> Option<(ProxyId, String)> {
        let all = self
            .replicas
            .iter()
            .filter(|(_, own)| !own.rejections.is_empty());
        let (own, stable): (Vec<_>, Vec<_>) = all.partition(|(id, _)| canaries.contains(id));
        own.into_iter().find_map(|(id, replica)| {
            // A stable replica may be about to reject the same write.
            let gateway = self.gateways().find(|own| own.proxies.contains(id))?;
            let mut control = gateway
                .proxies
                .difference(canaries)
                .filter_map(|id| self.replicas.get(id));
            if control.any(|own| own.is_pending && own.rejections.is_empty()) {
                return None;
            }
            let is_shared = |name| {
                stable
                    .iter()
                    .any(|(_, own)| own.rejections.contains_key(name))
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
        let usable = gateway
            .proxies
            .iter()
            .filter(|id| self.why_unusable(id).is_none());
        let mut usable = Vec::from_iter(usable.cloned());
        usable.sort_by_cached_key(|id| {
            let hash = blake3::hash(format!("{} {id}", self.rollout.status.name).as_bytes());
            (!self.chosen.contains(id), *hash.as_bytes())
        });
        let stages = self.rollout.strategy.stages_in(&self.zone, stage);
        usable.truncate(
            stages
                .map(|own| own.canaries(usable.len()))
                .max()
                .unwrap_or(0),
        );
        usable
    }

    fn why_unusable(&self, id: &ProxyId) -> Option<&'static str> {
        match self.replicas.get(id) {
            None => Some("is not connected"),
            Some(own) if !own.has_counters => Some("has no traffic counters"),
            Some(own) if !own.rejections.is_empty() && !self.chosen.contains(id) => {
                Some("rejects the stable version")
            }
            Some(_) => None,
        }
    }

    /// Returns why the counts of a canary may not be those of the candidate.
    fn why_incomplete(&self, id: &ProxyId) -> Option<&'static str> {
        let replica = self.replicas.get(id).filter(|_| self.chosen.contains(id))?;
        if self
            .silence
            .get(id)
            .is_some_and(|own| *own > MAX_SILENCE_SECONDS)
        {
            return Some("has stopped reporting its traffic");
        }
        (replica.is_pending || !replica.rejections.is_empty())
            .then_some("has not acknowledged its configuration")
    }

    /// Passes the reports of one second to the gate.
    pub(super) fn record_second(&mut self, reports: &CountsByProxy) {
        let Some(effect) = &self.effect else { return };
        self.silence.values_mut().for_each(|own| *own += 1);
        self.silence
            .extend(reports.keys().map(|id| (id.clone(), 0)));
        let mut input = GateInput {
            is_complete: !self.chosen.is_empty()
                && self
                    .chosen
                    .iter()
                    .all(|id| self.why_incomplete(id).is_none()),
            ..GateInput::default()
        };
        for (key, gateway) in &effect.gateways {
            let series = gateway
                .proxies
                .iter()
                .filter_map(|id| reports.get(id))
                .flatten();
            let used = series.filter_map(|((_, route), _)| gateway.new_routes.get(route));
            self.used_routes.extend(used.cloned());
            let of_routes = (!gateway.routes.is_empty()).then_some(None);
            for port in gateway.ports.iter().copied().map(Some).chain(of_routes) {
                let counted = gateway.proxies.iter();
                let counted = counted
                    .filter(|id| self.why_unusable(id).is_none())
                    .map(|id| {
                        let mut counts = Counts::default();
                        for ((own_port, route), own) in reports.get(id).into_iter().flatten() {
                            if port.map_or_else(
                                || gateway.routes.contains(route),
                                |port| port == *own_port,
                            ) {
                                add_counts(&mut counts, own);
                            }
                        }
                        ProxyCounts {
                            proxy: id.to_string(),
                            is_canary: self.chosen.contains(id),
                            counts,
                        }
                    });
                let scope = GateScope {
                    gateway: key.clone(),
                    port,
                };
                if port.is_none() == gateway.keeps_route {
                    input.required.insert(scope.clone());
                }
                input.scopes.insert(scope, counted.collect());
            }
        }
        self.gate.record(input);
    }

    /// Returns the status. `has_current_effect` is the condition of [`Self::start_stage`].
    pub(super) fn status(&self, has_current_effect: bool) -> RolloutZoneStatus {
        let lost = self.lost.iter().take(MAX_UNKNOWN).map(|id| {
            format!("proxy {id} left as a canary, and may serve the candidate until it reconnects")
        });
        if let Some(result) = self.result() {
            let mut status = result.clone();
            let new = Vec::from_iter(lost.filter(|own| !result.unknown.contains(own)));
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
        let unverified = self.effect.iter().flat_map(|own| &own.unverified);
        status.unknown.extend(unverified.map(ToString::to_string));
        let lacks_data = status.state == State::InsufficientTraffic;
        let gaps = self
            .gateways()
            .flat_map(|own| own.proxies.difference(&self.lost))
            .filter_map(|id| {
                let incomplete = || self.why_incomplete(id).filter(|_| lacks_data);
                Some(format!(
                    "proxy {id} {}",
                    self.why_unusable(id).or_else(incomplete)?
                ))
            });
        status.unknown.extend(gaps);
        if let Some(omitted @ 1..) = status.unknown.len().checked_sub(MAX_UNKNOWN) {
            status.unknown.truncate(MAX_UNKNOWN);
            status.unknown.push(format!("and {omitted} more"));
        }
        status
    }

    /// Keeps the requests of one gateway, route or canary from vouching for another.
    fn check_coverage(&self, status: &mut RolloutZoneStatus) {
        for (key, gateway) in self.effect.iter().flat_map(|own| &own.gateways) {
            if gateway.proxies.is_disjoint(&self.chosen) && status.bake_seconds > 0 {
                status.state = State::InsufficientTraffic;
                status.message = format!("no replica of {key} can be a canary");
            } else if !gateway.new_routes.is_subset(&self.used_routes) {
                status
                    .unknown
                    .push(format!("a new route of {key} has had no request"));
            }
        }
        let silent = self
            .chosen
            .iter()
            .filter(|id| !self.silence.contains_key(id));
        status
            .unknown
            .extend(silent.map(|id| format!("proxy {id} has reported no request")));
    }

    /// Returns whether a restarted zone would decide otherwise without this status.
    pub(super) fn must_store(&self, status: &RolloutZoneStatus) -> bool {
        let stored = self.verdict.as_ref().map(|own| own.state);
        match status.state {
            State::Failed | State::Inconclusive | State::Passed => stored != Some(status.state),
            State::RolledBack => stored == Some(State::Passed),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests;
