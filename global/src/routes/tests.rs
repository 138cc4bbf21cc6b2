use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use torii_api::status::StatusSource as _;
use torii_api_types::status::{Severity, ZoneKind};
use torii_auth::tls::CertificateFiles;
use torii_reconcile::ReconcileStatus;
use torii_runtime::clock;
use torii_store::{Error, Store, StoreConfig, UnreachableVoter};

use super::{GlobalRouteState, to_node_problems};
use crate::status::aggregate::Connection;
use crate::status::gossip::SharedStatus;

/// Returns the route state of a global control plane with one connected zone.
async fn global(shared: &SharedStatus, dir: &Path) -> GlobalRouteState {
    let connection = Connection {
        number: 1,
        kind: ZoneKind::Torii,
        ..Connection::default()
    };
    shared.record_connect("east", connection);
    let store = Store::open(StoreConfig::single("n1", dir), None)
        .await
        .unwrap();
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
    }
}

#[tokio::test]
async fn status_follows_expiry_of_rest_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let cert_file = dir.path().join("crt");
    let key_file = dir.path().join("key");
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
        let status = state.observe().status;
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
