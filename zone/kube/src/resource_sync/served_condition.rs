//! Computes the `Served` condition from the control plane's proxy status.

use std::collections::BTreeSet;

use torii_api_types::status::{
    ControlPlaneRole, ProblemCategory, ProblemCode, ProxyState, ReportedProblem, ReportedProxy,
    ResourceScope, Status,
};
use torii_resource::ResourceKey;

use crate::conditions::{ConditionStatus, StatusCondition};

pub(super) const SERVED: &str = "Served";
const NO_PROXIES: &str = "NoProxies";
/// Maximum number of proxies or problems listed in a message.
const MAX_LISTED: usize = 5;

/// Returns the `Served` condition of an object that the control plane rejected.
pub(super) fn unserved_condition(reason: &'static str) -> StatusCondition {
    let message = "the object is not accepted; proxies keep the last accepted version, if any";
    StatusCondition::new(SERVED, ConditionStatus::False, reason, message)
}

/// Returns the errors in a resource itself.
pub(super) fn blocking_problems<'a>(
    cp_status: &'a Status,
    key: &ResourceKey,
) -> impl Iterator<Item = &'a ReportedProblem> {
    cp_status
        .problems
        .iter()
        .filter(move |problem| problem.is_about(key) && problem.is_error())
}

/// Returns how many of the proxies that a resource selects have ACKed `revision`, e.g. `2/3`, and a
/// `Served` condition that explains the rest.
pub(super) fn served_status(
    cp_status: &Status,
    scope: &ResourceScope,
    revision: u64,
) -> (String, StatusCondition) {
    let new_condition =
        |status, reason, message: String| StatusCondition::new(SERVED, status, reason, message);
    let proxies: Vec<_> = scope.proxies(&cp_status.zones).collect();
    // A zone reports proxy revisions from the global control plane, not from its own store, so only
    // the proxy state can be used.
    let min_revision = if cp_status.role == ControlPlaneRole::Zone {
        0
    } else {
        revision
    };
    let (acked, unacked): (Vec<&ReportedProxy>, Vec<&ReportedProxy>) =
        proxies.iter().map(|(_, proxy)| *proxy).partition(|proxy| {
            proxy.state == ProxyState::Acknowledged && proxy.acknowledged >= min_revision
        });
    let count = format!("{}/{}", acked.len(), proxies.len());
    let nacked = unacked
        .iter()
        .find_map(|proxy| Some((&proxy.id, proxy.rejections.first()?)));
    let (errors, warnings): (Vec<_>, Vec<_>) = cp_status
        .problems
        .iter()
        .filter(|problem| scope.is_affected_by(problem, &cp_status.zones))
        .partition(|problem| problem.is_error());
    let describe = |problems: &[&ReportedProblem]| describe(problems, scope.key());
    let condition = if let Some((proxy, nack)) = nacked {
        new_condition(
            ConditionStatus::False,
            "RejectedByEnvoy",
            format!(
                "{proxy}: Envoy rejected the configuration: {}",
                nack.message
            ),
        )
    } else if let Some(first) = errors.first() {
        let reason = match first.category() {
            ProblemCategory::NoEffect if proxies.is_empty() => NO_PROXIES,
            ProblemCategory::Endpoints | ProblemCategory::Traffic => "BackendUnavailable",
            _ => "ConfigurationError",
        };
        new_condition(ConditionStatus::False, reason, describe(&errors))
    } else if warnings
        .iter()
        .any(|one| one.code == ProblemCode::TargetNotFound)
    {
        new_condition(
            ConditionStatus::False,
            "TargetNotFound",
            describe(&warnings),
        )
    } else if proxies.is_empty() {
        let message = "it selects no running proxy".to_owned();
        new_condition(ConditionStatus::Unknown, NO_PROXIES, message)
    } else if unacked.is_empty() {
        let mut message = format!("all proxies have acknowledged revision {revision}");
        if !warnings.is_empty() {
            message = format!("{message}; {}", describe(&warnings));
        }
        new_condition(ConditionStatus::True, SERVED, message)
    } else {
        let any_lost = unacked
            .iter()
            .any(|proxy| proxy.state == ProxyState::Disconnected || proxy.is_unresponsive());
        let (status, reason) = if any_lost {
            (ConditionStatus::False, "ProxyDisconnected")
        } else {
            (ConditionStatus::Unknown, "Pending")
        };
        let mut names: Vec<_> = unacked
            .iter()
            .take(MAX_LISTED)
            .map(|proxy| proxy.id.as_str())
            .collect();
        if unacked.len() > MAX_LISTED {
            names.push("others");
        }
        new_condition(status, reason, format!("waiting for {}", names.join(", ")))
    };
    (count, condition)
}

