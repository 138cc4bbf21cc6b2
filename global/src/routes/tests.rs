use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use tokio_util::sync::CancellationToken;

use torii_api_types::status::Severity;
use torii_proto::torii::status::v1::{ProxyReport, ZoneReport};
use torii_reconcile::ReconcileStatus;
use torii_runtime::clock;
use torii_store::{Error, Store, StoreConfig, UnreachableVoter};

use super::{GlobalRouteState, of_nodes, receipts};
use crate::status::aggregate::Connection;
use crate::status::gossip::SharedStatus;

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

/// A global with one zone, whose status is `shared`.
async fn global(shared: &SharedStatus, folder: &Path) -> GlobalRouteState {
    let connection = Connection {
        number: 1,
        kind: "torii",
        ..Connection::default()
    };
    shared.connected("east", connection);
    GlobalRouteState {
        node: "n1".to_owned(),
        store: Store::open(StoreConfig::single("n1", folder), None)
            .await
            .unwrap(),
        shared: shared.clone(),
        warnings: Vec::new(),
        authority: String::new(),
        certificates: tokio::sync::watch::Sender::default().subscribe(),
        board: ReconcileStatus::default(),
    }
}

/// Nothing changes when a proxy has been away for so long that nobody waits for it any more.
#[tokio::test]
async fn a_receipt_ends_when_those_who_have_not_spoken_have_been_away_for_long() {
    let folder = tempfile::tempdir().unwrap();
    let shared = SharedStatus::new("n1", CancellationToken::new());
    let picture = global(&shared, folder.path()).await;
    let store = picture.store.clone();
    let mut away = report(7, true);
    let since = clock::now().as_millisecond() - 58_000;
    away.proxies[0].connected = false;
    away.proxies[0].away_since_unix_ms = since.try_into().unwrap();
    shared.report("east", away);
    let lines = receipts(Arc::new(picture), 7).collect::<Vec<_>>();
    let lines = tokio::time::timeout(Duration::from_secs(30), lines).await;
    assert!(!lines.expect("it ends").is_empty());
    store.shutdown().await;
}

#[tokio::test]
async fn a_receipt_is_told_with_each_change_and_ends_when_every_proxy_has_the_revision() {
    let folder = tempfile::tempdir().unwrap();
    let shared = SharedStatus::new("n1", CancellationToken::new());
    let picture = global(&shared, folder.path()).await;
    let store = picture.store.clone();
    let mut lines = Box::pin(receipts(Arc::new(picture), 7));
    let mut next = async || {
        let line = tokio::time::timeout(Duration::from_secs(30), lines.next());
        let line = line.await.expect("in time");
        line.map(|line| serde_json::from_slice::<serde_json::Value>(&line.unwrap()).unwrap())
    };
    assert_eq!(next().await.unwrap()["done"], false);
    shared.report("east", report(7, true));
    let waiting = next().await.unwrap();
    assert_eq!(waiting["zones"][0]["proxies"][0]["state"], "pending");
    shared.report("east", report(7, false));
    assert_eq!(next().await.unwrap()["done"], true);
    assert!(next().await.is_none());
    store.shutdown().await;
}

/// `torii status --check` ends with 3 for whatever is more than a notice.
#[test]
fn a_global_that_cannot_be_written_to_or_is_about_to_is_not_well() {
    let unreached = UnreachableVoter {
        name: "c".to_owned(),
        address: "10.0.0.3:5686".to_owned(),
    };
    let no_leader = Error::Retry {
        reason: "there is no leader".to_owned(),
    };
    let rows = [
        (Ok(Vec::new()), vec![], ""),
        (Ok(vec!["b".to_owned()]), vec![], "does not hold the same"),
        (Ok(Vec::new()), vec![unreached], "gets no entries"),
        (Err(no_leader), vec![], "no leader answers"),
    ];
    for (differs, unreached, words) in rows {
        let problems = of_nodes(differs, &unreached);
        assert_eq!(problems.is_empty(), words.is_empty(), "{problems:?}");
        for problem in problems {
            assert!(problem.reason.contains(words), "{problem:?}");
            assert!(problem.severity >= Severity::Degraded, "{problem:?}");
        }
    }
}
