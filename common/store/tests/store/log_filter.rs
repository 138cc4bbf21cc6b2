//! Tests the filter for harmless messages that openraft logs as errors. The filter matches them by
//! text only.
#![expect(clippy::unwrap_used, reason = "tests and their helpers")]

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use tracing::level_filters::LevelFilter;
use tracing::{Dispatch, Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

use torii_store::Error;
use torii_telemetry::log::is_harmless;
use torii_testing::eventually;

use crate::support::open_single;

/// Collects the call sites of errors, each with whether the filter drops it.
#[derive(Clone, Default)]
struct CallSites(Arc<Mutex<BTreeSet<(&'static str, bool)>>>);

impl<S: Subscriber> Layer<S> for CallSites {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let site = (event.metadata().name(), is_harmless(event));
        self.0.lock().unwrap().insert(site);
    }
}

#[tokio::test]
async fn filter_matches_harmless_openraft_errors() {
    let sites = CallSites::default();
    let errors = || tracing_subscriber::registry().with(LevelFilter::ERROR);
    // With only one dispatcher, a call site that another test's thread reaches first is disabled
    // for all threads.
    let _other = Dispatch::new(errors());
    let _log = tracing::subscriber::set_default(errors().with(sites.clone()));
    let dir = tempfile::tempdir().unwrap();
    let store = open_single(dir.path(), |_| {}).await.unwrap();

    // A caller requests the Raft state and drops the future.
    eventually("a dropped response", async || {
        let mut request = Box::pin(store.remove_learners(BTreeSet::new()));
        let _ = futures::poll!(&mut request);
        (!sites.0.lock().unwrap().is_empty()).then_some(())
    })
    .await;

    // A caller sends a request to a stopped store.
    store.shutdown().await;
    let result = store.remove_learners(BTreeSet::new()).await;
    assert!(matches!(result, Err(Error::Stopped(_))), "{result:?}");

    let sites = sites.0.lock().unwrap();
    let all_harmless = sites.iter().all(|(_, harmless)| *harmless);
    assert!(sites.len() >= 2 && all_harmless, "{sites:?}");
}
