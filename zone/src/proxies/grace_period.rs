//! Absences of registered proxies, and how long each may stay away.
//!
//! A proxy can come back at any time, also just when its Dataplane is about to be changed for its absence. The two exclude
//! each other, for each proxy by itself: one that comes waits until what is being done is done, and while it comes nothing
//! is begun.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use torii_mesh::ProxyId;

/// So many are named together: what is done for them is one revision.
const TOGETHER: usize = 256;
/// Time in which Envoys come back that could not reach their zone: the pauses between their attempts grow to half of it.
pub(crate) const RETURN: Duration = Duration::from_secs(60);
/// Longest time for which an ingress that is away is excused. A zone whose proxies have all died looks like one that none of them
/// reaches, and other zones would be sent to it for ever.
pub(crate) const INGRESS_EXCUSED: Duration = Duration::from_secs(5 * 60);

/// The proxies of a zone that are away. Cheap to clone: all clones are one list.
#[derive(Clone, Debug, Default)]
pub(crate) struct DisconnectTracker(Arc<SharedAbsences>);

#[derive(Debug, Default)]
struct SharedAbsences {
    state: Mutex<AbsenceState>,
    /// Told when there may be something to do.
    news: Notify,
    /// Told when something is done.
    done: Notify,
}

#[derive(Debug, Default)]
struct AbsenceState {
    away: BTreeMap<ProxyId, AwayProxy>,
    /// The same in the order in which their time is over.
    order: BTreeSet<(Instant, ProxyId)>,
    /// Number of a proxy's streams that are beginning.
    coming: BTreeMap<ProxyId, usize>,
}

#[derive(Debug)]
struct AwayProxy {
    since: Instant,
    /// Until when the proxy may come back as if nothing had been.
    until: Instant,
    /// Whether it has more time because nobody was here.
    excused: bool,
    /// Whether its Dataplane is being changed.
    acted_on: bool,
}

/// A proxy that is coming: nothing is done for its absence while this lives.
#[derive(Debug)]
pub(crate) struct ReconnectGuard {
    absences: DisconnectTracker,
    id: ProxyId,
}

/// Proxies whose time is over, and how long it is until the next one's.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ExpiredProxies {
    pub(crate) proxies: Vec<ProxyId>,
    pub(crate) next: Option<Duration>,
}

impl DisconnectTracker {
    /// A proxy is away from now on, and may come back within `grace`.
    pub(crate) fn begin(&self, id: ProxyId, grace: Duration) {
        let since = Instant::now();
        let until = since + grace;
        let mut state = self.lock();
        let AbsenceState { away, order, .. } = &mut *state;
        let absence = away.entry(id.clone()).or_insert(AwayProxy {
            since,
            until,
            excused: false,
            acted_on: false,
        });
        order.remove(&(absence.until, id.clone()));
        (absence.since, absence.until) = (since, until);
        absence.excused = false;
        order.insert((until, id));
        drop(state);
        self.0.news.notify_one();
    }

    /// A proxy comes, perhaps back. Waits while its Dataplane is being changed because it was away.
    pub(crate) async fn come(&self, id: &ProxyId) -> ReconnectGuard {
        loop {
            // Before the look: what is done after it is told.
            let done = self.0.done.notified();
            {
                let mut state = self.lock();
                if !state.away.get(id).is_some_and(|absence| absence.acted_on) {
                    *state.coming.entry(id.clone()).or_default() += 1;
                    return ReconnectGuard {
                        absences: self.clone(),
                        id: id.clone(),
                    };
                }
            }
            done.await;
        }
    }

