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
    acks_by_version: Mutex<BTreeMap<String, usize>>,
    last_route_ack: Mutex<Option<Instant>>,
    /// Number of responses of types other than routes.
    pub(crate) other_responses: AtomicUsize,
    pub(crate) bytes: AtomicUsize,
    pub(crate) closed: AtomicUsize,
}

impl Counters {
    /// Returns the number of streams that have ACKed each version of the route configuration.
    pub(crate) fn versions(&self) -> BTreeMap<String, usize> {
        lock(&self.acks_by_version).clone()
    }

    /// Returns the time of the most recent route configuration ACK.
    pub(crate) fn last_route_ack(&self) -> Option<Instant> {
        *lock(&self.last_route_ack)
    }

    /// Resets the version, response and byte counters.
    pub(crate) fn reset(&self) {
        lock(&self.acks_by_version).clear();
        self.other_responses.store(0, Ordering::Relaxed);
        self.bytes.store(0, Ordering::Relaxed);
    }
}

impl StreamObserver for Counters {
    fn on_ack(&self, response: &PartialResponse) {
        let bytes = response.resources.iter().map(Bytes::len).sum();
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if response.resource_type() != Some(TypeUrl::Route) {
            self.other_responses.fetch_add(1, Ordering::Relaxed);
            return;
        }
        for resource in &response.resources {
            let version = PartialResource::decode(resource.clone())
                .map_or_else(|error| error.to_string(), |decoded| decoded.version);
            *lock(&self.acks_by_version).entry(version).or_default() += 1;
        }
        *lock(&self.last_route_ack) = Some(Instant::now());
    }

    fn on_closed(&self) {
        self.closed.fetch_add(1, Ordering::Relaxed);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
