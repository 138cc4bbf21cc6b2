//! Counts of what all simulated Envoys have seen of a route configuration that they have in common.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use prost::Message as _;

use torii_render::TypeUrl;

use torii_bench::client::{Audience, Head, Label};

/// Acknowledgements of all streams.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    routes: Mutex<BTreeMap<String, usize>>,
    last: Mutex<Option<Instant>>,
    /// Responses of other types than routes.
    pub(crate) others: AtomicUsize,
    pub(crate) bytes: AtomicUsize,
    pub(crate) ended: AtomicUsize,
}

impl Seen {
    /// Counts the streams that have acknowledged each version of the route configuration.
    pub(crate) fn versions(&self) -> BTreeMap<String, usize> {
        lock(&self.routes).clone()
    }

    /// Last time at which a stream acknowledged a route configuration.
    pub(crate) fn last(&self) -> Option<Instant> {
        *lock(&self.last)
    }

    /// Forgets all that was seen.
    pub(crate) fn forget(&self) {
        lock(&self.routes).clear();
        self.others.store(0, Ordering::Relaxed);
        self.bytes.store(0, Ordering::Relaxed);
    }
}

impl Audience for Seen {
    fn acknowledged(&self, response: &Head) {
        let bytes = response.resources.iter().map(Bytes::len).sum();
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if response.of() != Some(TypeUrl::Route) {
            self.others.fetch_add(1, Ordering::Relaxed);
            return;
        }
        for resource in &response.resources {
            let version = Label::decode(resource.clone())
                .map_or_else(|error| error.to_string(), |label| label.version);
            *lock(&self.routes).entry(version).or_default() += 1;
        }
        *lock(&self.last) = Some(Instant::now());
    }

    fn ended(&self) {
        self.ended.fetch_add(1, Ordering::Relaxed);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
