//! Repetition of what the other side refused, and will not ask for by itself (kds §10.2 P8).

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use crate::Backoff;

/// First and longest pause, before jitter.
const PAUSE: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(300));

/// Refused offers of one stream, by what they are of.
#[derive(Debug)]
pub struct RetrySchedule<K> {
    offers: Mutex<BTreeMap<K, Wait>>,
    changed: Notify,
}

impl<K> Default for RetrySchedule<K> {
    fn default() -> Self {
        Self {
            offers: Mutex::default(),
            changed: Notify::new(),
        }
    }
}

#[derive(Debug)]
struct Wait {
    backoff: Backoff,
    /// None while the retry is under way.
    due: Option<Instant>,
}

impl<K: Ord + Clone> RetrySchedule<K> {
    /// Something of this was refused.
    pub fn add(&self, of: &K) {
        let mut offers = self.lock();
        let wait = offers.entry(of.clone()).or_insert_with(|| Wait {
            backoff: Backoff::new(PAUSE.0, PAUSE.1),
            due: None,
        });
        wait.due = Some(Instant::now() + wait.backoff.next_delay());
        drop(offers);
        self.changed.notify_one();
    }

    /// Forgets a refusal: the peer has taken it since.
    pub fn forget(&self, of: &K) {
        self.lock().remove(of);
    }

    /// The next whose pause is over. Cancel-safe.
    pub async fn due(&self) -> K {
        loop {
            let next = {
                let offers = self.lock();
                offers.values().filter_map(|wait| wait.due).min()
            };
            match next {
                // A notification that nobody waited for is kept: one added meanwhile is not missed.
                None => self.changed.notified().await,
                Some(at) => tokio::select! {
                    () = self.changed.notified() => {}
                    () = sleep_until(at) => if let Some(of) = self.take(at) {
                        return of;
                    },
                },
            }
        }
    }

    fn take(&self, at: Instant) -> Option<K> {
        let mut offers = self.lock();
        let (of, wait) = offers.iter_mut().find(|(_, wait)| wait.due == Some(at))?;
        wait.due = None;
        Some(of.clone())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<K, Wait>> {
        // Whole after every statement, so a panic elsewhere does not matter.
        self.offers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn what_is_refused_is_due_once_for_each_refusal_and_not_when_it_was_taken() {
        let retries = RetrySchedule::default();
        let (mesh, route) = ("Mesh", "MeshGatewayRoute");
        retries.add(&mesh);
        retries.add(&route);
        retries.forget(&mesh);
        assert_eq!(retries.due().await, route);
        let idle = tokio::time::timeout(PAUSE.1 * 2, retries.due()).await;
        assert!(idle.is_err(), "nothing is due until it is refused again");
        retries.add(&route);
        assert_eq!(retries.due().await, route);
    }
}
