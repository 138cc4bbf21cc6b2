//! Failover loop: waits for leadership, runs the control plane, and returns to standby.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use kube::Client;
use torii_runtime::{Readiness, ServeOptions, Shutdown};
use torii_telemetry::{Metrics, diagnostics};

use super::child::ChildProcess;
use super::fencing::fence_previous_leader;
use super::identity_secret::{
    IdentitySecretError, STORE_DIR, ZoneIdentityFiles, ZoneIdentitySecret,
};
use super::leader_tasks::LeaderTasks;
use super::standby_snapshot::{StandbySnapshot, remove_if_exists};
use crate::cluster::{self, ClientPurpose};
use crate::config::FailoverFlags;
use crate::leader_election::{LeaderElector, RETRY_PERIOD};
use crate::run::RunError;

/// Name of the Lease that the zone's leader holds.
const LEASE_NAME: &str = "torii-zone";
/// File in the data directory from which `torii-kube run` reads the control plane's context. It
/// exists only if this pod was the last leader, so the pod can resume while the API server is
/// unavailable.
const LEADER_FILE: &str = "lead.yaml";
/// If the API server is unavailable for this long, the last leader resumes without the Lease.
const API_OUTAGE_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// Runs the zone control plane whenever this pod is the leader. Returns on shutdown or when the
/// control plane fails.
pub(crate) async fn run_failover(flags: FailoverFlags) -> Result<(), RunError> {
    crate::telemetry::init_logging()?;
    torii_runtime::core_dumps::disable();
    let metrics = Metrics::install(&[])?;
    let shutdown = Shutdown::new();
    shutdown.listen_for_signals()?;
    tokio::spawn(metrics.clone().drain_histograms(shutdown.token()));
    let api = cluster::connect(ClientPurpose::LeaderElection).await?;
    // The Lease has its own connection, so that lists and watches never delay a renewal.
    let leases = cluster::connect(ClientPurpose::LeaderElection).await?;
    let mut candidate = Candidate {
        elector: LeaderElector::new(leases, LEASE_NAME, &flags.namespace, &flags.identity),
        api,
        flags,
        zone_initialized: false,
    };
    loop {
        let listener = tokio::net::TcpListener::bind(candidate.flags.diagnostics_address).await?;
        let router = diagnostics::router(Readiness::new(), metrics.clone());
        let options = ServeOptions::for_unauthenticated("diagnostics");
        // Serve diagnostics only while on standby. The control plane takes over the port.
        let diagnostics_server =
            torii_runtime::serve_plain(listener, router, shutdown.forced(), options);
        let snapshot = StandbySnapshot::new(candidate.api.clone(), &candidate.flags);
        let previous = tokio::select! {
            previous = candidate.wait_for_leadership(&snapshot) => previous?,
            never = snapshot.run() => match never {},
            result = diagnostics_server => return Ok(result?),
            _ = shutdown.stopping() => return Ok(()),
        };
        let mut child = ChildProcess::start(&candidate.flags.command)?;
        let exit = tokio::select! {
            status = child.wait() => Some(status?),
            () = candidate.lead(previous) => None,
            _ = shutdown.stopping() => {
                child.stop().await;
                candidate.resign().await;
                return Ok(());
            }
        };
        match exit {
            // A clean exit that this process did not request means that a new leader fenced the
            // control plane.
            Some(status) if status.success() && !shutdown.is_stopping() => {
                tracing::warn!("another pod took over as leader; returning to standby");
                remove_if_exists(&candidate.flags.data_dir.join(LEADER_FILE))?;
                // Best effort: the Lease already has another holder, or it will expire.
                let _ = tokio::time::timeout(RETRY_PERIOD, candidate.elector.release()).await;
            }
            // Keep the Lease, because the container restarts in the same pod.
            Some(status) => return exit_result(status),
            None => {
                child.stop().await;
                candidate.elector.release().await;
                // Give pods with better state a chance to acquire the Lease first.
                tokio::time::sleep(2 * RETRY_PERIOD).await;
            }
        }
    }
}

fn exit_result(status: ExitStatus) -> Result<(), RunError> {
    let failed = || RunError::Failed(format!("control plane exited: {status}"));
    status.success().then_some(()).ok_or_else(failed)
}

struct Candidate {
    api: Client,
    flags: FailoverFlags,
    elector: LeaderElector,
    /// Whether any pod has been the leader before.
    zone_initialized: bool,
}

