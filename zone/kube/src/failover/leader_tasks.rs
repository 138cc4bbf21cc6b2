//! Duties of the pod that leads: proxies find it by its label, and the next one finds what makes the zone.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use http::Request;
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;
use tokio::sync::Notify;
use torii_auth::tls::write_private;

use super::dir_watch::DirWatcher;
use super::identity_secret::{self, ZoneIdentityFiles};
use super::standby_snapshot::forget_copy;
use crate::api::{ApiError, ClusterApi, Collection, WatchTarget, follow, list};
use crate::config::FailoverFlags;
use crate::control_plane::ConnectedControlPlane;
use crate::http::{Bearer, HttpsClient, tls};
use crate::pods::{self, PodOrigin};
use crate::run::cluster;

/// The label by which the Service knows whom to lead to.
const LEADS: &str = "torii.io/leads";
/// File in which the control plane writes how it is reached.
const CONTEXT: &str = "context.yaml";
/// Interval at which the control plane is asked whether it serves.
const LOOK: Duration = Duration::from_millis(250);
/// The pause after the cluster has not taken something.
const PAUSE: Duration = Duration::from_secs(1);
/// A global lets the next one of a zone in when it knows that the last one is gone: half a minute after a machine was lost. Whoever has
/// nothing to serve from much later does not reach it.
const PATIENCE: Duration = Duration::from_secs(120);

pub(super) struct LeaderTasks<'a> {
    pub(super) api: &'a ClusterApi,
    pub(super) flags: &'a FailoverFlags,
    /// The file that is there from now on.
    pub(super) led: PathBuf,
    /// Name of the pod that led before; `None`: there was none.
    pub(super) before: Option<String>,
}

