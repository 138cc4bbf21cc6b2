//! Checks passwords against bcrypt hashes, which takes up to a quarter of a second each.
//!
//! A password that was right before needs no thread. Any other waits in three bounded queues: that of
//! its user name, of its client address and of its password file. Each lets only a few checks pass at a
//! time, so a flood fills its own queue and takes turns with the others.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use blake3::{Hash, Hasher};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;

/// Maximum number of checks for one user from one address, from one address, and for one password file.
const QUEUE_LENGTHS: [usize; 3] = [4, 32, 64];
/// Maximum number of checks in all queues.
const MAX_CHECKS: usize = 4_096;
/// Time for which a check waits for a thread. Envoy gives up after 10 s.
const MAX_WAIT: Duration = Duration::from_secs(5);
/// Number of recently used passwords that are certain to be remembered.
const REMEMBERED: usize = 16_384;

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Valid,
    /// The user is unknown, or the password is wrong.
    Invalid,
    /// The password was not checked.
    Overloaded,
}

/// What a client presents. It has no `Debug`, so that it cannot be logged.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    /// The address of its connection.
    pub(super) client: &'a str,
    pub(super) user: &'a str,
    pub(super) password: &'a [u8],
}

/// Checks the passwords of all routes of a proxy.
pub(super) struct PasswordChecker {
    /// Random, so that the digests are useless outside this process.
    key: [u8; blake3::KEY_LEN],
    thread_count: usize,
    threads: Arc<Semaphore>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    verified: VerifiedPasswords,
    /// The unfinished checks. A browser sends the same password with many requests at once.
    checks: HashMap<Hash, watch::Receiver<Option<Verdict>>>,
    /// The queues that are not empty, each with its length.
    queues: HashMap<Hash, (Arc<Semaphore>, usize)>,
}

/// The digest of the last right password of each account. The older of two generations is dropped when
/// the newer is full.
#[derive(Default)]
struct VerifiedPasswords {
    newer: HashMap<Hash, Hash>,
    older: HashMap<Hash, Hash>,
}

impl VerifiedPasswords {
    fn contains(&mut self, account: Hash, password: Hash) -> bool {
        let known = self
            .newer
            .get(&account)
            .or_else(|| self.older.get(&account));
        let is_known = known == Some(&password);
        if is_known {
            self.insert(account, password);
        }
        is_known
    }

    fn insert(&mut self, account: Hash, password: Hash) {
        self.newer.insert(account, password);
        if self.newer.len() >= REMEMBERED {
            self.older = std::mem::take(&mut self.newer);
        }
    }
}

/// A check that has its place in the queues.
struct Check {
    account: Hash,
    /// The digest of the account and the password.
    id: Hash,
    queues: [(Hash, Arc<Semaphore>); 3],
    password: Vec<u8>,
    hash: String,
    is_known_user: bool,
    verdict: watch::Sender<Option<Verdict>>,
}

impl PasswordChecker {
    /// Creates a checker that runs at most `threads` checks at a time.
    ///
    /// # Errors
    /// Fails if the system provides no random numbers.
    pub(super) fn new(threads: usize) -> io::Result<Arc<Self>> {
        let mut key = [0; blake3::KEY_LEN];
        getrandom::fill(&mut key).map_err(|error| io::Error::other(error.to_string()))?;
        Ok(Arc::new(Self {
            key,
            thread_count: threads,
            threads: Arc::new(Semaphore::new(threads)),
            state: Mutex::default(),
        }))
    }

    /// Checks an attempt against `users`, which are names with their bcrypt hashes.
    pub(super) async fn check(
        self: &Arc<Self>,
        users: &[(&str, &str)],
        attempt: Attempt<'_>,
    ) -> Verdict {
        match self.begin(users, attempt) {
            Ok(mut pending) => {
                let verdict = pending
                    .wait_for(Option::is_some)
                    .await
                    .ok()
                    .and_then(|verdict| *verdict);
                verdict.unwrap_or(Verdict::Overloaded)
            }
            Err(verdict) => verdict,
        }
    }

