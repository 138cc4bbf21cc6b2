//! Tracks the grace periods of disconnected proxies.
//!
//! A proxy can reconnect just as its Dataplane is about to be deregistered. The two are mutually
//! exclusive per proxy: a reconnecting proxy waits for a deregistration in progress, and no
//! deregistration starts while the proxy is reconnecting. The wait is limited, because a write can hang.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use torii_index::ProxyId;

/// Maximum number of expired proxies per batch. A batch is deregistered in one revision.
const MAX_BATCH_SIZE: usize = 256;
/// How long a proxy waits for its deregistration. If that is committed later, the engine makes the
/// proxy reconnect.
const DEREGISTRATION_TIMEOUT: Duration = Duration::from_secs(1);
/// Time allowed for Envoys to reconnect after the zone was unreachable. Their reconnect backoff
/// grows to half of this.
pub(crate) const RECONNECT_WINDOW: Duration = Duration::from_secs(60);
/// Maximum extended grace period of a ZoneIngress. A zone whose proxies have all died looks the
/// same as an unreachable control plane. Without this limit, other zones would keep routing to it
/// forever.
pub(crate) const MAX_INGRESS_GRACE_PERIOD: Duration = Duration::from_secs(5 * 60);

/// The disconnected proxies of a zone. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct DisconnectTracker(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<TrackerState>,
    /// Notified when a grace period may have expired.
    changed: Notify,
    /// Notified when a deregistration finishes or is postponed.
    finished: Notify,
}

#[derive(Debug, Default)]
struct TrackerState {
    disconnected: BTreeMap<ProxyId, DisconnectedProxy>,
    /// The disconnected proxies, ordered by deadline.
    deadlines: BTreeSet<(Instant, ProxyId)>,
    /// Number of streams being admitted, per proxy.
    connecting: BTreeMap<ProxyId, usize>,
}

#[derive(Debug)]
struct DisconnectedProxy {
    since: Instant,
    /// End of the grace period.
    deadline: Instant,
    /// Whether the grace period was extended because no proxy was connected.
    extended: bool,
    /// Whether the proxy's Dataplane is being updated or deleted.
    deregistering: bool,
}

/// Prevents deregistration of a proxy while it connects.
#[derive(Debug)]
pub(crate) struct ReconnectGuard {
    tracker: DisconnectTracker,
    id: ProxyId,
}

/// Proxies whose grace period has expired, and the time until the next expiry.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ExpiredProxies {
    pub(crate) proxies: Vec<ProxyId>,
    pub(crate) next: Option<Duration>,
}

impl DisconnectTracker {
    /// Starts or restarts the grace period of a proxy.
    pub(crate) fn begin(&self, id: ProxyId, grace: Duration) {
        let since = Instant::now();
        let deadline = since + grace;
        let mut state = self.lock();
        let TrackerState {
            disconnected,
            deadlines,
            ..
        } = &mut *state;
        let entry = disconnected.entry(id.clone()).or_insert(DisconnectedProxy {
            since,
            deadline,
            extended: false,
            deregistering: false,
        });
        deadlines.remove(&(entry.deadline, id.clone()));
        (entry.since, entry.deadline) = (since, deadline);
        entry.extended = false;
        deadlines.insert((deadline, id));
        drop(state);
        self.0.changed.notify_one();
    }

    /// Marks a proxy as connecting, after waiting for any deregistration in progress.
    pub(crate) async fn begin_connect(&self, id: &ProxyId) -> ReconnectGuard {
        let deadline = Instant::now() + DEREGISTRATION_TIMEOUT;
        loop {
            // Subscribe before checking the state, so that no notification is missed.
            let finished = self.0.finished.notified();
            {
                let mut state = self.lock();
                if !state
                    .disconnected
                    .get(id)
                    .is_some_and(|entry| entry.deregistering)
                {
                    *state.connecting.entry(id.clone()).or_default() += 1;
                    return ReconnectGuard {
                        tracker: self.clone(),
                        id: id.clone(),
                    };
                }
            }
            if tokio::time::timeout_at(deadline, finished).await.is_err()
                && let Some(entry) = self.lock().disconnected.get_mut(id)
            {
                entry.deregistering = false;
            }
        }
    }