    /// The proxies whose time is over: nobody of them comes before [`Self::end`] or [`Self::postpone`]. Those that are `here`
    /// are forgotten.
    pub(crate) fn overdue(&self, here: impl Fn(&ProxyId) -> bool) -> ExpiredProxies {
        let now = Instant::now();
        let mut state = self.lock();
        let AbsenceState {
            away,
            order,
            coming,
        } = &mut *state;
        let due = order.iter().take_while(|(until, _)| *until <= now);
        let due: Vec<ProxyId> = due.map(|(_, id)| id.clone()).collect();
        let mut overdue = ExpiredProxies::default();
        for id in due {
            if overdue.proxies.len() == TOGETHER {
                overdue.next = Some(Duration::ZERO);
                return overdue;
            }
            let Some(absence) = away.get_mut(&id) else {
                continue;
            };
            if !absence.acted_on {
                if coming.contains_key(&id) {
                    continue;
                }
                if here(&id) {
                    order.remove(&(absence.until, id.clone()));
                    away.remove(&id);
                    continue;
                }
                absence.acted_on = true;
            }
            overdue.proxies.push(id);
        }
        overdue.next = next(order, now);
        overdue
    }

    /// Time until the next one's is over.
    pub(crate) fn next(&self) -> Option<Duration> {
        next(&self.lock().order, Instant::now())
    }

    /// Number of proxies that are away and not `here`.
    pub(crate) fn count(&self, here: impl Fn(&ProxyId) -> bool) -> usize {
        let state = self.lock();
        state.away.keys().filter(|id| !here(id)).count()
    }

    /// Gives one that was lost more time, if more are `away` than `here`: then it is rather the zone that they cannot reach. They serve
    /// on, and whoever is back first must find the others. Whether it has more time now.
    pub(crate) fn excuse(&self, id: &ProxyId, away: usize, here: usize) -> bool {
        let now = Instant::now();
        let mut state = self.lock();
        let AbsenceState {
            away: all, order, ..
        } = &mut *state;
        let Some(absence) = all.get_mut(id) else {
            return false;
        };
        // Somebody is back at last: now the others come, too.
        let is_first_look = std::mem::replace(&mut absence.excused, here == 0);
        let mut until = if here == 0 || is_first_look {
            now + RETURN
        } else {
            absence.since + RETURN
        };
        if id.is_ingress() {
            until = until.min(absence.since + INGRESS_EXCUSED);
        }
        if away <= here && !is_first_look || until <= now {
            return false;
        }
        order.remove(&(absence.until, id.clone()));
        absence.until = until;
        absence.acted_on = false;
        order.insert((until, id.clone()));
        drop(state);
        self.0.done.notify_waiters();
        true
    }

    /// Everything is done for the absence of a proxy.
    pub(crate) fn end(&self, id: &ProxyId) {
        let mut state = self.lock();
        if let Some(absence) = state.away.remove(id) {
            state.order.remove(&(absence.until, id.clone()));
        }
        drop(state);
        self.0.done.notify_waiters();
    }

    /// Nothing can be done now, e.g. because the disk is full. Whoever comes does not wait for it.
    pub(crate) fn postpone(&self) {
        for absence in self.lock().away.values_mut() {
            absence.acted_on = false;
        }
        self.0.done.notify_waiters();
    }

    /// Told when [`Self::overdue`] may say something else.
    pub(crate) fn news(&self) -> &Notify {
        &self.0.news
    }

    /// Whether a proxy is away and something may have to be done for it.
    #[cfg(test)]
    pub(crate) fn holds(&self, id: &ProxyId) -> bool {
        self.lock().away.contains_key(id)
    }

