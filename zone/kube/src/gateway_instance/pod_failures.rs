//! Causes that keep the pods of an instance from serving, in the cluster's words: a Deployment says no more than that it has too few.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use serde::Deserialize;

use super::deployment::selector;
use super::observed::ObservedDeployment;
use super::spec::GatewayInstance;
use super::status::condition;
use crate::api::{ClusterApi, Collection, WatchTarget, list};

/// Seconds that pods may take to come before somebody asks what is in their way.
const PATIENCE: i64 = 10;

/// Relevant part of a pod.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct HinderedPod {
    status: PodState,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PodState {
    conditions: Vec<PodFinding>,
    container_statuses: Vec<ContainerState>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct PodFinding {
    r#type: String,
    status: String,
    message: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ContainerState {
    state: WaitingState,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct WaitingState {
    waiting: Option<Waiting>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Waiting {
    reason: String,
    message: String,
}

/// Whether a Deployment waits for its pods.
pub(super) fn waits(deployment: &ObservedDeployment) -> bool {
    let available = condition(deployment, "Available");
    available.is_some_and(|available| available.status.as_deref() == Some("False"))
}

/// Whether it has waited for longer than they need to come.
pub(super) fn is_stuck(deployment: &ObservedDeployment, now: Timestamp) -> bool {
    let available = condition(deployment, "Available");
    let since = available.and_then(|available| available.last_transition_time.as_ref());
    let waited = since.is_none_or(|since| now.as_second() - since.0.as_second() >= PATIENCE);
    waits(deployment) && waited
}

/// Asks the cluster; `None`: it does not say.
pub(super) async fn find(api: &ClusterApi, instance: &GatewayInstance) -> Option<String> {
    let labels = selector(instance).into_iter();
    let labels: Vec<String> = labels
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    let pods = WatchTarget {
        labels: labels.join(","),
        ..WatchTarget::all(Collection::of::<Pod>(Some(instance.namespace())))
    };
    let (pods, _) = list::<HinderedPod>(api, &pods).await.ok()?;
    named(&pods)
}

/// The first thing that is said: no place for a pod, or a container that does not start. PURE.
fn named(pods: &[HinderedPod]) -> Option<String> {
    let homeless = |pod: &HinderedPod| {
        let mut findings = pod.status.conditions.iter();
        let finding = findings.find(|one| one.r#type == "PodScheduled" && one.status == "False")?;
        Some(finding.message.clone()).filter(|message| !message.is_empty())
    };
    let waiting = |pod: &HinderedPod| {
        let mut waiting = (pod.status.container_statuses.iter())
            .filter_map(|container| container.state.waiting.as_ref());
        // That is how each begins.
        let waiting = waiting.find(|waiting| waiting.reason != "ContainerCreating")?;
        let colon = if waiting.message.is_empty() { "" } else { ": " };
        Some(format!("{}{colon}{}", waiting.reason, waiting.message))
    };
    pods.iter()
        .find_map(|pod| homeless(pod).or_else(|| waiting(pod)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn what_is_in_the_way_of_a_pod_is_told_in_the_clusters_words() {
        let said = |status: Value| {
            let fine =
                json!({ "status": { "containerStatuses": [{ "state": { "running": {} } }] } });
            let pods = json!([fine, { "status": status }]);
            named(&serde_json::from_value::<Vec<HinderedPod>>(pods).unwrap())
        };
        let waiting = |reason: &str, message: &str| {
            let waiting = json!({ "reason": reason, "message": message });
            json!({ "containerStatuses": [{ "state": { "waiting": waiting } }] })
        };
        assert_eq!(
            said(waiting("ImagePullBackOff", "no such image")).unwrap(),
            "ImagePullBackOff: no such image"
        );
        assert_eq!(said(waiting("ContainerCreating", "")), None);
        let scheduled = json!({ "type": "PodScheduled", "status": "False", "message": "0/3 nodes are available" });
        assert_eq!(
            said(json!({ "conditions": [scheduled] })).unwrap(),
            "0/3 nodes are available"
        );
    }
}
