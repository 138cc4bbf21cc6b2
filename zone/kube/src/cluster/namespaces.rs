//! The Namespace reflector that the injection webhook and the controllers share.

use std::sync::Arc;

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _};
use k8s_openapi::api::core::v1::Namespace;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Resource as _, ResourceExt as _};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use super::{CachedObjectChange, GuardedEvent, ObjectCache, trim_metadata};

/// Number of changes that a subscriber may fall behind before it gets all namespaces instead.
const MAX_LAG: usize = 1024;

/// Read access to the cluster's Namespaces. Cheap to clone.
///
/// `kube`'s shared stores do not fit: their subscribers must exist before the watch starts, and a
/// busy one stops the store. Controllers start later, and the webhook must not wait
/// for them.
#[derive(Clone, Debug)]
pub(crate) struct NamespaceCache {
    store: Store<Namespace>,
    changed: broadcast::Sender<String>,
}

impl NamespaceCache {
    /// Returns the cache and a future that fills it from `events` while it is polled.
    pub(crate) fn new<S>(events: S) -> (Self, impl Future<Output = ()>)
    where
        S: Stream<Item = GuardedEvent<Namespace>>,
    {
        let mut cache = ObjectCache::default();
        let changed = broadcast::Sender::new(MAX_LAG);
        let reader = Self {
            store: cache.store().clone(),
            changed: changed.clone(),
        };
        let reflector = events.for_each(move |event| {
            let changes = cache
                .apply(event.modify(|object| trim_metadata(object.meta_mut())))
                .into_iter();
            for namespace in changes.filter_map(CachedObjectChange::into_latest) {
                // There are no subscribers while another replica is the leader.
                let _ = changed.send(namespace.name_any());
            }
            std::future::ready(())
        });
        (reader, reflector)
    }

    pub(crate) fn store(&self) -> Store<Namespace> {
        self.store.clone()
    }

    pub(crate) fn get(&self, name: &str) -> Option<Arc<Namespace>> {
        self.store.get(&ObjectRef::new(name))
    }

    /// Waits until the Namespaces have been listed.
    pub(crate) async fn synced(&self) {
        if self.store.wait_until_ready().await.is_err() {
            // The process is shutting down.
            std::future::pending::<()>().await;
        }
    }

    /// Returns the names of the Namespaces that change from now on.
    pub(crate) fn changes(&self) -> BoxStream<'static, String> {
        let state = (self.changed.subscribe(), self.store.clone());
        let batches = stream::unfold(state, |(mut changed, store)| async move {
            let names = match changed.recv().await {
                Ok(name) => vec![name],
                Err(RecvError::Lagged(_)) => store
                    .state()
                    .iter()
                    .map(|namespace| namespace.name_any())
                    .collect(),
                Err(RecvError::Closed) => return None,
            };
            Some((stream::iter(names), (changed, store)))
        });
        batches.flatten().boxed()
    }
}
