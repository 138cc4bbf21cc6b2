//! Connections from `torii-kube run` to the control planes in its pod, and detection of when to
//! reconnect.

use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use torii_api_types::status::ControlPlaneRole;
use torii_resource::Descriptor;
use torii_runtime::Backoff;

use crate::config::KubeFlags;
use crate::control_plane::{ConnectedControlPlane, ControlPlaneError};
use crate::resource_sync;

/// Health check interval, and the time without a response after which this replica yields to
/// another whose control plane may be healthy.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const UNHEALTHY_TIMEOUT: Duration = Duration::from_secs(20);

/// The control plane that Kubernetes objects are synced to, and the zone for this cluster's
/// gateways if it is a different one.
pub(crate) struct ControlPlaneClients {
    pub(crate) primary: ConnectedControlPlane,
    pub(crate) zone: Option<ConnectedControlPlane>,
    /// Whether another release runs the cluster's other control plane.
    has_other_release: bool,
}

impl ControlPlaneClients {
    /// Waits until all configured control planes respond.
    pub(crate) async fn connect(flags: &KubeFlags) -> Self {
        Self {
            has_other_release: flags.shared_cluster,
            primary: connect_with_retry(&flags.control_plane_context).await,
            zone: match &flags.zone_context {
                Some(context) => Some(connect_with_retry(context).await),
                None => None,
            },
        }
    }

    pub(crate) fn zone(&self) -> Option<&ConnectedControlPlane> {
        let is_zone = |control_plane: &&ConnectedControlPlane| {
            control_plane.status.role == ControlPlaneRole::Zone
        };
        self.zone
            .as_ref()
            .or_else(|| Some(&self.primary).filter(is_zone))
    }

    /// Returns whether the cluster writes to both a global control plane and a zone.
    pub(crate) fn is_shared(&self) -> bool {
        self.has_other_release || self.zone.is_some()
    }

    /// Returns each control plane with the kinds to sync to it. For example, a global control plane
    /// rejects Dataplanes, so they go to the zone of its cluster.
    pub(crate) fn sync_targets(&self) -> Vec<(&ConnectedControlPlane, Vec<&'static Descriptor>)> {
        let mut targets = Vec::new();
        for target in std::iter::once(&self.primary).chain(&self.zone) {
            let mode = target.mode();
            let kinds = resource_sync::kinds()
                .filter(|kind| !self.is_shared() || resource_sync::belongs_to(kind, &mode));
            targets.push((target, kinds.collect()));
        }
        targets
    }

    /// Monitors the connections and returns the reason when they must be reopened. Reconnecting
    /// loads a new token and the current trust bundle.
    pub(crate) async fn wait_for_disconnect(&self) -> &'static str {
        let mut last_response = Instant::now();
        // Digest of the last trust bundle acknowledged to each control plane.
        let mut acked_digests = [None, None];
        while last_response.elapsed() < UNHEALTHY_TIMEOUT {
            sleep(HEALTH_CHECK_INTERVAL).await;
            let colocated = async { ping(self.zone.as_ref()?).await };
            let (response, colocated) = tokio::join!(ping(&self.primary), colocated);
            let mut responses = response.iter().chain(&colocated);
            if responses.any(|response| {
                response
                    .as_ref()
                    .is_err_and(ControlPlaneError::is_unauthenticated)
            }) {
                return "the control plane rejected the token";
            }
            let targets = std::iter::once(&self.primary).chain(&self.zone);
            let responses = [&response, &colocated].into_iter().zip(&mut acked_digests);
            for (target, (response, acked)) in targets.zip(responses) {
                // Check after the response. A node writes a bundle to disk before advertising it, so an
                // unchanged file means that the advertised bundle is already trusted.
                if target.trust_bundle_changed() {
                    return "the trust bundle of the control plane changed";
                }
                if let Some(Ok(Some(digest))) = response
                    && acked.as_ref() != Some(digest)
                    && let Ok(Ok(())) =
                        timeout(HEALTH_CHECK_INTERVAL, target.ack_trust_bundle(digest)).await
                {
                    *acked = Some(digest.clone());
                }
            }
            let is_zone_up = self.zone.is_none() || matches!(colocated, Some(Ok(_)));
            if matches!(response, Some(Ok(_)))
                && is_zone_up
                && self.primary.client.has_quorum().await
            {
                last_response = Instant::now();
            }
        }
        "the control plane is not responding, or has no quorum"
    }
}

/// Pings a control plane. Returns `None` on timeout.
async fn ping(
    connected: &ConnectedControlPlane,
) -> Option<Result<Option<String>, ControlPlaneError>> {
    timeout(HEALTH_CHECK_INTERVAL, connected.client.ping())
        .await
        .ok()
}

/// Connects to a control plane, retrying while it starts. It writes the context file on its first
/// start.
pub(crate) async fn connect_with_retry(context: &Path) -> ConnectedControlPlane {
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));
    let mut last_reason = String::new();
    loop {
        let reason = match ConnectedControlPlane::connect(context).await {
            Ok(connected) => return connected,
            Err(reason) => reason,
        };
        if reason != last_reason {
            tracing::info!(reason, "waiting for the control plane");
            last_reason = reason;
        }
        backoff.wait().await;
    }
}