impl LeaderTasks<'_> {
    /// Returns when there is nothing to serve from, though another pod may have something.
    pub(super) async fn serve(self) {
        let is_new = (self.before.as_ref()).is_some_and(|before| *before != self.flags.identity);
        let ready = self.ready();
        if is_new {
            if tokio::time::timeout(PATIENCE, ready).await.is_err() {
                return;
            }
        } else {
            ready.await;
        }
        if is_new && let Err(reason) = self.sweep().await {
            tracing::warn!(
                reason,
                "Dataplanes may have lost their pods: `torii-kube run` will see to it"
            );
        }
        tracing::info!("the zone serves from this pod");
        self.share().await;
    }

    /// Deletes Dataplanes whose pods are gone. What the zone has may be as old as the last word of the one that led before:
    /// proxies come when the pods of today have been seen.
    async fn sweep(&self) -> Result<(), String> {
        let zone = ConnectedControlPlane::at(&self.flags.data_dir.join(CONTEXT)).await?;
        let namespace = &self.flags.namespace;
        let origin = PodOrigin {
            cluster: cluster(self.api, namespace).await,
            zone: zone.status.name.clone(),
            namespace: namespace.clone(),
        };
        pods::sweep(self.api, &zone.plane, &origin).await
    }

    /// Gives others what they need, and again when it is new, or the cluster has lost it. Does not end.
    async fn share(&self) {
        let lost = Notify::new();
        let look = |seen| {
            if identity_secret::is_lost(&seen, &self.flags.data_dir, &self.flags.identity) {
                lost.notify_one();
            }
            std::future::ready(true)
        };
        let followed = identity_secret::followed(&self.flags.namespace);
        tokio::select! {
            () = follow(self.api.clone(), followed, look) => {}
            () = self.keep_telling(&lost) => {}
        }
    }

    async fn keep_telling(&self, lost: &Notify) {
        let mut new_files = DirWatcher::of(&self.flags.data_dir);
        let (mut announced, mut saved, mut told) = (false, None, String::new());
        loop {
            let failed = self.tell(&mut announced, &mut saved).await.err();
            let must_retry = failed.is_some();
            if let Some(reason) = failed.filter(|reason| *reason != told) {
                tracing::warn!(
                    reason,
                    "others do not know yet what this pod has: trying again"
                );
                told = reason;
            }
            if must_retry {
                // Whatever is new: one of the files there is written by each attempt.
                tokio::time::sleep(PAUSE).await;
            }
            tokio::select! {
                biased;
                () = lost.notified() => saved = None,
                () = new_files.next() => {}
                () = std::future::ready(()), if must_retry => {}
            }
        }
    }

    /// Returns when the control plane serves.
    async fn ready(&self) {
        let port = self.flags.diagnostics_address.port();
        let base = format!("http://127.0.0.1:{port}").parse();
        let (Ok(base), Ok(tls)) = (base, tls(Vec::new(), None)) else {
            return;
        };
        let here = HttpsClient::new(base, tls, Bearer::None);
        loop {
            let request = Request::get("/ready").body(Vec::new());
            if let Ok(request) = request
                && let Ok(answer) = here.ask(request).await
                && answer.status().is_success()
            {
                return;
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    async fn tell(
        &self,
        announced: &mut bool,
        saved: &mut Option<ZoneIdentityFiles>,
    ) -> Result<(), String> {
        let refused = |error: ApiError| error.to_string();
        let kept = self.save(saved).await;
        if !*announced {
            if kept.is_err() {
                // Proxies need whoever leads, also when nobody could go on in its place.
                identity_secret::name_leader(self.api, &self.flags.namespace, &self.flags.identity)
                    .await
                    .map_err(refused)?;
            }
            let context = fs::read(self.flags.data_dir.join(CONTEXT));
            let led = context.and_then(|context| write_private(&self.led, &context));
            led.map_err(|error| error.to_string())?;
            self.announce().await.map_err(refused)?;
            // From here on what this pod has is newer than all copies.
            forget_copy(&self.flags.data_dir).map_err(|error| error.to_string())?;
            *announced = true;
        }
        kept
    }

    /// Gives the next one what makes the zone, when that has changed.
    async fn save(&self, saved: &mut Option<ZoneIdentityFiles>) -> Result<(), String> {
        let files =
            ZoneIdentityFiles::of(&self.flags.data_dir).map_err(|error| error.to_string())?;
        if !files.is_whole() || saved.as_ref() == Some(&files) {
            return Ok(());
        }
        let (namespace, pod) = (&self.flags.namespace, &self.flags.identity);
        let kept = files.save(self.api, namespace, pod).await;
        // Too much for a Secret, for one: it stays that until the files are others.
        if kept.as_ref().err().is_none_or(ApiError::is_invalid) {
            *saved = Some(files);
        }
        kept.map_err(|error| format!("no other pod can go on as this zone: {error}"))
    }

    /// Takes the label from whoever has it, and has it itself.
    async fn announce(&self) -> Result<(), ApiError> {
        let pods = Collection::of::<Pod>(Some(&self.flags.namespace));
        let labelled = WatchTarget {
            labels: format!("{LEADS}=yes,app={}", self.flags.app),
            ..WatchTarget::all(pods.clone())
        };
        let (labelled, _) = list::<Value>(self.api, &labelled).await?;
        for other in &labelled {
            let name = other["metadata"]["name"].as_str().unwrap_or_default();
            if name == self.flags.identity {
                continue;
            }
            match self.api.label(&pods, name, LEADS, None).await {
                Err(error) if !error.is_absent() => return Err(error),
                _ => {}
            }
        }
        let own = &self.flags.identity;
        self.api.label(&pods, own, LEADS, Some("yes")).await
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::{Arc, Mutex};

    use axum::http::{Method, StatusCode, Uri};
    use axum::response::IntoResponse as _;
    use axum::{Json, Router};
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use serde_json::json;

    use super::*;
    use crate::failover::first_pod;
    use crate::fakes::{FakeApiServer, open};

    /// A zone's files, all with this content.
    fn fill(folder: &Path, content: &str) {
        for file in ["ca.crt", "ca.key", "own.backup", CONTEXT] {
            fs::write(folder.join(file), content).unwrap();
        }
    }

    fn term<'a>(api: &'a ClusterApi, flags: &'a FailoverFlags, folder: &Path) -> LeaderTasks<'a> {
        LeaderTasks {
            api,
            flags,
            led: folder.join("lead.yaml"),
            before: None,
        }
    }

    #[tokio::test]
    async fn the_next_pod_gets_what_is_new_and_the_cluster_gets_back_what_it_has_lost() {
        let (cluster, api) = FakeApiServer::open().await;
        let folder = tempfile::tempdir().unwrap();
        fill(folder.path(), "first");
        let flags = first_pod(folder.path());
        let term = term(&api, &flags, folder.path());
        let secret = ("secrets", "system", "torii-zone");
        let has = |text: &str| {
            let content = STANDARD.encode(text);
            cluster.until(secret, move |secret| {
                secret["data"]["own.backup"] == *content
            })
        };
        let changes = async {
            has("first").await;
            write_private(&folder.path().join("own.backup"), b"second").unwrap();
            has("second").await;
            cluster.delete(secret.0, secret.1, secret.2);
            has("second").await;
            let half =
                json!({ "metadata": { "name": secret.2, "namespace": secret.1 }, "data": {} });
            cluster.put(secret.0, half);
            has("second").await;
            let old = STANDARD.encode("first");
            // Somebody has kept a copy of it.
            let copy = json!({
                "metadata": {
                    "name": secret.2,
                    "namespace": secret.1,
                    "annotations": { "torii.io/leader": "pod-0" },
                },
                "data": { "ca.crt": old, "ca.key": old, "own.backup": old },
            });
            cluster.put(secret.0, copy);
            has("second").await;
        };
        let limit = tokio::time::timeout(Duration::from_secs(60), changes);
        tokio::select! {
            () = term.share() => unreachable!(),
            changed = limit => changed.unwrap(),
        }
    }

    #[tokio::test]
    async fn whoever_cannot_be_named_asks_again_after_a_pause() {
        let asked = Arc::new(Mutex::new(0_u64));
        let counted = Arc::clone(&asked);
        let answer = move |method: Method, uri: Uri| {
            let is_label = method == Method::PATCH && uri.path().contains("/pods/");
            *counted.lock().unwrap() += u64::from(is_label);
            async move {
                if is_label {
                    return StatusCode::FORBIDDEN.into_response();
                }
                Json(json!({ "metadata": {}, "items": [] })).into_response()
            }
        };
        let api = ClusterApi::of(open(Router::new().fallback(answer)).await);

        let folder = tempfile::tempdir().unwrap();
        fill(folder.path(), "content");
        let flags = first_pod(folder.path());
        let term = term(&api, &flags, folder.path());
        let (lost, began) = (Notify::new(), tokio::time::Instant::now());
        let told = tokio::time::timeout(PAUSE, term.keep_telling(&lost)).await;
        assert!(told.is_err(), "it does not end");
        let asked = *asked.lock().unwrap();
        assert!(
            (1..=1 + began.elapsed().as_secs()).contains(&asked),
            "{asked} times"
        );
    }

    #[tokio::test]
    async fn whoever_leads_is_found_also_when_the_cluster_does_not_take_its_files() {
        // More than a Secret may have, and more than the API server reads.
        for refusal in [
            StatusCode::UNPROCESSABLE_ENTITY,
            StatusCode::PAYLOAD_TOO_LARGE,
        ] {
            announced_without_files(refusal).await;
        }
    }

    async fn announced_without_files(refusal: StatusCode) {
        let told = Arc::new(Mutex::new(Vec::new()));
        let heard = Arc::clone(&told);
        let answer = move |method: Method, uri: Uri, body: String| {
            let asked = format!("{method} {}", uri.path());
            heard.lock().unwrap().push(asked);
            async move {
                if body.contains("own.backup") {
                    return refusal.into_response();
                }
                Json(json!({ "metadata": {}, "items": [] })).into_response()
            }
        };
        let api = ClusterApi::of(open(Router::new().fallback(answer)).await);

        let folder = tempfile::tempdir().unwrap();
        fill(folder.path(), "content");
        let flags = first_pod(folder.path());
        let term = term(&api, &flags, folder.path());
        let (mut announced, mut saved) = (false, None);
        assert!(term.tell(&mut announced, &mut saved).await.is_err());
        assert!(announced && term.led.exists());
        let label = "PATCH /api/v1/namespaces/system/pods/pod-0";
        assert!(told.lock().unwrap().iter().any(|told| told == label));
        // The same files are not sent each second.
        assert!(term.tell(&mut announced, &mut saved).await.is_ok());
    }
}
