//! Resources that proxies in pods had at the zone, when their pods went while no control plane led: nobody is to be sent there.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;
use torii_resource::{Descriptor, ResourceKey};

use super::cache::Id;
use super::observed::SlimPod;
use super::ownership::{BROUGHT, PodOrigin};
use crate::api::{ClusterApi, Collection, WatchTarget, list};
use crate::control_plane::ControlPlaneClient;

/// Deletes it.
///
/// # Errors
/// A sentence that says who did not answer, or refused.
pub(crate) async fn sweep(
    api: &ClusterApi,
    zone: &ControlPlaneClient,
    origin: &PodOrigin,
) -> Result<(), String> {
    let mut all = Vec::new();
    for kind in BROUGHT {
        let resources = zone.list(kind).await;
        all.push((kind, resources.map_err(|error| error.to_string())?.0));
    }
    // After them: whoever has no pod now has lost it.
    let pods = WatchTarget::all(Collection::of::<Pod>(None));
    let pods = list(api, &pods).await;
    let (pods, _) = pods.map_err(|error| error.to_string())?;
    for (kind, resources) in all {
        for key in deserted(kind, &resources, &pods, origin) {
            let deleted = zone.delete(kind, &key).await;
            deleted.map_err(|error| error.to_string())?;
            tracing::info!(resource = %key, "deleted: its pod went while nobody led");
        }
    }
    Ok(())
}

/// The resources of this cluster's pods without such a pod. PURE.
fn deserted(
    kind: &Descriptor,
    resources: &[Value],
    pods: &[SlimPod],
    origin: &PodOrigin,
) -> Vec<ResourceKey> {
    let present = pods.iter().filter(|pod| !pod.has_ended());
    let present: BTreeSet<Id> = present
        .map(|pod| (pod.metadata.namespace.clone(), pod.metadata.name.clone()))
        .collect();
    let lost = resources.iter().filter(|resource| {
        let pod = origin.brought_by(kind, resource);
        let pod = pod.or_else(|| origin.made_for(kind, resource));
        pod.is_some_and(|pod| !present.contains(&pod))
    });
    lost.map(|resource| key(kind, resource)).collect()
}

/// The key of a resource as REST shows it.
pub(super) fn key(kind: &Descriptor, resource: &Value) -> ResourceKey {
    let text = |field: &str| resource[field].as_str().unwrap_or_default();
    ResourceKey::new(kind.name, text("mesh"), text("name"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use torii_resource::Kind as _;
    use torii_resource::kinds::{Dataplane, ZoneEgress};

    use super::*;
    use crate::resource_sync::ORIGIN;

    #[test]
    fn only_what_a_pod_of_this_cluster_has_left_goes() {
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
            let deserted = deserted(kind, resources, &pods, &origin).into_iter();
            deserted.map(|key| key.name).collect()
        };
        let dataplane = |name: &str, origin: &str| json!({ "mesh": "default", "name": name, "labels": { ORIGIN: origin } });
        let dataplanes = [
            dataplane("here.sales", "c.pods"),
            dataplane("gone.sales", "c.pods"),
            dataplane("ended.sales", "c.pods"),
            dataplane("gone-gateway.sales", "c.gateways"),
            // An object of the cluster, a machine's, and another cluster's.
            dataplane("written.sales", "c"),
            json!({ "mesh": "default", "name": "machine" }),
            dataplane("gone.sales", "d.pods"),
        ];
        let wanted = ["gone.sales", "ended.sales", "gone-gateway.sales"];
        assert_eq!(names(&Dataplane::DESCRIPTOR, &dataplanes), wanted);

        let egress = |name: &str, place: &str| json!({ "name": name, "labels": { "torii.io/pod-of": place } });
        let egresses = [
            egress("out", "east.system"),
            egress("gone", "east.system"),
            // That of another zone, which every zone knows, and a machine's.
            egress("other", "west.system"),
            json!({ "name": "machine" }),
        ];
        assert_eq!(names(&ZoneEgress::DESCRIPTOR, &egresses), ["gone"]);
    }
}
