//! Restores a backup through `/torii/snapshot/{number}`.
//!
//! The client uploads the backup in parts, each of which is a valid backup itself, and then commits
//! them to replace the whole state.

mod credentials;
mod plan;

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::response::{IntoResponse, Response};

use bytes::Bytes;
use jiff::Timestamp;
use prost::Message as _;
use torii_api::resources::system_change::copy;
use torii_api::tokens::token_records::{self, TokenRecord};
use torii_api::tokens::{grace_period, zone_revocations};
use torii_api::{AuthenticatedRequest, Problem, Routes, UrlPath};
use torii_api_types::maintenance::StagedPart;
pub use torii_api_types::maintenance::{RestoreCommitRequest, RestoreResponse};
use torii_audit::{EventKind, note};
use torii_auth::keys::KeySecretRole;
use torii_auth::rbac::Action;
use torii_auth::token::{IssueError, TEN_YEARS, UserClaims, verify_user};
use torii_auth::{KeyRing, TokenFamily};
use torii_cluster::node_dir::NodeDir;
use torii_proto::kuma::system::v1alpha1 as proto;
use torii_resource::kinds::{GlobalSecret, Secret, Zone};
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_runtime::{Backoff, clock};
use torii_store::backup::{Backup, write_view};
use torii_store::{Committed, Error as StoreError, Proposal, Restore, Store, View};
use utoipa_axum::routes;

pub use self::plan::{PlannedChange, RestorePlan};
use crate::backup::write_file;
use crate::reconcilers::vips;
use crate::zones;

/// Returns a new admin token for use after a restore that takes the backup's signing keys, or `None`
/// if the current token will remain valid.
///
/// The token is signed with a key from the backup, so it grants nothing that the holder of the
/// backup does not already have.
///
/// # Errors
/// Fails if the backup has no user token signing key, because restoring it would lock everyone out.
pub fn admin_token_after_restore(
    backup: &Backup,
    current: Option<&str>,
    now: Timestamp,
) -> Result<Option<String>, IssueError> {
    let keys = KeyRing::from_resources(&backup.resources);
    if current.is_some_and(|token| verify_user(token, &keys, now).is_ok()) {
        return Ok(None);
    }
    keys.issue(&UserClaims::admin(), now, TEN_YEARS).map(Some)
}

/// Where a node saves the state that a restore replaces.
#[derive(Debug)]
pub(crate) struct RestoreDirs {
    pub(crate) data_dir: PathBuf,
    pub(crate) node_dir: PathBuf,
}

impl RestoreDirs {
    /// Writes a backup that the node's `store.keys` decrypts, and returns its path. Blocks.
    fn save(&self, view: &View) -> io::Result<PathBuf> {
        let name = format!("before-restore-{}-{}.backup", view.epoch(), view.revision());
        let path = self.data_dir.join(name);
        if !path.exists() {
            let node = NodeDir::read(&self.node_dir).map_err(io::Error::other)?;
            let mut backup = Vec::new();
            write_view(&mut backup, view, clock::now(), Some(&node.store_keys))?;
            write_file(&path, &backup)?;
        }
        Ok(path)
    }
}

/// Returns the restore routes. They need the [`RestoreDirs`] extension.
pub(crate) fn routes() -> Routes {
    Routes::new()
        .route(Action::ManageStore, || routes!(stage))
        .route(Action::ManageStore, || routes!(commit))
        .route(Action::ManageStore, || routes!(plan::impact))
}

/// Returns the keys of the resources that a restore preserves: the cluster CA, the hosts, the zone types, the
/// takeovers, the mesh placements, the VIP leases, the token records, the zones' revocations and a grace period
/// that is set.
pub(crate) fn preserved_keys(view: &View) -> Vec<ResourceKey> {
    let zones = zones::zone_type_keys(view).chain(zones::placement_keys(view));
    let keys = torii_cluster::ca_rotation::ca_resource_keys()
        .into_iter()
        .chain(zones)
        .chain(zones::takeover::keys(view))
        .chain(crate::hosts::record_keys(view))
        .chain(vips::lease_keys(view));
    let period = view.get(&grace_period::key());
    keys.chain(token_records::record_keys(view))
        .chain(zone_revocations::copy_keys(view))
        .chain(period.map(|config| config.key.clone()))
        .collect()
}

