//! Caches the latest xDS snapshot of each connected proxy. The engine publishes snapshots and ADS
//! streams watch them.
//!
//! The cache also tracks all long-lived streams, and ends those whose token no longer matches the
//! proxy's Dataplane.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{Notify, oneshot, watch};

use torii_ads::DesiredConfig;
use torii_auth::Principal;
use torii_index::ProxyId;
use torii_pipeline::PerProxyRenderer;
use torii_render::{DataplaneFeatures, TrafficFormat};
use torii_resource::{Resource, Revision};
use torii_store::View;

use crate::proxies::authn::{AuthenticatedProxy, ProxyAuthError};
use crate::proxies::instance_id::ProxyInstanceId;

/// The latest desired configuration of every connected proxy. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct SnapshotCache(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// ID of the next stream.
    next_stream_id: u64,
    /// All authorized streams, by proxy and stream ID. Boxed, because a B-tree node reserves space
    /// for 11 values.
    authorized: BTreeMap<ProxyId, BTreeMap<u64, Box<AuthorizedStream>>>,
    entries: BTreeMap<ProxyId, CacheEntry>,
    /// Proxies that changed since the inventory last checked.
    changed: BTreeSet<ProxyId>,
    /// Whether Envoy must not write the method, host and path of requests to its agent.
    omits_samples: bool,
    /// Notified when an ADS stream closes.
    stream_closed: Arc<Notify>,
}

#[derive(Debug)]
struct AuthorizedStream {
    proxy: AuthenticatedProxy,
    /// Signals that the token no longer matches the proxy's Dataplane.
    revoked: oneshot::Sender<ProxyAuthError>,
}

#[derive(Debug)]
struct CacheEntry {
    desired: watch::Sender<Option<Arc<DesiredConfig>>>,
    /// ADS streams in the order they were opened. Boxed to keep B-tree nodes small.
    streams: BTreeMap<u64, Box<Stream>>,
    /// The renderer, which caches its previous output. Empty while a render is using it.
    renderer: PerProxyRenderer,
}

#[derive(Debug)]
struct Stream {
    features: DataplaneFeatures,
    instance: ProxyInstanceId,
}

impl CacheEntry {
    /// Returns the features of the oldest stream, so that a short-lived second stream cannot
    /// redirect the access logs and DNS table of the first.
    fn features(&self) -> DataplaneFeatures {
        let first = self.streams.values().next();
        first
            .map(|stream| stream.features.clone())
            .unwrap_or_default()
    }

    /// Returns the connected process that owns the proxy name and takes precedence over `instance`,
    /// if any.
    fn conflict(&self, instance: &ProxyInstanceId) -> Option<&ProxyInstanceId> {
        let mut others = self.streams.values().map(|stream| &stream.instance);
        others.find(|other| other.wins_over(instance))
    }

    /// Closes all streams, so that they receive no further snapshots.
    fn evict(&mut self) {
        self.desired = watch::Sender::new(None);
        self.streams.clear();
    }
}

/// An ADS stream's subscription to its proxy's snapshots.
#[derive(Debug)]
pub(crate) struct SnapshotWatch {
    /// The desired configuration. Already set if the proxy has another stream.
    pub(crate) desired: watch::Receiver<Option<Arc<DesiredConfig>>>,
    /// Signals when the stream is no longer authorized.
    pub(crate) authorization: StreamAuthorization,
    /// Must be held for the lifetime of the stream.
    pub(crate) guard: SnapshotGuard,
}

/// The cached inputs for rendering a connected proxy.
#[derive(Debug, Default)]
pub(crate) struct RenderInput {
    /// Should be returned when the result is published. Losing it only makes the next render
    /// slower.
    pub(crate) renderer: PerProxyRenderer,
    /// Features of the data plane agent that affect the configuration.
    pub(crate) features: DataplaneFeatures,
}

