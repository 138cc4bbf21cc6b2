//! PURE: which idempotency keys were answered, and how; so that a write that is sent again is not done again.
//!
//! Part of the replicated state: every node forgets the same keys at the same entry of the log, so the bound is a number
//! of keys, not an age.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::state::command::Committed;
use crate::state::digest::Digest;

/// Keys that are remembered; the oldest goes first.
pub(crate) const KEPT: usize = 4096;
/// Longest key, in bytes.
pub(crate) const LONGEST: usize = 128;

/// Idempotency key, which makes a write safe to send again: the writer's own key for it, and a fingerprint of what was asked
/// for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotencyKey {
    pub(crate) key: String,
    pub(crate) request: Digest,
}

impl IdempotencyKey {
    /// A key of 1 to 128 bytes that the writer uses for this request only. `request` is everything that makes it this
    /// request, in parts.
    ///
    /// # Errors
    /// [`Error::Refused`] for a key of another length.
    pub fn new(key: &str, request: &[&[u8]]) -> Result<Self, Error> {
        if key.is_empty() || key.len() > LONGEST {
            return Err(Error::Refused(format!(
                "an idempotency key has 1 to {LONGEST} bytes, this one has {}",
                key.len()
            )));
        }
        let parts = request.iter().map(|part| Digest::of(&[part]));
        let parts: Vec<u8> = parts.flat_map(|part| *part.as_bytes()).collect();
        Ok(Self {
            key: key.to_owned(),
            request: Digest::of(&[&parts]),
        })
    }
}

/// Answer to the write with an idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CachedResult {
    pub(crate) key: Arc<str>,
    /// A key is for one request only.
    request: Digest,
    pub(crate) committed: Committed,
}

/// The newest keys. A clone shares structure.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct IdempotencyKeys {
    answers: OrdMap<Arc<str>, (u64, CachedResult)>,
    order: OrdMap<u64, Arc<str>>,
}

impl IdempotencyKeys {
    /// The answer to a write that was done before with this key.
    ///
    /// # Errors
    /// [`Error::Refused`] when the key was used for another write.
    pub(crate) fn find(&self, once: &IdempotencyKey) -> Result<Option<Committed>, Error> {
        let Some((_, answer)) = self.answers.get(once.key.as_str()) else {
            return Ok(None);
        };
        if answer.request == once.request {
            return Ok(Some(answer.committed.clone()));
        }
        Err(Error::Refused(format!(
            "the idempotency key {:?} was used for another write: take a new key",
            once.key
        )))
    }

    /// Remembers an answer.
    pub(crate) fn remember(&mut self, once: &IdempotencyKey, committed: &Committed) {
        self.push(CachedResult {
            key: once.key.as_str().into(),
            request: once.request,
            committed: committed.clone(),
        });
    }

    /// Adds the newest answer.
    pub(crate) fn push(&mut self, answer: CachedResult) {
        let number = self.order.get_max().map_or(0, |(number, _)| number + 1);
        let key = Arc::clone(&answer.key);
        if let Some((old, _)) = self.answers.insert(Arc::clone(&key), (number, answer)) {
            self.order.remove(&old);
        }
        self.order.insert(number, key);
        while self.order.len() > KEPT {
            let Some((oldest, key)) = self.order.get_min().cloned() else {
                break;
            };
            self.order.remove(&oldest);
            self.answers.remove(&key);
        }
    }

    /// All answers, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &CachedResult> {
        let answers = self.order.values().filter_map(|key| self.answers.get(key));
        answers.map(|(_, answer)| answer)
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::Revision;

    use super::*;

    fn once(key: &str, request: &str) -> IdempotencyKey {
        IdempotencyKey::new(key, &[request.as_bytes()]).unwrap()
    }

    fn committed(revision: u64) -> Committed {
        Committed {
            revision: Revision(revision),
            outcomes: Vec::new(),
        }
    }

    #[test]
    fn a_key_gives_its_first_answer_and_is_for_one_write_only() {
        let mut answered = IdempotencyKeys::default();
        answered.remember(&once("a", "one"), &committed(7));
        assert_eq!(answered.find(&once("a", "one")), Ok(Some(committed(7))));
        assert_eq!(answered.find(&once("b", "one")), Ok(None));
        let other = answered.find(&once("a", "other"));
        assert!(matches!(other, Err(Error::Refused(_))), "{other:?}");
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
    fn the_oldest_key_is_forgotten_first() {
        let mut answered = IdempotencyKeys::default();
        for number in 0..=KEPT {
            answered.remember(&once(&format!("k{number}"), "one"), &committed(1));
        }
        assert_eq!(answered.find(&once("k0", "one")), Ok(None));
        assert_eq!(answered.find(&once("k1", "one")), Ok(Some(committed(1))));
        assert_eq!(answered.iter().count(), KEPT);
        let mut copy = IdempotencyKeys::default();
        answered
            .iter()
            .cloned()
            .for_each(|answer| copy.push(answer));
        assert_eq!(
            copy.iter().collect::<Vec<_>>(),
            answered.iter().collect::<Vec<_>>()
        );
    }
}
