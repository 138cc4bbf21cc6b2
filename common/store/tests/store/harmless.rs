//! Messages that openraft logs as errors and that are none: the log leaves them out, and knows them by their text alone.
#![expect(clippy::unwrap_used, reason = "tests, their functions included")]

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

use torii_store_tests::{eventually, put, written};

/// Places in openraft's code whose errors the log leaves out.
#[derive(Clone, Default)]
struct Harmless(Arc<Mutex<BTreeSet<&'static str>>>);

impl<S: Subscriber> Layer<S> for Harmless {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if is_harmless(event) {
            self.0.lock().unwrap().insert(event.metadata().name());
        }
    }
}

/// Nodes in one thread, whose log this test has.
#[derive(Clone, Default)]
struct Near(Arc<Mutex<BTreeMap<u64, Store>>>);

impl Messages for Near {
    fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture {
        let (store, peer) = (self.0.lock().unwrap().get(&peer.id).cloned(), peer.clone());
        Box::pin(async move {
            let away = RpcError::NotSent {
                peer: peer.name,
                reason: "it is not up".to_owned(),
            };
            store.ok_or(away)?.answer(peer.id, call).await
        })
    }
}

#[tokio::test]
async fn what_openraft_calls_an_error_and_is_none_is_known_by_the_words_that_it_has() {
    let harmless = Harmless::default();
    let errors = || tracing_subscriber::registry().with(LevelFilter::ERROR);
    // While there is one log only, a line that another test's thread comes to first is off for all threads.
    let _other = Dispatch::new(errors());
    let _log = tracing::subscriber::set_default(errors().with(harmless.clone()));
    let told = || harmless.0.lock().unwrap().len();
    let (near, folder) = (Near::default(), tempfile::tempdir().unwrap());
    let members = ["a", "b", "c"].map(|name| Member::new(name, name));

    // The third one is not up, and does not vote.
    for member in &members[..2] {
        let data = folder.path().join(&member.name);
        let keys = StoreKeys::from_secret([7; 32]);
        let config = StoreConfig::replicated(member, members.to_vec(), data, keys);
        let transport = PeerTransport::messages(near.clone());
        let store = Store::open(config, Some(transport)).await.unwrap();
        near.0.lock().unwrap().insert(member.id, store);
    }
    let store = near.0.lock().unwrap()[&members[0].id].clone();
    written(&store, put("one", "1")).await;
    eventually("a vote in vain", async || (told() >= 1).then_some(())).await;

    // Somebody asks for the state, and does not wait for it.
    let nobody = BTreeSet::new();
    eventually("an answer in vain", async || {
        let mut asked = Box::pin(store.remove_learners(nobody.clone()));
        let _ = futures::poll!(&mut asked);
        (told() >= 2).then_some(())
    })
    .await;

    // Somebody asks a store that has stopped.
    store.shutdown().await;
    let refused = store.remove_learners(nobody).await;
    assert!(matches!(refused, Err(Error::Stopped(_))), "{refused:?}");

    let others = std::mem::take(&mut *near.0.lock().unwrap());
    for store in others.into_values() {
        store.shutdown().await;
    }
    // That it does not answer, and why not.
    let harmless = harmless.0.lock().unwrap();
    assert_eq!(harmless.len(), 4, "{harmless:?}");
}
