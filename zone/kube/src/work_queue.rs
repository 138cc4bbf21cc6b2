//! PURE: the order in which objects are written that the API server may refuse.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::api::ApiError;

/// Pause after a failure that is not the object's: others would fare no better.
const PAUSE: Duration = Duration::from_secs(1);
/// Pause before an object is tried again that the API server refuses as such.
const REFUSED: Duration = Duration::from_secs(60);

/// Objects that wait to be written. One that has failed comes again after all others: what is refused for good keeps nobody waiting.
#[derive(Debug)]
pub(crate) struct WorkQueue<K> {
    waiting: BTreeSet<K>,
    failed: BTreeSet<K>,
    /// Time of the next try of what has failed.
    again: Option<Instant>,
    /// End of the API server's pause.
    rests: Option<Instant>,
}

impl<K> Default for WorkQueue<K> {
    fn default() -> Self {
        Self {
            waiting: BTreeSet::new(),
            failed: BTreeSet::new(),
            again: None,
            rests: None,
        }
    }
}

impl<K: Ord> WorkQueue<K> {
    /// Adds one that is another than it was: whatever has failed before may go well now.
    pub(crate) fn insert(&mut self, one: K) {
        self.failed.remove(&one);
        self.waiting.insert(one);
    }

    /// Adds objects. One that has failed keeps its place behind the others.
    pub(crate) fn extend(&mut self, all: impl IntoIterator<Item = K>) {
        let failed = &self.failed;
        let new = all.into_iter().filter(|one| !failed.contains(one));
        self.waiting.extend(new);
    }

    pub(crate) fn remove(&mut self, one: &K) {
        self.waiting.remove(one);
        self.failed.remove(one);
    }

    /// Takes the next one; `None`: none has its turn now.
    pub(crate) fn next(&mut self, now: Instant) -> Option<K> {
        if self.rests.is_some_and(|until| until > now) {
            return None;
        }
        if self.waiting.is_empty() && self.again.take_if(|again| *again <= now).is_some() {
            self.waiting.append(&mut self.failed);
        }
        self.waiting.pop_first()
    }

    /// Returns the time at which one has its turn; `None`: nobody waits.
    pub(crate) fn next_try(&self, now: Instant) -> Option<Instant> {
        let next = if self.waiting.is_empty() {
            self.again.filter(|_| !self.failed.is_empty())?
        } else {
            now
        };
        Some(self.rests.map_or(next, |until| until.max(next)))
    }

    /// The API server has not taken one.
    pub(crate) fn fail(&mut self, one: K, error: &ApiError, now: Instant) {
        let pause = if error.is_final() {
            REFUSED
        } else {
            self.rests = Some(now + PAUSE);
            PAUSE
        };
        let again = now + pause;
        self.again = Some(self.again.map_or(again, |known| known.min(again)));
        self.failed.insert(one);
    }
}

#[cfg(test)]
mod tests {
    use kube::core::response::Status;

    use super::*;

    fn refusal(code: u16) -> ApiError {
        ApiError::Refused(Box::new(Status::failure("no", "").with_code(code)))
    }

    #[test]
    fn whoever_is_refused_comes_again_behind_all_others() {
        let now = Instant::now();
        let mut turns = WorkQueue::default();
        turns.extend(["a", "b", "c"]);
        assert_eq!(turns.next(now), Some("a"));
        turns.fail("a", &refusal(403), now);
        turns.extend(["a", "b"]);
        assert_eq!(turns.next(now), Some("b"));
        assert_eq!(turns.next_try(now), Some(now));
        let later = now + REFUSED;
        assert_eq!(turns.next(later), Some("c"), "others wait still");
        assert_eq!(turns.next(now), None);
        assert_eq!(turns.next_try(now), Some(later));
        assert_eq!(turns.next(later), Some("a"));
        assert_eq!(turns.next_try(later), None);
        turns.fail("a", &refusal(403), later);
        turns.insert("a");
        assert_eq!(turns.next(later), Some("a"), "somebody has mended it");
    }

    #[test]
    fn an_api_server_that_is_away_is_left_alone_for_a_moment() {
        let now = Instant::now();
        let mut turns = WorkQueue::default();
        turns.extend(["a", "b"]);
        turns.next(now);
        turns.fail("a", &refusal(503), now);
        assert_eq!(turns.next(now), None);
        let later = now + PAUSE;
        assert_eq!(turns.next_try(now), Some(later));
        assert_eq!(turns.next(later), Some("b"));
        assert_eq!(turns.next(later), Some("a"));
    }
}
