//! Status conditions in the standard Kubernetes format.

use jiff::Timestamp;
use serde_json::{Value, json};

/// Status of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConditionStatus {
    /// The condition holds.
    True,
    /// The condition does not hold.
    False,
    /// The controller cannot determine whether the condition holds.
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

/// A status condition without its `lastTransitionTime` and `observedGeneration`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatusCondition {
    /// Condition type, e.g. `Ready`.
    pub(crate) type_: &'static str,
    /// Whether the condition holds.
    pub(crate) status: ConditionStatus,
    /// Machine-readable reason in CamelCase.
    pub(crate) reason: &'static str,
    /// Human-readable cause and fix.
    pub(crate) message: String,
}

impl StatusCondition {
    pub(crate) fn new(
        type_: &'static str,
        status: ConditionStatus,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Self {
        // Keep messages within the API server's length limit.
        const MAX_MESSAGE_BYTES: usize = 8 << 10;
        let mut message: String = message.into();
        if message.len() > MAX_MESSAGE_BYTES {
            message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
            message.push('…');
        }
        Self {
            type_,
            status,
            reason,
            message,
        }
    }
}

/// Returns the conditions of `status` with `updates` merged in by type.
///
/// Conditions of other types are preserved. `lastTransitionTime` changes only when a condition's
/// status changes.
pub(crate) fn merge_conditions(
    status: &Value,
    updates: &[StatusCondition],
    generation: i64,
    now: Timestamp,
) -> Value {
    let before = status["conditions"]
        .as_array()
        .map(Vec::as_slice)
        .unwrap_or_default();
    let mut conditions = before.to_vec();
    for update in updates {
        let index = conditions
            .iter()
            .position(|existing| existing["type"] == update.type_);
        let existing = index
            .map(|index| conditions[index].clone())
            .unwrap_or_default();
        let transition_time = if existing["status"] == update.status.as_str() {
            existing["lastTransitionTime"].clone()
        } else {
            Value::from(now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string())
        };
        let condition = json!({
            "type": update.type_,
            "status": update.status.as_str(),
            "reason": update.reason,
            "message": update.message,
            "lastTransitionTime": transition_time,
            "observedGeneration": generation,
        });
        match index {
            Some(index) => conditions[index] = condition,
            None => conditions.push(condition),
        }
    }
    Value::from(conditions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_preserves_other_conditions_and_updates_time_only_on_transition() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let foreign = json!({ "type": "Programmed", "status": "True" });
        let status = json!({ "conditions": [foreign] });
        let waiting =
            StatusCondition::new("Ready", ConditionStatus::False, "Waiting", "for an address");
        let first = merge_conditions(&status, std::slice::from_ref(&waiting), 1, at(0));
        assert_eq!(first[0], foreign);
        assert_eq!(first[1]["lastTransitionTime"], "1970-01-01T00:00:00Z");
        let later = StatusCondition {
            reason: "ApplyFailed",
            ..waiting
        };
        let second = merge_conditions(&json!({ "conditions": first }), &[later], 2, at(60));
        assert_eq!(second[1]["lastTransitionTime"], "1970-01-01T00:00:00Z");
        assert_eq!(
            (&second[1]["reason"], &second[1]["observedGeneration"]),
            (&"ApplyFailed".into(), &2.into())
        );
        let ready = StatusCondition::new("Ready", ConditionStatus::True, "Ready", "");
        let third = merge_conditions(&json!({ "conditions": second }), &[ready], 2, at(90));
        assert_eq!(third[1]["lastTransitionTime"], "1970-01-01T00:01:30Z");
    }
}
