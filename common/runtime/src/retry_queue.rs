//! Schedules resending of resources that the peer rejected (NACKed), because the peer does not
//! request them again (kds §10.2 P8).

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use crate::Backoff;

/// Initial and maximum retry delay, before jitter.
const RETRY_DELAY: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(300));

/// The pending retries of one stream, by key.
#[derive(Debug)]
pub struct RetrySchedule<K> {
    retries: Mutex<BTreeMap<K, Retry>>,
    changed: Notify,
}

impl<K> Default for RetrySchedule<K> {
    fn default() -> Self {
        Self {
            retries: Mutex::default(),
            changed: Notify::new(),
        }
    }
}

#[derive(Debug)]
struct Retry {
    backoff: Backoff,
    /// `None` while the retry is in flight.
    due: Option<Instant>,
}

impl<K: Ord + Clone> RetrySchedule<K> {
    /// Schedules a retry for `key` after a rejection.
    pub fn add(&self, key: &K) {
        let mut retries = self.lock();
        let retry = retries.entry(key.clone()).or_insert_with(|| Retry {
            backoff: Backoff::new(RETRY_DELAY.0, RETRY_DELAY.1),
            due: None,
        });
        retry.due = Some(Instant::now() + retry.backoff.next_delay());
        drop(retries);
        self.changed.notify_one();
    }

    /// Cancels the retry for `key` and resets its backoff, after the peer has accepted it.
    pub fn remove(&self, key: &K) {
        self.lock().remove(key);
    }

    /// Waits for the next retry that is due and returns its key. Cancel safe.
    pub async fn next_due(&self) -> K {
        loop {
            let next = {
                let retries = self.lock();
                retries.values().filter_map(|retry| retry.due).min()
            };
            match next {
                // `Notify` stores a permit, so a concurrent `add` is not missed.
                None => self.changed.notified().await,
                Some(at) => tokio::select! {
                    () = self.changed.notified() => {}
                    () = sleep_until(at) => if let Some(key) = self.take_due(at) {
                        return key;
                    },
                },
            }
        }
    }

    fn take_due(&self, at: Instant) -> Option<K> {
        let mut retries = self.lock();
        let (key, retry) = retries
            .iter_mut()
            .find(|(_, retry)| retry.due == Some(at))?;
        retry.due = None;
        Some(key.clone())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<K, Retry>> {
        // The map is consistent after every statement, so poisoning can be ignored.
        self.retries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn retry_is_due_once_per_rejection_unless_removed() {
        let retries = RetrySchedule::default();
        let mesh = "Mesh";
        let route = "MeshGatewayRoute";
        retries.add(&mesh);
        retries.add(&route);
        retries.remove(&mesh);
        assert_eq!(retries.next_due().await, route);
        let idle = tokio::time::timeout(RETRY_DELAY.1 * 2, retries.next_due()).await;
        assert!(idle.is_err(), "nothing is due until the next rejection");
        retries.add(&route);
        assert_eq!(retries.next_due().await, route);
    }
}