/// Uploads one part of a backup for a restore.
#[utoipa::path(
    put,
    path = "/torii/snapshot/{number}/{part}",
    operation_id = "uploadBackupPart",
    tag = "Maintenance",
    params(
        ("number" = u64, Path, description = "An id that the client chooses for this restore."),
        ("part" = u32, Path, description = "Zero-based index of the part."),
    ),
    request_body(description = "A valid backup.", content_type = "application/octet-stream"),
    responses(
        (status = 200, description = "The part is stored.", body = StagedPart),
        (status = 409),
    ),
)]
async fn stage(
    UrlPath((number, part)): UrlPath<(u64, u32)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    let backup = Backup::read(&*request.body, None)
        .map_err(|error| Problem::bad_request(format!("invalid backup part {part}: {error}")))?;
    let view = request.api.store.linearizable().await?;
    let resources = prepare_part(part == 0, backup.resources, &view);
    request.api.store.stage(number, part, resources).await?;
    Ok(axum::Json(StagedPart {}).into_response())
}

/// Prepares a part of a backup for staging.
///
/// The `first` part also gets the current Zones. A zone that was added after the backup is
/// connected and would otherwise lose the private keys of its meshes. A Zone in the backup is
/// staged later and takes precedence.
pub(crate) fn prepare_part(first: bool, resources: Vec<Resource>, view: &View) -> Vec<Resource> {
    let current: Vec<&Resource> = view
        .list(Zone::DESCRIPTOR.name)
        .chain(revocations(view))
        .map(Arc::as_ref)
        .collect();
    merge_current(first, resources, &current)
}

/// Adds the Zones and revocations among the `current` resources to a part of a backup.
fn merge_current(first: bool, resources: Vec<Resource>, current: &[&Resource]) -> Vec<Resource> {
    let is_zone = |resource: &&Resource| resource.key.kind.as_str() == Zone::DESCRIPTOR.name;
    let mut merged = Vec::new();
    if first {
        merged.extend(current.iter().copied().filter(is_zone).cloned());
    }
    let lists = current
        .iter()
        .copied()
        .filter(|resource| is_revocation_list(resource));
    merged.extend(merge_revocations(first, resources, lists));
    merged
}

/// Adds the current token revocations to a part of a backup, so that a restore does not make a
/// stolen token valid again.
///
/// The `first` part gets every current revocation list, because the backup may lack some. A list in
/// a later part replaces it.
fn merge_revocations<'a>(
    first: bool,
    mut resources: Vec<Resource>,
    lists: impl Iterator<Item = &'a Resource>,
) -> Vec<Resource> {
    for current in lists {
        match resources
            .iter_mut()
            .find(|resource| resource.key == current.key)
        {
            Some(restored) => restored.spec = merge_revocation_lists(restored, current),
            None if first => resources.push(Resource::clone(current)),
            None => {}
        }
    }
    resources
}

/// Returns the Secrets that hold token revocation lists.
fn revocations(view: &View) -> impl Iterator<Item = &Arc<Resource>> {
    let secrets = [GlobalSecret::DESCRIPTOR.name, Secret::DESCRIPTOR.name]
        .map(|kind| view.list(kind))
        .into_iter()
        .flatten();
    secrets.filter(|secret| is_revocation_list(secret))
}

fn is_revocation_list(resource: &Resource) -> bool {
    let role = TokenFamily::from_resource_key(&resource.key);
    matches!(role, Some((_, KeySecretRole::Revocations)))
}

/// Returns the spec of `list`, extended with the token IDs that only `other` contains.
fn merge_revocation_lists(list: &Resource, other: &Resource) -> Bytes {
    let [text, other_text] = [list, other].map(|list| {
        let secret = proto::Secret::decode(list.spec.clone()).unwrap_or_default();
        String::from_utf8_lossy(&secret.data.unwrap_or_default()).into_owned()
    });
    let ids = |text| str::split(text, ',').map(str::trim);
    let existing: BTreeSet<&str> = ids(&text).collect();
    let missing: Vec<&str> = ids(&other_text)
        .filter(|id| !existing.contains(id))
        .collect();
    if missing.is_empty() {
        return list.spec.clone();
    }
    let data = Some(format!("{text},{}", missing.join(",")).into_bytes());
    proto::Secret { data }.encode_to_vec().into()
}

/// Maximum number of attempts to reapply the revocations made during the upload.
const MAX_REAPPLY_ATTEMPTS: usize = 8;

/// Replaces the state with a staged backup, except for the preserved resources.
///
/// # Cancel safety
/// The restore runs to completion even if this future is dropped, because a partial restore would
/// make revoked tokens valid again.
async fn restore_to_completion(
    store: &Store,
    restore: Restore,
    token: Option<TokenRecord>,
    keys_from_backup: bool,
) -> Result<Committed, StoreError> {
    let task = tokio::spawn(restore_and_reapply(
        store.clone(),
        restore,
        token,
        keys_from_backup,
    ));
    let result = task.await;
    result.unwrap_or_else(|error| Err(StoreError::Unknown(error.to_string())))
}

