//! Notifies long-lived responses of token key changes.

use std::sync::Arc;

use tokio::sync::watch;
use torii_store::{Store, Watch};

use super::TokenKeys;

/// Signals when a key or revocation list changes. One store watch serves all subscribers.
#[derive(Clone, Debug)]
pub(crate) struct KeyChanges(Arc<watch::Receiver<()>>);

impl KeyChanges {
    /// Spawns the watch task. Requires a Tokio runtime.
    pub(crate) fn spawn(store: &Store) -> Self {
        let (sender, changes) = watch::channel(());
        tokio::spawn(watch_keys(store.watch(store.view().revision()), sender));
        Self(Arc::new(changes))
    }

    /// Subscribes to future changes.
    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        watch::Receiver::clone(&self.0)
    }

    /// Returns whether the watch task has stopped, which ends all subscribed responses.
    pub(crate) fn is_closed(&self) -> bool {
        self.0.has_changed().is_err()
    }
}

async fn watch_keys(mut events: Watch, sender: watch::Sender<()>) {
    loop {
        let event = tokio::select! {
            event = events.next() => event,
            () = sender.closed() => return,
        };
        let Some(event) = event else {
            return;
        };
        if TokenKeys::is_affected_by(&event) {
            sender.send_replace(());
        }
    }
}
