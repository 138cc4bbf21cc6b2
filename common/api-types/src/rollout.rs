//! Staged rollouts: `/torii/rollouts` (decision 049).

mod failover;
mod mention;
mod signal;
mod verdict;

use std::collections::BTreeSet;
use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use torii_resource::{Outcome, ResourceKey, Revision};
use utoipa::{IntoParams, ToSchema};

use crate::batch::AppliedBatch;
use crate::known_or_default;
pub use failover::FailoverErrors;
pub use mention::PartMention;
pub use signal::{Expectation, GateScope, InvalidExpectation, ScopePart, Signal};

/// The request header with the reason why a write skips a required rollout.
pub const EMERGENCY_HEADER: &str = "torii-emergency";

/// Says how a change is rolled out.
#[derive(Clone, Debug, Default, PartialEq, Eq, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct RolloutParameters {
    /// The name of a RolloutStrategy. Defaults to the one that the resources require, or `default`.
    pub strategy: Option<String>,
    /// The signals that the change is meant to raise, separated by commas. Each can have a ceiling, as in
    /// `refused=20%`.
    pub expect: Option<String>,
}

/// Response of `POST /torii/rollouts`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StartedRollout {
    /// What completion will do to each document. Only new Secrets and ACMECertificates are stored already.
    pub resources: AppliedBatch,
    /// The rollout. It is an earlier one if that has the same change, even if it was rolled back. Absent
    /// if there is nothing to stage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutStatus>,
}

/// Response of `GET /torii/rollouts`, and each line of its watch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RolloutList {
    /// The rollouts whose resources the caller may read, the newest first.
    pub items: Vec<RolloutStatus>,
}

/// The state of a rollout.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RolloutStatus {
    /// A generated name.
    pub name: String,
    /// Whether a zone lists a rollout of the global control plane. The zone can only abort it.
    pub from_global: bool,
    /// The user with whose permissions it completes.
    pub author: String,
    /// When it was created or last retried.
    pub created_at: Timestamp,
    /// The name of its RolloutStrategy.
    pub strategy: String,
    /// A description of each stage.
    pub stages: Vec<String>,
    /// The index of the current or last stage, from 0.
    pub stage: usize,
    /// Starts at 1, and increases with each retry and each change that joins.
    pub attempt: u32,
    /// How far it is.
    #[serde(deserialize_with = "known_or_default")]
    pub phase: RolloutPhase,
    /// Why it has this phase, and what to do. It changes only with the cause.
    pub message: String,
    /// The signals that the change is meant to raise, as `SIGNAL` or `SIGNAL=CEILING%`.
    #[schema(value_type = Vec<String>)]
    pub expected: BTreeSet<Expectation>,
    /// The resources that it changes.
    pub resources: Vec<RolloutResource>,
    /// What the stages so far have not verified.
    pub unverified: Vec<String>,
    /// The rules and hostnames in `message` and `unverified`. Hidden from a user with limited access.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mentions: Vec<PartMention>,
    /// The revision that stored the change, once it is `Completed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<Revision>,
    /// The state in each zone: now, or when the rollout ended.
    pub zones: Vec<RolloutZoneStatus>,
}

impl RolloutStatus {
    /// Returns the phase of the stage with this index, or `None` if this attempt has not reached it.
    pub fn phase_of_stage(&self, index: usize) -> Option<RolloutPhase> {
        if index < self.stage || self.phase == RolloutPhase::Completed {
            Some(RolloutPhase::Completed)
        } else {
            (index == self.stage).then_some(self.phase)
        }
    }

    /// Describes the stage with this index, as in `1 of 3`.
    pub fn stage_number(&self, index: usize) -> String {
        format!("{} of {}", index + 1, self.stages.len())
    }
}

/// A resource that a rollout changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RolloutResource {
    /// Its key.
    pub resource: ResourceKey,
    /// What completion does to it.
    pub outcome: Outcome,
}

/// How far a rollout is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum RolloutPhase {
    /// It waits for another rollout.
    Queued,
    /// A stage is running.
    Progressing,
    /// It waits for an operator, for requests or for a zone. The health gate keeps running.
    Paused,
    /// The change is stored.
    Completed,
    /// It was rolled back automatically.
    Failed,
    /// It was rolled back without a verdict on the change.
    Aborted,
    /// It was rolled back because one of its resources was written again.
    Superseded,
    /// A phase of a later version.
    #[default]
    Unknown,
}

impl RolloutPhase {
    /// Returns whether the rollout stays in this phase unless it is retried.
    pub const fn is_finished(self) -> bool {
        !matches!(self, Self::Queued | Self::Progressing | Self::Paused)
    }
}

impl fmt::Display for RolloutPhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// What an operator can do to a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RolloutCommand {
    /// Ends a `pause` command. Otherwise ends the current stage without its verdict, or moves a queued
    /// rollout to the front.
    Promote,
    /// Keeps it in its stage or in the queue.
    Pause,
    /// Returns all proxies to the stable version.
    Abort,
    /// Admits the change again, and starts from the first stage.
    Retry,
}

