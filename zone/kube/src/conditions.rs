//! Conditions: our findings about an object, in the form that all of Kubernetes uses.

use jiff::Timestamp;
use serde_json::{Value, json};

/// Whether something is so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConditionStatus {
    /// Condition that is met.
    True,
    /// Condition that is not met.
    False,
    /// Condition that may be met: nobody can tell.
    Unknown,
}

impl ConditionStatus {
    fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

/// Condition of an object, without its time and generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatusCondition {
    /// Type of the condition, e.g. `Ready`.
    pub(crate) about: &'static str,
    /// Whether it is so.
    pub(crate) truth: ConditionStatus,
    /// Why, in one word.
    pub(crate) reason: &'static str,
    /// Why, and what to do.
    pub(crate) message: String,
}

impl StatusCondition {
    pub(crate) fn new(
        about: &'static str,
        truth: ConditionStatus,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Self {
        // As long as the API server takes one.
        const LONGEST: usize = 8 << 10;
        let mut message: String = message.into();
        if message.len() > LONGEST {
            message.truncate(message.floor_char_boundary(LONGEST));
            message.push('…');
        }
        Self {
            about,
            truth,
            reason,
            message,
        }
    }
}

/// The conditions of a status with these findings in it: those of others stay, and the time is that of the last turn.
pub(crate) fn settled(
    status: &Value,
    findings: &[StatusCondition],
    generation: i64,
    now: Timestamp,
) -> Value {
    let before = status["conditions"]
        .as_array()
        .map(Vec::as_slice)
        .unwrap_or_default();
    let mut conditions = before.to_vec();
    for finding in findings {
        let place = conditions
            .iter()
            .position(|known| known["type"] == finding.about);
        let known = place
            .map(|place| conditions[place].clone())
            .unwrap_or_default();
        let since = if known["status"] == finding.truth.as_str() {
            known["lastTransitionTime"].clone()
        } else {
            Value::from(now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string())
        };
        let condition = json!({
            "type": finding.about,
            "status": finding.truth.as_str(),
            "reason": finding.reason,
            "message": finding.message,
            "lastTransitionTime": since,
            "observedGeneration": generation,
        });
        match place {
            Some(place) => conditions[place] = condition,
            None => conditions.push(condition),
        }
    }
    Value::from(conditions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_moves_with_the_truth_alone_and_others_are_left_alone() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let foreign = json!({ "type": "Programmed", "status": "True" });
        let status = json!({ "conditions": [foreign] });
        let waits =
            StatusCondition::new("Ready", ConditionStatus::False, "Waiting", "for an address");
        let first = settled(&status, std::slice::from_ref(&waits), 1, at(0));
        assert_eq!(first[0], foreign);
        assert_eq!(first[1]["lastTransitionTime"], "1970-01-01T00:00:00Z");
        let later = StatusCondition {
            reason: "Refused",
            ..waits
        };
        let second = settled(&json!({ "conditions": first }), &[later], 2, at(60));
        assert_eq!(second[1]["lastTransitionTime"], "1970-01-01T00:00:00Z");
        assert_eq!(
            (&second[1]["reason"], &second[1]["observedGeneration"]),
            (&"Refused".into(), &2.into())
        );
        let ready = StatusCondition::new("Ready", ConditionStatus::True, "Ready", "");
        let third = settled(&json!({ "conditions": second }), &[ready], 2, at(90));
        assert_eq!(third[1]["lastTransitionTime"], "1970-01-01T00:01:30Z");
    }
}
