use axum::Router;
use axum::body::Body;
use axum::extract::{Query, State};
use axum::routing::get;
use futures::{StreamExt as _, stream};
use jiff::Timestamp;
use serde_json::json;
use tokio::sync::watch;
use torii_auth::tls::Ca;

use super::*;
use crate::failover::{initial_leader_flags, running_zone_client};

type Revision = watch::Receiver<u64>;

/// Starts a fake leader whose snapshot contains only its revision.
async fn start_leader(revision: Revision) -> Uri {
    let standby = |State(revision): State<Revision>| async move {
        let revision = *revision.borrow();
        let headers = [("x-torii-revision", revision.to_string())];
        (headers, format!("as at {revision}"))
    };
    let watch = |State(mut revision): State<Revision>, Query(query): Query<Vec<(String, u64)>>| async move {
        let newer = revision.wait_for(|revision| *revision > query[0].1).await;
        let revision = *newer.unwrap();
        // The change list is empty when only internal state changes, such as a VIP allocation. The
        // stream stays open.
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
fn remove_snapshot_deletes_temporary_files() {
    let dir = tempfile::tempdir().unwrap();
    let temp_file = dir.path().join(format!(".{SNAPSHOT_FILE}.0a1b.tmp"));
    let other = dir.path().join("ca.key");
    fs::write(&temp_file, "keys").unwrap();
    fs::write(&other, "key").unwrap();
    remove_snapshot(dir.path()).unwrap();
    assert!(!temp_file.exists() && other.exists());
}

#[tokio::test]
async fn standby_replicates_leader_snapshot() {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let ca = Ca::generate("zone", Timestamp::now()).unwrap();
    let api = running_zone_client(ca.certificate_pem());

    let dir = tempfile::tempdir().unwrap();
    let (revision, revision_rx) = watch::channel(1);
    let flags = FailoverFlags {
        leader_address: Some(start_leader(revision_rx).await),
        ..initial_leader_flags(&dir.path().join("missing-dir"))
    };
    let snapshot = StandbySnapshot::new(api, &flags);
    let file = flags.data_dir.join(SNAPSHOT_FILE);
    let wait_for = async |expected: &str| {
        let is_written = async || fs::read_to_string(&file).is_ok_and(|text| text == expected);
        torii_testing::eventually(expected, is_written).await;
    };
    let changes = async {
        wait_for("as at 1").await;
        revision.send_replace(2);
        wait_for("as at 2").await;
    };
    tokio::select! {
        never = snapshot.run() => match never {},
        () = changes => {}
    }
    use std::os::unix::fs::PermissionsExt as _;
    let mode = fs::metadata(&file).unwrap().permissions().mode();
    assert_eq!(mode & 0o077, 0, "the snapshot contains private keys");
}

#[tokio::test]
async fn snapshot_is_discarded_only_after_max_staleness() {
    let api = running_zone_client("");
    let dir = tempfile::tempdir().unwrap();
    let flags = initial_leader_flags(dir.path());
    let file = dir.path().join(SNAPSHOT_FILE);
    fs::write(&file, "copy").unwrap();
    let at = |seconds| Some(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds));

    let snapshot = StandbySnapshot::new(api.clone(), &flags);
    snapshot.contact().is_replicating = true;
    // While replication works, the snapshot is as recent as the last Lease renewal even if nothing
    // changed.
    snapshot.on_leader_renewal(at(1_000_000)).unwrap();
    // This pod restarts. The leader's last renewal is first within the limit and then beyond it.
    let snapshot = StandbySnapshot::new(api, &flags);
    snapshot
        .on_leader_renewal(at(1_000_000 + MAX_STALENESS.as_secs()))
        .unwrap();
    snapshot.remove_if_stale().unwrap();
    assert!(file.exists());
    snapshot
        .on_leader_renewal(at(1_000_001 + MAX_STALENESS.as_secs()))
        .unwrap();
    snapshot.remove_if_stale().unwrap();
    assert!(!file.exists());
}
