use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use tokio_util::sync::CancellationToken;

use torii_api_types::status::{Severity, ZoneKind};
use torii_auth::tls::CertificateFiles;
use torii_proto::torii::status::v1::{ProxyReport, ZoneReport};
use torii_reconcile::ReconcileStatus;
use torii_runtime::clock;
use torii_store::{Error, Store, StoreConfig, UnreachableVoter};

use super::{GlobalRouteState, propagation_updates, to_node_problems};
use crate::status::aggregate::Connection;
use crate::status::gossip::SharedStatus;
use crate::status::unserved::UnservedCache;

fn report(revision: u64, pending: bool) -> ZoneReport {
    ZoneReport {
        epoch: 1,
        revision,
        full: true,
        proxies: vec![ProxyReport {
            id: "default/a".to_owned(),
            connected: true,
            acknowledged: if pending { revision - 1 } else { revision },
            pending,
            ..ProxyReport::default()
        }],
        ..ZoneReport::default()
    }
}

/// Returns the route state of a global control plane with one connected zone.
async fn global(shared: &SharedStatus, dir: &Path) -> GlobalRouteState {
    let connection = Connection {
        number: 1,
        kind: ZoneKind::Torii,
        ..Connection::default()
    };
    shared.record_connect("east", connection);
    let store = Store::open(StoreConfig::single("n1", dir), None).await;
    let store = store.unwrap();
    GlobalRouteState {
        audit_log: torii_audit::AuditLog::default(),
        node: "n1".to_owned(),
        gateway_api: crate::gateway_api::SummedStatus::new(store.clone(), shared.clone()),
        store,
        shared: shared.clone(),
        warnings: Vec::new(),
        initial_ca_pem: String::new(),
        certificates: tokio::sync::watch::Sender::default().subscribe(),
        api_certificate: None,
        reconcile_status: ReconcileStatus::default(),
        unserved: UnservedCache::default(),
    }
}

#[tokio::test]
async fn status_follows_expiry_of_rest_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let (cert_file, key_file) = (dir.path().join("crt"), dir.path().join("key"));
    let day = Duration::from_secs(86_400);
    let ca = torii_auth::tls::Ca::generate("test", clock::now() - 100 * day).unwrap();
    let issue = |age: u32| {
        let issued = ca
            .issue("a", ["a.test"], 90 * day, clock::now() - age * day)
            .unwrap();
        std::fs::write(&cert_file, issued.certificate_pem).unwrap();
        std::fs::write(&key_file, issued.key_pem).unwrap();
    };
    issue(85);
    let files = Arc::new(CertificateFiles::load(&cert_file, &key_file).unwrap());
    let shared = SharedStatus::new("n1", CancellationToken::new());
    let state = GlobalRouteState {
        api_certificate: Some(Arc::clone(&files)),
        ..global(&shared, &dir.path().join("store")).await
    };
    let is_reported = || {
        let status = state.evaluate(None, Vec::new());
        assert_eq!(status.expirations[0].kind, "REST certificate");
        let mut problems = status.problems.iter();
        problems.any(|problem| problem.reason.contains("REST certificate expires in"))
    };
    assert!(is_reported());
    issue(0);
    files.reload().unwrap();
    assert!(!is_reported());
    state.store.shutdown().await;
}

/// No status update marks the end of the wait for a disconnected proxy.
#[tokio::test]
async fn propagation_stream_ends_when_wait_for_disconnected_proxy_expires() {
    let dir = tempfile::tempdir().unwrap();
    let shared = SharedStatus::new("n1", CancellationToken::new());
    let state = global(&shared, dir.path()).await;
    let store = state.store.clone();
    let mut disconnected = report(7, true);
    let since = clock::now().as_millisecond() - 58_000;
    disconnected.proxies[0].connected = false;
    disconnected.proxies[0].disconnected_since_unix_ms = since.try_into().unwrap();
    shared.apply_report("east", disconnected);
    let lines = propagation_updates(Arc::new(state), 7).collect::<Vec<_>>();
    let lines = tokio::time::timeout(Duration::from_secs(30), lines).await;
    assert!(!lines.expect("the stream should end").is_empty());
    store.shutdown().await;
}

#[tokio::test]
async fn propagation_stream_reports_each_change_and_ends_when_all_proxies_ack() {
    let dir = tempfile::tempdir().unwrap();
    let shared = SharedStatus::new("n1", CancellationToken::new());
    let state = global(&shared, dir.path()).await;
    let store = state.store.clone();
    let mut lines = Box::pin(propagation_updates(Arc::new(state), 7));
    let mut next = async || {
        let line = tokio::time::timeout(Duration::from_secs(30), lines.next());
        let line = line.await.expect("timed out waiting for an update");
        line.map(|line| serde_json::to_value(line).unwrap())
    };
    assert_eq!(next().await.unwrap()["done"], false);
    shared.apply_report("east", report(7, true));
    let waiting = next().await.unwrap();
    assert_eq!(waiting["zones"][0]["proxies"][0]["state"], "pending");
    shared.apply_report("east", report(7, false));
    assert_eq!(next().await.unwrap()["done"], true);
    assert!(next().await.is_none());
    store.shutdown().await;
}

#[test]
fn missing_leader_and_unhealthy_nodes_are_errors() {
    let unreachable = UnreachableVoter {
        name: "c".to_owned(),
        address: "10.0.0.3:5686".to_owned(),
    };
    let no_leader = Error::Retry {
        reason: "no leader is elected".to_owned(),
    };
    let rows = [
        (Ok(Vec::new()), vec![], ""),
        (Ok(vec!["b".to_owned()]), vec![], "state differs"),
        (
            Ok(Vec::new()),
            vec![unreachable],
            "not receiving log entries",
        ),
        (Err(no_leader), vec![], "no leader is reachable"),
    ];
    for (inconsistent, unreachable, expected) in rows {
        let problems = to_node_problems(inconsistent, &unreachable);
        assert_eq!(problems.is_empty(), expected.is_empty(), "{problems:?}");
        for problem in problems {
            assert!(problem.reason.contains(expected), "{problem:?}");
            assert!(problem.severity == Severity::Error, "{problem:?}");
        }
    }
}
