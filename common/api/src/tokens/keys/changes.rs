//! News of the keys in a store, for answers that last.

use std::sync::Arc;

use tokio::sync::watch;
use torii_auth::TokenFamily;
use torii_store::{Store, StoreEvent, Watch};

/// Tells when any key or revocation list of the store changes. The store's feed is read once for all who wait.
#[derive(Clone, Debug)]
pub(crate) struct KeyChanges(Arc<watch::Receiver<()>>);

impl KeyChanges {
    /// Needs a tokio runtime.
    pub(crate) fn of(store: &Store) -> Self {
        let (tell, changes) = watch::channel(());
        tokio::spawn(follow(store.watch(store.view().revision()), tell));
        Self(Arc::new(changes))
    }

    /// Subscribes to the changes from now on.
    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        watch::Receiver::clone(&self.0)
    }

    /// Whether nobody reads the feed any more: every answer that waits for this ends at once.
    pub(crate) fn is_over(&self) -> bool {
        self.0.has_changed().is_err()
    }
}

async fn follow(mut feed: Watch, tell: watch::Sender<()>) {
    loop {
        let event = tokio::select! {
            event = feed.next() => event,
            () = tell.closed() => return,
        };
        let of_keys = match event {
            Some(StoreEvent::Batch(batch)) => batch
                .changes
                .iter()
                .any(|change| TokenFamily::of_resource(&change.key).is_some()),
            Some(StoreEvent::Snapshot(_)) => true,
            None => return,
        };
        if of_keys {
            tell.send_replace(());
        }
    }
}
