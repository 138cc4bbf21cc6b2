//! Runs the pods of a Gateway as a DaemonSet with host ports, for clusters without load balancers.

use std::collections::BTreeSet;

use k8s_openapi::api::apps::v1::{DaemonSet, DaemonSetSpec, DeploymentCondition};
use k8s_openapi::api::core::v1::{ContainerPort, Pod};
use kube::api::ListParams;
use kube::core::{ObjectMeta, Selector};
use kube::{Api, Client, Resource, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::ApiError;
use crate::gateway_instance::{
    ObservedDeployment, WorkloadObjects, observed_metadata, record_digest,
};

/// Settings of the DaemonSet.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["hostPorts"]))]
pub(super) struct DaemonSetSettings {
    /// Ports of each node that lead to the listeners with the same port, for TCP and UDP. Required.
    #[schemars(length(min = 1), inner(range(min = 1, max = 65535)))]
    pub(super) host_ports: Vec<i32>,
    /// Namespaces whose Gateways may use these ports, in addition to the namespace of this object.
    pub(super) namespaces: Vec<String>,
}

impl DaemonSetSettings {
    /// Replaces the Deployment with a DaemonSet of the same pods. Its ports do not depend on the
    /// listeners, so the owner of a Gateway cannot take others, and a new listener restarts no pod.
    pub(super) fn convert(&self, objects: WorkloadObjects) -> WorkloadObjects<DaemonSet> {
        let numbers: BTreeSet<_> = self.host_ports.iter().collect();
        let ports = numbers.into_iter().flat_map(|&number| {
            ["TCP", "UDP"].map(|protocol| ContainerPort {
                container_port: number,
                host_port: Some(number),
                protocol: Some(protocol.to_owned()),
                ..ContainerPort::default()
            })
        });
        let mut template = objects.deployment.spec.template;
        let pod = template.spec.as_mut();
        if let Some(container) = pod.and_then(|pod| pod.containers.first_mut()) {
            container.ports = Some(ports.collect());
        }
        let mut daemon_set = DaemonSet {
            metadata: objects.deployment.metadata,
            spec: DaemonSetSpec {
                selector: objects.deployment.spec.selector,
                template,
                min_ready_seconds: objects.deployment.spec.min_ready_seconds,
                ..DaemonSetSpec::default()
            },
            status: None,
        };
        record_digest(&mut daemon_set);
        WorkloadObjects {
            service: objects.service,
            deployment: daemon_set,
            token: objects.token,
        }
    }
}

/// Observed DaemonSet of a Gateway.
#[derive(Clone, Debug, Default, Deserialize, Resource)]
#[resource(inherit = DaemonSet)]
#[serde(default)]
pub(super) struct ObservedDaemonSet {
    #[serde(deserialize_with = "observed_metadata")]
    pub(super) metadata: ObjectMeta,
    status: PodCounts,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PodCounts {
    desired_number_scheduled: i32,
    current_number_scheduled: i32,
    updated_number_scheduled: i32,
    observed_generation: Option<i64>,
    number_ready: i32,
    number_unavailable: i32,
}

/// A DaemonSet has no conditions, so `Available` is derived from its counts.
impl From<ObservedDaemonSet> for ObservedDeployment {
    fn from(ObservedDaemonSet { metadata, status }: ObservedDaemonSet) -> Self {
        let message = if status.desired_number_scheduled == 0 {
            "no node matches the pod template"
        } else if status.current_number_scheduled == 0 {
            "no pod was created. Its events give the cause, such as a Pod Security level that forbids host ports"
        } else {
            "pods are starting"
        };
        let unavailable = (status.number_ready == 0).then(|| DeploymentCondition {
            type_: Some("Available".to_owned()),
            status: Some("False".to_owned()),
            message: Some(message.to_owned()),
            last_transition_time: metadata.creation_timestamp.clone(),
            ..DeploymentCondition::default()
        });
        let mut observed = Self {
            metadata,
            ..Self::default()
        };
        observed.status.observed_generation = status.observed_generation;
        observed.status.replicas = Some(status.current_number_scheduled);
        observed.status.updated_replicas = Some(status.updated_number_scheduled);
        observed.status.ready_replicas = Some(status.number_ready);
        observed.status.unavailable_replicas = Some(status.number_unavailable);
        observed.status.conditions = Some(unavailable.into_iter().collect::<Vec<_>>());
        observed
    }
}

/// Returns the addresses of the nodes on which the DaemonSet with this metadata has a ready pod.
///
/// # Errors
/// Fails if the pods cannot be listed.
pub(super) async fn node_addresses(
    client: &Client,
    selector: Selector,
    daemon_set: &ObjectMeta,
) -> Result<Vec<String>, ApiError> {
    let namespace = daemon_set.namespace.as_deref().unwrap_or_default();
    let api = Api::<Pod>::namespaced(client.clone(), namespace);
    let params = ListParams::default().labels_from(&selector);
    let pods = api.list(&params).await?;
    Ok(ready_nodes(&pods.items, daemon_set))
}

pub(super) fn ready_nodes(pods: &[Pod], daemon_set: &ObjectMeta) -> Vec<String> {
    let serving = pods.iter().filter(|pod| {
        let mut owners = pod.owner_references().iter();
        pod.metadata.deletion_timestamp.is_none()
            && owners.any(|owner| Some(&owner.uid) == daemon_set.uid.as_ref())
    });
    let ready = serving
        .filter_map(|pod| pod.status.as_ref())
        .filter(|status| {
            let mut conditions = status.conditions.iter().flatten();
            conditions.any(|found| found.type_ == "Ready" && found.status == "True")
        });
    let addresses: BTreeSet<_> = ready
        .flat_map(|status| status.host_ips.iter().flatten())
        .map(|address| address.ip.clone())
        .collect();
    addresses.into_iter().collect()
}
