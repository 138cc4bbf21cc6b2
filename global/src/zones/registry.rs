//! Connected zones: one place per zone and direction. A newer stream of the same zone takes the place of the older one; a
//! second zone of the same name gets none while the first is there. A connection that is dead is noticed by its pings.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use torii_kds::kuma::ZoneInstanceId;

use crate::status::aggregate::is_same;

/// Direction of a zone's stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Direction {
    /// Global to zone.
    Down,
    /// Zone to global.
    Up,
    /// Status reports.
    Status,
    /// Questions to the zone.
    Questions,
}

/// Process that opens a stream; nothing of a Kuma zone, which does not say.
type Caller = Option<ZoneInstanceId>;

/// Reason for which a stream has to end; empty as long as it has not.
type Ending = watch::Sender<&'static str>;

type Seats = BTreeMap<(String, Direction), (u64, Ending, Caller)>;

const NEWER: &str = "a newer stream of the same zone took over";

/// All places. Cheap to clone: all clones share one state.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZoneRegistry(Arc<Mutex<(u64, Seats)>>);

/// A stream's place; given up when dropped.
#[derive(Debug)]
pub(crate) struct StreamRegistration {
    roster: ZoneRegistry,
    key: (String, Direction),
    number: u64,
    ending: watch::Receiver<&'static str>,
}

impl ZoneRegistry {
    /// Takes the place; whoever had it is told to end.
    ///
    /// # Errors
    /// When another process with the zone's name has a place: that one.
    pub(crate) fn enter(
        &self,
        zone: &str,
        direction: Direction,
        caller: Caller,
    ) -> Result<StreamRegistration, Caller> {
        let ending = Ending::new("");
        let key = (zone.to_owned(), direction);
        let mut state = self.lock();
        let all = (zone.to_owned(), Direction::Down)..=(zone.to_owned(), Direction::Questions);
        let mut present = state.1.range(all).map(|(_, (_, _, present))| present);
        if let Some(other) = present.find(|present| !is_same(present.as_ref(), caller.as_ref())) {
            return Err(other.clone());
        }
        state.0 += 1;
        let number = state.0;
        let told = ending.subscribe();
        let seat = (number, ending, caller);
        if let Some((_, older, _)) = state.1.insert(key.clone(), seat) {
            older.send_replace(NEWER);
        }
        Ok(StreamRegistration {
            roster: self.clone(),
            key,
            number,
            ending: told,
        })
    }

    /// Has the streams that are meant, by zone and direction, end for this reason.
    pub(crate) fn end(&self, reason: &'static str, is_meant: impl Fn(&str, Direction) -> bool) {
        for ((zone, direction), (_, ending, _)) in &self.lock().1 {
            if is_meant(zone, *direction) {
                ending.send_replace(reason);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, (u64, Seats)> {
        // Whole after every statement, so a panic elsewhere does not matter.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StreamRegistration {
    /// Returns when the stream has to end, and why.
    pub(crate) async fn ended(&self) -> &'static str {
        let mut ending = self.ending.clone();
        let told = ending.wait_for(|reason| !reason.is_empty()).await;
        // Whoever takes the other end away says why first.
        told.map_or(NEWER, |reason| *reason)
    }

    /// Tells this stream from every other one of this node; a newer stream has a higher number.
    pub(crate) fn number(&self) -> u64 {
        self.number
    }
}

impl Drop for StreamRegistration {
    fn drop(&mut self) {
        let mut state = self.roster.lock();
        if state
            .1
            .get(&self.key)
            .is_some_and(|(number, ..)| *number == self.number)
        {
            state.1.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn caller(instance: &str, folder: &str, address: &str) -> Caller {
        Some(ZoneInstanceId {
            instance: instance.to_owned(),
            folder: folder.to_owned(),
            address: address.parse().unwrap(),
        })
    }

    #[test]
    fn a_newer_stream_takes_the_place_and_leaves_others_alone() {
        let roster = ZoneRegistry::default();
        let east = caller("i", "f", "10.0.0.1");
        let enter = |zone, direction| roster.enter(zone, direction, east.clone()).unwrap();
        let first = enter("east", Direction::Down);
        let up = enter("east", Direction::Up);
        let west = enter("west", Direction::Down);
        let second = enter("east", Direction::Down);
        let ended = |seat: &StreamRegistration| *seat.ending.borrow();
        assert_eq!(ended(&first), NEWER);
        for seat in [&up, &west, &second] {
            assert_eq!(ended(seat), "");
        }
        assert!(first.number() < second.number());
        drop(first);
        let key = ("east".to_owned(), Direction::Down);
        assert!(
            roster.lock().1.contains_key(&key),
            "the older one does not take the newer one's place with it"
        );
        drop(second);
        assert!(!roster.lock().1.contains_key(&key));
    }

    #[test]
    fn a_second_zone_of_the_name_is_refused_while_the_first_has_any_stream() {
        for (first, second, same) in [
            (
                caller("i", "f", "10.0.0.1"),
                caller("i", "f", "10.0.0.2"),
                true,
            ),
            // A restart, and a copied unit file on the same machine.
            (
                caller("i", "f", "10.0.0.1"),
                caller("j", "f", "10.0.0.1"),
                true,
            ),
            (
                caller("i", "f", "10.0.0.1"),
                caller("j", "g", "10.0.0.1"),
                false,
            ),
            // A machine that was cloned with its disk.
            (
                caller("i", "f", "10.0.0.1"),
                caller("j", "f", "10.0.0.2"),
                false,
            ),
            (None, None, true),
            (caller("i", "f", "10.0.0.1"), None, false),
        ] {
            let roster = ZoneRegistry::default();
            let seat = roster.enter("east", Direction::Up, first.clone()).unwrap();
            let entered = roster.enter("east", Direction::Down, second.clone());
            assert_eq!(entered.is_ok(), same, "{first:?} {second:?}");
            if let Err(present) = entered {
                assert_eq!(present, first);
                drop(seat);
                assert!(roster.enter("east", Direction::Down, second).is_ok());
            }
        }
    }
}
