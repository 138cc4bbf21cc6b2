//! Work queue for Kubernetes writes, which requeues failed items behind all others.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::api::ApiError;

/// Time that the whole queue pauses after a transient API server error, since other items would
/// fail too.
const TRANSIENT_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Delay before retrying an item that the API server rejected.
const REJECTED_RETRY_DELAY: Duration = Duration::from_secs(60);

/// Objects waiting to be written. Failed items are retried only when no others are waiting, so a
/// permanent rejection blocks nothing.
#[derive(Debug)]
pub(crate) struct WorkQueue<K> {
    waiting: BTreeSet<K>,
    failed: BTreeSet<K>,
    /// Time at which the failed items are retried.
    retry_at: Option<Instant>,
    /// Time until which the whole queue is paused.
    paused_until: Option<Instant>,
}

impl<K> Default for WorkQueue<K> {
    fn default() -> Self {
        Self {
            waiting: BTreeSet::new(),
            failed: BTreeSet::new(),
            retry_at: None,
            paused_until: None,
        }
    }
}

impl<K: Ord> WorkQueue<K> {
    /// Adds an item that has changed. It is no longer treated as failed, because the write may
    /// succeed now.
    pub(crate) fn insert(&mut self, item: K) {
        self.failed.remove(&item);
        self.waiting.insert(item);
    }

    /// Adds items. Those that have failed stay behind the others.
    pub(crate) fn extend(&mut self, items: impl IntoIterator<Item = K>) {
        let failed = &self.failed;
        let new = items.into_iter().filter(|item| !failed.contains(item));
        self.waiting.extend(new);
    }

    pub(crate) fn remove(&mut self, item: &K) {
        self.waiting.remove(item);
        self.failed.remove(item);
    }

    /// Removes and returns the next item, or `None` if none is due.
    pub(crate) fn pop(&mut self, now: Instant) -> Option<K> {
        if self.paused_until.is_some_and(|until| until > now) {
            return None;
        }
        if self.waiting.is_empty() && self.retry_at.take_if(|retry_at| *retry_at <= now).is_some() {
            self.waiting.append(&mut self.failed);
        }
        self.waiting.pop_first()
    }

    /// Returns the time at which the next item is due, or `None` if the queue is empty.
    pub(crate) fn next_deadline(&self, now: Instant) -> Option<Instant> {
        let next = if self.waiting.is_empty() {
            self.retry_at.filter(|_| !self.failed.is_empty())?
        } else {
            now
        };
        Some(self.paused_until.map_or(next, |until| until.max(next)))
    }

    /// Requeues an item whose write failed.
    pub(crate) fn requeue(&mut self, item: K, error: &ApiError, now: Instant) {
        let delay = if error.is_permanent() {
            REJECTED_RETRY_DELAY
        } else {
            self.paused_until = Some(now + TRANSIENT_RETRY_DELAY);
            TRANSIENT_RETRY_DELAY
        };
        let retry_at = now + delay;
        self.retry_at = Some(
            self.retry_at
                .map_or(retry_at, |scheduled| scheduled.min(retry_at)),
        );
        self.failed.insert(item);
    }
}

#[cfg(test)]
mod tests {
    use kube::core::response::Status;

    use super::*;

    fn status_error(code: u16) -> ApiError {
        ApiError::Status(Box::new(Status::failure("no", "").with_code(code)))
    }

    #[test]
    fn rejected_item_is_retried_after_all_others() {
        let now = Instant::now();
        let mut queue = WorkQueue::default();
        queue.extend(["a", "b", "c"]);
        assert_eq!(queue.pop(now), Some("a"));
        queue.requeue("a", &status_error(403), now);
        queue.extend(["a", "b"]);
        assert_eq!(queue.pop(now), Some("b"));
        assert_eq!(queue.next_deadline(now), Some(now));
        let later = now + REJECTED_RETRY_DELAY;
        assert_eq!(
            queue.pop(later),
            Some("c"),
            "waiting items should come first"
        );
        assert_eq!(queue.pop(now), None);
        assert_eq!(queue.next_deadline(now), Some(later));
        assert_eq!(queue.pop(later), Some("a"));
        assert_eq!(queue.next_deadline(later), None);
        queue.requeue("a", &status_error(403), later);
        queue.insert("a");
        assert_eq!(
            queue.pop(later),
            Some("a"),
            "a changed item should be retried immediately"
        );
    }

    #[test]
    fn transient_error_pauses_queue() {
        let now = Instant::now();
        let mut queue = WorkQueue::default();
        queue.extend(["a", "b"]);
        queue.pop(now);
        queue.requeue("a", &status_error(503), now);
        assert_eq!(queue.pop(now), None);
        let later = now + TRANSIENT_RETRY_DELAY;
        assert_eq!(queue.next_deadline(now), Some(later));
        assert_eq!(queue.pop(later), Some("b"));
        assert_eq!(queue.pop(later), Some("a"));
    }
}
