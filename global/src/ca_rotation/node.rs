//! Part of a node when there is another authority: it trusts it, keeps that in its folder, and notes that it has done so.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use torii_auth::local_ca;
use torii_auth::tls::{TlsError, certificates_from_pem};
use torii_runtime::Backoff;
use torii_store::{Error, Proposal, StoreEvent};

use super::plan;
use crate::ca_state::{self, AppliedTrustBundle, CaRotation, CaRotationPhase, CurrentTrust, key};
use crate::members::Members;
use crate::node_dir::{NodeDirError, write_file};

/// Why a node does not follow yet.
#[derive(Debug, thiserror::Error)]
enum NotTaken {
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Folder(#[from] NodeDirError),
    #[error("cannot delete {0}: {1}")]
    Key(PathBuf, io::Error),
    #[error(transparent)]
    Store(#[from] Error),
}

/// Follows the state until the store stops.
pub(crate) async fn follow(this: Members, folder: PathBuf) {
    let store = this.store().clone();
    let present = this.present().clone();
    let view = store.view();
    let mut feed = store.watch(view.revision());
    drop(view);
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(30));
    loop {
        if let Err(error) = take(&this, &folder).await {
            tracing::warn!(%error, "this node does not follow the authorities of its cluster yet");
            backoff.wait().await;
            continue;
        }
        backoff.reset();
        loop {
            tokio::select! {
                event = feed.next() => match event {
                    None => return,
                    Some(StoreEvent::Batch(batch)) if batch.changes.iter().all(|change| change.key != key()) => {}
                    Some(_) => break,
                },
                () = present.renewed.notified() => break,
            }
        }
    }
}

/// Brings the node up to the state.
async fn take(this: &Members, folder: &Path) -> Result<(), NotTaken> {
    let present = this.present();
    let Some(succession) = ca_state::of(&this.store().view()) else {
        return Ok(());
    };
    let known = present.taken.borrow().clone();
    let taken = match known {
        Some(taken) if taken.succession == succession => taken,
        _ => {
            tokio::task::block_in_place(|| keep(&succession, folder))?;
            trust(present, succession)?
        }
    };
    note(this, &taken).await
}

/// First the disk: what the node says that it has taken over, it has after a restart too.
fn keep(succession: &CaRotation, folder: &Path) -> Result<(), NotTaken> {
    if succession.step != CaRotationPhase::Learn {
        // A cluster that began with one node had its authority there. From here on the state alone has the key.
        let old = local_ca::key_file(folder);
        match fs::remove_file(&old) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(NotTaken::Key(old, error));
            }
            _ => {}
        }
    }
    let bundle = succession.authorities.bundle();
    let file = folder.join(local_ca::CA_CERTIFICATE);
    if fs::read(&file).ok().as_deref() != Some(bundle.as_bytes()) {
        write_file(&file, bundle.as_bytes(), false)?;
    }
    Ok(())
}

fn trust(
    present: &CurrentTrust,
    succession: CaRotation,
) -> Result<Arc<AppliedTrustBundle>, NotTaken> {
    let bundle = succession.authorities.bundle();
    present
        .trusted
        .replace(&certificates_from_pem(bundle.as_bytes())?)?;
    if let Some(issuing) = succession.authorities.trusted.first() {
        ca_state::measure(issuing);
    }
    let taken = Arc::new(succession.taken());
    tracing::info!(step = ?taken.succession.step, issuer = taken.issuer, "authorities of the cluster");
    present.taken.send_replace(Some(Arc::clone(&taken)));
    Ok(taken)
}

/// Notes what the node has taken over, and whose certificate it shows.
async fn note(this: &Members, taken: &AppliedTrustBundle) -> Result<(), NotTaken> {
    if taken.succession.step == CaRotationPhase::Done {
        return Ok(());
    }
    let (mark, value) = plan::node_mark(this.name(), taken, &this.issuer());
    if this.store().view().mark(&mark) == Some(&value) {
        return Ok(());
    }
    let proposal = Proposal {
        marks: [(mark, Some(value))].into(),
        ..Proposal::default()
    };
    this.store().propose(proposal).await?;
    Ok(())
}
