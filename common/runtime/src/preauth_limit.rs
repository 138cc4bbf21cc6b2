//! Limits the number of unauthenticated connections and request bodies on a server.
//!
//! A client holds a [`PreauthPermit`] until it authenticates or times out. Authenticated clients
//! are not limited here.
//!
//! When the limiter is full, a new client evicts the oldest permit of the source IP that holds the
//! most, so a flood from one source cannot lock out the others. If every source holds a single
//! permit, the new client waits until the oldest permit has been held for `EVICTION_GRACE_PERIOD`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

/// How long a permit is safe from eviction by an equally loaded source: enough for a handshake and
/// one request. If it were shorter, proxies that all reconnect after a restart would evict each
/// other before being served.
const EVICTION_GRACE_PERIOD: Duration = Duration::from_secs(1);
/// At most `limit` divided by this many permits may be evicted but not yet released. Beyond that,
/// new clients wait.
const EVICTING_DIVISOR: usize = 8;

/// Limits one class of unauthenticated clients. Cheap to clone.
#[derive(Clone, Debug)]
pub struct PreauthLimiter(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    limit: usize,
    state: Mutex<State>,
    released: Notify,
}

#[derive(Debug, Default)]
struct State {
    next_id: u64,
    total: usize,
    /// Permits that were evicted but not yet released. They hold file descriptors and memory until
    /// their tasks run, which takes longer on a busy host.
    evicting: usize,
    /// Permits by source IP, oldest first.
    by_address: BTreeMap<IpAddr, BTreeMap<u64, PermitEntry>>,
}

#[derive(Debug)]
struct PermitEntry {
    acquired_at: Instant,
    evicted: CancellationToken,
}

/// One client's slot in the limiter. Released on drop or when the client authenticates.
#[derive(Debug)]
pub struct PreauthPermit {
    limiter: PreauthLimiter,
    address: IpAddr,
    id: u64,
    evicted: CancellationToken,
    authenticated: CancellationToken,
    released: AtomicBool,
}

/// Why a client must be disconnected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EvictionReason {
    /// The client did not authenticate in time.
    TimedOut,
    /// Another client took its permit, so it must be disconnected immediately.
    Evicted,
}

impl PreauthLimiter {
    /// Creates a limiter for `limit` permits (at least 2).
    pub fn new(limit: usize) -> Self {
        Self(Arc::new(Shared {
            limit: limit.max(2),
            state: Mutex::default(),
            released: Notify::new(),
        }))
    }

    /// Waits until a client from a new source IP could get a permit. Cancel safe.
    pub(crate) async fn wait_for_capacity(&self) {
        loop {
            let mut released = std::pin::pin!(self.0.released.notified());
            released.as_mut().enable();
            let Some(due) = self.full_until() else { return };
            tokio::select! {
                () = released => {}
                () = sleep_until(due) => {}
            }
        }
    }

    /// Returns the latest time to check again, or `None` if a client from a new source IP could get
    /// a permit now.
    fn full_until(&self) -> Option<Instant> {
        let state = self.lock();
        if state.evicting >= self.0.limit.div_ceil(EVICTING_DIVISOR) {
            return Some(Instant::now() + EVICTION_GRACE_PERIOD);
        }
        if state.total < self.0.limit {
            return None;
        }
        let (_, permits) = state.busiest()?;
        let (_, oldest) = permits.first_key_value()?;
        let due = oldest.acquired_at + EVICTION_GRACE_PERIOD;
        (permits.len() < 2 && Instant::now() < due).then_some(due)
    }

