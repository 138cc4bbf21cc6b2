//! Applies each CA rotation phase on this node: persists the trust bundle, reloads the trust store,
//! and records an acknowledgment.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use torii_auth::local_ca;
use torii_auth::tls::{TlsError, certificates_from_pem};
use torii_cluster::ca_state::{
    self, AppliedTrustBundle, CaRotation, CaRotationPhase, CurrentTrust, rotation_key,
};
use torii_cluster::members::Members;
use torii_cluster::node_dir::{NodeDirError, write_file};
use torii_runtime::Backoff;
use torii_store::{Error, Proposal, StoreEvent};

use super::plan;

/// An error applying a rotation phase.
#[derive(Debug, thiserror::Error)]
enum ApplyError {
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    NodeDir(#[from] NodeDirError),
    #[error("failed to delete {0}: {1}")]
    DeleteKey(PathBuf, io::Error),
    #[error(transparent)]
    Store(#[from] Error),
}

/// Watches the rotation state and applies each change until the store stops.
pub(crate) async fn watch_ca_rotation(members: Members, dir: PathBuf) {
    let store = members.store().clone();
    let trust = members.trust().clone();
    let view = store.view();
    let mut events = store.watch(view.revision());
    drop(view);
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(30));
    loop {
        if let Err(error) = apply_phase(&members, &dir).await {
            tracing::warn!(%error, "failed to apply CA rotation phase; retrying");
            backoff.wait().await;
            continue;
        }
        backoff.reset();
        loop {
            tokio::select! {
                event = events.next() => match event {
                    None => return,
                    Some(StoreEvent::Batch(batch)) if batch.changes.iter().all(|change| change.key != rotation_key()) => {}
                    Some(_) => break,
                },
                () = trust.renewed.notified() => break,
            }
        }
    }
}

/// Applies the current rotation state to this node.
async fn apply_phase(members: &Members, dir: &Path) -> Result<(), ApplyError> {
    let current_trust = members.trust();
    let Some(rotation) = ca_state::load(&members.store().view()) else {
        return Ok(());
    };
    let previous = current_trust.applied.borrow().clone();
    let applied = match previous {
        Some(applied) if applied.rotation == rotation => applied,
        _ => {
            tokio::task::block_in_place(|| persist_bundle(&rotation, dir))?;
            reload_trust_store(current_trust, rotation)?
        }
    };
    acknowledge(members, &applied).await
}

/// Writes the trust bundle to disk. This happens before the acknowledgment, so that an acknowledged
/// bundle survives a restart.
fn persist_bundle(rotation: &CaRotation, dir: &Path) -> Result<(), ApplyError> {
    if rotation.phase != CaRotationPhase::Trust {
        // A cluster that started with a single node kept its CA key in this directory. From this
        // phase on, only the store holds the key.
        let old_key_file = local_ca::key_file(dir);
        match fs::remove_file(&old_key_file) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(ApplyError::DeleteKey(old_key_file, error));
            }
            _ => {}
        }
    }
    let bundle = rotation.trust_bundle.bundle();
    let file = dir.join(local_ca::CA_CERTIFICATE);
    if fs::read(&file).ok().as_deref() != Some(bundle.as_bytes()) {
        write_file(&file, bundle.as_bytes(), false)?;
    }
    Ok(())
}

fn reload_trust_store(
    trust: &CurrentTrust,
    rotation: CaRotation,
) -> Result<Arc<AppliedTrustBundle>, ApplyError> {
    let bundle = rotation.trust_bundle.bundle();
    trust
        .trust_store
        .replace(&certificates_from_pem(bundle.as_bytes())?)?;
    if let Some(issuing) = rotation.trust_bundle.trusted.first() {
        ca_state::record_ca_expiry(issuing);
    }
    let applied = Arc::new(rotation.into_applied());
    tracing::info!(phase = ?applied.rotation.phase, issuer = applied.issuer, "applied cluster trust bundle");
    trust.applied.send_replace(Some(Arc::clone(&applied)));
    Ok(applied)
}

/// Records the digest of the applied bundle and the issuer of this node's certificate.
async fn acknowledge(members: &Members, applied: &AppliedTrustBundle) -> Result<(), ApplyError> {
    if applied.rotation.phase == CaRotationPhase::Complete {
        return Ok(());
    }
    let (metadata_key, value) = plan::node_ack(members.name(), applied, &members.issuer());
    if members.store().view().metadata_value(&metadata_key) == Some(&value) {
        return Ok(());
    }
    let proposal = Proposal {
        metadata: [(metadata_key, Some(value))].into(),
        ..Proposal::default()
    };
    members.store().propose(proposal).await?;
    Ok(())
}