impl Candidate {
    /// Waits until this pod is the leader and prepares its data directory. Returns the name of the
    /// previous leader.
    async fn wait_for_leadership(
        &mut self,
        snapshot: &StandbySnapshot,
    ) -> io::Result<Option<String>> {
        let leader_file = self.flags.data_dir.join(LEADER_FILE);
        let started = tokio::time::Instant::now();
        let mut last_reason = String::new();
        loop {
            let reason = match self.try_acquire().await {
                Ok(Some(identity)) => {
                    let previous = identity.as_ref().map(|identity| identity.leader.clone());
                    if previous.as_ref() != Some(&self.flags.identity) {
                        remove_if_exists(&leader_file)?;
                        // The previous leader may have released the Lease before this pod ever saw
                        // it held.
                        snapshot.on_leader_renewal(self.elector.renewed_elsewhere())?;
                        snapshot.remove_if_stale()?;
                    }
                    if !self.flags.data_dir.join(STORE_DIR).exists() {
                        remove_if_exists(&leader_file)?;
                    }
                    if let Some(identity) = identity {
                        identity.restore(&self.flags.data_dir, &self.flags.identity)?;
                    }
                    tracing::info!("became zone leader");
                    return Ok(previous);
                }
                Ok(None) => {
                    remove_if_exists(&leader_file)?;
                    snapshot.on_leader_renewal(self.elector.renewed_elsewhere())?;
                    let initial_leader = &self.flags.initial_leader;
                    if self.zone_initialized || self.flags.identity == *initial_leader {
                        "another pod is the zone leader".to_owned()
                    } else {
                        format!("waiting for the initial leader {initial_leader} to start the zone")
                    }
                }
                Err(IdentitySecretError::Api(error))
                    if error.is_unavailable()
                        && leader_file.exists()
                        && started.elapsed() > API_OUTAGE_GRACE_PERIOD =>
                {
                    tracing::warn!(%error, "API server is unavailable; resuming as the last known leader");
                    return Ok(Some(self.flags.identity.clone()));
                }
                Err(error) => error.to_string(),
            };
            if reason != last_reason {
                tracing::info!(reason, "standing by");
                last_reason = reason;
            }
            tokio::time::sleep(RETRY_PERIOD).await;
        }
    }

    /// Tries to become the leader. Returns `None` if this pod cannot lead yet, and otherwise the
    /// identity Secret, if it exists.
    async fn try_acquire(
        &mut self,
    ) -> Result<Option<Option<ZoneIdentitySecret>>, IdentitySecretError> {
        let namespace = &self.flags.namespace;
        // Only the initial leader may create the zone's identity, or proxies would see two zones.
        // It may already have run alone for a long time.
        if !self.zone_initialized && self.flags.identity != self.flags.initial_leader {
            self.zone_initialized = ZoneIdentitySecret::fetch(&self.api, namespace)
                .await?
                .is_some();
            if !self.zone_initialized {
                return Ok(None);
            }
        }
        if !self.elector.try_acquire_or_renew().await? {
            return Ok(None);
        }
        // Read the Secret after acquiring the Lease, because the previous leader may have just
        // updated it.
        ZoneIdentitySecret::fetch(&self.api, namespace)
            .await
            .map(Some)
    }

    /// Saves the identity files one last time, to include recent keys and revocations, and releases
    /// the Lease.
    async fn resign(&mut self) {
        let flags = &self.flags;
        if flags.data_dir.join(LEADER_FILE).exists()
            && let Ok(files) = ZoneIdentityFiles::load(&flags.data_dir)
            && files.is_complete()
            // Without the Lease, the Secret belongs to another leader.
            && matches!(self.elector.try_acquire_or_renew().await, Ok(true))
            && let Err(error) = files
                .save(&self.api, &flags.namespace, &flags.identity)
                .await
        {
            tracing::warn!(%error, "failed to save zone identity before shutdown; the next leader will miss recent changes");
        }
        self.elector.release().await;
    }

    /// Runs the leader's tasks. Returns when this pod must step down.
    async fn lead(&mut self, previous_leader: Option<String>) {
        let (api, flags) = (&self.api, &self.flags);
        let leader_file = flags.data_dir.join(LEADER_FILE);
        let predecessor = previous_leader.clone().filter(|pod| *pod != flags.identity);
        let fencing = async {
            if let Some(pod) = &predecessor {
                fence_previous_leader(api, flags, &leader_file, pod).await;
            }
            std::future::pending::<()>().await;
        };
        let tasks = LeaderTasks {
            api,
            flags,
            leader_file: leader_file.clone(),
            previous_leader,
        };
        tokio::select! {
            () = self.elector.hold_until_lost() => tracing::warn!("lost the Lease to another pod; stopping the control plane"),
            () = tasks.serve() => tracing::warn!("control plane has no state to serve; yielding to another pod"),
            () = fencing => {}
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
    use crate::cluster::stub_client;
    use crate::failover::initial_leader_flags;

    #[tokio::test]
    async fn shutdown_saves_identity_files_only_after_serving() {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&requests);
        let handler = move |method: Method, uri: Uri| {
            let request = format!("{method} {}", uri.path());
            recorded.lock().unwrap().push(request);
            // This pod holds the Lease.
            async { Json(json!({ "metadata": {}, "spec": { "holderIdentity": "pod-0" } })) }
        };
        let api = stub_client(Router::new().fallback(handler));

        let dir = tempfile::tempdir().unwrap();
        for file in ["ca.crt", "ca.key", "own.backup"] {
            fs::write(dir.path().join(file), "content").unwrap();
        }
        let mut candidate = Candidate {
            elector: LeaderElector::new(api.clone(), LEASE_NAME, "system", "pod-0"),
            api,
            flags: initial_leader_flags(dir.path()),
            zone_initialized: true,
        };
        let secret = "PATCH /api/v1/namespaces/system/secrets/torii-zone";
        let was_saved = || {
            requests
                .lock()
                .unwrap()
                .iter()
                .any(|request| request == secret)
        };
        candidate.resign().await;
        assert!(
            !was_saved(),
            "a pod that never served must not save its files"
        );
        fs::write(dir.path().join(LEADER_FILE), "").unwrap();
        candidate.resign().await;
        assert!(was_saved());
    }
}
