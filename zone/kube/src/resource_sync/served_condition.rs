//! Shows the control plane's state of a resource as the `Served` condition.

use torii_api_types::status::{ResourceStatus, ServedReason, ServedState};

use crate::conditions::{ConditionStatus, StatusCondition};

pub(super) const SERVED: &str = "Served";

/// Returns the condition of an object that the control plane rejected.
pub(super) fn unserved_condition(reason: &'static str) -> StatusCondition {
    let message = "the object is not accepted; proxies keep the last accepted version, if any";
    StatusCondition::new(SERVED, ConditionStatus::False, reason, message)
}

/// Returns the condition of a stored object. `status` is `None` until the control plane has
/// evaluated its latest version.
pub(super) fn served_condition(status: Option<&ResourceStatus>) -> StatusCondition {
    let Some(status) = status else {
        let message = "waiting for the control plane";
        return StatusCondition::new(
            SERVED,
            ConditionStatus::Unknown,
            ServedReason::Pending.as_str(),
            message,
        );
    };
    let mut parts = Vec::new();
    let holds = match status.state {
        ServedState::Served => {
            parts.push(format!(
                "all proxies have acknowledged revision {}",
                status.revision
            ));
            parts.extend(status.effect.map(|effect| format!("it changes {effect}")));
            ConditionStatus::True
        }
        ServedState::NotServed => ConditionStatus::False,
        ServedState::Pending | ServedState::Unknown => ConditionStatus::Unknown,
    };
    parts.extend((!status.problems.is_empty()).then(|| status.message()));
    StatusCondition::new(SERVED, holds, status.reason.as_str(), parts.join("; "))
}
