//! Shows the state of a Gateway API object as conditions.

use torii_api_types::gateway_api::{CONFIGURED, unknown};
use torii_api_types::status::{ResourceStatus, ServedState};
use torii_resource::gateway_api::status::{ApiCondition, ObjectStatus, PROGRAMMED, SERVED};

use crate::evaluate::Evaluation;
use crate::{Evidence, ResourceScope};

/// Returns the conditions that clients see. `status` is the state of the whole object.
pub(crate) fn publish(
    evidence: &Evidence,
    scope: &ResourceScope,
    status: &ResourceStatus,
    mut object: ObjectStatus,
) -> ObjectStatus {
    let is_public = |condition: &ApiCondition| condition.r#type != CONFIGURED;
    for listener in &mut object.listeners {
        listener.conditions.retain(is_public);
    }
    if !scope.is_api_route() {
        object
            .conditions
            .extend(scope.needs_gateway().then(|| served(status)));
        return object;
    }
    let has_one_parent = object.parents.len() == 1;
    for parent in &mut object.parents {
        let served = if has_one_parent {
            served(status)
        } else {
            let scope = scope.on_gateways(vec![parent.gateway.clone()]);
            let parent_status =
                Evaluation::new(evidence, &scope, Some(&parent.parent_ref)).into_status();
            // Only the whole object has the time limit.
            let is_overdue =
                (parent_status.state, status.state) == (ServedState::Pending, ServedState::Unknown);
            served(if is_overdue { status } else { &parent_status })
        };
        // Argo CD reads a condition of this type to decide whether a route is healthy.
        let programmed = ApiCondition {
            r#type: PROGRAMMED.to_owned(),
            ..served.clone()
        };
        parent.conditions.retain(is_public);
        parent.conditions.reserve_exact(2);
        parent.conditions.extend([programmed, served]);
    }
    object
}

fn served(status: &ResourceStatus) -> ApiCondition {
    let reason = status.reason.as_str();
    let message = status.message();
    match status.state {
        ServedState::Served => ApiCondition::new(SERVED, true, reason, message),
        ServedState::NotServed => ApiCondition::new(SERVED, false, reason, message),
        ServedState::Pending | ServedState::Unknown => unknown(SERVED, reason, message),
    }
}
