//! Applies each CA rotation phase on this node: persists the trust bundle, reloads the trust store,
//! and records an acknowledgment.

use std::error::Error as StdError;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use torii_auth::local_ca;
use torii_auth::tls::{TlsError, certificates_from_pem};
use torii_runtime::Backoff;
use torii_store::{Error, Proposal, StoreEvent, View};

use super::{CaNode, plan};
use crate::ca_state::{self, AppliedTrustBundle, CaRotation, CaRotationPhase, rotation_key};
use crate::node_dir::{NodeDirError, write_file};

type InstallError = Box<dyn StdError + Send + Sync>;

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
    #[error(transparent)]
    Install(#[from] InstallError),
}

/// Watches the rotation state and applies each change until the store stops. `install` updates the
/// certificates and files that the node has besides those of a member. It may block.
pub async fn watch_ca_rotation(
    node: CaNode,
    install: impl Fn(&View) -> Result<(), InstallError> + Sync,
) {
    let key = rotation_key(node.kind);
    let renewed = match &node.member {
        Some((members, _)) => Arc::clone(&members.trust().renewed),
        None => Arc::default(),
    };
    let mut events = node.store.watch(node.store.view().revision());
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(30));
    loop {
        if let Err(error) = apply_phase(&node, &install).await {
            tracing::warn!(%error, "failed to apply CA rotation phase; retrying");
            backoff.wait().await;
            continue;
        }
        backoff.reset();
        loop {
            tokio::select! {
                event = events.next() => match event {
                    None => return,
                    Some(StoreEvent::Batch(batch)) if batch.changes.iter().all(|change| change.key != key) => {}
                    Some(_) => break,
                },
                () = renewed.notified() => break,
            }
        }
    }
}

/// Applies the current rotation state to this node.
async fn apply_phase(
    node: &CaNode,
    install: &impl Fn(&View) -> Result<(), InstallError>,
) -> Result<(), ApplyError> {
    let view = node.store.view();
    let Some(rotation) = ca_state::load(&view, node.kind) else {
        return Ok(());
    };
    let previous = node.applied.borrow().clone();
    if let Some(applied) = previous.filter(|applied| applied.rotation == rotation) {
        return acknowledge(node, &applied).await;
    }
    tokio::task::block_in_place(|| install(&view))?;
    if let Some((members, dir)) = &node.member {
        tokio::task::block_in_place(|| persist_bundle(&rotation, dir))?;
        let certificates = certificates_from_pem(rotation.trust_bundle.bundle().as_bytes())?;
        members.trust().trust_store.replace(&certificates)?;
    }
    let applied = Arc::new(rotation.into_applied());
    tracing::info!(phase = ?applied.rotation.phase, issuer = applied.issuer, "applied cluster trust bundle");
    node.applied.send_replace(Some(Arc::clone(&applied)));
    acknowledge(node, &applied).await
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

/// Records the digest of the applied bundle and the issuer of this node's certificate.
async fn acknowledge(node: &CaNode, applied: &AppliedTrustBundle) -> Result<(), ApplyError> {
    if applied.rotation.phase == CaRotationPhase::Complete {
        return Ok(());
    }
    let issuer = match &node.member {
        Some((members, _)) => members.issuer(),
        None => applied.issuer.clone(),
    };
    let (_, name) = node.names();
    let (metadata_key, value) = plan::node_ack(&name, applied, &issuer);
    if node.store.view().metadata_value(&metadata_key) == Some(&value) {
        return Ok(());
    }
    let proposal = Proposal {
        metadata: [(metadata_key, Some(value))].into(),
        ..Proposal::default()
    };
    node.store.propose(proposal).await?;
    Ok(())
}