    fn lock(&self) -> MutexGuard<'_, AbsenceState> {
        // Whole after every statement, so a panic elsewhere does not matter.
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn next(order: &BTreeSet<(Instant, ProxyId)>, now: Instant) -> Option<Duration> {
    let next = order.iter().find(|(until, _)| *until > now);
    next.map(|(until, _)| *until - now)
}

impl Drop for ReconnectGuard {
    fn drop(&mut self) {
        let mut state = self.absences.lock();
        if let Some(coming) = state.coming.get_mut(&self.id) {
            *coming -= 1;
            if *coming == 0 {
                state.coming.remove(&self.id);
            }
        }
        // It was passed over while it came.
        let waits = state.away.get(&self.id);
        let waits = waits.is_some_and(|absence| absence.until <= Instant::now());
        drop(state);
        if waits {
            self.absences.0.news.notify_one();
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
    async fn a_proxy_has_its_grace_and_only_the_one_whose_time_is_over_is_named() {
        let absences = DisconnectTracker::default();
        let nobody = |_: &ProxyId| false;
        absences.begin(id("a"), GRACE);
        absences.begin(id("b"), 2 * GRACE);
        let early = absences.overdue(nobody);
        assert_eq!((early.proxies, early.next), (vec![], Some(GRACE)));
        tokio::time::advance(GRACE).await;
        let later = absences.overdue(nobody);
        assert_eq!(
            (later.proxies, later.next),
            (vec![id("a")], Some(GRACE)),
            "the other one still has time"
        );
        tokio::time::advance(GRACE).await;
        let last = absences.overdue(|who| *who == id("b"));
        assert_eq!((last.proxies, last.next), (vec![id("a")], None));
        assert!(!absences.holds(&id("b")), "it is here");
    }

    #[tokio::test(start_paused = true)]
    async fn who_comes_and_what_is_done_for_its_absence_exclude_each_other() {
        let absences = DisconnectTracker::default();
        let nobody = |_: &ProxyId| false;
        absences.begin(id("a"), Duration::ZERO);
        let coming = absences.come(&id("a")).await;
        assert_eq!(absences.overdue(nobody), ExpiredProxies::default());
        drop(coming);
        assert_eq!(absences.overdue(nobody).proxies, [id("a")]);

        let gone = id("a");
        let mut back = std::pin::pin!(absences.come(&gone));
        assert!(futures::poll!(&mut back).is_pending());
        // Others have nothing to do with it.
        drop(absences.come(&id("b")).await);
        absences.end(&id("a"));
        drop(back.await);
        assert_eq!(absences.overdue(nobody), ExpiredProxies::default());
    }

    #[tokio::test(start_paused = true)]
    async fn most_proxies_at_once_have_time_from_when_their_zone_is_reached_again() {
        let absences = DisconnectTracker::default();
        let lost = |absences: &DisconnectTracker, (away, here)| {
            let overdue = absences.overdue(|_| false).proxies;
            let lost = overdue
                .into_iter()
                .filter(|id| !absences.excuse(id, away, here));
            lost.count()
        };
        for name in ["a", "b"] {
            absences.begin(id(name), GRACE);
        }
        tokio::time::advance(GRACE).await;
        assert_eq!(lost(&absences, (2, 1)), 0);
        assert_eq!(absences.next(), Some(RETURN - GRACE));
        tokio::time::advance(RETURN - GRACE).await;
        assert_eq!(lost(&absences, (2, 0)), 0, "nobody reaches it");
        tokio::time::advance(10 * RETURN).await;
        assert_eq!(lost(&absences, (2, 0)), 0);
        tokio::time::advance(RETURN).await;
        assert_eq!(lost(&absences, (1, 1)), 0, "one has just come back");
        tokio::time::advance(RETURN).await;
        assert_eq!(lost(&absences, (2, 1)), 2);

        absences.begin(id("c"), GRACE);
        tokio::time::advance(GRACE).await;
        let overdue = absences.overdue(|_| false).proxies;
        assert!(overdue.contains(&id("c")) && !absences.excuse(&id("c"), 1, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_waits_for_what_cannot_be_done() {
        let absences = DisconnectTracker::default();
        absences.begin(id("a"), Duration::ZERO);
        assert_eq!(absences.overdue(|_| false).proxies, [id("a")]);
        let gone = id("a");
        let mut back = std::pin::pin!(absences.come(&gone));
        assert!(futures::poll!(&mut back).is_pending());
        absences.postpone();
        drop(back.await);
        assert_eq!(absences.overdue(|_| true), ExpiredProxies::default());
        assert!(!absences.holds(&id("a")), "it is here");
    }
}