/// Authorizes a stream while its token matches the Dataplane. Must be held until the stream ends.
#[derive(Debug)]
pub(crate) struct StreamAuthorization {
    cache: SnapshotCache,
    id: ProxyId,
    stream_id: u64,
    revoked: oneshot::Receiver<ProxyAuthError>,
}

impl StreamAuthorization {
    /// Waits until the stream is no longer authorized and returns the reason.
    pub(crate) async fn ended(&mut self) -> ProxyAuthError {
        match (&mut self.revoked).await {
            Ok(reason) => reason,
            // The sender is dropped only during shutdown.
            Err(_) => std::future::pending().await,
        }
    }
}

impl Drop for StreamAuthorization {
    fn drop(&mut self) {
        let mut state = self.cache.lock();
        if let Some(streams) = state.authorized.get_mut(&self.id) {
            streams.remove(&self.stream_id);
            if streams.is_empty() {
                state.authorized.remove(&self.id);
            }
        }
    }
}

/// Keeps a proxy's cache entry alive. Dropping the last guard removes the entry.
#[derive(Debug)]
pub(crate) struct SnapshotGuard {
    cache: SnapshotCache,
    id: ProxyId,
    stream_id: u64,
}

impl SnapshotCache {
    /// Creates an empty cache. Without `traffic_samples`, it ignores that an agent can take samples.
    pub(crate) fn new(traffic_samples: bool) -> Self {
        let cache = Self::default();
        cache.lock().omits_samples = !traffic_samples;
        cache
    }

    /// Registers a stream of any type for re-authorization.
    pub(crate) fn authorize_stream(&self, proxy: &AuthenticatedProxy) -> StreamAuthorization {
        self.lock().authorize_stream(self, proxy)
    }

    /// Registers an ADS stream, and closes the streams of a process that it replaces.
    ///
    /// # Errors
    /// Returns the conflict message if another process owns the proxy name.
    pub(crate) fn open(
        &self,
        proxy: &AuthenticatedProxy,
        mut features: DataplaneFeatures,
        instance: &ProxyInstanceId,
    ) -> Result<SnapshotWatch, String> {
        let id = proxy.id().clone();
        let mut state = self.lock();
        if state.omits_samples && features.telemetry.traffic_format == TrafficFormat::Samples {
            features.telemetry.traffic_format = TrafficFormat::GrpcStatus;
        }
        let entry = state
            .entries
            .entry(id.clone())
            .or_insert_with(|| CacheEntry {
                desired: watch::Sender::new(None),
                streams: BTreeMap::new(),
                renderer: PerProxyRenderer::default(),
            });
        if let Some(conflict) = entry.conflict(instance) {
            return Err(conflict.conflict_message(instance));
        }
        let mut streams = entry.streams.values();
        // A snapshot rendered after the previous streams were evicted has no agent features, so
        // discard it.
        if entry.streams.is_empty() || streams.any(|stream| stream.instance.is_different(instance))
        {
            entry.evict();
        }
        let desired = entry.desired.subscribe();
        let authorization = state.authorize_stream(self, proxy);
        let stream_id = authorization.stream_id;
        if let Some(entry) = state.entries.get_mut(&id) {
            let instance = instance.clone();
            let stream = Stream { features, instance };
            entry.streams.insert(stream_id, Box::new(stream));
        }
        Ok(SnapshotWatch {
            desired,
            authorization,
            guard: SnapshotGuard {
                cache: self.clone(),
                id,
                stream_id,
            },
        })
    }

    /// Returns the conflict message if another process owns the proxy name.
    pub(crate) fn conflict(&self, id: &ProxyId, instance: &ProxyInstanceId) -> Option<String> {
        let state = self.lock();
        let conflict = state.entries.get(id)?.conflict(instance)?;
        Some(conflict.conflict_message(instance))
    }

