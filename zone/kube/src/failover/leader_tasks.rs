//! Tasks of the leader pod: labeling itself so that proxies reach it, and saving the zone's
//! identity for the next leader.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, Patch};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;
use tokio::sync::Notify;
use torii_auth::tls::write_private;

use super::dir_watch::DirWatcher;
use super::identity_secret::{self, ZoneIdentityFiles};
use super::standby_snapshot::remove_snapshot;
use crate::cluster::{ApiError, Leadership, WatchReadiness, patch_params};
use crate::config::FailoverFlags;
use crate::control_plane::ConnectedControlPlane;
use crate::gateway_api::{self, GatewayApiContext, ProvisionerLink};
use crate::pods::{self, PodOrigin};
use crate::resource_sync::ClusterOrigin;
use crate::run::cluster_id;

/// Pod label that the zone's Service selects on.
const ACTIVE_LABEL: &str = "torii.io/active";
/// Context file that the control plane writes, with its address and credentials.
const CONTEXT_FILE: &str = "context.yaml";
/// Interval and timeout for polling the control plane's readiness.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(250);
const READY_PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before retrying a failed Kubernetes write.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Time that a new leader gets to become ready. The global control plane accepts it once it detects
/// that the old leader is gone, which takes 30 seconds after a node failure. A pod that is still
/// not ready much later cannot reach the global control plane.
const READY_TIMEOUT: Duration = Duration::from_secs(120);
/// Time after which proxies are routed to a new leader that still lacks Gateway API objects.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct LeaderTasks<'a> {
    pub(super) api: &'a Client,
    pub(super) flags: &'a FailoverFlags,
    /// Path of the file that marks this pod as the last leader.
    pub(super) leader_file: PathBuf,
    /// Name of the previous leader, if there was one.
    pub(super) previous_leader: Option<String>,
}

