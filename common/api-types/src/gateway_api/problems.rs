//! Converts the conditions of Gateway API objects to the problems of `torii status`.

use torii_resource::ResourceKey;
use torii_resource::gateway_api::original_name;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ApiConditionStatus, ObjectStatus, PROGRAMMED, SERVED,
};

use super::{ApiObjectId, is_fault, reason};
use crate::status::{ProblemCategory, ReportedProblem, Severity};

const WAITING: &str = "is not yet acknowledged by the proxies of its Gateway";

/// Returns the problems in the status that `zone` gives an object.
pub fn object_problems(
    zone: &str,
    id: &ApiObjectId,
    status: &ObjectStatus,
) -> Vec<ReportedProblem> {
    let mut problems = Vec::new();
    let mut is_pending = false;
    let mut add = |field: &dyn Fn() -> String, conditions: &[ApiCondition]| {
        is_pending |= conditions
            .iter()
            .any(|condition| condition.status == ApiConditionStatus::Unknown);
        // An object that is not programmed because of another fault has only that fault.
        let has_cause = conditions
            .iter()
            .any(|condition| is_fault(condition) && condition.r#type == ACCEPTED);
        let faults = conditions.iter().filter(|condition| is_fault(condition));
        for fault in faults.filter(|condition| !has_cause || condition.r#type != PROGRAMMED) {
            let (severity, category) = classify(fault);
            // The listeners of a Gateway that has no proxy would all repeat its problem.
            if category == ProblemCategory::NoEffect && !id.is_route() && !field().is_empty() {
                continue;
            }
            problems.push(ReportedProblem {
                severity,
                category,
                zone: zone.to_owned(),
                resource: id.key().to_string(),
                field: field(),
                reason: format!("{}: {}", fault.reason, fault.message),
                ..ReportedProblem::default()
            });
        }
    };
    add(&String::new, &status.conditions);
    for listener in &status.listeners {
        add(
            &|| format!("listener {}", listener.name),
            &listener.conditions,
        );
    }
    for parent in &status.parents {
        add(
            &|| format!("Gateway {}", parent.gateway),
            &parent.conditions,
        );
    }
    problems.extend(is_pending.then(|| waiting_problem(zone, id)));
    problems
}

fn classify(fault: &ApiCondition) -> (Severity, ProblemCategory) {
    match (fault.r#type.as_str(), fault.reason.as_str()) {
        ("OverlappingTLSConfig" | "InsecureFrontendValidationMode", _) => {
            (Severity::Warning, ProblemCategory::Configuration)
        }
        (
            PROGRAMMED | SERVED,
            reason::PENDING | reason::NO_PROXY | reason::ADDRESS_NOT_ASSIGNED,
        ) => (Severity::Error, ProblemCategory::NoEffect),
        // The Service may be on its way.
        (_, "BackendNotFound") => (Severity::Error, ProblemCategory::Endpoints),
        _ => (Severity::Error, ProblemCategory::Configuration),
    }
}

/// Returns the warning for an object whose latest version `zone` has yet to confirm.
pub fn waiting_problem(zone: &str, id: &ApiObjectId) -> ReportedProblem {
    ReportedProblem {
        severity: Severity::Warning,
        category: ProblemCategory::NoEffect,
        zone: zone.to_owned(),
        resource: id.key().to_string(),
        reason: WAITING.to_owned(),
        ..ReportedProblem::default()
    }
}

/// Returns whether a problem says that the TLSSecret or CABundle `key` is invalid. Those kinds have no
/// status, so the objects that refer to them report it.
pub fn is_about_content(problem: &ReportedProblem, key: &ResourceKey) -> bool {
    let kind = key.kind.as_str();
    let noun = match kind {
        "TLSSecret" => "Secret",
        "CABundle" => "ConfigMap",
        _ => return false,
    };
    let parts = original_name(kind, &key.name).rsplit_once('.');
    parts.is_some_and(|(name, namespace)| {
        let mention = format!(" {noun} {namespace}/{name}:");
        problem.reason.contains(&mention)
    })
}

/// Returns whether a problem is a [`waiting_problem`].
pub fn is_waiting(problem: &ReportedProblem) -> bool {
    problem.category == ProblemCategory::NoEffect && problem.reason == WAITING
}
