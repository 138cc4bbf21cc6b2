//! Room of a server for callers who have not proved who they are, connections or bodies: little, and for a short time.
//!
//! Whoever proves himself leaves the crowd and is bounded by nothing here. Strangers who fill a crowd keep nobody else out:
//! whoever comes from an address with fewer members takes at once the place of the oldest member of the address with most.
//! Only among equals does a newcomer depend on somebody who has had his time.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

/// Time for which a member keeps its place among equals: enough for a handshake and a request. Shorter, and when all proxies
/// come at once after a restart they would push each other out before this process has got round to them.
const UNDISTURBED: Duration = Duration::from_secs(1);
/// Of so many members one may have been replaced and not be gone yet; then the next newcomer waits for one of these to go.
const LEAVING: usize = 8;

/// All unproven callers of one sort. Cheap to clone.
#[derive(Clone, Debug)]
pub struct PreauthLimiter(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    limit: usize,
    state: Mutex<State>,
    left: Notify,
}

#[derive(Debug, Default)]
struct State {
    next: u64,
    total: usize,
    /// Replaced members that are not gone yet. They hold files and memory until this process gets round to them, which a
    /// busy machine puts off.
    leaving: usize,
    /// In the order in which they came.
    by_address: BTreeMap<IpAddr, BTreeMap<u64, Member>>,
}

#[derive(Debug)]
struct Member {
    since: Instant,
    replaced: CancellationToken,
}

/// Place of one caller. Given up when dropped, or when he is proven.
#[derive(Debug)]
pub struct PreauthPermit {
    crowd: PreauthLimiter,
    address: IpAddr,
    number: u64,
    replaced: CancellationToken,
    proven: CancellationToken,
    left: AtomicBool,
}

/// Why a caller has to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EvictionReason {
    /// He has not proved himself in time.
    Late,
    /// Another one has his place already: he has to go at once.
    Replaced,
}

impl PreauthLimiter {
    /// At most `limit` members.
    pub fn new(limit: usize) -> Self {
        Self(Arc::new(Shared {
            limit: limit.max(2),
            state: Mutex::default(),
            left: Notify::new(),
        }))
    }

    /// Returns when somebody may come who is not there yet. Cancel-safe.
    pub(crate) async fn room(&self) {
        loop {
            let mut left = std::pin::pin!(self.0.left.notified());
            left.as_mut().enable();
            let Some(due) = self.full_until() else { return };
            tokio::select! {
                () = left => {}
                () = sleep_until(due) => {}
            }
        }
    }

    /// Returns when to look again at the latest; `None`: there is room for somebody who is not there yet.
    fn full_until(&self) -> Option<Instant> {
        let state = self.lock();
        if state.leaving >= self.0.limit.div_ceil(LEAVING) {
            return Some(Instant::now() + UNDISTURBED);
        }
        if state.total < self.0.limit {
            return None;
        }
        let (_, members) = state.busiest()?;
        let (_, oldest) = members.first_key_value()?;
        let due = oldest.since + UNDISTURBED;
        (members.len() < 2 && Instant::now() < due).then_some(due)
    }