    /// Waits until no other process owns the proxy name.
    pub(crate) async fn wait_for_name(&self, id: &ProxyId, instance: &ProxyInstanceId) {
        let stream_closed = self.lock().stream_closed.clone();
        loop {
            let mut closed = std::pin::pin!(stream_closed.notified());
            // Subscribe before checking, so that a stream closing in between is not missed.
            closed.as_mut().enable();
            if self.conflict(id, instance).is_none() {
                return;
            }
            closed.await;
        }
    }

    /// Ends the streams whose tokens do not match a changed Dataplane. Must be called before
    /// anything is rendered from it.
    pub(crate) fn reauthorize(&self, id: &ProxyId, dataplane: &Resource, view: &View) {
        let mut state = self.lock();
        let State {
            authorized,
            entries,
            ..
        } = &mut *state;
        let Some(streams) = authorized.get_mut(id) else {
            return;
        };
        let check = |stream: &AuthorizedStream| stream.proxy.reauthorize(dataplane, view);
        let unauthorized: Vec<_> = streams
            .iter()
            .filter_map(|(stream_id, stream)| Some((*stream_id, check(stream).err()?)))
            .collect();
        for (stream_id, reason) in unauthorized {
            if let Some(entry) = entries.get_mut(id)
                && entry.streams.remove(&stream_id).is_some()
            {
                // Replace the channel so that this stream gets no more snapshots. The proxy's other
                // streams reconnect.
                entry.desired = watch::Sender::new(None);
            }
            if let Some(stream) = streams.remove(&stream_id) {
                // The stream may have ended already.
                let _ = stream.revoked.send(reason);
            }
        }
    }

    /// Like [`reauthorize`](Self::reauthorize), for the tokens that a changed MeshGateway affects.
    pub(crate) fn reauthorize_untyped(&self, view: &View) {
        for id in self.find_authorized(AuthenticatedProxy::has_untyped_token) {
            if let Some(dataplane) = view.get(&id.key()) {
                self.reauthorize(&id, dataplane, view);
            }
        }
    }

    /// Returns the proxies that have an authorized stream for which `matches` is true.
    pub(crate) fn find_authorized(
        &self,
        matches: impl Fn(&AuthenticatedProxy) -> bool,
    ) -> Vec<ProxyId> {
        let state = self.lock();
        state
            .authorized
            .iter()
            .filter(|(_, streams)| streams.values().any(|stream| matches(&stream.proxy)))
            .map(|(id, _)| id.clone())
            .collect()
    }

    /// Closes all ADS streams so that Envoys reconnect. Needed when revisions may go backward,
    /// which they never do within a stream.
    pub(crate) fn close_all_streams(&self) {
        for entry in self.lock().entries.values_mut() {
            entry.desired = watch::Sender::new(None);
        }
    }

    /// Closes a proxy's ADS streams, so that they receive no further snapshots.
    pub(crate) fn evict(&self, id: &ProxyId) {
        if let Some(entry) = self.lock().entries.get_mut(id) {
            entry.evict();
        }
    }

    /// Returns the connected proxies.
    pub(crate) fn connected_proxies(&self) -> Vec<ProxyId> {
        self.lock().entries.keys().cloned().collect()
    }

    /// Returns the number of connected proxies.
    pub(crate) fn count(&self) -> usize {
        self.lock().entries.len()
    }

    /// Returns whether the proxy has an ADS stream.
    pub(crate) fn is_connected(&self, id: &ProxyId) -> bool {
        self.lock().entries.contains_key(id)
    }

    /// Returns the ID of a proxy's oldest ADS stream, and whether its agent counts requests.
    pub(crate) fn traffic_counting(&self, id: &ProxyId) -> Option<(u64, bool)> {
        let state = self.lock();
        let (stream_id, stream) = state.entries.get(id)?.streams.first_key_value()?;
        Some((*stream_id, stream.features.telemetry.traffic_pipe.is_some()))
    }

    /// Returns the features of a connected proxy's agent.
    pub(crate) fn features(&self, id: &ProxyId) -> Option<DataplaneFeatures> {
        self.lock().entries.get(id).map(CacheEntry::features)
    }

