//! Tells the control plane when one node or availability zone holds its quorum, or all pods of a Deployment, and
//! when a gateway cannot replace its pods.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::{Node, Pod, PodCondition};
use kube::api::ListParams;
use kube::core::ObjectMeta;
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::Deserialize;
use tokio::time::{Instant, sleep_until};

use crate::cluster::{
    ApiError, FIELD_MANAGER, MANAGED_BY_LABEL, ObjectCache, WatchReadiness, WatchScope, watch,
    watch_config,
};
use crate::control_plane::ControlPlaneClient;
use crate::gateway_instance::{ObservedDeployment, observed_metadata, rollout_failure};

const ZONE_LABEL: &str = "topology.kubernetes.io/zone";
/// Time for which changes of pods are collected, and after which a failed report is repeated.
const DELAY: Duration = Duration::from_secs(10);
/// Maximum number of warnings about gateways.
const MAX_GATEWAYS: usize = 20;

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = Pod)]
#[serde(default)]
struct PlacedPod {
    #[serde(deserialize_with = "observed_metadata")]
    metadata: ObjectMeta,
    spec: PlacedSpec,
    status: PlacedStatus,
}

impl PlacedPod {
    /// Returns its node, or an empty string unless it is ready.
    fn serving_node(&self) -> String {
        let mut conditions = self.status.conditions.iter();
        if conditions.any(|found| found.type_ == "Ready" && found.status == "True") {
            self.spec.node_name.clone()
        } else {
            String::new()
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct PlacedStatus {
    conditions: Vec<PodCondition>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PlacedSpec {
    node_name: String,
}

/// The workload of the control plane, whose pods have the label `app=NAME`.
pub(crate) struct ControlPlanePods {
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// Whether a majority of them must run. Otherwise one is enough.
    pub(crate) needs_quorum: bool,
}

/// The node of each pod, or an empty string while it has none. A pod of a Deployment has one only while it is ready.
#[derive(Debug, Default, PartialEq)]
struct Placement {
    control_plane: Vec<String>,
    /// By `NAMESPACE/DEPLOYMENT`.
    gateways: BTreeMap<String, Vec<String>>,
    /// The gateways whose rollout cannot proceed, named in the same way.
    stuck: BTreeSet<String>,
}

/// Follows the pods of the control plane, and those of gateways in `gateway_scope`. Runs until a watch ends, which
/// none does.
pub(crate) async fn run(
    client: Client,
    control_plane: ControlPlaneClient,
    replicas: ControlPlanePods,
    gateway_scope: Option<WatchScope>,
) {
    let readiness = WatchReadiness::default();
    let api = Api::namespaced(client.clone(), &replicas.namespace);
    let config = watch_config().labels(&format!("app={}", replicas.name));
    let mut own_events = watch::<PlacedPod>(api, config, &readiness);
    let config = watch_config().labels(&format!("{MANAGED_BY_LABEL}={FIELD_MANAGER}"));
    let mut gateway_events = futures::stream::pending().boxed();
    let mut deployment_events = futures::stream::pending().boxed();
    if let Some(scope) = gateway_scope {
        gateway_events = scope.watch_builtin::<PlacedPod>(&client, config.clone(), &readiness);
        deployment_events = scope.watch_builtin::<ObservedDeployment>(&client, config, &readiness);
    }
    let mut deployments = ObjectCache::default();
    let mut own_pods = ObjectCache::default();
    let mut gateway_pods = ObjectCache::default();
    let mut reported = None;
    let mut due = None;
    loop {
        tokio::select! {
            Some(event) = own_events.next() => drop(own_pods.apply(event)),
            Some(event) = gateway_events.next() => drop(gateway_pods.apply(event)),
            Some(event) = deployment_events.next() => drop(deployments.apply(event)),
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                due = None;
                let placement = Placement::of(&own_pods, replicas.needs_quorum, &gateway_pods, &deployments);
                if !own_pods.has_synced() || reported.as_ref() == Some(&placement) {
                    continue;
                }
                let Err(error) = report(&client, &control_plane, &placement, replicas.needs_quorum).await else {
                    reported = Some(placement);
                    continue;
                };
                tracing::warn!(error, "failed to report where the pods run; retrying");
            }
            else => return,
        }
        due.get_or_insert_with(|| Instant::now() + DELAY);
    }
}

impl Placement {
    fn of(
        replicas: &ObjectCache<PlacedPod>,
        needs_quorum: bool,
        gateways: &ObjectCache<PlacedPod>,
        deployments: &ObjectCache<ObservedDeployment>,
    ) -> Self {
        let stays = |pod: &&PlacedPod| pod.metadata.deletion_timestamp.is_none();
        let mut placement = Self::default();
        for pod in replicas.all().filter(stays) {
            // Status already reports the members that do not answer.
            placement.control_plane.push(if needs_quorum {
                pod.spec.node_name.clone()
            } else {
                pod.serving_node()
            });
        }
        for pod in gateways.all().filter(stays) {
            // The name of a ReplicaSet is that of its Deployment, and a hash.
            let replica_set = pod
                .owner_references()
                .iter()
                .find(|owner| owner.kind == "ReplicaSet");
            if let Some((deployment, _)) = replica_set.and_then(|owner| owner.name.rsplit_once('-'))
            {
                let name = format!("{}/{deployment}", pod.namespace().unwrap_or_default());
                placement
                    .gateways
                    .entry(name)
                    .or_default()
                    .push(pod.serving_node());
            }
        }
        for deployment in deployments.all() {
            if rollout_failure(deployment).is_some() {
                let namespace = deployment.namespace().unwrap_or_default();
                placement
                    .stuck
                    .insert(format!("{namespace}/{}", deployment.name_any()));
            }
        }
        placement
    }
}

async fn report(
    client: &Client,
    control_plane: &ControlPlaneClient,
    placement: &Placement,
    needs_quorum: bool,
) -> Result<(), String> {
    let api = Api::<Node>::all(client.clone());
    let nodes = api.list_metadata(&ListParams::default().match_any()).await;
    let mut zones = BTreeMap::new();
    for node in nodes.map_err(|error| ApiError::from(error).to_string())? {
        zones.insert(node.name_any(), node.labels().get(ZONE_LABEL).cloned());
    }
    let text = warnings(placement, needs_quorum, &zones).join("\n");
    let stored = control_plane.put_placement_warning(&text).await;
    stored.map_err(|error| error.to_string())
}

/// The availability zone of each node of the cluster.
type Zones = BTreeMap<String, Option<String>>;

fn warnings(placement: &Placement, needs_quorum: bool, zones: &Zones) -> Vec<String> {
    let mut gateways = Vec::new();
    for (name, nodes) in &placement.gateways {
        let owner = format!("the gateway {name}");
        gateways.extend(deployment_warning(&owner, "stop its traffic", nodes, zones));
    }
    for name in &placement.stuck {
        gateways.push(format!(
            "the gateway {name} cannot start new pods, so it would not replace a lost one, and its changed settings are not in effect: `kubectl describe` of its Gateway or MeshGatewayInstance has the cause"
        ));
    }
    gateways.truncate(MAX_GATEWAYS);
    let nodes = &placement.control_plane;
    let total = nodes.len();
    let replicas = if needs_quorum {
        domain_with(total / 2 + 1, nodes, zones).map(|domain| format!(
            "most of the {total} members of the control plane run {domain}, whose loss would stop all writes: provide nodes in three availability zones, remove controlPlane.allowSharedNodes if it is set, and delete one of those pods with its volume"
        ))
    } else {
        let harm = "keep changes from proxies for minutes";
        deployment_warning("the control plane", harm, nodes, zones)
    };
    replicas.into_iter().chain(gateways).collect()
}

/// Returns the warning for a Deployment of several pods, if those that are ready share a node or availability zone.
fn deployment_warning(owner: &str, harm: &str, nodes: &[String], zones: &Zones) -> Option<String> {
    let total = nodes.len();
    let ready: Vec<_> = nodes.iter().filter(|node| !node.is_empty()).collect();
    if let [node] = ready[..]
        && total > 1
        && zones.len() > 1
    {
        return Some(format!(
            "only one of the {total} pods of {owner} is ready, on the Kubernetes node {node}, whose loss would {harm}: `kubectl describe` of the others has the cause"
        ));
    }
    let domain = domain_with(ready.len(), nodes, zones)?;
    Some(format!(
        "all {} ready pods of {owner} run {domain}, whose loss would {harm}: make room elsewhere, and delete one of them",
        ready.len()
    ))
}

/// Describes the node or availability zone with at least `count` of several pods. If the cluster has no other,
/// nothing could be done about it.
fn domain_with(count: usize, nodes: &[String], zones: &Zones) -> Option<String> {
    let nodes = nodes.iter().filter(|node| !node.is_empty());
    if zones.len() > 1
        && let Some(node) = repeated(nodes.clone(), count)
    {
        return Some(format!("on the Kubernetes node {node}"));
    }
    let zone = repeated(nodes.filter_map(|node| zones.get(node)?.as_ref()), count)?;
    let all: BTreeSet<_> = zones.values().flatten().collect();
    (all.len() > 1).then(|| format!("in the availability zone {zone}"))
}

/// Returns a name that occurs at least twice, and at least `count` times.
fn repeated<'a>(names: impl Iterator<Item = &'a String>, count: usize) -> Option<&'a String> {
    let mut counts = BTreeMap::new();
    for name in names {
        let seen = counts.entry(name).or_insert(0);
        *seen += 1;
        if *seen >= count.max(2) {
            return Some(name);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_about_domain_with_majority_or_all_pods() {
        for (pods, zones, of_quorum, of_deployment) in [
            ("a", "x y", None, None),
            ("a b c", "x y z", None, None),
            ("a a b", "x y z", Some("node a"), None),
            ("a a", "x y", Some("node a"), Some("node a")),
            ("a a", "x", None, None),
            ("a b c", "x y y", Some("zone y"), None),
            ("b c", "x y y", Some("zone y"), Some("zone y")),
            ("a b c", "x x x", None, None),
            ("a  ", "x y z", None, Some("node a")),
            ("a ", "x", None, None),
            (" ", "x y", None, None),
            ("a b ", "x y z", None, None),
            ("b c  ", "x y y", None, Some("zone y")),
            ("a a b b c", "x y z", None, None),
        ] {
            let nodes: Vec<_> = pods.split(' ').map(str::to_owned).collect();
            let names = ["a", "b", "c"].map(str::to_owned).into_iter();
            let zones = names
                .zip(zones.split(' ').map(|zone| Some(zone.to_owned())))
                .collect();
            let placement = Placement {
                control_plane: nodes.clone(),
                gateways: [("shop/edge".to_owned(), nodes)].into(),
                ..Placement::default()
            };
            for (needs_quorum, replicas) in [(true, of_quorum), (false, of_deployment)] {
                let found = warnings(&placement, needs_quorum, &zones);
                let expected: Vec<_> = replicas.into_iter().chain(of_deployment).collect();
                assert_eq!(found.len(), expected.len(), "{pods}: {found:?}");
                for (text, domain) in found.iter().zip(expected) {
                    assert!(text.contains(domain), "{text}");
                }
            }
        }
    }
}