    /// A place for a newcomer. `None`: there is none for one more from his address.
    pub fn enter(&self, address: IpAddr) -> Option<PreauthPermit> {
        let address = network(address);
        let mut state = self.lock();
        if state.total >= self.0.limit {
            let gives_way = state.gives_way_to(address)?;
            state.replace(gives_way);
        }
        let number = state.next;
        let replaced = CancellationToken::new();
        let member = Member {
            since: Instant::now(),
            replaced: replaced.clone(),
        };
        state.next += 1;
        state.total += 1;
        let members = state.by_address.entry(address).or_default();
        members.insert(number, member);
        Some(PreauthPermit {
            crowd: self.clone(),
            address,
            number,
            replaced,
            proven: CancellationToken::new(),
            left: AtomicBool::new(false),
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Nothing panics while it is held.
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// The address with most members; of several the one whose oldest member came first.
    fn busiest(&self) -> Option<(IpAddr, &BTreeMap<u64, Member>)> {
        let oldest = |members: &BTreeMap<u64, Member>| members.keys().next().copied();
        let addresses = self.by_address.iter();
        let busiest = addresses.max_by_key(|(_, all)| (all.len(), Reverse(oldest(all))));
        busiest.map(|(address, members)| (*address, members))
    }

    /// The address whose oldest member a newcomer from `address` replaces.
    fn gives_way_to(&self, address: IpAddr) -> Option<IpAddr> {
        let (busiest, members) = self.busiest()?;
        let own = self.by_address.get(&address);
        if members.len() > own.map_or(0, BTreeMap::len) + 1 {
            return Some(busiest);
        }
        // Among equals everybody competes with his own.
        let (equal, members) = own.map_or((busiest, members), |own| (address, own));
        let (_, oldest) = members.first_key_value()?;
        (oldest.since.elapsed() >= UNDISTURBED).then_some(equal)
    }

    /// Ends the oldest member of an address.
    fn replace(&mut self, address: IpAddr) {
        let oldest = self
            .by_address
            .get(&address)
            .and_then(|members| members.first_key_value())
            .map(|(number, oldest)| (*number, oldest.replaced.clone()));
        if let Some((number, replaced)) = oldest {
            replaced.cancel();
            self.remove(address, number);
            self.leaving += 1;
        }
    }

    /// Takes a member out. `false`: it was replaced before.
    fn remove(&mut self, address: IpAddr, number: u64) -> bool {
        let Some(members) = self.by_address.get_mut(&address) else {
            return false;
        };
        let removed = members.remove(&number).is_some();
        self.total -= usize::from(removed);
        if members.is_empty() {
            self.by_address.remove(&address);
        }
        removed
    }
}

impl PreauthPermit {
    /// The caller is known: the connection may stay.
    pub(crate) fn prove(&self) {
        self.proven.cancel();
        self.leave();
    }

    /// Returns when the caller has to go: he has not proved himself for `limit`, or another one has his place.
    pub async fn over(&self, limit: Duration) -> EvictionReason {
        tokio::select! {
            biased;
            () = self.proven.cancelled() => std::future::pending().await,
            () = self.replaced.cancelled() => EvictionReason::Replaced,
            () = sleep(limit) => EvictionReason::Late,
        }
    }

    /// Gives the place up.
    pub(crate) fn leave(&self) {
        if self.left.swap(true, Ordering::Relaxed) {
            return;
        }
        let mut state = self.crowd.lock();
        if !state.remove(self.address, self.number) {
            state.leaving -= 1;
        }
        drop(state);
        self.crowd.0.left.notify_one();
    }
}

impl Drop for PreauthPermit {
    fn drop(&mut self) {
        self.leave();
    }
}

/// Returns what counts as one address: of IPv6 a whole network, since whoever has one address has the 2^64 of it.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        four => four,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(last: u8) -> IpAddr {
        IpAddr::from([127, 0, 0, last])
    }

    #[tokio::test(start_paused = true)]
    async fn strangers_who_fill_it_make_room_for_anybody_else_at_once() {
        let crowd = PreauthLimiter::new(4);
        let many = [(); 4].map(|()| crowd.enter(from(1)).unwrap());
        assert!(crowd.enter(from(1)).is_none(), "all are his, and new");
        crowd.room().await;
        let other = crowd.enter(from(2)).unwrap();
        let second = crowd.enter(from(2)).unwrap();
        assert!(crowd.enter(from(2)).is_none(), "he has as many now");
        let third = crowd.enter(from(3)).unwrap();
        let replaced = many.each_ref().map(|place| place.replaced.is_cancelled());
        assert_eq!(replaced, [true, true, true, false]);
        for place in [&other, &second, &third] {
            assert!(!place.replaced.is_cancelled());
        }
        assert_eq!(crowd.lock().total, 4);
    }

    #[tokio::test(start_paused = true)]
    async fn among_equals_a_newcomer_takes_the_place_of_one_who_has_had_his_time() {
        let crowd = PreauthLimiter::new(3);
        let (first, second) = (crowd.enter(from(1)).unwrap(), crowd.enter(from(2)).unwrap());
        sleep(UNDISTURBED / 2).await;
        let third = crowd.enter(from(3)).unwrap();
        assert!(crowd.enter(from(4)).is_none(), "each has one, and is new");
        let begin = Instant::now();
        crowd.room().await;
        assert_eq!(begin.elapsed(), UNDISTURBED / 2);
        let own = crowd.enter(from(2)).unwrap();
        assert!(
            second.replaced.is_cancelled(),
            "with his own he competes first"
        );
        let _fourth = crowd.enter(from(4)).unwrap();
        assert!(first.replaced.is_cancelled());
        assert!(!own.replaced.is_cancelled() && !third.replaced.is_cancelled());
    }

    #[tokio::test(start_paused = true)]
    async fn whoever_proves_himself_makes_room_and_is_never_replaced() {
        let crowd = PreauthLimiter::new(2);
        let begin = Instant::now();
        let known = crowd.enter(from(1)).unwrap();
        let _idle = crowd.enter(from(2)).unwrap();
        let room = tokio::spawn({
            let crowd = crowd.clone();
            async move { crowd.room().await }
        });
        tokio::task::yield_now().await;
        assert!(!room.is_finished());
        known.prove();
        room.await.unwrap();
        assert_eq!(begin.elapsed(), Duration::ZERO);
        let many = [(); 8].map(|()| crowd.enter(from(3)));
        assert!(many[0].is_some());
        assert!(!known.replaced.is_cancelled());
    }

    #[tokio::test(start_paused = true)]
    async fn newcomers_wait_for_those_who_were_replaced_and_are_not_gone() {
        let crowd = PreauthLimiter::new(2 * LEAVING);
        let mut many: Vec<_> = (0..2 * LEAVING).map(|_| crowd.enter(from(1))).collect();
        let _others = [crowd.enter(from(2)).unwrap(), crowd.enter(from(2)).unwrap()];
        let room = tokio::spawn({
            let crowd = crowd.clone();
            async move { crowd.room().await }
        });
        sleep(UNDISTURBED * 3).await;
        assert!(!room.is_finished());
        drop(many.remove(0));
        room.await.unwrap();
        // Proven after he was replaced: he is gone from here all the same.
        many[0].as_ref().unwrap().prove();
        drop(many);
        let state = crowd.lock();
        assert_eq!((state.total, state.leaving), (2, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn only_who_is_not_proven_runs_out_of_time() {
        let crowd = PreauthLimiter::new(8);
        let (known, stranger) = (crowd.enter(from(1)).unwrap(), crowd.enter(from(1)).unwrap());
        known.prove();
        let second = Duration::from_secs(1);
        assert_eq!(stranger.over(second).await, EvictionReason::Late);
        let over = tokio::time::timeout(100 * second, known.over(second));
        assert!(over.await.is_err());
        drop((known, stranger));
        assert_eq!(crowd.lock().total, 0);
    }

    #[test]
    fn an_ipv6_network_is_one_address() {
        let address = |text: &str| network(text.parse().unwrap());
        assert_eq!(address("2001:db8::1"), address("2001:db8::ffff:1"));
        assert_ne!(address("2001:db8::1"), address("2001:db8:0:1::1"));
        assert_eq!(address("::ffff:10.0.0.1"), address("10.0.0.1"));
    }
}
