//! Snapshot of the leader's store that a standby pod keeps. The standby starts from it if the
//! leader fails while the global control plane is unreachable.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use http::Uri;
use kube::Client;
use tokio::time::Instant;
use torii_auth::tls::write_private;
use torii_runtime::Backoff;

use super::identity_secret::ZoneIdentitySecret;
use crate::config::FailoverFlags;

/// File name that the control plane reads the snapshot from. The file contains private keys.
pub(super) const SNAPSHOT_FILE: &str = "standby.backup";
/// Time after which a failure to replicate is logged as a warning.
const WARNING_DELAY: Duration = Duration::from_secs(60);
/// Maximum time that the leader may have run since the last snapshot. It exceeds the two minutes
/// after which a leader without any state yields to other pods, because their snapshots are needed
/// then.
const MAX_STALENESS: Duration = Duration::from_secs(180);

/// Replicates the leader's state to the snapshot file.
pub(super) struct StandbySnapshot {
    api: Client,
    namespace: String,
    leader_address: Option<Uri>,
    dir: PathBuf,
    contact: Mutex<LeaderContact>,
}

/// What this standby knows about the leader.
#[derive(Debug, Default)]
struct LeaderContact {
    /// Whether the snapshot is being replicated from the leader.
    is_replicating: bool,
    /// Last renewal of the Lease, by the leader's clock.
    renewed: Option<SystemTime>,
}

/// Removes a file if it exists.
pub(super) fn remove_if_exists(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Removes a snapshot that has been superseded, and any temporary files left by an interrupted
/// write.
pub(super) fn remove_snapshot(dir: &Path) -> io::Result<()> {
    remove_if_exists(&dir.join(SNAPSHOT_FILE))?;
    // `write_private` names its temporary files with this prefix.
    let temp_prefix = format!(".{SNAPSHOT_FILE}.");
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        if entry
            .file_name()
            .to_string_lossy()
            .starts_with(&temp_prefix)
        {
            remove_if_exists(&entry.path())?;
        }
    }
    Ok(())
}

impl StandbySnapshot {
    pub(super) fn new(api: Client, flags: &FailoverFlags) -> Self {
        Self {
            api,
            namespace: flags.namespace.clone(),
            leader_address: flags.leader_address.clone(),
            dir: flags.data_dir.clone(),
            contact: Mutex::default(),
        }
    }

    /// Keeps the snapshot in sync with the leader. Never returns.
    pub(super) async fn run(&self) -> Infallible {
        let Some(leader_address) = &self.leader_address else {
            return std::future::pending().await;
        };
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
        let (mut last_reason, mut failing_since, mut warned) =
            (String::new(), Instant::now(), false);
        loop {
            let Err(reason) = self.replicate(leader_address).await;
            if std::mem::take(&mut self.contact().is_replicating) {
                backoff.reset();
                (failing_since, warned) = (Instant::now(), false);
            }
            // A failed leader would have been replaced by now.
            if !warned && failing_since.elapsed() > WARNING_DELAY {
                tracing::warn!(
                    reason,
                    "standby snapshot is not being replicated; this pod cannot take over while the global control plane is unreachable"
                );
                warned = true;
            }
            if reason != last_reason {
                tracing::info!(reason, "failed to replicate standby snapshot; retrying");
                last_reason = reason;
            }
            backoff.wait().await;
        }
    }

    async fn replicate(&self, leader_address: &Uri) -> Result<Infallible, String> {
        let secret = ZoneIdentitySecret::fetch(&self.api, &self.namespace).await;
        let secret = secret.map_err(|error| error.to_string())?;
        let client = secret
            .ok_or("no leader has been elected yet")?
            .client(leader_address)?;
        client
            .replicate_standby(|snapshot| self.save(snapshot))
            .await
    }

    async fn save(&self, snapshot: bytes::Bytes) -> Result<(), String> {
        let (dir, renewed) = (self.dir.clone(), self.contact().renewed);
        let written = tokio::task::spawn_blocking(move || {
            // The directory does not exist on a pod that has never been the leader.
            fs::create_dir_all(&dir)?;
            let file = dir.join(SNAPSHOT_FILE);
            write_private(&file, &snapshot)?;
            renewed.map_or(Ok(()), |renewed| File::open(&file)?.set_modified(renewed))
        });
        let written = written.await.map_err(io::Error::other).flatten();
        written.map_err(|error| format!("failed to write {SNAPSHOT_FILE}: {error}"))?;
        self.contact().is_replicating = true;
        Ok(())
    }

    /// Records another pod's last Lease renewal, by that pod's clock. While replication works, this
    /// time becomes the snapshot's mtime, so the snapshot's age is known even after this pod
    /// restarts.
    pub(super) fn on_leader_renewal(&self, renewed: Option<SystemTime>) -> io::Result<()> {
        let mut contact = self.contact();
        contact.renewed = renewed.or(contact.renewed);
        if contact.is_replicating
            && let Some(renewed) = renewed
            && let Ok(snapshot) = File::open(self.dir.join(SNAPSHOT_FILE))
        {
            snapshot.set_modified(renewed)?;
        }
        Ok(())
    }

    /// Deletes the snapshot if the last leader kept running long after it was taken. Called before
    /// this pod becomes the leader.
    pub(super) fn remove_if_stale(&self) -> io::Result<()> {
        let modified =
            fs::metadata(self.dir.join(SNAPSHOT_FILE)).and_then(|snapshot| snapshot.modified());
        let renewed = self.contact().renewed;
        if let (Some(renewed), Ok(modified)) = (renewed, modified)
            && renewed
                .duration_since(modified)
                .is_ok_and(|staleness| staleness > MAX_STALENESS)
        {
            tracing::warn!(
                "discarding standby snapshot that is much older than the last leader's final Lease renewal"
            );
            remove_snapshot(&self.dir)?;
        }
        Ok(())
    }

    fn contact(&self) -> MutexGuard<'_, LeaderContact> {
        // The state is consistent after every statement, so poisoning can be ignored.
        self.contact.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
