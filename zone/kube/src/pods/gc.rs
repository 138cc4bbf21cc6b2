//! Garbage-collects the proxy resources of pods that were deleted while the zone had no data, so
//! that no traffic is sent to them.

use std::collections::BTreeSet;

use kube::Client;
use serde_json::Value;
use torii_resource::{Descriptor, ResourceKey};

use super::observed::SlimPod;
use super::ownership::{PodOrigin, SELF_REGISTERED_KINDS};
use crate::cluster::{NamespacedName, WatchScope, namespaced_name};
use crate::control_plane::ControlPlaneClient;

/// Deletes the Dataplanes, ZoneIngresses and ZoneEgresses of this cluster's pods that no longer
/// exist.
///
/// # Errors
/// Returns a message if a request to the zone or the API server fails.
pub(crate) async fn delete_orphans(
    client: &Client,
    scope: &WatchScope,
    zone: &ControlPlaneClient,
    origin: &PodOrigin,
) -> Result<(), String> {
    let mut resources_by_kind = Vec::new();
    for kind in SELF_REGISTERED_KINDS {
        let resources = zone.list(kind).await;
        resources_by_kind.push((kind, resources.map_err(|error| error.to_string())?.0));
    }
    // List pods after the resources, so that a resource without a pod is certainly orphaned.
    let pods = scope
        .list(client)
        .await
        .map_err(|error| error.to_string())?;
    for (kind, resources) in resources_by_kind {
        for key in find_orphans(kind, &resources, &pods, origin) {
            let deleted = zone.delete(kind, &key).await;
            deleted.map_err(|error| error.to_string())?;
            tracing::info!(resource = %key, "deleted resource of a pod that was removed while the zone had no data");
        }
    }
    Ok(())
}

/// Returns the resources that belong to this cluster's pods and whose pod is not running.
fn find_orphans(
    kind: &Descriptor,
    resources: &[Value],
    pods: &[SlimPod],
    origin: &PodOrigin,
) -> Vec<ResourceKey> {
    let present: BTreeSet<NamespacedName> = pods
        .iter()
        .filter(|pod| !pod.has_terminated())
        .map(namespaced_name)
        .collect();
    let orphaned = resources.iter().filter(|resource| {
        let pod = origin
            .registered_by(kind, resource)
            .or_else(|| origin.created_for(kind, resource));
        pod.is_some_and(|pod| !present.contains(&pod))
    });
    orphaned
        .map(|resource| resource_key(kind, resource))
        .collect()
}

/// Returns the key of a resource in its REST representation.
pub(super) fn resource_key(kind: &Descriptor, resource: &Value) -> ResourceKey {
    let text = |field: &str| resource[field].as_str().unwrap_or_default();
    ResourceKey::new(kind.name, text("mesh"), text("name"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use torii_resource::Kind as _;
    use torii_resource::kinds::{Dataplane, ZoneEgress};

    use super::*;
    use crate::resource_sync::CLUSTER_LABEL;

    #[test]
    fn only_resources_of_missing_cluster_pods_are_orphans() {
        let pods = json!([
            { "metadata": { "name": "here", "namespace": "sales" }, "status": { "phase": "Running" } },
            { "metadata": { "name": "ended", "namespace": "sales" }, "status": { "phase": "Failed" } },
            { "metadata": { "name": "out", "namespace": "system" }, "status": { "phase": "Running" } },
        ]);
        let pods: Vec<SlimPod> = serde_json::from_value(pods).unwrap();
        let origin = PodOrigin {
            cluster: "c".to_owned(),
            zone: "east".to_owned(),
            namespace: "system".to_owned(),
        };
        let names = |kind, resources: &[Value]| -> Vec<String> {
            find_orphans(kind, resources, &pods, &origin)
                .into_iter()
                .map(|key| key.name)
                .collect()
        };
        let dataplane = |name: &str, origin: &str| json!({ "mesh": "default", "name": name, "labels": { CLUSTER_LABEL: origin } });
        let dataplanes = [
            dataplane("here.sales", "c.pods"),
            dataplane("gone.sales", "c.pods"),
            dataplane("ended.sales", "c.pods"),
            dataplane("gone-gateway.sales", "c.gateways"),
            // A custom resource, a Universal proxy, and a pod of another cluster.
            dataplane("written.sales", "c"),
            json!({ "mesh": "default", "name": "machine" }),
            dataplane("gone.sales", "d.pods"),
        ];
        let expected = ["gone.sales", "ended.sales", "gone-gateway.sales"];
        assert_eq!(names(&Dataplane::DESCRIPTOR, &dataplanes), expected);

        let egress = |name: &str, zone_namespace: &str| json!({ "name": name, "labels": { "torii.io/zone-namespace": zone_namespace } });
        let egresses = [
            egress("out", "east.system"),
            egress("gone", "east.system"),
            // An egress synced from another zone, and a Universal egress.
            egress("other", "west.system"),
            json!({ "name": "machine" }),
        ];
        assert_eq!(names(&ZoneEgress::DESCRIPTOR, &egresses), ["gone"]);
    }
}