/// Lists problems with their severities. The resource is named only if it is not `own`.
fn describe(problems: &[&ReportedProblem], own: &ResourceKey) -> String {
    let lines = problems.iter().map(|problem| {
        let resource = (!problem.is_about(own)).then(|| problem.title());
        let parts = [
            problem.severity.as_str(),
            resource.as_deref().unwrap_or_default(),
            &problem.field,
            &problem.reason,
        ];
        let parts: Vec<_> = parts.into_iter().filter(|part| !part.is_empty()).collect();
        parts.join(": ")
    });
    let lines: BTreeSet<String> = lines.collect();
    let first: Vec<String> = lines.into_iter().take(MAX_LISTED).collect();
    first.join("; ")
}

#[cfg(test)]
mod tests {
    use torii_api_types::status::{
        ReportedGateway, ReportedListener, ReportedProxyType, ReportedRejection, ReportedZone,
        Severity,
    };
    use torii_resource::kinds::MeshGateway;
    use torii_resource::{Kind, Resource};

    use super::*;

    fn evaluate(
        proxies: Vec<ReportedProxy>,
        problems: Vec<ReportedProblem>,
    ) -> (String, &'static str, String) {
        let edge = Resource::new::<MeshGateway>(
            "default",
            "edge",
            &<MeshGateway as Kind>::Spec::default(),
        );
        let cp_status = Status {
            role: ControlPlaneRole::Global,
            zones: vec![ReportedZone {
                connected: Some(true),
                proxies,
                problems,
                ..ReportedZone::default()
            }],
            ..Status::default()
        };
        let cp_status = cp_status.evaluate([&edge]);
        let (count, condition) = served_status(&cp_status, &ResourceScope::new(&edge), 7);
        (count, condition.reason, condition.message)
    }

    /// Returns a gateway that serves the MeshGateway `edge` of its mesh.
    fn proxy(id: &str, state: ProxyState, acknowledged: u64) -> ReportedProxy {
        ReportedProxy {
            id: id.to_owned(),
            r#type: ReportedProxyType::BuiltinGateway,
            gateway: Some(ReportedGateway {
                name: "edge".to_owned(),
                listeners: vec![ReportedListener::default()],
            }),
            state,
            acknowledged,
            ..ReportedProxy::default()
        }
    }

    #[test]
    fn served_counts_only_selected_gateways() {
        let other = proxy("other/a", ProxyState::Disconnected, 0);
        let current = proxy("default/a", ProxyState::Acknowledged, 7);
        let behind = proxy("default/b", ProxyState::Acknowledged, 6);
        let disconnected = proxy("default/a", ProxyState::Disconnected, 7);
        let sidecar = ReportedProxy {
            r#type: ReportedProxyType::Sidecar,
            gateway: None,
            ..proxy("default/web", ProxyState::Acknowledged, 7)
        };
        let rows = [
            (vec![other.clone(), sidecar.clone()], ("0/0", "NoProxies")),
            (vec![other, sidecar, current.clone()], ("1/1", "Served")),
            (vec![current, behind], ("1/2", "Pending")),
            (vec![disconnected], ("0/1", "ProxyDisconnected")),
        ];
        for (proxies, expected) in rows {
            let (count, reason, message) = evaluate(proxies, Vec::new());
            assert_eq!((count.as_str(), reason), expected, "{message}");
        }
    }

    #[test]
    fn envoy_nack_takes_precedence_over_problems() {
        let current = proxy("default/a", ProxyState::Acknowledged, 7);
        let mut rejected = proxy("default/a", ProxyState::Rejected, 0);
        rejected.rejections.push(ReportedRejection {
            message: "bad regex".to_owned(),
            ..ReportedRejection::default()
        });
        let problem = ReportedProblem {
            severity: Severity::Error,
            resource: Some(ResourceKey::of::<MeshGateway>("default", "edge")),
            field: "conf".to_owned(),
            reason: "no".to_owned(),
            ..ReportedProblem::default()
        };
        assert_eq!(
            evaluate(vec![rejected], vec![problem.clone()]).2,
            "default/a: Envoy rejected the configuration: bad regex"
        );
        assert_eq!(evaluate(vec![current], vec![problem]).2, "error: conf: no");
    }
}
