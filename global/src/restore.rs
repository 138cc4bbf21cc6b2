//! `/torii/snapshot/{number}`: a backup comes in parts, each a small backup itself, and then replaces everything.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Path;
use axum::http::Method;
use axum::response::{IntoResponse, Response};
use axum::routing::{post, put};

use bytes::Bytes;
use jiff::Timestamp;
use prost::Message as _;
use torii_api::resources::system_change::copy;
use torii_api::tokens::token_records::{self, TokenRecord};
use torii_api::{AuthenticatedRequest, Problem, Routes};
pub use torii_api_types::maintenance::{RestoreCommitRequest, RestoreResponse};
use torii_auth::keys::KeySecretRole;
use torii_auth::rbac::Action;
use torii_auth::token::{IssueError, TEN_YEARS, UserClaims, verify_user};
use torii_auth::{KeyRing, TokenFamily};
use torii_proto::kuma::system::v1alpha1 as proto;
use torii_resource::kinds::{GlobalSecret, Secret, Zone};
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_runtime::Backoff;
use torii_store::backup::Backup;
use torii_store::{Committed, Error as StoreError, Proposal, Restore, Store, View};

use crate::reconcilers::vips;
use crate::{ca_rotation, zones};

/// The user token for the time after a restore: `None` when the present one stays good, else a new one of the admin. It
/// is signed with the backup's own key, which whoever has the backup has, so nothing is given away.
///
/// # Errors
/// When the backup has no key to sign with: nobody could get in after it was restored.
pub fn next_token(
    backup: &Backup,
    present: Option<&str>,
    now: Timestamp,
) -> Result<Option<String>, IssueError> {
    let keys = KeyRing::from_resources(&backup.resources);
    if present.is_some_and(|token| verify_user(token, &keys, now).is_ok()) {
        return Ok(None);
    }
    keys.issue(&UserClaims::admin(), now, TEN_YEARS).map(Some)
}

/// The routes.
pub(crate) fn routes() -> Routes {
    Routes::new()
        .at(
            "/torii/snapshot/{number}/{part}",
            [(Method::PUT, Action::ManageStore)],
            put(stage),
        )
        .at(
            "/torii/snapshot/{number}",
            [(Method::POST, Action::ManageStore)],
            post(install),
        )
}

/// Returns the keys of what stays as it is, whatever a backup says: what the nodes of this cluster prove themselves by, which
/// zones are known as Torii's, which meshes are at home in them, whose each virtual address is, and which tokens were made.
pub(crate) fn ours(view: &View) -> Vec<ResourceKey> {
    let zones = zones::remembered(view).chain(zones::at_home(view));
    let own = ca_rotation::own_keys().into_iter();
    let own = own.chain(zones).chain(vips::remembered(view));
    own.chain(token_records::records(view)).collect()
}

async fn stage(
    Path((number, part)): Path<(u64, u32)>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ManageStore)?;
    let backup = Backup::read(&*call.body, None)
        .map_err(|error| Problem::bad_request(format!("part {part}: {error}")))?;
    let now = call.api.store.linearizable().await?;
    let resources = staged(part == 0, backup.resources, &now);
    call.api.store.stage(number, part, resources).await?;
    Ok(axum::Json(serde_json::json!({})).into_response())
}

/// Returns a part of a backup as it is laid aside. The `first` one also gets the Zones that are here: one that has come since the
/// backup is connected, and would lose the private keys of its meshes. Where the backup has a Zone, that comes later and counts.
pub(crate) fn staged(first: bool, resources: Vec<Resource>, now: &View) -> Vec<Resource> {
    let zones = now.list(Zone::DESCRIPTOR.name).filter(|_| first);
    let zones = zones.map(|zone| Resource::clone(zone));
    zones.chain(still_revoked(first, resources, now)).collect()
}

/// A part of a backup with the tokens that have been revoked since: a stolen one must not be good again. The `first` part gets every
/// list that there is, for the backup may have none; where it has one, that comes with another part and takes its place.
fn still_revoked(first: bool, mut resources: Vec<Resource>, now: &View) -> Vec<Resource> {
    for known in revocations(now) {
        match resources.iter_mut().find(|one| one.key == known.key) {
            Some(restored) => restored.spec = joined(restored, known),
            None if first => resources.push(Resource::clone(known)),
            None => {}
        }
    }
    resources
}

/// The lists of revoked tokens.
fn revocations(view: &View) -> impl Iterator<Item = &Arc<Resource>> {
    let secrets =
        [GlobalSecret::DESCRIPTOR.name, Secret::DESCRIPTOR.name].map(|kind| view.list(kind));
    let secrets = secrets.into_iter().flatten();
    secrets.filter(|secret| {
        let role = TokenFamily::of_resource(&secret.key);
        matches!(role, Some((_, KeySecretRole::Revocations)))
    })
}