impl fmt::Display for RolloutCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// What one zone says about a rollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RolloutZoneStatus {
    /// The name of the zone.
    pub zone: String,
    /// The name of the rollout.
    pub rollout: String,
    /// The attempt that the zone has.
    pub attempt: u32,
    /// The index of the stage that the zone has.
    pub stage: usize,
    /// The state of that stage in the zone.
    #[serde(deserialize_with = "known_or_default")]
    pub state: RolloutZoneState,
    /// The reason for the state, with its figures.
    pub message: String,
    /// An error from Envoy or about another resource. Hidden from a user with limited access.
    pub detail: String,
    /// `MESH/NAME` of the proxies that serve the candidate.
    pub canaries: Vec<String>,
    /// What the zone cannot verify, such as a proxy without counters.
    pub unknown: Vec<String>,
    /// The rules and hostnames in `message` and `unknown`. Hidden from a user with limited access.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mentions: Vec<PartMention>,
    /// The seconds of this stage that count as bake time.
    pub baked_seconds: u64,
    /// The bake time of this stage in this zone.
    pub bake_seconds: u64,
    /// The candidate's requests in this stage that count toward `minRequests`.
    pub requests: u64,
    /// The requests that this stage needs in this zone.
    pub min_requests: u64,
    /// The smallest share of failed requests that this traffic could have shown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detectable: Option<Share>,
    /// The signals in the last minute on the candidate. Of those that are 0 everywhere, only `failed`.
    pub signals: Vec<SignalEvidence>,
    /// The alarms of this stage, the oldest first.
    pub alarms: Vec<SignalEvidence>,
    /// Whether another rollout waits for this one in the zone.
    pub blocks_another: bool,
    /// The gateways of the `canaries`. Hidden from a user with limited access.
    pub canary_gateways: Vec<ResourceKey>,
    /// New errors on routes that can fail over to a zone of the rollout. Hidden from a user with limited access.
    pub failover_errors: Vec<FailoverErrors>,
}

impl RolloutZoneStatus {
    /// Returns a status without figures for the current stage of a rollout.
    pub fn new(
        zone: &str,
        rollout: &RolloutStatus,
        state: RolloutZoneState,
        message: impl Into<String>,
    ) -> Self {
        Self {
            zone: zone.to_owned(),
            rollout: rollout.name.clone(),
            attempt: rollout.attempt,
            stage: rollout.stage,
            state,
            message: message.into(),
            ..Self::default()
        }
    }

    /// Returns whether it describes the current stage of a rollout, or ends its current attempt.
    pub fn is_about(&self, rollout: &RolloutStatus) -> bool {
        (&self.rollout, self.attempt) == (&rollout.name, rollout.attempt)
            && (self.stage == rollout.stage || self.state.ends_attempt())
    }
}

/// The state of a stage in a zone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum RolloutZoneState {
    /// No stage so far includes the zone, or another rollout runs there.
    Waiting,
    /// The zone measures the stable version.
    Baseline,
    /// The canaries serve the candidate.
    Baking,
    /// After an alarm, the canaries serve the stable version to see whether the errors end.
    RolledBack,
    /// The stage has passed. The health gate keeps running.
    Passed,
    /// The change affects no gateway of the zone.
    Unaffected,
    /// The zone is drained or idle, so the stage does not wait for it. The health gate keeps running.
    Skipped,
    /// The bake time is over, but too few requests were counted.
    InsufficientTraffic,
    /// The alarms could not be attributed. The zone serves the stable version.
    Inconclusive,
    /// The change is bad. The zone serves the stable version.
    Failed,
    /// An operator has aborted the rollout in the zone.
    Aborted,
    /// The zone runs Kuma, and gets the change at completion.
    Unsupported,
    /// The zone does not report.
    #[default]
    Unknown,
}

impl RolloutZoneState {
    /// Returns whether the zone serves the stable version until the rollout is retried.
    pub const fn ends_attempt(self) -> bool {
        matches!(self, Self::Failed | Self::Aborted)
    }
}

impl fmt::Display for RolloutZoneState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A share of requests, in millionths.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
pub struct Share(pub u32);

impl From<f64> for Share {
    fn from(share: f64) -> Self {
        Self((share.clamp(0.0, 1.0) * 1e6).round() as u32)
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.2}%", f64::from(self.0) / 1e4)
    }
}

/// One signal of one scope in a window of time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SignalEvidence {
    /// The requests.
    pub scope: GateScope,
    /// The signal.
    pub signal: Signal,
    /// The length of the window.
    pub window_seconds: u64,
    /// The requests of the canaries in the window. For `silent`, the expected ones.
    pub requests: u64,
    /// The share on the canaries.
    pub candidate: Share,
    /// The share on the gateway's other replicas. Absent if they had no request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control: Option<Share>,
    /// The share before the zone served the candidate.
    pub baseline: Share,
    /// The highest share that is allowed, if the signal is expected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ceiling: Option<Share>,
}
