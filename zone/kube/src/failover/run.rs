//! Waits for its turn, runs the control plane, and waits again.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use torii_runtime::{Readiness, ServeOptions, Shutdown};
use torii_telemetry::{Metrics, diagnostics};

use super::child::ChildProcess;
use super::fencing::relieve;
use super::identity_secret::{ZoneIdentityFiles, ZoneIdentitySecret};
use super::leader_tasks::LeaderTasks;
use super::standby_snapshot::{StandbySnapshot, forget};
use crate::api::{self, ApiError, ClusterApi};
use crate::config::FailoverFlags;
use crate::leader_election::{EVERY, LeaderElector};
use crate::run::RunError;

/// Name of the Lease of whoever runs the zone.
const LEASE: &str = "torii-zone";
/// File in the data folder that tells `torii-kube run` how to reach the control plane. It is there while this pod was the last
/// that led: when nobody can be asked, it need not ask.
const LED: &str = "lead.yaml";
/// After so long without an API server whoever led last goes on.
const ALONE: Duration = Duration::from_secs(10);

/// Runs a zone's control plane whenever no other pod does, until it is asked to stop, or that one ends by itself.
pub(crate) async fn lead(flags: FailoverFlags) -> Result<(), RunError> {
    torii_telemetry::log::init(None, None)?;
    torii_runtime::core_dumps::forbid();
    let metrics = Metrics::install(&[])?;
    let shutdown = Shutdown::new();
    shutdown.listen_for_signals()?;
    let api = api::connect().await?;
    let mut candidate = Candidate {
        leadership: LeaderElector::new(api.clone(), LEASE, &flags.namespace, &flags.identity),
        api,
        flags,
        has_begun: false,
    };
    loop {
        let listener = tokio::net::TcpListener::bind(candidate.flags.diagnostics_address).await?;
        let router = diagnostics::router(Readiness::new(), metrics.clone());
        let options = ServeOptions::for_anybody("diagnostics");
        // Its port is the control plane's when this one's turn has come.
        let standing_by = torii_runtime::serve_plain(listener, router, shutdown.forced(), options);
        let copy = StandbySnapshot::new(candidate.api.clone(), &candidate.flags);
        let before = tokio::select! {
            before = candidate.turn(&copy) => before?,
            never = copy.keep() => match never {},
            ended = standing_by => return Ok(ended?),
            _ = shutdown.stopping() => return Ok(()),
        };
        let mut program = ChildProcess::start(&candidate.flags.command)?;
        let end = tokio::select! {
            status = program.wait() => Some(status?),
            () = candidate.term(before) => None,
            _ = shutdown.stopping() => {
                program.stop().await;
                candidate.leave().await;
                return Ok(());
            }
        };
        match end {
            // Without having been asked by this process: by another pod, which leads now.
            Some(status) if status.success() && !shutdown.is_stopping() => {
                tracing::warn!("another pod has this one's place: it stands by");
                forget(&candidate.flags.data_dir.join(LED))?;
                // The Lease is another one's, or ends by itself.
                let _ = tokio::time::timeout(EVERY, candidate.leadership.release()).await;
            }
            // It is started again in the same pod, whose Lease it still is.
            Some(status) => return ended(status),
            None => {
                program.stop().await;
                candidate.leadership.release().await;
                // Whoever has more to begin with comes first.
                tokio::time::sleep(2 * EVERY).await;
            }
        }
    }
}

fn ended(status: ExitStatus) -> Result<(), RunError> {
    let failed = || RunError::Failed(format!("the control plane has ended: {status}"));
    status.success().then_some(()).ok_or_else(failed)
}

struct Candidate {
    api: ClusterApi,
    flags: FailoverFlags,
    leadership: LeaderElector,
    /// Whether some pod has led before.
    has_begun: bool,
}

impl Candidate {
    /// Returns when the control plane is this pod's to run, and its folder that of the zone; with who led before.
    async fn turn(&mut self, copy: &StandbySnapshot) -> io::Result<Option<String>> {
        let led = self.flags.data_dir.join(LED);
        let began = tokio::time::Instant::now();
        let mut told = String::new();
        loop {
            let reason = match self.ask().await {
                Ok(Some(kept)) => {
                    let before = kept.as_ref().map(|kept| kept.leader.clone());
                    if before.as_ref() != Some(&self.flags.identity) {
                        forget(&led)?;
                        // It may have let go of the Lease before this pod ever looked.
                        copy.another_leads(self.leadership.renewed_elsewhere())?;
                        copy.forget_if_old()?;
                    }
                    if let Some(kept) = kept {
                        kept.settle(&self.flags.data_dir, &self.flags.identity)?;
                    }
                    tracing::info!("this pod leads the zone");
                    return Ok(before);
                }
                Ok(None) => {
                    forget(&led)?;
                    copy.another_leads(self.leadership.renewed_elsewhere())?;
                    let first = &self.flags.first;
                    if self.has_begun || self.flags.identity == *first {
                        "another pod leads the zone".to_owned()
                    } else {
                        format!("no pod has led the zone yet, and {first} begins")
                    }
                }
                Err(error) if error.is_away() && led.exists() && began.elapsed() > ALONE => {
                    tracing::warn!(%error, "nobody can be asked, and this pod led last: it goes on");
                    return Ok(Some(self.flags.identity.clone()));
                }
                Err(error) => error.to_string(),
            };
            if reason != told {
                tracing::info!(reason, "standing by");
                told = reason;
            }
            tokio::time::sleep(EVERY).await;
        }
    }

