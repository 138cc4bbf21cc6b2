//! Sessions and single-use login codes. Both are kept in memory, under the hash of their secret.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use uuid::Uuid;

/// Lifetime of an unused login link.
pub(crate) const LINK_LIFETIME: Duration = Duration::from_secs(10 * 60);
/// Lifetime of a session. It ends earlier if its token expires or is revoked.
const SESSION_LIFETIME: Duration = Duration::from_secs(12 * 3600);
/// Maximum number of sessions, and of links, per user. A new one replaces the user's oldest, so no
/// user can end the sessions of another.
const MAX_PER_USER: usize = 32;

/// Who has the token of a session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenOwner {
    /// The user brought it, and may use it elsewhere.
    User,
    /// It was issued for this session, so logging out revokes it.
    Session,
}

/// A user's token, held for a browser.
pub(crate) struct ConsoleSession {
    pub(crate) user: String,
    pub(crate) token: String,
    pub(crate) owner: TokenOwner,
    /// The second secret of the session, which every request must have in addition to the cookie.
    pub(crate) csrf: String,
    expires: Instant,
    ended: watch::Sender<bool>,
}

impl ConsoleSession {
    /// Waits until the session is removed or expires.
    pub(crate) async fn ended(&self) {
        let mut ended = self.ended.subscribe();
        // Both outcomes mean the same.
        let _ = tokio::time::timeout_at(self.expires, ended.wait_for(|ended| *ended)).await;
    }

    /// Compares in constant time.
    pub(crate) fn is_csrf_token(&self, value: &str) -> bool {
        blake3::hash(value.as_bytes()) == blake3::hash(self.csrf.as_bytes())
    }
}

/// What a browser needs to use a session.
pub(crate) struct SessionSecrets {
    /// The value of the cookie.
    pub(crate) id: String,
    pub(crate) csrf: String,
}

#[derive(Default)]
struct Table(Mutex<HashMap<blake3::Hash, Arc<ConsoleSession>>>);

impl Table {
    fn lock(&self) -> MutexGuard<'_, HashMap<blake3::Hash, Arc<ConsoleSession>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn insert(
        &self,
        user: &str,
        token: &str,
        owner: TokenOwner,
        lifetime: Duration,
    ) -> SessionSecrets {
        let now = Instant::now();
        let secret = random_secret();
        let csrf = random_secret();
        let mut entries = self.lock();
        entries.retain(|_, entry| entry.expires > now);
        let user_sessions = entries.iter().filter(|(_, entry)| entry.user == user);
        let is_full = user_sessions.clone().count() >= MAX_PER_USER;
        let oldest = user_sessions
            .min_by_key(|(_, entry)| entry.expires)
            .map(|(key, _)| *key);
        if is_full
            && let Some(key) = oldest
            && let Some(replaced) = entries.remove(&key)
        {
            replaced.ended.send_replace(true);
        }
        let entry = ConsoleSession {
            user: user.to_owned(),
            token: token.to_owned(),
            owner,
            csrf: csrf.clone(),
            expires: now + lifetime,
            ended: watch::Sender::new(false),
        };
        entries.insert(blake3::hash(secret.as_bytes()), Arc::new(entry));
        SessionSecrets { id: secret, csrf }
    }

    fn remove(&self, secret: &str) -> Option<Arc<ConsoleSession>> {
        let entry = self.lock().remove(&blake3::hash(secret.as_bytes()))?;
        entry.ended.send_replace(true);
        (entry.expires > Instant::now()).then_some(entry)
    }
}

/// The sessions and unused login links of one process.
#[derive(Default)]
pub(crate) struct SessionStore {
    sessions: Table,
    links: Table,
}

impl SessionStore {
    /// Starts a session for a verified token.
    pub(crate) fn start(&self, user: &str, token: &str, owner: TokenOwner) -> SessionSecrets {
        self.sessions.insert(user, token, owner, SESSION_LIFETIME)
    }

    pub(crate) fn find(&self, cookie: &str) -> Option<Arc<ConsoleSession>> {
        let found = self
            .sessions
            .lock()
            .get(&blake3::hash(cookie.as_bytes()))
            .cloned();
        found.filter(|session| session.expires > Instant::now())
    }

    pub(crate) fn end(&self, cookie: &str) {
        self.sessions.remove(cookie);
    }

    /// Returns a code that [`Self::redeem`] exchanges for a verified token.
    pub(crate) fn issue_code(&self, user: &str, token: &str) -> String {
        self.links
            .insert(user, token, TokenOwner::User, LINK_LIFETIME)
            .id
    }

    /// Returns the token of a code, once.
    pub(crate) fn redeem(&self, code: &str) -> Option<String> {
        self.links.remove(code).map(|link| link.token.clone())
    }
}

/// Returns 244 bits from the operating system's generator.
fn random_secret() -> String {
    format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn code_works_once_until_it_expires_and_is_no_session() {
        let store = SessionStore::default();
        let first = store.issue_code("jo", "a");
        let second = store.issue_code("jo", "b");
        assert!(store.find(&first).is_none());
        assert_eq!(store.redeem(&first).as_deref(), Some("a"));
        assert_eq!(store.redeem(&first), None);
        tokio::time::advance(LINK_LIFETIME).await;
        assert_eq!(store.redeem(&second), None);
    }

    #[tokio::test(start_paused = true)]
    async fn new_sessions_replace_only_oldest_of_same_user() {
        let store = SessionStore::default();
        let other = store.start("kim", "t", TokenOwner::User).id;
        let oldest = store.start("jo", "t", TokenOwner::User).id;
        tokio::time::advance(Duration::from_secs(1)).await;
        let newer: Vec<_> = (0..MAX_PER_USER)
            .map(|_| store.start("jo", "t", TokenOwner::User).id)
            .collect();
        assert!(store.find(&oldest).is_none());
        assert!(newer.iter().all(|cookie| store.find(cookie).is_some()));
        assert!(store.find(&other).is_some());
        tokio::time::advance(SESSION_LIFETIME).await;
        assert!(store.find(&other).is_none());
    }
}