    /// Returns the principal of a proxy's newest ADS stream.
    pub(crate) fn principal(&self, id: &ProxyId) -> Option<Principal> {
        let state = self.lock();
        let (stream_id, _) = state.entries.get(id)?.streams.last_key_value()?;
        let stream = state.authorized.get(id)?.get(stream_id)?;
        Some(stream.proxy.principal().clone())
    }

    /// Takes the inputs for rendering a proxy, or returns `None` if it is not connected.
    pub(crate) fn take_render_input(&self, id: &ProxyId) -> Option<RenderInput> {
        let mut state = self.lock();
        let entry = state.entries.get_mut(id)?;
        Some(RenderInput {
            renderer: std::mem::take(&mut entry.renderer),
            features: entry.features(),
        })
    }

    /// Publishes a proxy's snapshot and stores its renderer, if the proxy is still connected.
    pub(crate) fn publish(&self, id: &ProxyId, desired: DesiredConfig, renderer: PerProxyRenderer) {
        let mut state = self.lock();
        if let Some(entry) = state.entries.get_mut(id) {
            entry.desired.send_replace(Some(Arc::new(desired)));
            entry.renderer = renderer;
            state.changed.insert(id.clone());
        }
    }

    /// Replaces a published snapshot. A stream that has none yet must get one that was rendered for it.
    pub(crate) fn replace(&self, id: &ProxyId, desired: DesiredConfig) {
        if let Some(entry) = self.lock().entries.get(id) {
            entry.desired.send_if_modified(|published| {
                let Some(published) = published else {
                    return false;
                };
                *published = Arc::new(desired);
                true
            });
        }
    }

    /// Marks proxies as changed for the inventory.
    pub(crate) fn mark_changed<'a>(&self, ids: impl IntoIterator<Item = &'a ProxyId>) {
        self.lock().changed.extend(ids.into_iter().cloned());
    }

    /// Returns the proxies that were published or marked as changed since the last call.
    pub(crate) fn take_changed(&self) -> BTreeSet<ProxyId> {
        std::mem::take(&mut self.lock().changed)
    }

    /// Returns a proxy's latest snapshot.
    pub(crate) fn desired(&self, id: &ProxyId) -> Option<Arc<DesiredConfig>> {
        self.lock().entries.get(id)?.desired.borrow().clone()
    }

    /// Returns the revision of a proxy's latest snapshot.
    pub(crate) fn published_revision(&self, id: &ProxyId) -> Option<Revision> {
        self.desired(id).map(|desired| desired.revision)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // The state is consistent after every statement, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn authorize_stream(
        &mut self,
        cache: &SnapshotCache,
        proxy: &AuthenticatedProxy,
    ) -> StreamAuthorization {
        let id = proxy.id().clone();
        let (revoked_tx, revoked) = oneshot::channel();
        let stream_id = self.next_stream_id;
        self.next_stream_id += 1;
        let stream = AuthorizedStream {
            proxy: proxy.clone(),
            revoked: revoked_tx,
        };
        let streams = self.authorized.entry(id.clone()).or_default();
        streams.insert(stream_id, Box::new(stream));
        StreamAuthorization {
            cache: cache.clone(),
            id,
            stream_id,
            revoked,
        }
    }
}

impl SnapshotGuard {
    /// Releases the cache entry. Returns whether the proxy must be rendered again, because its
    /// remaining streams have different agent features.
    pub(crate) fn release(&self) -> bool {
        let mut state = self.cache.lock();
        state.stream_closed.notify_waiters();
        let Some(entry) = state.entries.get_mut(&self.id) else {
            return false;
        };
        let before = entry.features();
        entry.streams.remove(&self.stream_id);
        if !entry.streams.is_empty() {
            return entry.features() != before;
        }
        let removed = state.entries.remove(&self.id);
        // An entry can be large, so drop it outside the lock.
        drop(state);
        drop(removed);
        false
    }
}

impl Drop for SnapshotGuard {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests;
