//! Caches write results by idempotency key, so that a retried write is not applied twice.
//!
//! The cache is part of the replicated state. All nodes must evict the same keys at the same log
//! entry, so it is bounded by count rather than age.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::sim::failpoint::retention;
use crate::state::command::{Committed, IdempotencyKey};
use crate::state::digest::Digest;

/// Number of keys retained. The oldest is evicted first.
pub(crate) const MAX_KEYS: usize = 4096;

/// Result of a write that had an idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CachedResult {
    pub(crate) key: Arc<str>,
    /// Hash of the request, to detect reuse of the key for a different request.
    request: Digest,
    pub(crate) committed: Committed,
}

/// The most recent keys and their results. Cloning is cheap because clones share structure.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct IdempotencyCache {
    results: OrdMap<Arc<str>, (u64, CachedResult)>,
    order: OrdMap<u64, Arc<str>>,
}

impl IdempotencyCache {
    /// Returns the result of an earlier write with this key.
    ///
    /// # Errors
    /// Returns [`Error::Rejected`] if the key was used for a different write.
    pub(crate) fn find(
        &self,
        idempotency_key: &IdempotencyKey,
    ) -> Result<Option<Committed>, Error> {
        let Some((_, result)) = self.results.get(idempotency_key.key.as_str()) else {
            return Ok(None);
        };
        if result.request == idempotency_key.request {
            return Ok(Some(result.committed.clone()));
        }
        Err(Error::Rejected(format!(
            "idempotency key {:?} was already used for a different write: use a new key",
            idempotency_key.key
        )))
    }

    /// Caches the result of a write.
    pub(crate) fn insert(&mut self, idempotency_key: &IdempotencyKey, committed: &Committed) {
        self.push(CachedResult {
            key: idempotency_key.key.as_str().into(),
            request: idempotency_key.request,
            committed: committed.clone(),
        });
    }

    /// Adds `result` as the newest entry and evicts the oldest entries beyond the limit.
    pub(crate) fn push(&mut self, result: CachedResult) {
        let sequence = self.order.get_max().map_or(0, |(sequence, _)| sequence + 1);
        let key = Arc::clone(&result.key);
        if let Some((old, _)) = self.results.insert(Arc::clone(&key), (sequence, result)) {
            self.order.remove(&old);
        }
        self.order.insert(sequence, key);
        while self.order.len() > retention(MAX_KEYS) {
            let Some((oldest, key)) = self.order.get_min().cloned() else {
                break;
            };
            self.order.remove(&oldest);
            self.results.remove(&key);
        }
    }

    /// Returns all cached results, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &CachedResult> {
        let results = self.order.values().filter_map(|key| self.results.get(key));
        results.map(|(_, result)| result)
    }
}

#[cfg(test)]
mod tests {
    use torii_core::Revision;

    use super::*;

    fn idempotency_key(key: &str, request: &str) -> IdempotencyKey {
        IdempotencyKey::new(key, &[request.as_bytes()]).unwrap()
    }

    fn committed(revision: u64) -> Committed {
        Committed {
            revision: Revision(revision),
            outcomes: Vec::new(),
        }
    }

    #[test]
    fn key_returns_first_result_and_rejects_different_request() {
        let mut cache = IdempotencyCache::default();
        cache.insert(&idempotency_key("a", "one"), &committed(7));
        assert_eq!(
            cache.find(&idempotency_key("a", "one")),
            Ok(Some(committed(7)))
        );
        assert_eq!(cache.find(&idempotency_key("b", "one")), Ok(None));
        let other = cache.find(&idempotency_key("a", "other"));
        assert!(matches!(other, Err(Error::Rejected(_))), "{other:?}");
        assert_ne!(
            IdempotencyKey::new("a", &[b"ab", b"c"]),
            IdempotencyKey::new("a", &[b"a", b"bc"])
        );
        assert!(
            IdempotencyKey::new("", &[]).is_err()
                && IdempotencyKey::new(&"k".repeat(129), &[]).is_err()
        );
    }

    #[test]
    fn oldest_key_is_evicted_first() {
        let mut cache = IdempotencyCache::default();
        for number in 0..=MAX_KEYS {
            cache.insert(
                &idempotency_key(&format!("k{number}"), "one"),
                &committed(1),
            );
        }
        assert_eq!(cache.find(&idempotency_key("k0", "one")), Ok(None));
        assert_eq!(
            cache.find(&idempotency_key("k1", "one")),
            Ok(Some(committed(1)))
        );
        assert_eq!(cache.iter().count(), MAX_KEYS);
        let mut copy = IdempotencyCache::default();
        cache.iter().cloned().for_each(|result| copy.push(result));
        assert_eq!(
            copy.iter().collect::<Vec<_>>(),
            cache.iter().collect::<Vec<_>>()
        );
    }
}