    /// Returns the proxies whose grace period has expired, and blocks them from reconnecting until
    /// [`Self::end`] or [`Self::postpone`] is called. Expired proxies for which `is_connected`
    /// returns true are removed instead.
    pub(crate) fn take_expired(&self, is_connected: impl Fn(&ProxyId) -> bool) -> ExpiredProxies {
        let now = Instant::now();
        let mut state = self.lock();
        let TrackerState {
            disconnected,
            deadlines,
            connecting,
        } = &mut *state;
        let due: Vec<ProxyId> = deadlines
            .iter()
            .take_while(|(deadline, _)| *deadline <= now)
            .map(|(_, id)| id.clone())
            .collect();
        let mut expired = ExpiredProxies::default();
        for id in due {
            if expired.proxies.len() == MAX_BATCH_SIZE {
                expired.next = Some(Duration::ZERO);
                return expired;
            }
            let Some(entry) = disconnected.get_mut(&id) else {
                continue;
            };
            if !entry.deregistering {
                if connecting.contains_key(&id) {
                    continue;
                }
                if is_connected(&id) {
                    deadlines.remove(&(entry.deadline, id.clone()));
                    disconnected.remove(&id);
                    continue;
                }
                entry.deregistering = true;
            }
            expired.proxies.push(id);
        }
        expired.next = time_until_next_deadline(deadlines, now);
        expired
    }

    /// Returns the time until the next grace period expires.
    pub(crate) fn next_expiry(&self) -> Option<Duration> {
        time_until_next_deadline(&self.lock().deadlines, Instant::now())
    }

    /// Returns the number of tracked proxies that have not reconnected.
    pub(crate) fn count(&self, is_connected: impl Fn(&ProxyId) -> bool) -> usize {
        let state = self.lock();
        state
            .disconnected
            .keys()
            .filter(|id| !is_connected(id))
            .count()
    }

    /// Extends the grace period of a proxy if more proxies are disconnected than connected. Returns
    /// whether it was extended.
    ///
    /// A mass disconnect most likely means that the control plane is unreachable. The proxies keep
    /// serving, and the first one to reconnect must still get the others as endpoints.
    pub(crate) fn extend_grace_period(
        &self,
        id: &ProxyId,
        disconnected: usize,
        connected: usize,
    ) -> bool {
        let now = Instant::now();
        let mut state = self.lock();
        let TrackerState {
            disconnected: entries,
            deadlines,
            ..
        } = &mut *state;
        let Some(entry) = entries.get_mut(id) else {
            return false;
        };
        // Once the first proxy reconnects, allow the others a full reconnect window.
        let was_extended = std::mem::replace(&mut entry.extended, connected == 0);
        let mut deadline = if connected == 0 || was_extended {
            now + RECONNECT_WINDOW
        } else {
            entry.since + RECONNECT_WINDOW
        };
        if id.is_ingress() {
            deadline = deadline.min(entry.since + MAX_INGRESS_GRACE_PERIOD);
        }
        if disconnected <= connected && !was_extended || deadline <= now {
            return false;
        }
        deadlines.remove(&(entry.deadline, id.clone()));
        entry.deadline = deadline;
        entry.deregistering = false;
        deadlines.insert((deadline, id.clone()));
        drop(state);
        self.0.finished.notify_waiters();
        true
    }

    /// Stops tracking a proxy after its deregistration has finished.
    pub(crate) fn end(&self, id: &ProxyId) {
        let mut state = self.lock();
        if let Some(entry) = state.disconnected.remove(id) {
            state.deadlines.remove(&(entry.deadline, id.clone()));
        }
        drop(state);
        self.0.finished.notify_waiters();
    }

    /// Unblocks reconnecting proxies when deregistration cannot proceed, for example because the
    /// disk is full.
    pub(crate) fn postpone(&self) {
        for entry in self.lock().disconnected.values_mut() {
            entry.deregistering = false;
        }
        self.0.finished.notify_waiters();
    }

    /// Returns a handle that is notified when the result of [`Self::take_expired`] may have
    /// changed.
    pub(crate) fn changed(&self) -> &Notify {
        &self.0.changed
    }

    /// Returns whether a proxy is tracked as disconnected.
    #[cfg(test)]
    pub(crate) fn contains(&self, id: &ProxyId) -> bool {
        self.lock().disconnected.contains_key(id)
    }

