//! Tests the filter for harmless messages that openraft logs as errors. The filter matches them by
//! text only.
#![expect(clippy::unwrap_used, reason = "tests and their helpers")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use tracing::level_filters::LevelFilter;
use tracing::{Dispatch, Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

use torii_store::{
    CallFuture, Error, Member, Messages, PeerRpc, PeerTransport, RpcError, Store, StoreConfig,
    StoreKeys,
};
use torii_telemetry::log::is_harmless;

use crate::support::{eventually, put, write_with_retry};

/// Collects the openraft call sites whose errors the filter drops.
#[derive(Clone, Default)]
struct FilteredCallSites(Arc<Mutex<BTreeSet<&'static str>>>);

impl<S: Subscriber> Layer<S> for FilteredCallSites {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if is_harmless(event) {
            self.0.lock().unwrap().insert(event.metadata().name());
        }
    }
}

/// In-process transport that keeps all nodes on one thread, so that this test captures their logs.
#[derive(Clone, Default)]
struct LocalTransport(Arc<Mutex<BTreeMap<u64, Store>>>);

impl Messages for LocalTransport {
    fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture {
        let (store, peer) = (self.0.lock().unwrap().get(&peer.id).cloned(), peer.clone());
        Box::pin(async move {
            if peer.name == "hung" {
                return std::future::pending().await;
            }
            let not_sent = RpcError::NotSent {
                peer: peer.name,
                reason: "node is down".to_owned(),
            };
            store.ok_or(not_sent)?.handle_rpc(peer.id, call).await
        })
    }
}

#[tokio::test]
async fn filter_matches_harmless_openraft_errors() {
    let filtered = FilteredCallSites::default();
    let errors = || tracing_subscriber::registry().with(LevelFilter::ERROR);
    // With only one dispatcher, a call site that another test's thread reaches first is disabled
    // for all threads.
    let _other = Dispatch::new(errors());
    let _log = tracing::subscriber::set_default(errors().with(filtered.clone()));
    let count = || filtered.0.lock().unwrap().len();
    let (local, dir) = (LocalTransport::default(), tempfile::tempdir().unwrap());
    let members = ["a", "b", "c", "down", "hung"].map(|name| Member::new(name, name));

    // The last two nodes do not vote.
    for member in &members[..3] {
        let data = dir.path().join(&member.name);
        let keys = StoreKeys::from_secret([7; 32]);
        let config = StoreConfig::replicated(member, members.to_vec(), data, keys);
        let transport = PeerTransport::messages(local.clone());
        let store = Store::open(config, Some(transport)).await.unwrap();
        local.0.lock().unwrap().insert(member.id, store);
    }
    let store = local.0.lock().unwrap()[&members[0].id].clone();
    write_with_retry(&store, put("one", "1")).await;
    eventually("a failed and a timed-out vote request", async || {
        (count() >= 2).then_some(())
    })
    .await;

    // A caller requests the Raft state and drops the future.
    let no_learners = BTreeSet::new();
    eventually("a dropped response", async || {
        let mut request = Box::pin(store.remove_learners(no_learners.clone()));
        let _ = futures::poll!(&mut request);
        (count() >= 3).then_some(())
    })
    .await;

    // A caller sends a request to a stopped store.
    store.shutdown().await;
    let result = store.remove_learners(no_learners).await;
    assert!(matches!(result, Err(Error::Stopped(_))), "{result:?}");

    let others = std::mem::take(&mut *local.0.lock().unwrap());
    for store in others.into_values() {
        store.shutdown().await;
    }
    // The last request logs two errors: that there was no response, and why.
    let filtered = filtered.0.lock().unwrap();
    assert_eq!(filtered.len(), 5, "{filtered:?}");
}