    /// Whether it is this pod's turn, and then what the cluster has of the zone.
    async fn ask(&mut self) -> Result<Option<Option<ZoneIdentitySecret>>, ApiError> {
        let namespace = &self.flags.namespace;
        // Two that begin would be two zones for their proxies; the first one may have been there alone for long.
        if !self.has_begun && self.flags.identity != self.flags.first {
            self.has_begun = ZoneIdentitySecret::find(&self.api, namespace)
                .await?
                .is_some();
            if !self.has_begun {
                return Ok(None);
            }
        }
        if !self.leadership.ask().await? {
            return Ok(None);
        }
        // Who led until now may have written it since.
        ZoneIdentitySecret::find(&self.api, namespace)
            .await
            .map(Some)
    }

    /// Lets another pod have its turn, with the files as they are at the end: keys and revocations of the last moment count as well.
    async fn leave(&mut self) {
        let flags = &self.flags;
        if flags.data_dir.join(LED).exists()
            && let Ok(files) = ZoneIdentityFiles::of(&flags.data_dir)
            && files.is_whole()
            // Else they are those of somebody else by now.
            && matches!(self.leadership.ask().await, Ok(true))
            && let Err(error) = files
                .save(&self.api, &flags.namespace, &flags.identity)
                .await
        {
            tracing::warn!(%error, "the next pod does not get what has changed last");
        }
        self.leadership.release().await;
    }

    /// Returns when another pod is to run the control plane.
    async fn term(&mut self, before: Option<String>) {
        let (api, flags) = (&self.api, &self.flags);
        let led = flags.data_dir.join(LED);
        let predecessor = before.clone().filter(|pod| *pod != flags.identity);
        let relieved = async {
            if let Some(pod) = &predecessor {
                relieve(api, flags, &led, pod).await;
            }
            std::future::pending::<()>().await;
        };
        let term = LeaderTasks {
            api,
            flags,
            led: led.clone(),
            before,
        };
        tokio::select! {
            () = self.leadership.keep() => tracing::warn!("another pod leads the zone: this one stops"),
            () = term.serve() => tracing::warn!("this pod has nothing to serve from: another one may have"),
            () = relieved => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::{Arc, Mutex};

    use axum::http::{Method, Uri};
    use axum::{Json, Router};
    use serde_json::json;

    use super::*;
    use crate::failover::first_pod;
    use crate::fakes::{FakeApiServer, open};

    #[tokio::test]
    async fn whoever_stops_leaves_the_files_as_they_are_at_the_end() {
        let told = Arc::new(Mutex::new(Vec::new()));
        let heard = Arc::clone(&told);
        let answer = move |method: Method, uri: Uri| {
            let asked = format!("{method} {}", uri.path());
            heard.lock().unwrap().push(asked);
            // The Lease is ours.
            async { Json(json!({ "metadata": {}, "spec": { "holderIdentity": "pod-0" } })) }
        };
        let api = ClusterApi::of(open(Router::new().fallback(answer)).await);

        let folder = tempfile::tempdir().unwrap();
        for file in ["ca.crt", "ca.key", "own.backup"] {
            fs::write(folder.path().join(file), "content").unwrap();
        }
        let mut candidate = Candidate {
            leadership: LeaderElector::new(api.clone(), LEASE, "system", "pod-0"),
            api,
            flags: first_pod(folder.path()),
            has_begun: true,
        };
        let secret = "PATCH /api/v1/namespaces/system/secrets/torii-zone";
        let was_saved = || told.lock().unwrap().iter().any(|told| told == secret);
        candidate.leave().await;
        assert!(!was_saved(), "it has never served");
        fs::write(folder.path().join(LED), "").unwrap();
        candidate.leave().await;
        assert!(was_saved());
    }

    #[tokio::test]
    async fn what_a_pod_had_long_before_the_leader_let_go_is_not_served() {
        let (cluster, api) = FakeApiServer::open().await;
        let data = json!({ "ca.crt": "QQ==", "ca.key": "QQ==", "own.backup": "QQ==" });
        let meta = json!({
            "name": "torii-zone",
            "namespace": "system",
            "annotations": { "torii.io/leader": "pod-1" },
        });
        cluster.put("secrets", json!({ "metadata": meta, "data": data }));
        let lease = json!({
            "holderIdentity": "",
            "leaseDurationSeconds": 15,
            "acquireTime": "2026-01-01T00:00:00.000000Z",
            "renewTime": "2026-01-08T00:00:00.000000Z",
        });
        let meta = json!({ "name": LEASE, "namespace": "system" });
        cluster.put("leases", json!({ "metadata": meta, "spec": lease }));

        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("standby.backup");
        fs::write(&file, "copy").unwrap();
        let heard: jiff::Timestamp = "2026-01-01T00:00:00Z".parse().unwrap();
        let written = fs::File::open(&file).unwrap();
        written.set_modified(heard.into()).unwrap();

        let flags = first_pod(folder.path());
        let copy = StandbySnapshot::new(api.clone(), &flags);
        let mut candidate = Candidate {
            leadership: LeaderElector::new(api.clone(), LEASE, "system", "pod-0"),
            api,
            flags,
            has_begun: true,
        };
        // This pod comes back, and the Lease is free at once.
        let before = candidate.turn(&copy).await.unwrap();
        assert_eq!(before.as_deref(), Some("pod-1"));
        assert!(!file.exists());
    }
}