    fn lock(&self) -> MutexGuard<'_, TrackerState> {
        // The state is consistent after every statement, so poisoning can be ignored.
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn time_until_next_deadline(
    deadlines: &BTreeSet<(Instant, ProxyId)>,
    now: Instant,
) -> Option<Duration> {
    let next = deadlines.iter().find(|(deadline, _)| *deadline > now);
    next.map(|(deadline, _)| *deadline - now)
}

impl Drop for ReconnectGuard {
    fn drop(&mut self) {
        let mut state = self.tracker.lock();
        if let Some(connecting) = state.connecting.get_mut(&self.id) {
            *connecting -= 1;
            if *connecting == 0 {
                state.connecting.remove(&self.id);
            }
        }
        // Its expiry was skipped while it was connecting, so check it again.
        let needs_check = state
            .disconnected
            .get(&self.id)
            .is_some_and(|entry| entry.deadline <= Instant::now());
        drop(state);
        if needs_check {
            self.tracker.0.changed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::testing::id;

    const GRACE: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn proxy_expires_only_after_its_grace_period() {
        let tracker = DisconnectTracker::default();
        let none_connected = |_: &ProxyId| false;
        tracker.begin(id("a"), GRACE);
        tracker.begin(id("b"), 2 * GRACE);
        let early = tracker.take_expired(none_connected);
        assert_eq!((early.proxies, early.next), (vec![], Some(GRACE)));
        tokio::time::advance(GRACE).await;
        let later = tracker.take_expired(none_connected);
        assert_eq!(
            (later.proxies, later.next),
            (vec![id("a")], Some(GRACE)),
            "the grace period of b has not expired"
        );
        tokio::time::advance(GRACE).await;
        let last = tracker.take_expired(|proxy| *proxy == id("b"));
        assert_eq!((last.proxies, last.next), (vec![id("a")], None));
        assert!(!tracker.contains(&id("b")), "b has reconnected");
    }

    #[tokio::test(start_paused = true)]
    async fn reconnect_and_deregistration_are_mutually_exclusive() {
        let tracker = DisconnectTracker::default();
        let none_connected = |_: &ProxyId| false;
        tracker.begin(id("a"), Duration::ZERO);
        let connecting = tracker.begin_connect(&id("a")).await;
        assert_eq!(
            tracker.take_expired(none_connected),
            ExpiredProxies::default()
        );
        drop(connecting);
        assert_eq!(tracker.take_expired(none_connected).proxies, [id("a")]);

        let proxy = id("a");
        let mut reconnect = std::pin::pin!(tracker.begin_connect(&proxy));
        assert!(futures::poll!(&mut reconnect).is_pending());
        // Other proxies are not blocked.
        drop(tracker.begin_connect(&id("b")).await);
        tracker.end(&id("a"));
        drop(reconnect.await);
        assert_eq!(
            tracker.take_expired(none_connected),
            ExpiredProxies::default()
        );
    }

    #[tokio::test(start_paused = true)]
    async fn mass_disconnect_extends_grace_period_until_zone_is_reachable() {
        let tracker = DisconnectTracker::default();
        let count_expired = |tracker: &DisconnectTracker, (disconnected, connected)| {
            let expired = tracker.take_expired(|_| false).proxies;
            let not_extended = expired
                .into_iter()
                .filter(|id| !tracker.extend_grace_period(id, disconnected, connected));
            not_extended.count()
        };
        for name in ["a", "b"] {
            tracker.begin(id(name), GRACE);
        }
        tokio::time::advance(GRACE).await;
        assert_eq!(count_expired(&tracker, (2, 1)), 0);
        assert_eq!(tracker.next_expiry(), Some(RECONNECT_WINDOW - GRACE));
        tokio::time::advance(RECONNECT_WINDOW - GRACE).await;
        assert_eq!(
            count_expired(&tracker, (2, 0)),
            0,
            "no proxy can reach the zone"
        );
        tokio::time::advance(10 * RECONNECT_WINDOW).await;
        assert_eq!(count_expired(&tracker, (2, 0)), 0);
        tokio::time::advance(RECONNECT_WINDOW).await;
        assert_eq!(
            count_expired(&tracker, (1, 1)),
            0,
            "one proxy has just reconnected"
        );
        tokio::time::advance(RECONNECT_WINDOW).await;
        assert_eq!(count_expired(&tracker, (2, 1)), 2);

        tracker.begin(id("c"), GRACE);
        tokio::time::advance(GRACE).await;
        let expired = tracker.take_expired(|_| false).proxies;
        assert!(expired.contains(&id("c")) && !tracker.extend_grace_period(&id("c"), 1, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn proxy_connects_while_its_deregistration_hangs() {
        let tracker = DisconnectTracker::default();
        tracker.begin(id("a"), Duration::ZERO);
        assert_eq!(tracker.take_expired(|_| false).proxies, [id("a")]);
        let proxy = id("a");
        let connecting =
            tokio::time::timeout(RECONNECT_WINDOW, tracker.begin_connect(&proxy)).await;
        assert!(connecting.is_ok());
        assert!(tracker.take_expired(|_| false).proxies.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn postpone_unblocks_reconnecting_proxy() {
        let tracker = DisconnectTracker::default();
        tracker.begin(id("a"), Duration::ZERO);
        assert_eq!(tracker.take_expired(|_| false).proxies, [id("a")]);
        let proxy = id("a");
        let mut reconnect = std::pin::pin!(tracker.begin_connect(&proxy));
        assert!(futures::poll!(&mut reconnect).is_pending());
        tracker.postpone();
        drop(reconnect.await);
        assert_eq!(tracker.take_expired(|_| true), ExpiredProxies::default());
        assert!(!tracker.contains(&id("a")), "a has reconnected");
    }
}
