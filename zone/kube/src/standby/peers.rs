//! The pods of the control plane: which of them answer, and which the Service selects.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, Patch};
use kube::core::ObjectMeta;
use kube::runtime::reflector::Store;
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::Deserialize;
use serde_json::json;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::cluster::{ApiError, ObjectCache, WatchReadiness, patch_params, watch, watch_config};
use crate::recovery::responds_ok;

/// Path on the diagnostics port that answers 200 while a replica holds the Lease and runs the controllers.
pub(crate) const LEADER_PATH: &str = "/leader";
/// The label by which the Services select the replicas that serve.
const ACTIVE_LABEL: &str = "torii.io/active";
/// Makes a rollout replace the active replica last, so that there is only one takeover.
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// A replica that is cut off from the API server must still notice that another one leads.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = Pod)]
#[serde(default)]
struct ReplicaPod {
    metadata: ObjectMeta,
    status: ReplicaStatus,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct ReplicaStatus {
    #[serde(rename = "podIP")]
    address: Option<IpAddr>,
}

impl ReplicaPod {
    fn is_in_service(&self) -> bool {
        self.labels().contains_key(ACTIVE_LABEL)
    }
}

pub(super) struct Peers {
    api: Api<Pod>,
    pods: Store<ReplicaPod>,
    /// The name of this pod.
    identity: String,
    /// The diagnostics port of every pod.
    port: u16,
}

impl Peers {
    /// Watches the pods with the label `app=NAME` for as long as the process runs.
    pub(super) fn watch(
        client: &Client,
        namespace: &str,
        name: &str,
        identity: &str,
        port: u16,
    ) -> Self {
        let config = watch_config().labels(&format!("app={name}"));
        let api = Api::namespaced(client.clone(), namespace);
        let mut events = watch::<ReplicaPod>(api, config, &WatchReadiness::default());
        let mut cache = ObjectCache::default();
        let pods = cache.store().clone();
        tokio::spawn(async move {
            while let Some(event) = events.next().await {
                cache.apply(event);
            }
        });
        Self {
            api: Api::namespaced(client.clone(), namespace),
            pods,
            identity: identity.to_owned(),
            port,
        }
    }

    fn others(&self) -> Vec<Arc<ReplicaPod>> {
        let mut pods = self.pods.state();
        pods.retain(|pod| pod.name_any() != self.identity);
        pods
    }

    fn address(&self, pod: &ReplicaPod) -> Option<SocketAddr> {
        Some(SocketAddr::new(pod.status.address?, self.port))
    }

    /// Returns whether another pod exists that is not being deleted.
    pub(super) fn any_remains(&self) -> bool {
        let others = self.others();
        others
            .iter()
            .any(|pod| pod.metadata.deletion_timestamp.is_none())
    }

    /// Returns whether packets reach the holder of the Lease, or a pod of the Service. Its kernel answers, so that
    /// a busy replica is not taken for a lost one.
    pub(super) async fn reaches_active(&self, holder: &str) -> bool {
        let mut active = self.others();
        active.retain(|pod| pod.is_in_service() || pod.name_any() == holder);
        let probes = active.iter().map(async |pod| {
            // The kubelet has yet to report a pod that has just started.
            let Some(address) = self.address(pod) else {
                return true;
            };
            match timeout(PROBE_TIMEOUT, TcpStream::connect(address)).await {
                Ok(Ok(_)) => true,
                Ok(Err(error)) => error.kind() == ErrorKind::ConnectionRefused,
                Err(_) => false,
            }
        });
        join_all(probes).await.contains(&true)
    }

    /// Returns whether other pods are in the Service, and packets reach none of them.
    pub(super) async fn has_unreachable_rival(&self) -> bool {
        self.others().iter().any(|pod| pod.is_in_service())
            && !self.reaches_active(&self.identity).await
    }

    /// Asks the other pods themselves, because this one may be cut off from the API server.
    pub(super) async fn another_leads(&self) -> bool {
        let mut probes = Vec::new();
        for address in self.others().iter().filter_map(|pod| self.address(pod)) {
            probes.push(responds_ok(
                format!("http://{address}{LEADER_PATH}"),
                PROBE_TIMEOUT,
            ));
        }
        join_all(probes).await.contains(&true)
    }

    /// Labels this pod, unless it has the label. A failure is only logged.
    pub(super) async fn join_service(&self) {
        let this_pod = self.pods.find(|pod| pod.name_any() == self.identity);
        if !this_pod.is_some_and(|pod| pod.is_in_service()) {
            self.set_in_service(&self.identity, true).await;
        }
    }

    /// Returns whether no other pod has the label any more.
    pub(super) async fn remove_others_from_service(&self) -> bool {
        let mut is_done = true;
        for pod in self.others().iter().filter(|pod| pod.is_in_service()) {
            is_done &= self.set_in_service(&pod.name_any(), false).await;
        }
        is_done
    }

    /// Returns whether it has succeeded.
    async fn set_in_service(&self, pod: &str, is_in_service: bool) -> bool {
        let patch = Patch::Merge(json!({"metadata": {
            "labels": {ACTIVE_LABEL: is_in_service.then_some("true")},
            "annotations": {DELETION_COST: is_in_service.then_some("1")},
        }}));
        let params = patch_params();
        let error = match timeout(
            REQUEST_TIMEOUT,
            self.api.patch_metadata(pod, &params, &patch),
        )
        .await
        {
            Ok(Ok(_)) => return true,
            Ok(Err(error)) => ApiError::from(error).to_string(),
            Err(error) => error.to_string(),
        };
        tracing::warn!(
            pod,
            error,
            "failed to change the label {ACTIVE_LABEL}; retrying"
        );
        false
    }

    pub(super) async fn delete_own_pod(&self) -> Result<(), ApiError> {
        self.api
            .delete(&self.identity, &DeleteParams::default())
            .await?;
        Ok(())
    }
}
