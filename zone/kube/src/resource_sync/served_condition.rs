//! Computes the `Served` condition from the control plane's proxy status.

use std::collections::BTreeSet;

use torii_api_types::status::{ProxyState, ReportedProblem, ReportedProxy, Severity, Status};
use torii_resource::ResourceKey;

use crate::conditions::{ConditionStatus, StatusCondition};

pub(super) const SERVED: &str = "Served";
/// Maximum number of proxies or problems listed in a message.
const MAX_LISTED: usize = 5;

/// Returns the `Served` condition of an object that the control plane rejected.
pub(super) fn unserved_condition(reason: &'static str) -> StatusCondition {
    let message = "the object is not accepted; proxies keep the last accepted version, if any";
    StatusCondition::new(SERVED, ConditionStatus::False, reason, message)
}

/// Returns the problems that prevent a resource from being served, fully or in part.
pub(super) fn blocking_problems<'a>(
    cp_status: &'a Status,
    key: &ResourceKey,
) -> impl Iterator<Item = &'a ReportedProblem> {
    let name = key.to_string();
    let problems = cp_status.zones.iter().flat_map(|zone| &zone.problems);
    problems.filter(move |problem| problem.resource == name && problem.severity != Severity::Notice)
}

/// Returns how many of the mesh's proxies have ACKed `revision`, e.g. `2/3`, and a `Served`
/// condition that explains the rest.
pub(super) fn served_status(
    cp_status: &Status,
    key: &ResourceKey,
    revision: u64,
) -> (String, StatusCondition) {
    let new_condition =
        |status, reason, message: String| StatusCondition::new(SERVED, status, reason, message);
    let prefix = format!("{}/", key.mesh);
    let proxies = cp_status.zones.iter().flat_map(|zone| &zone.proxies);
    let proxies: Vec<_> = proxies
        .filter(|proxy| proxy.id.starts_with(&prefix))
        .collect();
    // A zone reports proxy revisions from the global control plane, not from its own store, so only
    // the proxy state can be used.
    let min_revision = if cp_status.role == "zone" {
        0
    } else {
        revision
    };
    let (acked, unacked): (Vec<&ReportedProxy>, Vec<&ReportedProxy>) =
        proxies.iter().copied().partition(|proxy| {
            proxy.state == ProxyState::Acknowledged && proxy.acknowledged >= min_revision
        });
    let count = format!("{}/{}", acked.len(), proxies.len());
    let nacked = unacked
        .iter()
        .find_map(|proxy| Some((&proxy.id, proxy.rejections.first()?)));
    let describe = |problem: &ReportedProblem| {
        let colon = if problem.field.is_empty() { "" } else { ": " };
        format!("{}{colon}{}", problem.field, problem.reason)
    };
    let problems: BTreeSet<String> = blocking_problems(cp_status, key).map(describe).collect();
    let condition = if let Some((proxy, nack)) = nacked {
        new_condition(
            ConditionStatus::False,
            "RejectedByEnvoy",
            format!(
                "{proxy}: Envoy rejected the configuration: {}",
                nack.message
            ),
        )
    } else if !problems.is_empty() {
        let first: Vec<String> = problems.into_iter().take(MAX_LISTED).collect();
        new_condition(
            ConditionStatus::False,
            "ConfigurationError",
            first.join("; "),
        )
    } else if proxies.is_empty() {
        new_condition(
            ConditionStatus::Unknown,
            "NoProxies",
            format!("mesh {} has no proxies", key.mesh),
        )
    } else if unacked.is_empty() {
        new_condition(
            ConditionStatus::True,
            SERVED,
            format!("all proxies have acknowledged revision {revision}"),
        )
    } else {
        let any_disconnected = unacked
            .iter()
            .any(|proxy| proxy.state == ProxyState::Disconnected);
        let (status, reason) = if any_disconnected {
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

#[cfg(test)]
mod tests {
    use torii_api_types::status::{ReportedRejection, ReportedZone};

    use super::*;

    fn evaluate(
        proxies: Vec<ReportedProxy>,
        problems: Vec<ReportedProblem>,
    ) -> (String, &'static str, String) {
        let cp_status = Status {
            role: "global".to_owned(),
            zones: vec![ReportedZone {
                proxies,
                problems,
                ..ReportedZone::default()
            }],
            ..Status::default()
        };
        let key = ResourceKey::new("MeshGateway", "default", "edge");
        let (count, condition) = served_status(&cp_status, &key, 7);
        (count, condition.reason, condition.message)
    }

    fn proxy(id: &str, state: ProxyState, acknowledged: u64) -> ReportedProxy {
        ReportedProxy {
            id: id.to_owned(),
            state,
            acknowledged,
            ..ReportedProxy::default()
        }
    }

    #[test]
    fn served_is_true_when_all_mesh_proxies_ack_revision() {
        let other = proxy("other/a", ProxyState::Disconnected, 0);
        let current = proxy("default/a", ProxyState::Acknowledged, 7);
        let behind = proxy("default/b", ProxyState::Acknowledged, 6);
        let disconnected = proxy("default/a", ProxyState::Disconnected, 7);
        let rows = [
            (vec![other.clone()], ("0/0", "NoProxies")),
            (vec![other, current.clone()], ("1/1", "Served")),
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
        let mut rejected = proxy("default/a", ProxyState::Rejected, 0);
        rejected.rejections.push(ReportedRejection {
            message: "bad regex".to_owned(),
            ..ReportedRejection::default()
        });
        let problem = ReportedProblem {
            severity: Severity::Outage,
            resource: "MeshGateway default/edge".to_owned(),
            field: "conf".to_owned(),
            reason: "no".to_owned(),
            ..ReportedProblem::default()
        };
        assert_eq!(
            evaluate(vec![rejected], vec![problem.clone()]).2,
            "default/a: Envoy rejected the configuration: bad regex"
        );
        assert_eq!(evaluate(Vec::new(), vec![problem]).2, "conf: no");
    }
}
