//! Shows the state of a Gateway API object as conditions.

use torii_api_types::gateway_api::{CONFIGURED, unknown};
use torii_api_types::status::{ProblemCode, ResourceStatus, ServedState};
use torii_resource::gateway_api::status::{
    ApiCondition, ObjectStatus, PROGRAMMED, ParentStatus, SERVED,
};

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
    if scope.is_edge() && status.state != ServedState::Served {
        for ancestor in &mut object.parents {
            check_all_proxies(evidence, scope, ancestor);
        }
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

/// Withdraws `Programmed` from the ancestor of a policy if one of its proxies may serve without the policy.
/// The zone's condition counts only the connected ones.
fn check_all_proxies(evidence: &Evidence, scope: &ResourceScope, ancestor: &mut ParentStatus) {
    let scope = scope.on_ancestors(std::slice::from_ref(ancestor));
    let mut evaluation = Evaluation::new(evidence, &scope, None);
    evaluation.findings.retain(|finding| {
        matches!(
            finding.problem.code,
            ProblemCode::ProxyDisconnected | ProblemCode::ProxyPending
        )
    });
    let status = evaluation.into_status();
    for condition in &mut ancestor.conditions {
        if condition.r#type == PROGRAMMED
            && condition.holds()
            && status.state != ServedState::Served
        {
            *condition = ApiCondition {
                r#type: PROGRAMMED.to_owned(),
                ..served(&status)
            };
        }
    }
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