/// A list with the ids of another one that it lacks.
fn joined(list: &Resource, other: &Resource) -> Bytes {
    let [text, more] = [list, other].map(|list| {
        let secret = proto::Secret::decode(list.spec.clone()).unwrap_or_default();
        String::from_utf8_lossy(&secret.data.unwrap_or_default()).into_owned()
    });
    let ids = |text| str::split(text, ',').map(str::trim);
    let known: BTreeSet<&str> = ids(&text).collect();
    let missing: Vec<&str> = ids(&more).filter(|id| !known.contains(id)).collect();
    if missing.is_empty() {
        return list.spec.clone();
    }
    let data = Some(format!("{text},{}", missing.join(",")).into_bytes());
    proto::Secret { data }.encode_to_vec().into()
}

/// Number of attempts to add to a restored state what has happened since the backup came.
const ATTEMPTS: usize = 8;

/// Makes a backup that was laid aside the state, but for what stays. It is done whole, also when nobody waits for it any more:
/// half of it would make revoked tokens good again.
async fn replace(
    store: &Store,
    restore: Restore,
    token: Option<TokenRecord>,
) -> Result<Committed, StoreError> {
    let replacing = tokio::spawn(replace_and_add(store.clone(), restore, token));
    let replaced = replacing.await;
    replaced.unwrap_or_else(|error| Err(StoreError::Unknown(error.to_string())))
}

async fn replace_and_add(
    store: Store,
    restore: Restore,
    token: Option<TokenRecord>,
) -> Result<Committed, StoreError> {
    let before = store.linearizable().await?;
    let keep = ours(&before);
    let by = restore.by.clone();
    let restored = store.restore(Restore { keep, ..restore }).await;
    if !matches!(restored, Ok(_) | Err(StoreError::Unknown(_))) {
        return restored;
    }
    let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));
    for _ in 0..ATTEMPTS {
        match add(&store, &before, token.as_ref(), &by).await {
            Ok(added) => return added.map_or(restored, Ok),
            Err(error) => {
                tracing::warn!(%error, "what was revoked since the backup is not added yet")
            }
        }
        backoff.wait().await;
    }
    // Never "nothing was changed": whoever believes that throws away the only token that is good now.
    let reason =
        "everything was replaced by the backup, but what was revoked meanwhile is not in it";
    Err(StoreError::Unknown(reason.to_owned()))
}

