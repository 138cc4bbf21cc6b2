//! The copy of the zone that a pod keeps while it stands by: when the leader is lost while the global is away, it goes on with that.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use http::Uri;
use tokio::time::Instant;
use torii_auth::tls::write_private;
use torii_runtime::Backoff;

use super::identity_secret::ZoneIdentitySecret;
use crate::api::ClusterApi;
use crate::config::FailoverFlags;

/// Name of the file, where the control plane looks for it. It holds private keys.
pub(super) const FILE: &str = "standby.backup";
/// Rest of the leader after each copy, in multiples of the time that it took, and the bounds of it.
const REST: u32 = 20;
const SHORTEST_REST: Duration = Duration::from_secs(1);
const LONGEST_REST: Duration = Duration::from_secs(60);
/// For so long a leader may have gone on without giving a copy. One that has nothing itself lets others try after two minutes: what they have is
/// needed then.
const MISSED: Duration = Duration::from_secs(180);

/// The file, and how it comes by what it has.
pub(super) struct StandbySnapshot {
    api: ClusterApi,
    namespace: String,
    leader: Option<Uri>,
    folder: PathBuf,
    contact: Mutex<LeaderContact>,
}

/// Signs of life of the leader.
#[derive(Debug, Default)]
struct LeaderContact {
    /// Whether it tells what changes.
    is_followed: bool,
    /// Last renewal of the leader's Lease, by its own clock.
    renewed: Option<SystemTime>,
}

/// Deletes a file that may not be there.
pub(super) fn forget(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Takes the file away: this pod, or another one, has what is newer. Also what was written of one when this process was killed.
pub(super) fn forget_copy(folder: &Path) -> io::Result<()> {
    forget(&folder.join(FILE))?;
    // Named by `write_private`.
    let part = format!(".{FILE}.");
    for found in fs::read_dir(folder).into_iter().flatten().flatten() {
        if found.file_name().to_string_lossy().starts_with(&part) {
            forget(&found.path())?;
        }
    }
    Ok(())
}

impl StandbySnapshot {
    pub(super) fn new(api: ClusterApi, flags: &FailoverFlags) -> Self {
        Self {
            api,
            namespace: flags.namespace.clone(),
            leader: flags.leader_address.clone(),
            folder: flags.data_dir.clone(),
            contact: Mutex::default(),
        }
    }

    /// Keeps it as the leader is, who tells when something has changed. Does not end.
    pub(super) async fn keep(&self) -> Infallible {
        let Some(leader) = &self.leader else {
            return std::future::pending().await;
        };
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
        let (mut told, mut since, mut warned) = (String::new(), Instant::now(), false);
        loop {
            let Err(reason) = self.follow(leader).await;
            if std::mem::take(&mut self.contact().is_followed) {
                backoff.reset();
                (since, warned) = (Instant::now(), false);
            }
            // A leader that was lost has a successor by then.
            if !warned && since.elapsed() > LONGEST_REST {
                tracing::warn!(
                    reason,
                    "this pod has no copy of what the leader has, and cannot go on while the global is away: trying again"
                );
                warned = true;
            }
            if reason != told {
                tracing::info!(reason, "no copy of what the leader has: trying again");
                told = reason;
            }
            backoff.wait().await;
        }
    }

    async fn follow(&self, leader: &Uri) -> Result<Infallible, String> {
        let zone = ZoneIdentitySecret::find(&self.api, &self.namespace).await;
        let zone = zone.map_err(|error| error.to_string())?;
        let zone = zone.ok_or("no pod has led yet")?.plane(leader)?;
        loop {
            let asked = Instant::now();
            let copy = zone.for_standby().await;
            let (copy, revision) = copy.map_err(|error| error.to_string())?;
            let rest = (asked.elapsed() * REST).clamp(SHORTEST_REST, LONGEST_REST);
            let (folder, renewed) = (self.folder.clone(), self.contact().renewed);
            let written = tokio::task::spawn_blocking(move || {
                // A pod that has never led has none.
                fs::create_dir_all(&folder)?;
                let file = folder.join(FILE);
                write_private(&file, &copy)?;
                renewed.map_or(Ok(()), |renewed| File::open(&file)?.set_modified(renewed))
            });
            let written = written.await.map_err(io::Error::other).flatten();
            written.map_err(|error| format!("{FILE} is not kept: {error}"))?;
            self.contact().is_followed = true;
            // Whoever has written something there may wait for it. A leader of an older version does not know what that is.
            if let Err(error) = zone.standby_has(revision).await
                && error.refusal().is_none()
            {
                return Err(error.to_string());
            }
            let newer = zone.moves_beyond(revision).await;
            newer.map_err(|error| error.to_string())?;
            tokio::time::sleep_until(asked + rest).await;
        }
    }

    /// Another pod leads, or did until now, and said so last at this time, by its clock. That is the date of the copy for as long as it is
    /// what the leader has: so its age is known also after this pod was away.
    pub(super) fn another_leads(&self, renewed: Option<SystemTime>) -> io::Result<()> {
        let mut contact = self.contact();
        contact.renewed = renewed.or(contact.renewed);
        if contact.is_followed
            && let Some(renewed) = renewed
            && let Ok(copy) = File::open(self.folder.join(FILE))
        {
            copy.set_modified(renewed)?;
        }
        Ok(())
    }

    /// Deletes the copy if the last leader had not given one for long when it was heard last. Called when this pod is to lead.
    pub(super) fn forget_if_old(&self) -> io::Result<()> {
        let dated = fs::metadata(self.folder.join(FILE)).and_then(|copy| copy.modified());
        let renewed = self.contact().renewed;
        if let (Some(renewed), Ok(dated)) = (renewed, dated)
            && renewed
                .duration_since(dated)
                .is_ok_and(|missed| missed > MISSED)
        {
            tracing::warn!("the copy is much older than the last leader's end: it is not used");
            forget_copy(&self.folder)?;
        }
        Ok(())
    }

    fn contact(&self) -> MutexGuard<'_, LeaderContact> {
        // Whole after every statement, so a panic elsewhere does not matter.
        self.contact.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
