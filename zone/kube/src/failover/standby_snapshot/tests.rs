use axum::Router;
use axum::body::Body;
use axum::extract::{Query, State};
use axum::routing::get;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::{StreamExt as _, stream};
use jiff::Timestamp;
use serde_json::json;
use tokio::sync::watch;
use torii_auth::tls::Ca;

use super::*;
use crate::failover::first_pod;
use crate::fakes::FakeApiServer;

type Revision = watch::Receiver<u64>;

/// A control plane whose store is no more than its revision.
async fn leader(revision: Revision) -> Uri {
    let standby = |State(revision): State<Revision>| async move {
        let revision = *revision.borrow();
        let stamp = [("x-torii-revision", revision.to_string())];
        (stamp, format!("as at {revision}"))
    };
    let watch = |State(mut revision): State<Revision>, Query(asked): Query<Vec<(String, u64)>>| async move {
        let newer = revision.wait_for(|revision| *revision > asked[0].1).await;
        let revision = *newer.unwrap();
        // What has changed is nobody's to read, as whose an address is. The feed goes on.
        let line = json!({ "revision": revision, "epoch": 1, "changes": [] });
        let line = stream::iter([Ok::<_, Infallible>(format!("{line}\n"))]);
        Body::from_stream(line.chain(stream::pending()))
    };
    let router = Router::new()
        .route("/torii/standby", get(standby))
        .route("/torii/watch", get(watch))
        .with_state(revision);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await });
    format!("http://{address}").parse().unwrap()
}

#[test]
fn nothing_is_left_of_a_copy_that_was_half_written() {
    let folder = tempfile::tempdir().unwrap();
    let part = folder.path().join(format!(".{FILE}.0a1b.tmp"));
    let other = folder.path().join("ca.key");
    fs::write(&part, "keys").unwrap();
    fs::write(&other, "key").unwrap();
    forget_copy(folder.path()).unwrap();
    assert!(!part.exists() && other.exists());
}

#[tokio::test]
async fn whoever_stands_by_has_what_the_leader_has() {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let (cluster, api) = FakeApiServer::open().await;
    let ca = Ca::generate("zone", Timestamp::now()).unwrap();
    let data = [
        ("ca.crt", ca.certificate_pem()),
        ("admin-token", "a.b.c"),
        ("ca.key", "key"),
        ("own.backup", "own"),
    ];
    let data = data.map(|(name, text)| (name.to_owned(), STANDARD.encode(text).into()));
    let data = serde_json::Map::from_iter(data);
    cluster.put(
        "secrets",
        json!({ "metadata": { "name": "torii-zone", "namespace": "system" }, "data": data }),
    );

    let folder = tempfile::tempdir().unwrap();
    let (revision, seen) = watch::channel(1);
    let flags = FailoverFlags {
        leader_address: Some(leader(seen).await),
        ..first_pod(&folder.path().join("of a pod that has never led"))
    };
    let copy = StandbySnapshot::new(api, &flags);
    let file = flags.data_dir.join(FILE);
    let has = async |wanted: &str| {
        while fs::read_to_string(&file).unwrap_or_default() != wanted {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let changes = async {
        has("as at 1").await;
        revision.send_replace(2);
        has("as at 2").await;
    };
    let limit = tokio::time::timeout(Duration::from_secs(60), changes);
    tokio::select! {
        never = copy.keep() => match never {},
        changed = limit => changed.unwrap(),
    }
    use std::os::unix::fs::PermissionsExt as _;
    let mode = fs::metadata(&file).unwrap().permissions().mode();
    assert_eq!(mode & 0o077, 0, "it holds private keys");
}

#[tokio::test]
async fn a_copy_is_good_if_its_leader_has_not_gone_on_for_long_without_this_pod() {
    let (_cluster, api) = FakeApiServer::open().await;
    let folder = tempfile::tempdir().unwrap();
    let flags = first_pod(folder.path());
    let file = folder.path().join(FILE);
    fs::write(&file, "copy").unwrap();
    let at = |seconds| Some(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds));

    let copy = StandbySnapshot::new(api.clone(), &flags);
    copy.contact().is_followed = true;
    // Nothing has changed for long: it is as new as the leader's last word.
    copy.another_leads(at(1_000_000)).unwrap();
    // This pod was away since, and the leader is gone, soon after or much later.
    let copy = StandbySnapshot::new(api, &flags);
    copy.another_leads(at(1_000_000 + MISSED.as_secs()))
        .unwrap();
    copy.forget_if_old().unwrap();
    assert!(file.exists());
    copy.another_leads(at(1_000_001 + MISSED.as_secs()))
        .unwrap();
    copy.forget_if_old().unwrap();
    assert!(!file.exists());
}
