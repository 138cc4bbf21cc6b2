//! The annotations with which an object asks for a staged rollout, and the condition that reports it.
//! The [writer](crate::writer) decides what is sent.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::Value;
use torii_api_types::rollout::{RolloutParameters, RolloutStatus};
use torii_resource::kinds::rollout_strategy::DEFAULT_STRATEGY;

use crate::conditions::{ConditionStatus, StatusCondition};

/// The annotation with the name of a RolloutStrategy.
pub(crate) const STRATEGY_ANNOTATION: &str = "torii.io/rollout";
/// The annotation with the signals that the health gate ignores, separated by commas.
const EXPECT_ANNOTATION: &str = "torii.io/rollout-expect";
/// The type of the condition.
pub(crate) const ROLLED_OUT: &str = "torii.io/RolledOut";
/// The reason of `Served` until a generation's rollout has completed.
pub(crate) const NOT_ROLLED_OUT: &str = "NotRolledOut";
/// The same after a rollback or refusal, if the control plane has no earlier generation.
pub(crate) const NO_STABLE_GENERATION: &str = "NoStableGeneration";
/// The cause of [`RolloutAnnotation::Unsupported`] for most kinds.
pub(crate) const UNSUPPORTED_KIND: &str = "this kind cannot be staged";

/// What the annotations of an object ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RolloutAnnotation {
    Staged(RolloutSettings),
    /// Changes apply at once, for this cause.
    Unsupported(&'static str),
}

impl RolloutAnnotation {
    /// Returns `None` if an object has neither annotation. `obstacle` is why it cannot be staged.
    pub(crate) fn parse<'a>(
        annotation: impl Fn(&str) -> Option<&'a str>,
        namespace: &str,
        obstacle: Option<&'static str>,
    ) -> Option<Self> {
        let expect = annotation(EXPECT_ANNOTATION);
        let strategy = match annotation(STRATEGY_ANNOTATION).map(str::trim) {
            None => {
                let cause = "torii.io/rollout-expect has no effect without torii.io/rollout";
                return expect.map(|_| Self::Unsupported(cause));
            }
            Some("") => DEFAULT_STRATEGY,
            Some(name) => name,
        };
        let signals = expect.unwrap_or_default().split(',').map(str::trim);
        let signals = signals.filter(|name| !name.is_empty());
        let settings = RolloutSettings {
            namespace: namespace.to_owned(),
            strategy: strategy.to_owned(),
            expected: signals.map(str::to_owned).collect(),
        };
        Some(obstacle.map_or(Self::Staged(settings), Self::Unsupported))
    }
}

/// What the objects of one rollout have in common. The control plane validates the names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RolloutSettings {
    namespace: String,
    strategy: String,
    expected: BTreeSet<String>,
}

impl RolloutSettings {
    pub(crate) fn of(rollout: &RolloutStatus) -> Self {
        Self {
            namespace: rollout.namespace.clone(),
            strategy: rollout.strategy.clone(),
            expected: rollout.expected.iter().map(ToString::to_string).collect(),
        }
    }

    pub(crate) fn parameters(&self) -> RolloutParameters {
        let expect = Vec::from_iter(self.expected.iter().map(String::as_str)).join(",");
        RolloutParameters {
            strategy: Some(self.strategy.clone()),
            expect: (!expect.is_empty()).then_some(expect),
            namespace: Some(self.namespace.clone()),
        }
    }
}

/// A generation of an annotated object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RolloutRequest {
    pub(crate) annotation: RolloutAnnotation,
    pub(crate) uid: String,
    pub(crate) generation: i64,
    /// What the object's status says about this generation. It outlives the control plane's store.
    pub(crate) recorded: Option<RolloutCondition>,
}

/// A reason of [`ROLLED_OUT`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
pub(crate) enum RolloutReason {
    Queued,
    Progressing,
    Paused,
    RolledBack,
    Completed,
    /// The control plane did not start a rollout. The writer tries again.
    Refused,
    /// See [`RolloutAnnotation::Unsupported`].
    Unsupported,
}

impl RolloutReason {
    /// Reads a [`ROLLED_OUT`] condition in JSON. Returns `None` for other types.
    pub(crate) fn of(condition: &Value) -> Option<Self> {
        let reason = (condition["type"] == ROLLED_OUT).then(|| &condition["reason"])?;
        serde::Deserialize::deserialize(reason).ok()
    }

