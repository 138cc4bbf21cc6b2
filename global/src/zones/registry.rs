//! Registers the streams of connected zones, one per zone and direction.
//!
//! A newer stream from the same zone replaces the older one. A second zone with the same name is
//! rejected while the first is connected. Keepalive pings detect dead connections.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use torii_kds::kuma::ZoneInstanceId;
use torii_status_proto::status::v1::AdminPage;

use crate::status::aggregate::is_same_instance;

/// Direction of a zone's stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Direction {
    /// Global to zone.
    GlobalToZone,
    /// Zone to global.
    ZoneToGlobal,
    /// Status reports.
    Status,
    /// Traffic reports.
    Traffic,
    /// Queries to the zone: all of them, or those for one Envoy admin page of a Kuma zone.
    Queries(Option<AdminPage>),
}

/// The instance that opens a stream. `None` for a Kuma zone, which sends no instance ID.
type Caller = Option<ZoneInstanceId>;

/// Carries the reason for closing a stream. The value is empty while the stream may continue.
type CloseSignal = watch::Sender<&'static str>;

type Registrations = BTreeMap<(String, Direction), (u64, CloseSignal, Caller)>;

const SUPERSEDED: &str = "superseded by a newer stream from the same zone";

/// The registry of zone streams. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZoneRegistry(Arc<Mutex<(u64, Registrations)>>);

/// A registered stream. Dropping it removes the registration.
#[derive(Debug)]
pub(crate) struct StreamRegistration {
    registry: ZoneRegistry,
    key: (String, Direction),
    number: u64,
    close_signal: watch::Receiver<&'static str>,
}

impl ZoneRegistry {
    /// Registers a stream and closes the one that it replaces.
    ///
    /// # Errors
    /// Returns the other instance if a different one has a stream under this zone name.
    pub(crate) fn register(
        &self,
        zone: &str,
        direction: Direction,
        caller: Caller,
    ) -> Result<StreamRegistration, Caller> {
        let close_signal = CloseSignal::new("");
        let key = (zone.to_owned(), direction);
        let mut state = self.lock();
        let mut registered = state
            .1
            .range((zone.to_owned(), Direction::GlobalToZone)..)
            .take_while(|((name, _), _)| name == zone)
            .map(|(_, (_, _, registered))| registered);
        if let Some(other) =
            registered.find(|registered| !is_same_instance(registered.as_ref(), caller.as_ref()))
        {
            return Err(other.clone());
        }
        state.0 += 1;
        let number = state.0;
        let receiver = close_signal.subscribe();
        let registration = (number, close_signal, caller);
        if let Some((_, older, _)) = state.1.insert(key.clone(), registration) {
            older.send_replace(SUPERSEDED);
        }
        Ok(StreamRegistration {
            registry: self.clone(),
            key,
            number,
            close_signal: receiver,
        })
    }

    /// Closes the streams that `filter` selects by zone and direction.
    pub(crate) fn close_streams(
        &self,
        reason: &'static str,
        filter: impl Fn(&str, Direction) -> bool,
    ) {
        for ((zone, direction), (_, close_signal, _)) in &self.lock().1 {
            if filter(zone, *direction) {
                close_signal.send_replace(reason);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, (u64, Registrations)> {
        // The state is consistent after every statement, so lock poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StreamRegistration {
    /// Waits until the stream must close and returns the reason.
    pub(crate) async fn closed(&self) -> &'static str {
        let mut close_signal = self.close_signal.clone();
        let result = close_signal.wait_for(|reason| !reason.is_empty()).await;
        // The reason is always sent before the sender is dropped.
        result.map_or(SUPERSEDED, |reason| *reason)
    }

    /// Returns the stream's sequence number on this node. A newer stream has a higher number.
    pub(crate) fn number(&self) -> u64 {
        self.number
    }
}

impl Drop for StreamRegistration {
    fn drop(&mut self) {
        let mut state = self.registry.lock();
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

    fn caller(instance: &str, dir: &str, address: &str) -> Caller {
        Some(ZoneInstanceId {
            instance: instance.to_owned(),
            data_dir_id: dir.to_owned(),
            address: address.parse().unwrap(),
        })
    }

    #[test]
    fn newer_stream_replaces_only_same_zone_and_direction() {
        let registry = ZoneRegistry::default();
        let east = caller("i", "f", "10.0.0.1");
        let register = |zone, direction| registry.register(zone, direction, east.clone()).unwrap();
        let first = register("east", Direction::GlobalToZone);
        let zone_to_global = register("east", Direction::ZoneToGlobal);
        let west = register("west", Direction::GlobalToZone);
        let second = register("east", Direction::GlobalToZone);
        let close_reason = |registration: &StreamRegistration| *registration.close_signal.borrow();
        assert_eq!(close_reason(&first), SUPERSEDED);
        for registration in [&zone_to_global, &west, &second] {
            assert_eq!(close_reason(registration), "");
        }
        assert!(first.number() < second.number());
        drop(first);
        let key = ("east".to_owned(), Direction::GlobalToZone);
        assert!(
            registry.lock().1.contains_key(&key),
            "dropping the older stream must not unregister the newer one"
        );
        drop(second);
        assert!(!registry.lock().1.contains_key(&key));
    }

    #[test]
    fn second_zone_with_same_name_is_rejected_while_first_has_any_stream() {
        for (first, second, same) in [
            (
                caller("i", "f", "10.0.0.1"),
                caller("i", "f", "10.0.0.2"),
                true,
            ),
            // A restart, and then a copied unit file on the same host.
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
            // A host that was cloned with its disk.
            (
                caller("i", "f", "10.0.0.1"),
                caller("j", "f", "10.0.0.2"),
                false,
            ),
            (None, None, true),
            (caller("i", "f", "10.0.0.1"), None, false),
        ] {
            let registry = ZoneRegistry::default();
            let registration = registry
                .register("east", Direction::ZoneToGlobal, first.clone())
                .unwrap();
            let result = registry.register("east", Direction::GlobalToZone, second.clone());
            assert_eq!(result.is_ok(), same, "{first:?} {second:?}");
            if let Err(registered) = result {
                assert_eq!(registered, first);
                drop(registration);
                assert!(
                    registry
                        .register("east", Direction::GlobalToZone, second)
                        .is_ok()
                );
            }
        }
    }
}
