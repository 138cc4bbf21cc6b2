//! Fences the previous leader if it is still running.
//!
//! A leader that is cut off from the API server does not know that it has lost the Lease, and would
//! keep serving stale cluster state to its proxies. The new leader therefore contacts it directly.
//! The old control plane returns a final snapshot and exits.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use http::Uri;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client};
use tokio::time::Instant;
use torii_auth::tls::write_private;
use torii_runtime::Backoff;

use super::identity_secret::ZoneIdentitySecret;
use super::standby_snapshot::SNAPSHOT_FILE;
use crate::cluster::ApiError;
use crate::config::FailoverFlags;

/// How long to keep trying to reach the previous leader. Usually it is gone, and a new pod with the
/// same name is a standby.
const FENCING_TIMEOUT: Duration = Duration::from_secs(120);

/// Asks the pod `previous` to step down, retrying until it responds, is not found, or the timeout
/// expires. Its final snapshot is saved unless `leader_file` exists, which means that this pod
/// already has newer state.
pub(super) async fn fence_previous_leader(
    api: &Client,
    flags: &FailoverFlags,
    leader_file: &Path,
    previous: &str,
) {
    let Some(address) = &flags.leader_address else {
        return;
    };
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    let started = Instant::now();
    while started.elapsed() < FENCING_TIMEOUT {
        match request_step_down(api, flags, address, previous).await {
            Ok(None) => return,
            Ok(Some(snapshot)) => {
                tracing::warn!(
                    pod = previous,
                    "previous leader was still running and has stepped down"
                );
                // There is no await between the check and the write, so the task that removes old
                // snapshots cannot run in between.
                if !leader_file.exists()
                    && let Err(error) =
                        write_private(&flags.data_dir.join(SNAPSHOT_FILE), &snapshot)
                {
                    tracing::warn!(%error, "failed to save the previous leader's final snapshot; local state may be a second behind");
                }
                return;
            }
            Err(reason) => {
                tracing::debug!(
                    reason,
                    pod = previous,
                    "failed to reach the previous leader"
                );
            }
        }
        backoff.wait().await;
    }
}

/// Asks the pod to step down and returns its final snapshot, or `None` if the pod does not exist.
async fn request_step_down(
    api: &Client,
    flags: &FailoverFlags,
    address: &Uri,
    pod: &str,
) -> Result<Option<bytes::Bytes>, String> {
    let pods = Api::<Pod>::namespaced(api.clone(), &flags.namespace);
    let object = pods.get_opt(pod).await;
    let Some(object) = object.map_err(|error| ApiError::from(error).to_string())? else {
        return Ok(None);
    };
    let ip = object
        .status
        .and_then(|status| status.pod_ip)
        .unwrap_or_default();
    let ip: IpAddr = ip
        .parse()
        .map_err(|_| "the pod has no IP address".to_owned())?;
    let secret = ZoneIdentitySecret::fetch(api, &flags.namespace).await;
    let secret = secret.map_err(|error| error.to_string())?;
    let client = secret
        .ok_or("no leader has been elected yet")?
        .pod_client(ip, address)?;
    let snapshot = client.step_down(&flags.identity).await;
    snapshot.map(Some).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use axum::Router;
    use axum::extract::Query;
    use axum::routing::post;
    use jiff::Timestamp;
    use torii_auth::tls::{Ca, ClientAuth, TlsIdentity, server_config};
    use torii_runtime::{ServeOptions, Shutdown};

    use super::*;
    use crate::failover::{initial_leader_flags, running_zone_client};

    /// Starts a fake control plane. Its certificate has the Service name, not the pod IP.
    async fn start_control_plane(ca: &Ca, router: Router) -> u16 {
        let hour = Duration::from_secs(3600);
        let issued = ca.issue("control plane", ["torii.system"], hour, Timestamp::now());
        let issued = issued.unwrap();
        let (chain, key) = (issued.certificate_pem, issued.key_pem);
        let identity = TlsIdentity::from_pem(chain.as_bytes(), key.as_bytes()).unwrap();
        let tls = server_config(identity, ClientAuth::None).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (stop, options) = (Shutdown::new().token(), ServeOptions::new("test"));
        tokio::spawn(torii_runtime::serve_tls(
            listener, tls, router, stop, options,
        ));
        port
    }

    #[tokio::test]
    async fn previous_leader_steps_down_and_hands_over_snapshot() {
        torii_auth::tls::install_provider();
        let ca = Ca::generate("zone", Timestamp::now()).unwrap();
        let step_down = |Query(query): Query<Vec<(String, String)>>| async move {
            format!("left for {}", query[0].1)
        };
        let router = Router::new().route("/torii/standby", post(step_down));
        let port = start_control_plane(&ca, router).await;
        let api = running_zone_client(ca.certificate_pem());

        let dir = tempfile::tempdir().unwrap();
        let address = format!("https://torii.system:{port}").parse().unwrap();
        let flags = FailoverFlags {
            leader_address: Some(address),
            ..initial_leader_flags(dir.path())
        };
        let (leader_file, snapshot) =
            (dir.path().join("lead.yaml"), dir.path().join(SNAPSHOT_FILE));
        // A pod that does not exist is not retried.
        fence_previous_leader(&api, &flags, &leader_file, "pod-2").await;
        assert!(!snapshot.exists());
        fence_previous_leader(&api, &flags, &leader_file, "pod-1").await;
        assert_eq!(fs::read_to_string(&snapshot).unwrap(), "left for pod-0");

        // Once the leader file exists, local state is newer than the snapshot.
        fs::remove_file(&snapshot).unwrap();
        fs::write(&leader_file, "").unwrap();
        fence_previous_leader(&api, &flags, &leader_file, "pod-1").await;
        assert!(!snapshot.exists());
    }
}
