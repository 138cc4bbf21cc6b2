//! Deregisters the disconnected proxies of gateway pods that Kubernetes has taken out of service.
//!
//! The pod of a dead node remains until somebody deletes the node. It gets no traffic, so its proxy must
//! not count in the status of routes. A proxy that returns registers again.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::core::ObjectMeta;
use kube::{Client, Resource, ResourceExt as _};
use serde::Deserialize;
use torii_api_types::status::{ProxyState, ReportedProxy, Status};
use torii_resource::kinds::Dataplane;
use torii_resource::{Kind as _, ResourceKey};

use super::observed::SlimPodCondition;
use crate::cluster::{
    FIELD_MANAGER, MANAGED_BY_LABEL, ObjectCache, WatchReadiness, WatchScope, watch_config,
};
use crate::control_plane::{ControlPlaneClient, ControlPlaneError};
use crate::gateway_instance::observed_metadata;

/// Time between two looks at the zone's proxies, while a pod is out of service.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = Pod)]
#[serde(default)]
struct GatewayPod {
    #[serde(deserialize_with = "observed_metadata")]
    metadata: ObjectMeta,
    status: GatewayPodStatus,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct GatewayPodStatus {
    conditions: Vec<SlimPodCondition>,
}

impl GatewayPod {
    /// Returns whether Kubernetes overrules what the kubelet last said, as it does for a lost node.
    fn is_out_of_service(&self) -> bool {
        let status_of = |name: &str| {
            let mut conditions = self.status.conditions.iter();
            conditions
                .find(|found| found.r#type == name)
                .map(|found| &*found.status)
        };
        status_of("Ready") == Some("False") && status_of("ContainersReady") == Some("True")
    }
}

/// Runs until the watch ends, which it does not.
pub(crate) async fn run(client: Client, scope: WatchScope, zone: ControlPlaneClient) {
    let config = watch_config().labels(&format!("{MANAGED_BY_LABEL}={FIELD_MANAGER}"));
    let mut events = scope.watch_builtin::<GatewayPod>(&client, config, &WatchReadiness::default());
    let mut pods = ObjectCache::default();
    // The names of the Dataplanes.
    let mut lost = BTreeSet::new();
    let mut checks = tokio::time::interval(CHECK_INTERVAL);
    checks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            event = events.next() => {
                let Some(event) = event else { return };
                for change in pods.apply(event) {
                    let is_lost = change.after.as_ref().is_some_and(|pod| pod.is_out_of_service());
                    let Some(pod) = change.into_latest() else { continue };
                    let name = format!("{}.{}", pod.name_any(), pod.namespace().unwrap_or_default());
                    if is_lost {
                        lost.insert(name);
                    } else {
                        lost.remove(&name);
                    }
                }
            }
            _ = checks.tick(), if !lost.is_empty() => {
                if let Err(error) = deregister(&zone, &lost).await {
                    tracing::warn!(%error, "failed to deregister the proxies of lost pods; retrying");
                }
            }
        }
    }
}

async fn deregister(
    zone: &ControlPlaneClient,
    lost: &BTreeSet<String>,
) -> Result<(), ControlPlaneError> {
    for key in disconnected(&zone.status().await?) {
        if lost.contains(&key.name) {
            zone.delete(&Dataplane::DESCRIPTOR, &key).await?;
            tracing::info!(resource = %key, "deregistered the proxy of a pod that is out of service");
        }
    }
    Ok(())
}

/// A pod that only the API server cannot reach keeps its proxy, which may still get traffic.
fn disconnected(status: &Status) -> Vec<ResourceKey> {
    let proxies = status.zones.iter().flat_map(|zone| &zone.proxies);
    proxies
        .filter(|proxy| proxy.state == ProxyState::Disconnected)
        .map(ReportedProxy::key)
        .collect()
}
