//! Finds the meshes for which a zone cannot issue mTLS certificates, usually because the global
//! control plane withholds the CA key (decision 007).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use torii_api_types::status::{ProblemCode, ReportedProblem};

use crate::conditions::{ConditionStatus, StatusCondition};
use crate::control_plane::ControlPlaneClient;

/// Reason of the Mesh's condition and of the pods' Events.
pub(crate) const CA_UNAVAILABLE: &str = "CAUnavailable";
const CONDITION: &str = "CAAvailable";
/// Interval for polling the zone's status, which has no watch.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The cause and the fix, by mesh name.
pub(crate) type CaErrorsByMesh = BTreeMap<String, String>;

/// Returns the CA errors that the zones report.
fn ca_errors(problems: &[ReportedProblem]) -> CaErrorsByMesh {
    let mut errors = CaErrorsByMesh::new();
    for problem in problems
        .iter()
        .filter(|problem| problem.code == ProblemCode::CaUnavailable && !problem.zone.is_empty())
    {
        let mesh = problem.mesh();
        let message = errors.entry(mesh.to_owned()).or_default();
        let separator = if message.is_empty() { "" } else { "; " };
        *message += &format!(
            "{separator}zone {} cannot issue certificates for mesh {mesh}: {}",
            problem.zone, problem.reason
        );
    }
    errors
}

/// Returns the `CAAvailable` condition of a Mesh whose current status is `object_status`. A Mesh
/// has the condition from its first CA error on.
pub(crate) fn ca_condition(
    problems: &[ReportedProblem],
    mesh: &str,
    object_status: &Value,
) -> Option<StatusCondition> {
    if let Some(message) = ca_errors(problems).remove(mesh) {
        let status = ConditionStatus::False;
        return Some(StatusCondition::new(
            CONDITION,
            status,
            CA_UNAVAILABLE,
            message,
        ));
    }
    let mut conditions = object_status["conditions"].as_array()?.iter();
    let message = "no zone reports a CA error";
    conditions
        .any(|condition| condition["type"] == CONDITION)
        .then(|| StatusCondition::new(CONDITION, ConditionStatus::True, CONDITION, message))
}

/// Passes the zone's CA errors to `on_poll` after each poll, until it returns `false`.
///
/// An error counts from its second poll, because a zone normally receives a key only when the
/// mesh's first proxy connects.
pub(crate) async fn poll_ca_errors<F, T>(zone: ControlPlaneClient, mut on_poll: T)
where
    F: Future<Output = bool> + Send,
    T: FnMut(CaErrorsByMesh) -> F + Send,
{
    let mut previous = BTreeSet::new();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let Ok(status) = zone.status().await else {
            continue;
        };
        let mut errors = ca_errors(&status.problems);
        let earlier = std::mem::replace(&mut previous, errors.keys().cloned().collect());
        errors.retain(|mesh, _| earlier.contains(mesh));
        if !earlier.is_empty() && !on_poll(errors).await {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use torii_resource::ResourceKey;

    use super::*;

    #[test]
    fn condition_names_zone_and_turns_true_after_recovery() {
        let problem = ReportedProblem {
            code: ProblemCode::CaUnavailable,
            resource: Some(ResourceKey::new("Mesh", "", "other")),
            field: "mtls".to_owned(),
            reason: "no key".to_owned(),
            ..ReportedProblem::default()
        };
        let failing = [problem.in_zone("east")];
        let condition = ca_condition(&failing, "other", &Value::Null).unwrap();
        assert_eq!(condition.status, ConditionStatus::False);
        assert_eq!(
            condition.message,
            "zone east cannot issue certificates for mesh other: no key"
        );
        assert_eq!(ca_condition(&failing, "default", &Value::Null), None);
        let reported = json!({ "conditions": [{ "type": CONDITION }] });
        let recovered = ca_condition(&[], "other", &reported).unwrap();
        assert_eq!(recovered.status, ConditionStatus::True);
    }
}