    /// Starts or joins a check. Returns the verdict as the error if there is none to wait for.
    fn begin(
        self: &Arc<Self>,
        users: &[(&str, &str)],
        attempt: Attempt<'_>,
    ) -> Result<watch::Receiver<Option<Verdict>>, Verdict> {
        let client = attempt.client.as_bytes();
        let user = attempt.user.as_bytes();
        let (hash, is_known_user) = self.hash_of(users, attempt.user).ok_or(Verdict::Invalid)?;
        // With the address, because a remembered password could be guessed without waiting for bcrypt.
        let account = self.digest([client, user, hash.as_bytes(), &[u8::from(is_known_user)]]);
        let id = self.digest([account.as_bytes(), attempt.password]);
        if self.lock().verified.contains(account, id) {
            return Err(Verdict::Valid);
        }
        // Any hash has a random salt, so the first tells one password file from another.
        let file = users.first().map_or("", |(_, hash)| hash).as_bytes();
        let keys = [
            self.digest([file, client, user]),
            self.digest([file, client]),
            self.digest([file]),
        ];
        let state = &mut *self.lock();
        if let Some(pending) = state.checks.get(&id) {
            return Ok(pending.clone());
        }
        let is_full = |(key, max): (&Hash, usize)| {
            let queue = state.queues.get(key);
            queue.is_some_and(|(_, length)| *length >= max)
        };
        if state.checks.len() >= MAX_CHECKS || keys.iter().zip(QUEUE_LENGTHS).any(is_full) {
            return Err(Verdict::Overloaded);
        }
        let turns = [1, 1, self.thread_count];
        let queues = std::array::from_fn(|level| {
            let empty = || (Arc::new(Semaphore::new(turns[level])), 0);
            let (queue, length) = state.queues.entry(keys[level]).or_insert_with(empty);
            *length += 1;
            (keys[level], Arc::clone(queue))
        });
        let (verdict, pending) = watch::channel(None);
        state.checks.insert(id, pending.clone());
        // In its own task, so that a client cannot free its place by leaving.
        tokio::spawn(Arc::clone(self).run(Check {
            account,
            id,
            queues,
            password: attempt.password.to_vec(),
            hash: hash.to_owned(),
            is_known_user,
            verdict,
        }));
        Ok(pending)
    }

    /// Returns the user's hash and `true`. An unknown user always gets the hash of the same other user,
    /// so that the time of a check does not show who exists, even if the costs differ.
    fn hash_of<'a>(&self, users: &[(&str, &'a str)], user: &str) -> Option<(&'a str, bool)> {
        let [low, high, ..] = *self.digest([user.as_bytes()]).as_bytes();
        let other = usize::from(u16::from_le_bytes([low, high])).checked_rem(users.len())?;
        let position = users.iter().position(|(name, _)| *name == user);
        Some((users[position.unwrap_or(other)].1, position.is_some()))
    }

    async fn run(self: Arc<Self>, check: Check) {
        let queues = check.queues.iter().map(|(_, queue)| queue);
        let turn = take_turns(queues.chain([&self.threads]).cloned().collect());
        let mut turns = tokio::time::timeout(MAX_WAIT, turn).await.ok().flatten();
        let started = Instant::now();
        let verify = move || bcrypt::verify(check.password, &check.hash).unwrap_or(false);
        let verdict = match turns {
            Some(_) => match tokio::task::spawn_blocking(verify).await {
                Ok(true) if check.is_known_user => Verdict::Valid,
                _ => Verdict::Invalid,
            },
            None => Verdict::Overloaded,
        };
        let thread = turns.as_mut().and_then(Vec::pop);
        drop(turns);
        {
            let mut state = self.lock();
            if verdict == Verdict::Valid {
                state.verified.insert(check.account, check.id);
            }
            state.checks.remove(&check.id);
            for (key, _) in &check.queues {
                if let Some((_, length)) = state.queues.get_mut(key) {
                    *length -= 1;
                    if *length == 0 {
                        state.queues.remove(key);
                    }
                }
            }
        }
        check.verdict.send_replace(Some(verdict));
        if verdict == Verdict::Invalid {
            // Wrong passwords get only half of a thread's time. Under a CPU limit, Envoy needs the rest.
            tokio::time::sleep(started.elapsed()).await;
        }
        drop(thread);
    }

    fn digest<const N: usize>(&self, values: [&[u8]; N]) -> Hash {
        super::digest(Hasher::new_keyed(&self.key), values)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Nothing that runs under the lock panics.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Waits in each queue, in order.
async fn take_turns(queues: Vec<Arc<Semaphore>>) -> Option<Vec<OwnedSemaphorePermit>> {
    let mut turns = Vec::new();
    for queue in queues {
        turns.push(queue.acquire_owned().await.ok()?);
    }
    Some(turns)
}

#[cfg(test)]
mod tests;