async fn restore_and_reapply(
    store: Store,
    restore: Restore,
    token: Option<TokenRecord>,
    keys_from_backup: bool,
) -> Result<Committed, StoreError> {
    let before = store.linearizable().await?;
    let mut keep = preserved_keys(&before);
    if !keys_from_backup {
        let backup: View = before.staged().map(Arc::as_ref).cloned().collect();
        keep.extend(credentials::credential_keys(&before, &backup));
    }
    let by = restore.by.clone();
    let restored = store.restore(Restore { keep, ..restore }).await;
    if !matches!(restored, Ok(_) | Err(StoreError::Unknown(_))) {
        return restored;
    }
    let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));
    for _ in 0..MAX_REAPPLY_ATTEMPTS {
        match reapply_revocations(&store, &before, token.as_ref(), &by).await {
            Ok(added) => return added.map_or(restored, Ok),
            Err(error) => {
                tracing::warn!(%error, "failed to reapply token revocations after restore; retrying")
            }
        }
        backoff.wait().await;
    }
    // Report an unknown outcome, never a plain failure. A client that assumes that nothing changed
    // would discard the only valid token.
    let reason =
        "the backup was restored, but tokens revoked during the restore could not be revoked again";
    Err(StoreError::Unknown(reason.to_owned()))
}

/// Reapplies the revocations made after the parts were staged, and records `token`. Returns `None`
/// if there is nothing to add.
async fn reapply_revocations(
    store: &Store,
    before: &View,
    token: Option<&TokenRecord>,
    by: &str,
) -> Result<Option<Committed>, StoreError> {
    let restored = store.linearizable().await?;
    if restored.epoch() == before.epoch() {
        // The outcome of the restore was unknown, and it did not take effect.
        return Ok(None);
    }
    let changes = revocations(before).filter_map(|previous| {
        let stored = restored.get(&previous.key).map(Arc::as_ref);
        let mut list = Resource::clone(stored.unwrap_or(previous));
        list.spec = merge_revocation_lists(&list, previous);
        copy(list, stored)
    });
    let record = token
        .map(token_records::to_change)
        .filter(|record| restored.get(&record.key).is_none());
    let changes: Vec<_> = changes.chain(record).collect();
    if changes.is_empty() {
        return Ok(None);
    }
    let proposal = Proposal {
        changes,
        by: by.to_owned(),
        ..Proposal::default()
    };
    store.propose(proposal).await.map(Some)
}

/// Saves the state in the data directory of this node, and replaces it with the uploaded parts of a backup.
#[utoipa::path(
    post, path = "/torii/snapshot/{number}", operation_id = "restoreBackup", tag = "Maintenance",
    params(
        ("number" = u64, Path, description = "An id that the client chooses for this restore."),
    ),
    request_body = RestoreCommitRequest,
    responses(
        (status = 200, description = "The backup is restored.", body = RestoreResponse),
        (status = 409),
    ),
)]
async fn commit(
    Extension(dirs): Extension<Arc<RestoreDirs>>,
    UrlPath(number): UrlPath<u64>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    note::kind(EventKind::Restore);
    let RestoreCommitRequest {
        parts,
        revision,
        epoch,
        token,
        keys_from_backup,
    } = serde_json::from_slice(&request.body)
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    let store = &request.api.store;
    let view = store.linearizable().await?;
    // Without parts, this fails or repeats a restore that has succeeded.
    if view.staged().next().is_some() {
        let saved = tokio::task::block_in_place(|| dirs.save(&view));
        let path = saved.map_err(|error| {
            Problem::unavailable(format!(
                "failed to save the current state in this node's data directory, so nothing was restored: {error}"
            ))
        })?;
        tracing::warn!(file = %path.display(), "saved the state before a restore");
    }
    let restore = Restore {
        id: number,
        parts,
        revision,
        epoch,
        keep: Vec::new(),
        by: request.identity.to_string(),
    };
    let token = token.map(|token| TokenRecord {
        by: request.identity.to_string(),
        ..token
    });
    let Committed { revision, .. } =
        restore_to_completion(store, restore, token, keys_from_backup).await?;
    let epoch = store.view().epoch();
    tracing::warn!(%revision, epoch, by = %request.identity, "restored state from backup");
    Ok(axum::Json(RestoreResponse { revision, epoch }).into_response())
}

#[cfg(test)]
mod tests;
