//! Process readiness. A process is ready when none of its registered blockers is active.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

type BlockerKey = (String, u64);

struct Inner {
    blockers: Mutex<Blockers>,
    /// Whether any blocker is active. Notifies only when the value changes.
    blocked: watch::Sender<bool>,
}

#[derive(Default)]
struct Blockers {
    active: BTreeMap<BlockerKey, String>,
    next_id: u64,
}

/// The named readiness blockers of a process. Clones are cheap and share state.
#[derive(Clone)]
pub struct Readiness(Arc<Inner>);

/// Keeps the process from being ready while it is active. Only [`clear`](Self::clear) deactivates
/// it. Dropping does not, because its owner may have failed.
pub struct Blocker {
    key: BlockerKey,
    inner: Arc<Inner>,
}

impl Default for Readiness {
    fn default() -> Self {
        Self::new()
    }
}

impl Readiness {
    /// Creates an instance without blockers, which is ready.
    pub fn new() -> Self {
        Self(Arc::new(Inner {
            blockers: Mutex::new(Blockers::default()),
            blocked: watch::Sender::new(false),
        }))
    }

    /// Registers an active blocker with the reason `starting`.
    pub fn register(&self, name: &str) -> Blocker {
        let id = {
            let mut blockers = self.0.lock();
            blockers.next_id += 1;
            blockers.next_id
        };
        let blocker = Blocker {
            key: (name.to_owned(), id),
            inner: Arc::clone(&self.0),
        };
        blocker.block("starting");
        blocker
    }

    /// Returns the name and reason of each active blocker, sorted by name. Empty when ready.
    pub fn status(&self) -> Vec<(String, String)> {
        self.0
            .lock()
            .active
            .iter()
            .map(|((name, _), reason)| (name.clone(), reason.clone()))
            .collect()
    }

    /// Returns whether no blocker is active.
    pub fn is_ready(&self) -> bool {
        !*self.0.blocked.borrow()
    }

    /// Waits until no blocker is active. Cancel safe.
    pub async fn wait(&self) {
        // Cannot fail, because `self` holds the sender.
        let _ = self
            .0
            .blocked
            .subscribe()
            .wait_for(|blocked| !blocked)
            .await;
    }
}

impl Blocker {
    /// Deactivates the blocker.
    pub fn clear(&self) {
        self.inner
            .update(|active| active.remove(&self.key).is_some());
    }

    /// Activates the blocker with `reason`.
    pub fn block(&self, reason: &str) {
        self.inner.update(|active| {
            active.insert(self.key.clone(), reason.to_owned());
            true
        });
    }
}

impl Inner {
    fn lock(&self) -> MutexGuard<'_, Blockers> {
        // The map is consistent after every statement, so poisoning can be ignored.
        self.blockers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Applies `change`, which returns whether it modified the map, and publishes the result.
    fn update(&self, change: impl FnOnce(&mut BTreeMap<BlockerKey, String>) -> bool) {
        let mut blockers = self.lock();
        if change(&mut blockers.active) {
            let blocked = !blockers.active.is_empty();
            // Send under the lock, so that concurrent changes are published in order.
            self.blocked
                .send_if_modified(|current| std::mem::replace(current, blocked) != blocked);
        }
    }
}

impl fmt::Debug for Readiness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Readiness").field(&self.status()).finish()
    }
}

impl fmt::Debug for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Blocker").field(&self.key.0).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(readiness: &Readiness) -> Vec<String> {
        readiness
            .status()
            .into_iter()
            .map(|(name, _)| name)
            .collect()
    }

    #[test]
    fn blocker_blocks_until_cleared_and_can_be_reactivated() {
        let readiness = Readiness::new();
        assert!(readiness.is_ready());
        let store = readiness.register("store");
        assert!(!readiness.is_ready());
        store.clear();
        assert!(readiness.is_ready());
        store.block("no leader");
        assert_eq!(
            readiness.status(),
            [("store".to_owned(), "no leader".to_owned())]
        );
    }

    #[test]
    fn clear_affects_only_its_own_blocker_and_drop_does_not_clear() {
        let readiness = Readiness::new();
        let first = readiness.register("port");
        let second = readiness.register("port");
        let other = readiness.register("ca");
        first.clear();
        assert_eq!(names(&readiness), ["ca", "port"]);
        second.clear();
        drop(other);
        assert_eq!(
            names(&readiness),
            ["ca"],
            "dropping a blocker must not clear it"
        );
    }

    #[tokio::test]
    async fn wait_returns_when_last_blocker_is_cleared() {
        let readiness = Readiness::new();
        let blocker = readiness.register("store");
        let waiting = tokio::spawn({
            let readiness = readiness.clone();
            async move { readiness.wait().await }
        });
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        blocker.clear();
        waiting.await.unwrap();
    }
}
