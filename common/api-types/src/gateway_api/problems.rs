//! Converts the conditions of Gateway API objects to the problems of `torii status`.

use torii_resource::ResourceKey;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ApiConditionStatus, FAILOVER, ISSUED, KEYS_CURRENT, ObjectStatus,
    PARTIAL_FAILOVER, PROGRAMMED,
};
use torii_resource::gateway_api::{NamespacedName, ParentRef, original_name};

use super::{ApiObjectId, CONFIGURED, is_fault, parent_title, reason};
use crate::status::{ProblemCode, ReportedProblem, Severity};

const WAITING: &str = "is not yet acknowledged by the proxies of its Gateway";

/// Returns the problems in the status that `zone` gives an object.
pub fn object_problems(
    zone: &str,
    id: &ApiObjectId,
    status: &ObjectStatus,
) -> Vec<ReportedProblem> {
    let mut problems = Vec::new();
    let has_failed_order = status
        .listeners
        .iter()
        .any(|listener| listener.conditions.iter().any(is_failed_order));
    let mut add =
        |field: &dyn Fn() -> String, parent: Option<&ParentRef>, conditions: &[ApiCondition]| {
            let parent = || parent.cloned().map(Box::new);
            if let Some(unknown) = conditions
                .iter()
                .find(|condition| condition.status == ApiConditionStatus::Unknown)
            {
                let mut waiting = ReportedProblem {
                    parent: parent(),
                    ..waiting_problem(zone, id)
                };
                // It waits for keys or a certificate, and not for Envoy.
                if ![PROGRAMMED, CONFIGURED].contains(&&*unknown.r#type) {
                    waiting.reason.clone_from(&unknown.message);
                }
                if !problems.contains(&waiting) {
                    problems.push(waiting);
                }
            }
            // An object that is not programmed because of another fault has only that fault.
            let has_cause = conditions.iter().any(|condition| {
                is_fault(condition) && condition.r#type == ACCEPTED || is_failed_order(condition)
            });
            let faults = conditions.iter().filter(|condition| is_fault(condition));
            for fault in faults.filter(|condition| !has_cause || condition.r#type != PROGRAMMED) {
                let (severity, code) = classify(fault, &id.kind);
                // The listeners and policies of a Gateway that has no proxy would all repeat its problem.
                if code == ProblemCode::NoProxies && !id.is_route() && !field().is_empty() {
                    continue;
                }
                // The listeners report the causes.
                if has_failed_order && fault.reason == "ListenersNotResolved" {
                    continue;
                }
                // Translation reports the cause.
                if [reason::OVERRIDDEN, reason::UNENFORCEABLE].contains(&&*fault.reason) {
                    continue;
                }
                problems.push(ReportedProblem {
                    severity,
                    code,
                    zone: zone.to_owned(),
                    resource: Some(id.key()),
                    local: !id.global,
                    parent: parent(),
                    related: fault.related.clone(),
                    field: field(),
                    reason: format!("{}: {}", fault.reason, fault.message),
                    ..ReportedProblem::default()
                });
            }
        };
    add(&String::new, None, &status.conditions);
    for listener in &status.listeners {
        add(
            &|| format!("listener {}", listener.name),
            None,
            &listener.conditions,
        );
    }
    for parent in &status.parents {
        add(
            &|| parent_title(parent),
            Some(&parent.parent_ref),
            &parent.conditions,
        );
    }
    problems
}

/// Returns the problems in the resolver's status of the object that a zone stores under `key`,
/// except those about running proxies.
pub fn configuration_problems(key: &ResourceKey, status: &ObjectStatus) -> Vec<ReportedProblem> {
    let original = original_name(key.kind.as_str(), &key.name);
    let (name, namespace) = original.rsplit_once('.').unwrap_or((original, ""));
    let id = ApiObjectId {
        kind: key.kind.as_str().into(),
        name: NamespacedName::new(namespace, name),
        global: original != key.name,
    };
    let of_proxies = [ProblemCode::NoProxies, ProblemCode::NotAcknowledged];
    let mut problems = object_problems("", &id, status);
    problems.retain(|problem| !of_proxies.contains(&problem.code));
    problems
}

/// Returns whether a listener lacks its Secret because of an ACMECertificate, which reports why.
fn is_failed_order(condition: &ApiCondition) -> bool {
    condition
        .related
        .iter()
        .any(|key| key.kind.as_str() == "ACMECertificate")
}

fn classify(fault: &ApiCondition, kind: &str) -> (Severity, ProblemCode) {
    match (fault.r#type.as_str(), fault.reason.as_str()) {
        ("OverlappingTLSConfig" | "InsecureFrontendValidationMode" | KEYS_CURRENT, _)
        | (ISSUED, "RenewalFailed") => (Severity::Warning, ProblemCode::InvalidConfiguration),
        (ACCEPTED, "RequestsClosed") => (Severity::Error, ProblemCode::RequestsClosed),
        // What it was meant for may be served under another name.
        (ACCEPTED, reason::TARGET_NOT_FOUND) if torii_resource::edge::is_restriction(kind) => {
            (Severity::Error, ProblemCode::TargetNotFound)
        }
        (ACCEPTED, reason::TARGET_NOT_FOUND) => (Severity::Warning, ProblemCode::TargetNotFound),
        (
            PROGRAMMED | CONFIGURED,
            reason::PENDING | reason::NO_PROXY | reason::ADDRESS_NOT_ASSIGNED,
        ) => (Severity::Error, ProblemCode::NoProxies),
        (PROGRAMMED | CONFIGURED, reason::REJECTED) => {
            (Severity::Error, ProblemCode::ConfigurationRejected)
        }
        (FAILOVER, reason) if PARTIAL_FAILOVER.contains(&reason) => {
            (Severity::Warning, ProblemCode::FailoverUnavailable)
        }
        (FAILOVER, _) => (Severity::Error, ProblemCode::FailoverUnavailable),
        // The Service may be on its way.
        (_, "BackendNotFound") => (Severity::Error, ProblemCode::NoEndpoints),
        _ => (Severity::Error, ProblemCode::InvalidConfiguration),
    }
}

/// Returns the warning for an object whose latest version `zone` has yet to confirm.
pub fn waiting_problem(zone: &str, id: &ApiObjectId) -> ReportedProblem {
    let problem = ReportedProblem::warning(ProblemCode::NotAcknowledged, WAITING);
    ReportedProblem {
        local: !id.global,
        ..problem.about(&id.key()).in_zone(zone)
    }
}
