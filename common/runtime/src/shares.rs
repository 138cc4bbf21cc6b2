//! Divides a limited capacity among users, so that none can use up what the others need.
//!
//! Admins and the process itself have no share. They can use the whole capacity, including a reserve
//! that users cannot.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

tokio::task_local! {
    static USER: Option<String>;
}

/// Runs `work` with `user` as its [`current_user`]. Tasks that it spawns do not inherit the user.
pub fn on_behalf_of<F: Future>(user: Option<String>, work: F) -> impl Future<Output = F::Output> {
    USER.scope(user, work)
}

/// Returns the user whose share the running task uses, or `None` for an admin or the process itself.
pub fn current_user() -> Option<String> {
    USER.try_with(Clone::clone).ok().flatten()
}

/// The capacity of a [`FairSemaphore`], in any unit.
#[derive(Clone, Copy, Debug)]
pub struct ShareLimits {
    /// The whole capacity.
    pub total: usize,
    /// What all users together can hold. The rest is the reserve.
    pub all_users: usize,
    /// What one user can hold.
    pub per_user: usize,
}

/// A semaphore of which each user can hold only a share.
///
/// A user first waits for their own share, so users take turns however many requests each has sent.
/// Even without a reserve, an admin waits only for the users that are within `all_users`.
#[derive(Debug)]
pub struct FairSemaphore {
    total: Arc<Semaphore>,
    all_users: Arc<Semaphore>,
    per_user: usize,
    shares: Mutex<HashMap<String, Weak<Semaphore>>>,
}

/// Returns its capacity to the [`FairSemaphore`] when it is dropped.
#[derive(Debug)]
pub struct SharePermit {
    _permits: Vec<OwnedSemaphorePermit>,
}

impl FairSemaphore {
    /// Creates a semaphore whose whole capacity is free.
    pub fn new(limits: ShareLimits) -> Self {
        Self {
            total: Arc::new(Semaphore::new(limits.total)),
            all_users: Arc::new(Semaphore::new(limits.all_users)),
            per_user: limits.per_user,
            shares: Mutex::default(),
        }
    }

    /// Waits for `amount`, which must fit in a share. Cancel safe.
    pub async fn acquire(&self, user: Option<String>, amount: u32) -> SharePermit {
        let mut permits = Vec::new();
        for semaphore in self.semaphores(user) {
            // The semaphores are never closed.
            permits.extend(semaphore.acquire_many_owned(amount).await.ok());
        }
        SharePermit { _permits: permits }
    }

    /// Takes `amount`, or returns `None` if that would exceed a limit.
    pub fn try_acquire(&self, user: Option<String>, amount: usize) -> Option<SharePermit> {
        let amount = u32::try_from(amount).ok()?;
        let mut permits = Vec::new();
        for semaphore in self.semaphores(user) {
            permits.push(semaphore.try_acquire_many_owned(amount).ok()?);
        }
        Some(SharePermit { _permits: permits })
    }

    /// Returns the limits that apply to a user, the narrowest first.
    fn semaphores(&self, user: Option<String>) -> Vec<Arc<Semaphore>> {
        let total = Arc::clone(&self.total);
        match user {
            Some(user) => vec![self.share(user), Arc::clone(&self.all_users), total],
            None => vec![total],
        }
    }

    fn share(&self, user: String) -> Arc<Semaphore> {
        let mut shares = self.shares.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(share) = shares.get(&user).and_then(Weak::upgrade) {
            return share;
        }
        shares.retain(|_, share| share.strong_count() > 0);
        let share = Arc::new(Semaphore::new(self.per_user));
        shares.insert(user, Arc::downgrade(&share));
        share
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn admin_and_other_user_overtake_backlog_of_one_user() {
        let semaphore = FairSemaphore::new(ShareLimits {
            total: 1,
            all_users: 1,
            per_user: 1,
        });
        let acquire = |user: Option<&str>| semaphore.acquire(user.map(str::to_owned), 1);
        let running = acquire(Some("ann")).await;
        let mut backlog = pin!(acquire(Some("ann")));
        let mut other = pin!(acquire(Some("bob")));
        let mut admin = pin!(acquire(None));
        assert!(poll!(&mut backlog).is_pending());
        assert!(poll!(&mut other).is_pending());
        assert!(poll!(&mut admin).is_pending());
        drop(running);
        assert!(poll!(&mut other).is_pending());
        assert!(poll!(&mut admin).is_ready());
        assert!(poll!(&mut backlog).is_pending());
        assert!(poll!(&mut other).is_ready());
        assert!(poll!(&mut backlog).is_ready());
    }
}