    /// Acquires a permit, evicting another client if necessary. Returns `None` if none is available
    /// for this source IP.
    pub fn try_acquire(&self, address: IpAddr) -> Option<PreauthPermit> {
        let address = source_key(address);
        let mut state = self.lock();
        if state.total >= self.0.limit {
            let victim = state.eviction_victim(address)?;
            state.evict_oldest(victim);
        }
        let id = state.next_id;
        let evicted = CancellationToken::new();
        let entry = PermitEntry {
            acquired_at: Instant::now(),
            evicted: evicted.clone(),
        };
        state.next_id += 1;
        state.total += 1;
        let permits = state.by_address.entry(address).or_default();
        permits.insert(id, entry);
        Some(PreauthPermit {
            limiter: self.clone(),
            address,
            id,
            evicted,
            authenticated: CancellationToken::new(),
            released: AtomicBool::new(false),
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code panics while holding the lock.
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Returns the source IP with the most permits. Ties go to the one with the oldest permit.
    fn busiest(&self) -> Option<(IpAddr, &BTreeMap<u64, PermitEntry>)> {
        let oldest = |permits: &BTreeMap<u64, PermitEntry>| permits.keys().next().copied();
        let busiest = self
            .by_address
            .iter()
            .max_by_key(|(_, permits)| (permits.len(), Reverse(oldest(permits))));
        busiest.map(|(address, permits)| (*address, permits))
    }

    /// Returns the source IP whose oldest permit a new client from `address` may evict.
    fn eviction_victim(&self, address: IpAddr) -> Option<IpAddr> {
        let (busiest, permits) = self.busiest()?;
        let same_source = self.by_address.get(&address);
        if permits.len() > same_source.map_or(0, BTreeMap::len) + 1 {
            return Some(busiest);
        }
        // If no source is clearly busier, a client competes with its own source first.
        let (source, permits) =
            same_source.map_or((busiest, permits), |same_source| (address, same_source));
        let (_, oldest) = permits.first_key_value()?;
        (oldest.acquired_at.elapsed() >= EVICTION_GRACE_PERIOD).then_some(source)
    }

    /// Evicts the oldest permit of a source IP.
    fn evict_oldest(&mut self, address: IpAddr) {
        let oldest = self
            .by_address
            .get(&address)
            .and_then(|permits| permits.first_key_value())
            .map(|(id, oldest)| (*id, oldest.evicted.clone()));
        if let Some((id, evicted)) = oldest {
            evicted.cancel();
            self.remove(address, id);
            self.evicting += 1;
        }
    }

    /// Removes a permit. Returns `false` if it was already evicted.
    fn remove(&mut self, address: IpAddr, id: u64) -> bool {
        let Some(permits) = self.by_address.get_mut(&address) else {
            return false;
        };
        let removed = permits.remove(&id).is_some();
        self.total -= usize::from(removed);
        if permits.is_empty() {
            self.by_address.remove(&address);
        }
        removed
    }
}

impl PreauthPermit {
    pub(crate) fn is_authenticated(&self) -> bool {
        self.authenticated.is_cancelled()
    }

    /// Releases the permit and exempts the client from eviction and the timeout.
    pub(crate) fn mark_authenticated(&self) {
        self.authenticated.cancel();
        self.release();
    }

    /// Waits until the client is evicted, or has been unauthenticated for `timeout`. Never
    /// completes once it has authenticated.
    pub async fn evicted(&self, timeout: Duration) -> EvictionReason {
        tokio::select! {
            biased;
            () = self.authenticated.cancelled() => std::future::pending().await,
            () = self.evicted.cancelled() => EvictionReason::Evicted,
            () = sleep(timeout) => EvictionReason::TimedOut,
        }
    }

    /// Releases the permit.
    pub(crate) fn release(&self) {
        if self.released.swap(true, Ordering::Relaxed) {
            return;
        }
        let mut state = self.limiter.lock();
        if !state.remove(self.address, self.id) {
            state.evicting -= 1;
        }
        drop(state);
        self.limiter.0.released.notify_one();
    }
}

impl Drop for PreauthPermit {
    fn drop(&mut self) {
        self.release();
    }
}

/// Returns the source that an address counts as. IPv6 addresses are grouped by /64, because one
/// client usually controls a whole /64.
fn source_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        ipv4 => ipv4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(last: u8) -> IpAddr {
        IpAddr::from([127, 0, 0, last])
    }

    #[tokio::test(start_paused = true)]
    async fn new_source_evicts_from_flooding_source_immediately() {
        let limiter = PreauthLimiter::new(4);
        let flood = [(); 4].map(|()| limiter.try_acquire(ip(1)).unwrap());
        assert!(
            limiter.try_acquire(ip(1)).is_none(),
            "the source holds all permits, and they are new"
        );
        limiter.wait_for_capacity().await;
        let other = limiter.try_acquire(ip(2)).unwrap();
        let second = limiter.try_acquire(ip(2)).unwrap();
        assert!(
            limiter.try_acquire(ip(2)).is_none(),
            "the source now holds as many permits as the busiest"
        );
        let third = limiter.try_acquire(ip(3)).unwrap();
        let evicted = flood.each_ref().map(|permit| permit.evicted.is_cancelled());
        assert_eq!(evicted, [true, true, true, false]);
        for permit in [&other, &second, &third] {
            assert!(!permit.evicted.is_cancelled());
        }
        assert_eq!(limiter.lock().total, 4);
    }

    #[tokio::test(start_paused = true)]
    async fn equal_sources_evict_only_after_grace_period() {
        let limiter = PreauthLimiter::new(3);
        let first = limiter.try_acquire(ip(1)).unwrap();
        let second = limiter.try_acquire(ip(2)).unwrap();
        sleep(EVICTION_GRACE_PERIOD / 2).await;
        let third = limiter.try_acquire(ip(3)).unwrap();
        assert!(
            limiter.try_acquire(ip(4)).is_none(),
            "each source holds one new permit"
        );
        let start = Instant::now();
        limiter.wait_for_capacity().await;
        assert_eq!(start.elapsed(), EVICTION_GRACE_PERIOD / 2);
        let same_source = limiter.try_acquire(ip(2)).unwrap();
        assert!(
            second.evicted.is_cancelled(),
            "a source evicts its own permit first"
        );
        let _fourth = limiter.try_acquire(ip(4)).unwrap();
        assert!(first.evicted.is_cancelled());
        assert!(!same_source.evicted.is_cancelled() && !third.evicted.is_cancelled());
    }

    #[tokio::test(start_paused = true)]
    async fn authenticated_client_frees_capacity_and_is_never_evicted() {
        let limiter = PreauthLimiter::new(2);
        let start = Instant::now();
        let trusted = limiter.try_acquire(ip(1)).unwrap();
        let _idle = limiter.try_acquire(ip(2)).unwrap();
        let waiter = tokio::spawn({
            let limiter = limiter.clone();
            async move { limiter.wait_for_capacity().await }
        });
        tokio::task::yield_now().await;
        assert!(!waiter.is_finished());
        trusted.mark_authenticated();
        waiter.await.unwrap();
        assert_eq!(start.elapsed(), Duration::ZERO);
        let flood = [(); 8].map(|()| limiter.try_acquire(ip(3)));
        assert!(flood[0].is_some());
        assert!(!trusted.evicted.is_cancelled());
    }

    #[tokio::test(start_paused = true)]
    async fn new_clients_wait_until_evicted_permits_are_released() {
        let limiter = PreauthLimiter::new(2 * EVICTING_DIVISOR);
        let mut flood: Vec<_> = (0..2 * EVICTING_DIVISOR)
            .map(|_| limiter.try_acquire(ip(1)))
            .collect();
        let _others = [
            limiter.try_acquire(ip(2)).unwrap(),
            limiter.try_acquire(ip(2)).unwrap(),
        ];
        let waiter = tokio::spawn({
            let limiter = limiter.clone();
            async move { limiter.wait_for_capacity().await }
        });
        sleep(EVICTION_GRACE_PERIOD * 3).await;
        assert!(!waiter.is_finished());
        drop(flood.remove(0));
        waiter.await.unwrap();
        // Authenticating after eviction still releases the permit.
        flood[0].as_ref().unwrap().mark_authenticated();
        drop(flood);
        let state = limiter.lock();
        assert_eq!((state.total, state.evicting), (2, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn only_unauthenticated_clients_time_out() {
        let limiter = PreauthLimiter::new(8);
        let trusted = limiter.try_acquire(ip(1)).unwrap();
        let anonymous = limiter.try_acquire(ip(1)).unwrap();
        trusted.mark_authenticated();
        let second = Duration::from_secs(1);
        assert_eq!(anonymous.evicted(second).await, EvictionReason::TimedOut);
        let eviction = tokio::time::timeout(100 * second, trusted.evicted(second));
        assert!(eviction.await.is_err());
        drop((trusted, anonymous));
        assert_eq!(limiter.lock().total, 0);
    }

    #[test]
    fn ipv6_addresses_are_grouped_by_prefix() {
        let address = |text: &str| source_key(text.parse().unwrap());
        assert_eq!(address("2001:db8::1"), address("2001:db8::ffff:1"));
        assert_ne!(address("2001:db8::1"), address("2001:db8:0:1::1"));
        assert_eq!(address("::ffff:10.0.0.1"), address("10.0.0.1"));
    }
}
