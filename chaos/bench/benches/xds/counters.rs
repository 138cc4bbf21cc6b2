//! Counts the responses that simulated Envoys receive for their shared route configuration.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use prost::Message as _;

use torii_render::TypeUrl;

use torii_bench::client::{PartialResource, PartialResponse, StreamObserver};

/// ACK counters shared by all streams.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    routes: Mutex<BTreeMap<String, usize>>,
    last: Mutex<Option<Instant>>,
    /// Number of responses of types other than routes.
    pub(crate) others: AtomicUsize,
    pub(crate) bytes: AtomicUsize,
    pub(crate) ended: AtomicUsize,
}

impl Counters {
    /// Returns the number of streams that have ACKed each version of the route configuration.
    pub(crate) fn versions(&self) -> BTreeMap<String, usize> {
        lock(&self.routes).clone()
    }

    /// Returns the time of the most recent route configuration ACK.
    pub(crate) fn last(&self) -> Option<Instant> {
        *lock(&self.last)
    }

    /// Resets the version, response and byte counters.
    pub(crate) fn reset(&self) {
        lock(&self.routes).clear();
        self.others.store(0, Ordering::Relaxed);
        self.bytes.store(0, Ordering::Relaxed);
    }
}

impl StreamObserver for Counters {
    fn on_ack(&self, response: &PartialResponse) {
        let bytes = response.resources.iter().map(Bytes::len).sum();
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if response.resource_type() != Some(TypeUrl::Route) {
            self.others.fetch_add(1, Ordering::Relaxed);
            return;
        }
        for resource in &response.resources {
            let version = PartialResource::decode(resource.clone())
                .map_or_else(|error| error.to_string(), |decoded| decoded.version);
            *lock(&self.routes).entry(version).or_default() += 1;
        }
        *lock(&self.last) = Some(Instant::now());
    }

    fn on_closed(&self) {
        self.ended.fetch_add(1, Ordering::Relaxed);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