impl LeaderTasks<'_> {
    /// Waits for the control plane and then publishes this pod as the leader. Returns only if a new
    /// leader does not become ready in time, so that another pod can try.
    pub(super) async fn serve(self) {
        let is_takeover = self
            .previous_leader
            .as_ref()
            .is_some_and(|previous| *previous != self.flags.identity);
        let ready = self.wait_until_ready();
        if is_takeover {
            if tokio::time::timeout(READY_TIMEOUT, ready).await.is_err() {
                return;
            }
        } else {
            ready.await;
        }
        if is_takeover && let Err(reason) = self.gc_dataplanes().await {
            tracing::warn!(
                reason,
                "failed to delete Dataplanes of deleted pods; `torii-kube run` will retry"
            );
        }
        if !self.leader_file.exists()
            && let Err(reason) = self.forward_gateway_api().await
        {
            tracing::warn!(
                reason,
                "failed to write Gateway API objects to the new store; Gateways may lack routes until `torii-kube run` writes them"
            );
        }
        tracing::info!("zone is serving from this pod");
        self.publish().await;
    }

    /// Deletes Dataplanes whose pods no longer exist. The zone's state can be as old as the
    /// previous leader's last write, so this runs before proxies are routed to this pod.
    async fn gc_dataplanes(&self) -> Result<(), String> {
        let zone = ConnectedControlPlane::connect(&self.flags.data_dir.join(CONTEXT_FILE)).await?;
        let namespace = &self.flags.namespace;
        let origin = PodOrigin {
            cluster: cluster_id(self.api, namespace).await,
            zone: zone.status.name.clone(),
            namespace: namespace.clone(),
        };
        let scope = self.flags.watched.scope(namespace);
        pods::delete_orphans(self.api, &scope, &zone.client, &origin).await
    }

    /// Writes the cluster's Gateway API objects to the zone. A new store has none, or those of an old
    /// snapshot, so this runs before proxies are routed to this pod.
    async fn forward_gateway_api(&self) -> Result<(), String> {
        let zone = ConnectedControlPlane::connect(&self.flags.data_dir.join(CONTEXT_FILE)).await?;
        let context = GatewayApiContext {
            client: self.api.clone(),
            leadership: Leadership::permanent(),
            scope: self.flags.watched.scope(&self.flags.namespace),
            readiness: WatchReadiness::default(),
            control_plane: zone.client,
            origin: ClusterOrigin {
                namespace: self.flags.namespace.clone(),
                cluster: cluster_id(self.api, &self.flags.namespace).await,
            },
            is_shared: false,
            provisioner: Some(ProvisionerLink::default()),
            events: None,
        };
        match tokio::time::timeout(FORWARD_TIMEOUT, gateway_api::forward_once(context)).await {
            Ok(true) => Ok(()),
            Ok(false) => Err("a watch failed".to_owned()),
            Err(_) => Err(format!("timed out after {FORWARD_TIMEOUT:?}")),
        }
    }

    /// Publishes the leader label and the identity Secret, and saves the Secret again when the
    /// files or the Secret change. Never returns.
    async fn publish(&self) {
        let secret_changed = Notify::new();
        let versions = identity_secret::watch(self.api, &self.flags.namespace);
        let watch = versions.for_each(|secret| {
            let (dir, pod) = (&self.flags.data_dir, &self.flags.identity);
            if identity_secret::needs_save(secret.as_ref(), dir, pod) {
                secret_changed.notify_one();
            }
            std::future::ready(())
        });
        tokio::select! {
            () = watch => {}
            () = self.publish_loop(&secret_changed) => {}
        }
    }

    async fn publish_loop(&self, secret_changed: &Notify) {
        let mut watcher = DirWatcher::new(&self.flags.data_dir);
        let (mut announced, mut saved, mut last_reason) = (false, None, String::new());
        loop {
            let error = self.publish_once(&mut announced, &mut saved).await.err();
            let must_retry = error.is_some();
            if let Some(reason) = error.filter(|reason| *reason != last_reason) {
                tracing::warn!(reason, "failed to publish leader state; retrying");
                last_reason = reason;
            }
            if must_retry {
                // Always sleep, because each attempt writes to the data directory and so wakes the
                // watcher.
                tokio::time::sleep(RETRY_DELAY).await;
            }
            tokio::select! {
                biased;
                () = secret_changed.notified() => saved = None,
                () = watcher.changed() => {}
                () = std::future::ready(()), if must_retry => {}
            }
        }
    }

    /// Waits until the control plane is ready.
    async fn wait_until_ready(&self) {
        let port = self.flags.diagnostics_address.port();
        let url = format!("http://127.0.0.1:{port}/ready");
        let Ok(Ok(client)) = torii_client::direct_client("").map(|builder| builder.build()) else {
            return;
        };
        loop {
            if let Ok(response) = client.get(&url).timeout(READY_PROBE_TIMEOUT).send().await
                && response.status().is_success()
            {
                return;
            }
            tokio::time::sleep(READY_POLL_INTERVAL).await;
        }
    }

    async fn publish_once(
        &self,
        announced: &mut bool,
        saved: &mut Option<ZoneIdentityFiles>,
    ) -> Result<(), String> {
        let to_message = |error: ApiError| error.to_string();
        let result = self.save_identity(saved).await;
        if !*announced {
            if result.is_err() {
                // Proxies need a leader even if no other pod could take over from it.
                identity_secret::record_leader(
                    self.api,
                    &self.flags.namespace,
                    &self.flags.identity,
                )
                .await
                .map_err(to_message)?;
            }
            let context = fs::read(self.flags.data_dir.join(CONTEXT_FILE));
            let written = context.and_then(|context| write_private(&self.leader_file, &context));
            written.map_err(|error| error.to_string())?;
            self.claim_label().await.map_err(to_message)?;
            // From now on the local store is newer than any standby snapshot.
            remove_snapshot(&self.flags.data_dir).map_err(|error| error.to_string())?;
            *announced = true;
        }
        result
    }

    /// Saves the identity files to the Secret if they have changed.
    async fn save_identity(&self, saved: &mut Option<ZoneIdentityFiles>) -> Result<(), String> {
        let files =
            ZoneIdentityFiles::load(&self.flags.data_dir).map_err(|error| error.to_string())?;
        if !files.is_complete() || saved.as_ref() == Some(&files) {
            return Ok(());
        }
        let (namespace, pod) = (&self.flags.namespace, &self.flags.identity);
        let result = files.save(self.api, namespace, pod).await;
        // An invalid Secret, e.g. one that is too large, is not retried until the files change.
        if result.as_ref().err().is_none_or(ApiError::is_invalid) {
            *saved = Some(files);
        }
        result.map_err(|error| {
            format!("failed to save zone identity, so no other pod can take over: {error}")
        })
    }

    /// Moves the leader label from any other pod to this one.
    async fn claim_label(&self) -> Result<(), ApiError> {
        let pods = Api::<Pod>::namespaced(self.api.clone(), &self.flags.namespace);
        let set_label = async |name: &str, value: Option<&str>| {
            let patch = Patch::Merge(json!({ "metadata": { "labels": { ACTIVE_LABEL: value } } }));
            let patched = pods.patch_metadata(name, &patch_params(), &patch).await;
            patched.map(drop).map_err(ApiError::from)
        };
        let labels = format!("{ACTIVE_LABEL}=yes,app={}", self.flags.app);
        for other in pods
            .list_metadata(&ListParams::default().labels(&labels))
            .await?
        {
            let name = other.name_any();
            if name == self.flags.identity {
                continue;
            }
            match set_label(&name, None).await {
                Err(error) if !error.is_not_found() => return Err(error),
                _ => {}
            }
        }
        set_label(&self.flags.identity, Some("yes")).await
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::{Arc, Mutex};

    use axum::http::{Method, StatusCode, Uri};
    use axum::response::IntoResponse as _;
    use axum::{Json, Router};

    use super::*;
    use crate::cluster::stub_client;
    use crate::failover::initial_leader_flags;

    /// Writes the zone's files, all with the same content.
    fn write_files(dir: &Path, content: &str) {
        for file in ["ca.crt", "ca.key", "own.backup", CONTEXT_FILE] {
            fs::write(dir.join(file), content).unwrap();
        }
    }

    fn leader_tasks<'a>(api: &'a Client, flags: &'a FailoverFlags, dir: &Path) -> LeaderTasks<'a> {
        LeaderTasks {
            api,
            flags,
            leader_file: dir.join("lead.yaml"),
            previous_leader: None,
        }
    }

    #[tokio::test]
    async fn failed_label_update_is_retried_with_delay() {
        let attempts = Arc::new(Mutex::new(0_u64));
        let counter = Arc::clone(&attempts);
        let handler = move |method: Method, uri: Uri| {
            let is_label = method == Method::PATCH && uri.path().contains("/pods/");
            *counter.lock().unwrap() += u64::from(is_label);
            async move {
                if is_label {
                    return StatusCode::FORBIDDEN.into_response();
                }
                Json(json!({ "metadata": {}, "items": [] })).into_response()
            }
        };
        let api = stub_client(Router::new().fallback(handler));

        let dir = tempfile::tempdir().unwrap();
        write_files(dir.path(), "content");
        let flags = initial_leader_flags(dir.path());
        let tasks = leader_tasks(&api, &flags, dir.path());
        let (secret_changed, started) = (Notify::new(), tokio::time::Instant::now());
        let result = tokio::time::timeout(RETRY_DELAY, tasks.publish_loop(&secret_changed)).await;
        assert!(result.is_err(), "the publish loop should keep running");
        let attempts = *attempts.lock().unwrap();
        assert!(
            (1..=1 + started.elapsed().as_secs()).contains(&attempts),
            "{attempts} label requests"
        );
    }

    #[tokio::test]
    async fn leader_is_labeled_when_identity_secret_is_rejected() {
        // Too large for a Secret, and too large for an API request.
        for code in [
            StatusCode::UNPROCESSABLE_ENTITY,
            StatusCode::PAYLOAD_TOO_LARGE,
        ] {
            assert_labeled_without_secret(code).await;
        }
    }

    async fn assert_labeled_without_secret(code: StatusCode) {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&requests);
        let handler = move |method: Method, uri: Uri, body: String| {
            let request = format!("{method} {}", uri.path());
            recorded.lock().unwrap().push(request);
            async move {
                if body.contains("own.backup") {
                    return code.into_response();
                }
                Json(json!({ "metadata": {}, "items": [] })).into_response()
            }
        };
        let api = stub_client(Router::new().fallback(handler));

        let dir = tempfile::tempdir().unwrap();
        write_files(dir.path(), "content");
        let flags = initial_leader_flags(dir.path());
        let tasks = leader_tasks(&api, &flags, dir.path());
        let (mut announced, mut saved) = (false, None);
        assert!(
            tasks
                .publish_once(&mut announced, &mut saved)
                .await
                .is_err()
        );
        assert!(announced && tasks.leader_file.exists());
        let label = "PATCH /api/v1/namespaces/system/pods/pod-0";
        assert!(
            requests
                .lock()
                .unwrap()
                .iter()
                .any(|request| request == label)
        );
        // Unchanged files are not sent again.
        assert!(tasks.publish_once(&mut announced, &mut saved).await.is_ok());
    }
}
