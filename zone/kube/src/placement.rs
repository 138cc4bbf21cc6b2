//! Tells the control plane when one node or availability zone holds its quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::ListParams;
use kube::core::ObjectMeta;
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::Deserialize;
use torii_runtime::Backoff;

use crate::cluster::{ApiError, ObjectCache, WatchReadiness, watch, watch_config};
use crate::control_plane::ControlPlaneClient;

const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = Pod)]
#[serde(default)]
struct MemberPod {
    metadata: ObjectMeta,
    spec: MemberSpec,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct MemberSpec {
    node_name: String,
}

/// Follows the pods of `stateful_set`. Runs until the watch ends, which it does not.
pub(crate) async fn run(
    client: Client,
    control_plane: ControlPlaneClient,
    namespace: String,
    stateful_set: String,
) {
    let api = Api::namespaced(client.clone(), &namespace);
    let config = watch_config().labels(&format!("app={stateful_set}"));
    let mut events = watch::<MemberPod>(api, config, &WatchReadiness::default());
    let mut pods = ObjectCache::default();
    let mut reported = None;
    while let Some(event) = events.next().await {
        pods.apply(event);
        let nodes: Vec<_> = pods.all().map(|pod| pod.spec.node_name.clone()).collect();
        if !pods.has_synced() || reported.as_ref() == Some(&nodes) {
            continue;
        }
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));
        while let Err(error) = report(&client, &control_plane, &nodes).await {
            tracing::warn!(
                error,
                "failed to report where the control plane runs; retrying"
            );
            backoff.wait().await;
        }
        reported = Some(nodes);
    }
}

async fn report(
    client: &Client,
    control_plane: &ControlPlaneClient,
    members: &[String],
) -> Result<(), String> {
    let mut zones = BTreeMap::new();
    if members.len() > 1 {
        let api = Api::<Node>::all(client.clone());
        let nodes = api.list_metadata(&ListParams::default().match_any()).await;
        for node in nodes.map_err(|error| ApiError::from(error).to_string())? {
            zones.extend(
                node.labels()
                    .get(ZONE_LABEL)
                    .map(|zone| (node.name_any(), zone.clone())),
            );
        }
    }
    let warning = warning(members, &zones).unwrap_or_default();
    let stored = control_plane.put_placement_warning(&warning).await;
    stored.map_err(|error| error.to_string())
}

/// `members` has the node of each pod, or an empty string while it has none. `zones` is by node.
fn warning(members: &[String], zones: &BTreeMap<String, String>) -> Option<String> {
    let nodes = members.iter().filter(|node| !node.is_empty());
    let total = members.len();
    if let Some((node, count)) = majority(nodes.clone(), total) {
        return Some(format!(
            "{count} of its {total} members run on the Kubernetes node {node}, whose loss would stop all writes: give each its own node, and remove controlPlane.allowSharedNodes or correct controlPlane.affinity"
        ));
    }
    // In a cluster with one availability zone, nothing could be done about it.
    if zones.values().collect::<BTreeSet<_>>().len() < 2 {
        return None;
    }
    let (zone, count) = majority(nodes.filter_map(|node| zones.get(node)), total)?;
    Some(format!(
        "{count} of its {total} members run in the availability zone {zone}, whose loss would stop all writes: provide nodes in three zones, and delete one of those pods with its volume"
    ))
}

/// Returns the domain that has more than half of `total` members, and several, with their number.
fn majority<'a>(
    domains: impl Iterator<Item = &'a String>,
    total: usize,
) -> Option<(&'a String, usize)> {
    let mut counts = BTreeMap::new();
    for domain in domains {
        *counts.entry(domain).or_insert(0) += 1;
    }
    counts
        .into_iter()
        .find(|(_, count)| *count > 1 && 2 * count > total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_about_domain_with_majority() {
        for (members, zones, expected) in [
            ("a", "x y", None),
            ("a b c", "x y z", None),
            ("a a b", "x y z", Some("node a")),
            ("a b c", "x y y", Some("zone y")),
            ("a b c", "x x x", None),
            ("a  ", "x y z", None),
            ("a a b b c", "x y z", None),
        ] {
            let members: Vec<_> = members.split(' ').map(str::to_owned).collect();
            let nodes = ["a", "b", "c"].map(str::to_owned).into_iter();
            let zones = nodes.zip(zones.split(' ').map(str::to_owned)).collect();
            match (warning(&members, &zones), expected) {
                (Some(text), Some(domain)) => assert!(text.contains(domain), "{text}"),
                (found, _) => assert_eq!(found.as_deref(), expected, "{members:?}"),
            }
        }
    }
}
