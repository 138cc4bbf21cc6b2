use torii_api::resources::system_change::{create, create_secret, remove};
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
            cluster_version: 0,
        },
        resources: resources.into_iter().collect(),
    }
}

#[test]
fn token_from_other_cluster_is_replaced_by_one_valid_after_restore() {
    let now = Timestamp::from_second(1_800_000_000).unwrap();
    let backup = backup(Some(&SigningKey::generate().unwrap()));
    let token =
        admin_token_after_restore(&backup, Some("token-from-another-cluster"), now).unwrap();
    let keys = KeyRing::from_resources(&backup.resources);
    let claims = verify_user(token.as_ref().unwrap(), &keys, now).unwrap();
    assert_eq!(claims, UserClaims::admin());
    assert_eq!(
        admin_token_after_restore(&backup, token.as_deref(), now).unwrap(),
        None
    );
}

#[test]
fn backup_without_signing_key_is_rejected_before_restore() {
    assert!(admin_token_after_restore(&backup(None), None, Timestamp::UNIX_EPOCH).is_err());
}

#[tokio::test]
async fn restore_keeps_later_revocations() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(StoreConfig::single("a", dir.path()), None)
        .await
        .unwrap();
    let mesh = TokenFamily::Dataplane {
        mesh: "default".to_owned(),
    };
    let lists = [TokenFamily::User, mesh, TokenFamily::Zone].map(|family| family.revocations());
    let changes = [(&lists[0], "then,since"), (&lists[1], "proxy")]
        .map(|(list, ids)| create_secret(list.clone(), ids));
    let proposal = Proposal {
        changes: changes.into(),
        ..Proposal::default()
    };
    store.propose(proposal).await.unwrap();

    let view = store.view();
    let revoked = |first, part| {
        let keys = KeyRing::from_resources(&prepare_part(first, part, &view));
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

/// A request may be canceled or time out.
#[tokio::test]
async fn restore_completes_after_request_is_canceled() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(StoreConfig::single("a", dir.path()), None)
        .await
        .unwrap();
    let list = TokenFamily::User.revocations();
    store.stage(1, 0, Vec::new()).await.unwrap();
    let proposal = Proposal {
        changes: vec![create_secret(list.clone(), "since")],
        ..Proposal::default()
    };
    store.propose(proposal).await.unwrap();
    let mut events = store.watch(store.view().revision());
    tokio::select! {
        biased;
        event = events.next() => assert!(event.is_some(), "the restore should be committed"),
        _ = restore_to_completion(&store, restore_request(), None, false) => unreachable!("the restore finished before it could be canceled"),
    }
    let completed = async {
        while store.view().get(&list).is_none() {
            events.next().await.unwrap();
        }
    };
    let completed = tokio::time::timeout(Duration::from_secs(30), completed).await;
    completed.expect("the revocation should be reapplied");
    store.shutdown().await;
}

#[tokio::test]
async fn restore_keeps_token_grace_period() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(StoreConfig::single("a", dir.path()), None)
        .await
        .unwrap();
    let proposal = Proposal {
        changes: vec![create(grace_period::to_resource(Duration::ZERO))],
        ..Proposal::default()
    };
    store.propose(proposal).await.unwrap();
    store.stage(1, 0, Vec::new()).await.unwrap();
    restore_to_completion(&store, restore_request(), None, false)
        .await
        .unwrap();
    assert_eq!(grace_period::load(&store.view()), Duration::ZERO);
    store.shutdown().await;
}

fn restore_request() -> Restore {
    Restore {
        id: 1,
        parts: 1,
        revision: Revision(1),
        epoch: 1,
        keep: Vec::new(),
        by: "user ann".to_owned(),
    }
}

#[tokio::test]
async fn revocations_and_token_records_made_during_upload_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(StoreConfig::single("a", dir.path()), None)
        .await
        .unwrap();
    let family = TokenFamily::User;
    let list = family.revocations();
    let backup = vec![secret(&list, "then")];
    store.stage(1, 0, backup).await.unwrap();

    let record = |id: &str| TokenRecord {
        id: id.to_owned(),
        kind: "user".to_owned(),
        name: "ann".to_owned(),
        expires: Timestamp::MAX,
        ..TokenRecord::default()
    };
    let proposal = Proposal {
        changes: vec![
            create_secret(list, "since"),
            token_records::to_change(&record("since")),
        ],
        ..Proposal::default()
    };
    store.propose(proposal).await.unwrap();
    let next = Some(record("next"));
    restore_to_completion(&store, restore_request(), next, false)
        .await
        .unwrap();

    let view = store.view();
    let added = view.audit().records().next_back().unwrap();
    assert_eq!(added.by, "user ann", "{added:?}");
    let secrets = view.list(GlobalSecret::DESCRIPTOR.name);
    let keys = KeyRing::from_resources(secrets.map(Arc::as_ref));
    for id in ["then", "since"] {
        assert!(keys.is_revoked(&family, id), "{id}");
    }
    let records = token_records::unexpired_tokens(&view, &keys, Timestamp::UNIX_EPOCH);
    let records: Vec<_> = records.iter().map(|token| &*token.id).collect();
    let message = "valid tokens must stay listed so that they can be revoked";
    assert_eq!(records, ["next", "since"], "{message}");
    store.shutdown().await;
}

#[tokio::test]
async fn signing_key_rotated_during_upload_stays_unless_taken_from_backup() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(StoreConfig::single("a", dir.path()), None)
        .await
        .unwrap();
    let [old, new] = [1, 2].map(|serial| TokenFamily::Zone.signing_key(serial));
    for keys_from_backup in [true, false] {
        store.stage(1, 0, vec![secret(&old, "old")]).await.unwrap();
        let mut proposal = Proposal::default();
        proposal.changes.push(create_secret(new.clone(), "new"));
        if let Some(stored) = store.view().get(&old) {
            proposal.changes.push(remove(stored));
        }
        store.propose(proposal).await.unwrap();
        restore_to_completion(&store, restore_request(), None, keys_from_backup)
            .await
            .unwrap();
        assert_eq!(store.view().get(&old).is_some(), keys_from_backup);
        assert_eq!(store.view().get(&new).is_none(), keys_from_backup);
    }
    store.shutdown().await;
}
