//! Limits the events that a client without permissions can cause, so that it can neither fill the
//! disk nor push other events out of the rotated files. Events above a limit are counted.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use crate::event::{AuditEvent, Caller, EventKind};

/// The limits apply to this period.
pub(crate) const WINDOW: Duration = Duration::from_secs(60);
/// Maximum number of events per anonymous address, and per token without an actor.
const MAX_ANONYMOUS_EVENTS: u64 = 20;
/// Maximum number of events per authenticated caller and kind.
const MAX_CALLER_EVENTS: u64 = 1000;
/// Maximum number of anonymous addresses that have a limit of their own. The others share one.
const MAX_ANONYMOUS_ADDRESSES: usize = 100;

/// A caller has one limit, whichever addresses and tokens it uses.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Client {
    Actor(String),
    /// The ID of a proxy's token, or of an expired or revoked one.
    Token(String),
    Address(IpAddr),
    OtherAddresses,
}

#[derive(Debug)]
struct Counter {
    /// Number of further events that are recorded.
    remaining: u64,
    /// The event that reports the others.
    summary: AuditEvent,
}

/// The events of each client in the current window.
#[derive(Debug, Default)]
pub(crate) struct FloodLimit {
    counters: BTreeMap<(Client, EventKind), Counter>,
    addresses: usize,
}

impl FloodLimit {
    /// Returns whether no event was counted since the last window ended.
    pub(crate) fn is_idle(&self) -> bool {
        self.counters.is_empty()
    }

    /// Counts an event, and returns whether to record it.
    pub(crate) fn admit(&mut self, event: &AuditEvent) -> bool {
        let client = match (&event.caller.actor, &event.caller.token_id, event.source) {
            (Some(actor), _, _) => Client::Actor(actor.clone()),
            (None, Some(id), _) => Client::Token(id.clone()),
            (None, None, Some(source)) => Client::Address(network(source)),
            (None, None, None) => Client::OtherAddresses,
        };
        let mut key = (client, event.kind);
        if matches!(key.0, Client::Address(_)) && !self.counters.contains_key(&key) {
            if self.addresses < MAX_ANONYMOUS_ADDRESSES {
                self.addresses += 1;
            } else {
                key.0 = Client::OtherAddresses;
            }
        }
        let (remaining, caller, source) = match key.0 {
            Client::Actor(_) => (MAX_CALLER_EVENTS, &event.caller, event.source),
            Client::OtherAddresses => (MAX_ANONYMOUS_EVENTS, &Caller::default(), None),
            _ => (MAX_ANONYMOUS_EVENTS, &event.caller, event.source),
        };
        let counter = self.counters.entry(key).or_insert_with(|| Counter {
            remaining,
            summary: AuditEvent {
                caller: caller.clone(),
                source,
                ..AuditEvent::new(event.kind)
            },
        });
        if counter.remaining == 0 {
            *counter.summary.count.get_or_insert(0) += 1;
            return false;
        }
        counter.remaining -= 1;
        true
    }

    /// Ends the window, and returns one event for each client that exceeded its limit.
    pub(crate) fn end_window(&mut self) -> Vec<AuditEvent> {
        let counters = std::mem::take(self).counters.into_values();
        let summaries = counters.map(|counter| counter.summary);
        summaries.filter(|event| event.count.is_some()).collect()
    }
}

/// Returns an IPv4 address, or the /64 network of an IPv6 address, which one host can own.
fn network(source: SocketAddr) -> IpAddr {
    match source.ip().to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn failure(address: u32) -> AuditEvent {
        AuditEvent {
            source: Some((Ipv4Addr::from_bits(address), 1).into()),
            ..AuditEvent::new(EventKind::AuthenticationFailed)
        }
    }

    #[test]
    fn flood_from_many_addresses_is_bounded_and_counted() {
        let mut limit = FloodLimit::default();
        let events = (0..30).flat_map(|_| (0..1000).map(failure));
        let recorded = events.filter(|event| limit.admit(event)).count() as u64;
        assert_eq!(recorded, 101 * MAX_ANONYMOUS_EVENTS);

        let mut revoked = failure(1);
        revoked.caller.token_id = Some("stolen".to_owned());
        assert!(limit.admit(&revoked), "the flood must not hide a token");

        let summaries = limit.end_window();
        assert_eq!(summaries.len(), 101);
        let counted: u64 = summaries.iter().filter_map(|event| event.count).sum();
        assert_eq!(recorded + counted, 30_000);
        assert!(limit.is_idle() && limit.admit(&failure(1)));
    }
}