    /// Returns whether the generation is kept out of the control plane's store.
    pub(crate) fn is_withheld(self) -> bool {
        !matches!(self, Self::Completed | Self::Unsupported)
    }

    /// Returns whether its Event needs attention.
    pub(crate) fn is_warning(self) -> bool {
        !matches!(self, Self::Queued | Self::Progressing | Self::Completed)
    }
}

/// The content of a [`ROLLED_OUT`] condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RolloutCondition {
    pub(crate) reason: RolloutReason,
    pub(crate) message: String,
    /// Whether the control plane has no generation of the object at all.
    pub(crate) lacks_stable: bool,
    /// An attempt that began up to this time is no retry of the one that this is about.
    pub(crate) known_at: Option<Timestamp>,
}

impl RolloutCondition {
    pub(crate) fn new(reason: RolloutReason, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
            lacks_stable: false,
            known_at: None,
        }
    }

    pub(crate) fn unsupported(cause: &str) -> Self {
        let message = format!("Changes apply at once, because {cause}. Remove the annotation");
        Self::new(RolloutReason::Unsupported, message)
    }

    /// Returns the condition of a generation that is stored, but not by a known rollout.
    pub(crate) fn stored() -> Self {
        let message = "This generation is stored. The next one will be rolled out in stages";
        Self::new(RolloutReason::Completed, message)
    }

    /// Reads what the conditions that Torii has written say about a generation.
    pub(crate) fn recorded<'a>(
        conditions: impl IntoIterator<Item = &'a Value>,
        generation: i64,
    ) -> Option<Self> {
        let mut is_accepted = false;
        for condition in conditions {
            if condition["observedGeneration"] != generation {
                continue;
            }
            is_accepted |= condition["type"] == "Accepted" && condition["status"] == "True";
            if let Some(reason) = RolloutReason::of(condition)
                && reason != RolloutReason::Unsupported
            {
                let message = condition["message"].as_str().unwrap_or_default();
                let time = condition["lastTransitionTime"].as_str();
                return Some(Self {
                    known_at: time.and_then(|time| time.parse().ok()),
                    ..Self::new(reason, message)
                });
            }
        }
        // It was written before the object had the annotation.
        is_accepted.then(Self::stored)
    }

    /// Returns [`ROLLED_OUT`] and, for a withheld generation, a condition of each type in `served`.
    pub(crate) fn conditions(&self, served: &[&'static str]) -> Vec<StatusCondition> {
        use ConditionStatus::{False, True, Unknown};
        let (status, reason) = match self.reason {
            RolloutReason::Queued => (Unknown, "Queued"),
            RolloutReason::Progressing => (Unknown, "Progressing"),
            RolloutReason::Paused => (Unknown, "Paused"),
            RolloutReason::RolledBack => (False, "RolledBack"),
            RolloutReason::Completed => (True, "Completed"),
            RolloutReason::Refused => (False, "Refused"),
            RolloutReason::Unsupported => (False, "Unsupported"),
        };
        let mut all = vec![StatusCondition::new(
            ROLLED_OUT,
            status,
            reason,
            &*self.message,
        )];
        let (reason, message) = match (status, self.lacks_stable) {
            _ if !self.reason.is_withheld() => return all,
            (False, true) => (
                NO_STABLE_GENERATION,
                "No proxy serves this object: this generation is not rolled out, and the control plane has no earlier one. Correct the object, or remove torii.io/rollout to apply it at once",
            ),
            (False, false) => (
                NOT_ROLLED_OUT,
                "Proxies serve an earlier generation. See torii.io/RolledOut",
            ),
            (_, true) => (
                NOT_ROLLED_OUT,
                "At most the canaries serve this object until its rollout completes, because the control plane has no earlier generation",
            ),
            (_, false) => (
                NOT_ROLLED_OUT,
                "At most the canaries serve this generation until its rollout completes. Other proxies serve an earlier one",
            ),
        };
        all.extend(
            served
                .iter()
                .map(|own| StatusCondition::new(own, status, reason, message)),
        );
        all
    }
}