/// Adds to a restored state what it lacks: the parts know what was revoked when they came; somebody may have been since.
/// `None`: it lacks nothing.
async fn add(
    store: &Store,
    before: &View,
    token: Option<&TokenRecord>,
    by: &str,
) -> Result<Option<Committed>, StoreError> {
    let now = store.linearizable().await?;
    if now.epoch() == before.epoch() {
        // Nobody knew, and it was not done.
        return Ok(None);
    }
    let changes = revocations(before).filter_map(|known| {
        let stored = now.get(&known.key).map(Arc::as_ref);
        let mut list = Resource::clone(stored.unwrap_or(known));
        list.spec = joined(&list, known);
        copy(list, stored)
    });
    let record = token.map(token_records::recorded);
    let record = record.filter(|record| now.get(&record.key).is_none());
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

async fn install(Path(number): Path<u64>, call: AuthenticatedRequest) -> Result<Response, Problem> {
    call.require(Action::ManageStore)?;
    let RestoreCommitRequest {
        parts,
        revision,
        epoch,
        token,
    } = serde_json::from_slice(&call.body)
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    let store = &call.api.store;
    let restore = Restore {
        number,
        parts,
        revision,
        epoch,
        keep: Vec::new(),
        by: call.identity.to_string(),
    };
    let token = token.map(|token| TokenRecord {
        by: call.identity.to_string(),
        ..token
    });
    let Committed { revision, .. } = replace(store, restore, token).await?;
    let epoch = store.view().epoch();
    tracing::warn!(%revision, epoch, by = %call.identity, "everything was replaced by a backup");
    Ok(axum::Json(RestoreResponse { revision, epoch }).into_response())
}

#[cfg(test)]
mod tests {
    use torii_api::resources::system_change::create_secret;
    use torii_auth::keys::SigningKey;
    use torii_store::StoreConfig;
    use torii_store::backup::Header;

    use torii_resource::Revision;

    use super::*;

    fn secret(key: &ResourceKey, text: &str) -> Resource {
        let data = Some(text.as_bytes().to_vec());
        Resource {
            key: key.clone(),
            ..Resource::new::<GlobalSecret>("", "", &proto::Secret { data })
        }
    }

    fn backup(key: Option<&SigningKey>) -> Backup {
        let resources =
            key.map(|key| secret(&TokenFamily::User.signing_key(1), &key.to_pem().unwrap()));
        Backup {
            header: Header {
                revision: Revision(1),
                epoch: 1,
                time: Timestamp::UNIX_EPOCH,
                resources: 1,
                encrypted: false,
            },
            resources: resources.into_iter().collect(),
        }
    }

    #[test]
    fn a_token_of_other_keys_is_replaced_by_one_that_the_backup_takes() {
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        let backup = backup(Some(&SigningKey::generate().unwrap()));
        let token = next_token(&backup, Some("of another cluster"), now).unwrap();
        let keys = KeyRing::from_resources(&backup.resources);
        let claims = verify_user(token.as_ref().unwrap(), &keys, now).unwrap();
        assert_eq!(claims, UserClaims::admin());
        assert_eq!(next_token(&backup, token.as_deref(), now).unwrap(), None);
    }

    #[test]
    fn a_backup_that_nobody_could_log_in_to_is_found_out_before_it_is_restored() {
        assert!(next_token(&backup(None), None, Timestamp::UNIX_EPOCH).is_err());
    }

    #[tokio::test]
    async fn a_backup_makes_no_token_good_again_that_was_revoked_since() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("a", folder.path()), None).await;
        let store = store.unwrap();
        let mesh = TokenFamily::Dataplane {
            mesh: "default".to_owned(),
        };
        let lists = [TokenFamily::User, mesh, TokenFamily::Zone].map(|family| family.revocations());
        let changes = [(&lists[0], "then,since"), (&lists[1], "proxy")];
        let changes = changes.map(|(list, ids)| create_secret(list.clone(), ids));
        let proposal = Proposal {
            changes: changes.into(),
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();

        let view = store.view();
        let revoked = |first, part| {
            let keys = KeyRing::from_resources(&still_revoked(first, part, &view));
            let user = ["then", "since", "other"].map(|id| keys.is_revoked(&TokenFamily::User, id));
            let mesh = TokenFamily::Dataplane {
                mesh: "default".to_owned(),
            };
            (user, keys.is_revoked(&mesh, "proxy"))
        };
        let restored = || {
            vec![
                secret(&lists[0], "then, other\n"),
                secret(&lists[2], "zone"),
            ]
        };
        assert_eq!(revoked(true, restored()), ([true; 3], true));
        assert_eq!(revoked(false, restored()), ([true; 3], false));
        assert_eq!(revoked(true, Vec::new()), ([true, true, false], true));
        assert_eq!(revoked(false, Vec::new()), ([false; 3], false));
        store.shutdown().await;
    }

    /// Requests may go away, or run out of patience.
    #[tokio::test]
    async fn a_restore_is_done_whole_whatever_becomes_of_its_request() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("a", folder.path()), None).await;
        let store = store.unwrap();
        let list = TokenFamily::User.revocations();
        store.stage(1, 0, Vec::new()).await.unwrap();
        let proposal = Proposal {
            changes: vec![create_secret(list.clone(), "since")],
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let mut feed = store.watch(store.view().revision());
        tokio::select! {
            biased;
            event = feed.next() => assert!(event.is_some(), "everything is replaced"),
            _ = replace(&store, restoring(), None) => unreachable!("it was quicker"),
        }
        let whole = async {
            while store.view().get(&list).is_none() {
                feed.next().await.unwrap();
            }
        };
        let whole = tokio::time::timeout(Duration::from_secs(30), whole).await;
        whole.expect("the token is good again");
        store.shutdown().await;
    }

    fn restoring() -> Restore {
        Restore {
            number: 1,
            parts: 1,
            revision: Revision(1),
            epoch: 1,
            keep: Vec::new(),
            by: "user ann".to_owned(),
        }
    }

    #[tokio::test]
    async fn what_happened_to_tokens_while_a_backup_was_sent_stays_so() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("a", folder.path()), None).await;
        let store = store.unwrap();
        let family = TokenFamily::User;
        let list = family.revocations();
        let backup = vec![secret(&list, "then")];
        store.stage(1, 0, backup).await.unwrap();

        let made = |id: &str| TokenRecord {
            id: id.to_owned(),
            kind: "user".to_owned(),
            name: "ann".to_owned(),
            mesh: String::new(),
            rights: Vec::new(),
            expires: Timestamp::MAX,
            key: None,
            by: String::new(),
            revoked: false,
        };
        let proposal = Proposal {
            changes: vec![
                create_secret(list, "since"),
                token_records::recorded(&made("since")),
            ],
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let next = Some(made("next"));
        replace(&store, restoring(), next).await.unwrap();

        let view = store.view();
        let added = view.audit().records().next_back().unwrap();
        assert_eq!(added.by, "user ann", "{added:?}");
        let secrets = view.list(GlobalSecret::DESCRIPTOR.name);
        let keys = KeyRing::from_resources(secrets.map(Arc::as_ref));
        for id in ["then", "since"] {
            assert!(keys.is_revoked(&family, id), "{id}");
        }
        let known = token_records::tokens(&view, &keys, Timestamp::UNIX_EPOCH);
        let known: Vec<_> = known.iter().map(|token| &*token.id).collect();
        let why = "they are good, and somebody may have to revoke them";
        assert_eq!(known, ["next", "since"], "{why}");
        store.shutdown().await;
    }
}
