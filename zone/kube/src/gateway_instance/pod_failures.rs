//! Finds out why a workload's pods are not ready. The Deployment's status only reports that too
//! few are available.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::core::{ObjectMeta, Selector};
use kube::{Api, Client, Resource};
use serde::Deserialize;

use super::observed::ObservedDeployment;
use super::status::condition;
use super::workload::GatewayWorkload;

/// Seconds that a Deployment can be unavailable before its pods are inspected.
const STARTUP_GRACE_SECS: i64 = 10;

/// The pod fields needed for diagnosis.
#[derive(Clone, Debug, Default, Deserialize, Resource)]
#[resource(inherit = Pod)]
#[serde(default)]
struct PodWithStatus {
    #[serde(skip)]
    metadata: ObjectMeta,
    status: PodState,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PodState {
    conditions: Vec<PodCondition>,
    container_statuses: Vec<ContainerState>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct PodCondition {
    r#type: String,
    status: String,
    message: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct ContainerState {
    state: WaitingState,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct WaitingState {
    waiting: Option<Waiting>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Waiting {
    reason: String,
    message: String,
}

/// Returns `true` if the Deployment's `Available` condition is false.
pub(super) fn is_unavailable(deployment: &ObservedDeployment) -> bool {
    let available = condition(deployment, "Available");
    available.is_some_and(|available| available.status.as_deref() == Some("False"))
}

/// Returns `true` if the Deployment has been unavailable for longer than `STARTUP_GRACE_SECS`.
pub(super) fn is_stuck(deployment: &ObservedDeployment, now: Timestamp) -> bool {
    let available = condition(deployment, "Available");
    let since = available.and_then(|available| available.last_transition_time.as_ref());
    let waited =
        since.is_none_or(|since| now.as_second() - since.0.as_second() >= STARTUP_GRACE_SECS);
    is_unavailable(deployment) && waited
}

/// Lists the workload's pods and returns the first failure that they report, if any.
pub(super) async fn diagnose(client: &Client, workload: &GatewayWorkload) -> Option<String> {
    let pods = Api::<PodWithStatus>::namespaced(client.clone(), &workload.namespace);
    let params = ListParams::default().labels_from(&Selector::from_iter(workload.selector.clone()));
    first_failure(&pods.list(&params).await.ok()?.items)
}

/// Returns the message of the first pod that is unschedulable or has a container that does not
/// start.
fn first_failure(pods: &[PodWithStatus]) -> Option<String> {
    let unschedulable = |pod: &PodWithStatus| {
        let scheduled =
            pod.status.conditions.iter().find(|condition| {
                condition.r#type == "PodScheduled" && condition.status == "False"
            })?;
        Some(scheduled.message.clone()).filter(|message| !message.is_empty())
    };
    let waiting = |pod: &PodWithStatus| {
        let mut waiting = pod
            .status
            .container_statuses
            .iter()
            .filter_map(|container| container.state.waiting.as_ref());
        // Every container starts in this state.
        let waiting = waiting.find(|waiting| waiting.reason != "ContainerCreating")?;
        let colon = if waiting.message.is_empty() { "" } else { ": " };
        Some(format!("{}{colon}{}", waiting.reason, waiting.message))
    };
    pods.iter()
        .find_map(|pod| unschedulable(pod).or_else(|| waiting(pod)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn first_failure_reports_kubernetes_message() {
        let failure = |status: Value| {
            let running =
                json!({ "status": { "containerStatuses": [{ "state": { "running": {} } }] } });
            let pods = json!([running, { "status": status }]);
            first_failure(&serde_json::from_value::<Vec<PodWithStatus>>(pods).unwrap())
        };
        let waiting = |reason: &str, message: &str| {
            let waiting = json!({ "reason": reason, "message": message });
            json!({ "containerStatuses": [{ "state": { "waiting": waiting } }] })
        };
        assert_eq!(
            failure(waiting("ImagePullBackOff", "no such image")).unwrap(),
            "ImagePullBackOff: no such image"
        );
        assert_eq!(failure(waiting("ContainerCreating", "")), None);
        let scheduled = json!({ "type": "PodScheduled", "status": "False", "message": "0/3 nodes are available" });
        assert_eq!(
            failure(json!({ "conditions": [scheduled] })).unwrap(),
            "0/3 nodes are available"
        );
    }
}
