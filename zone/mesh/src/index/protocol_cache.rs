//! Protocols of services that nobody has any more.
//!
//! A proxy treats requests otherwise than bytes. When the last instance of a service goes, its clients' proxies go on as before, until
//! one comes back: limits, modifications and counters stay, and open connections of the application too.

use std::collections::VecDeque;
use std::sync::Arc;

use imbl::OrdMap;

use crate::protocol::Protocol;

/// Services that are remembered in a mesh, at most.
const MOST: usize = 1_000;

/// Services of one mesh whose instances have gone.
#[derive(Debug, Default)]
pub(super) struct LastKnownProtocols {
    /// None: it was not known.
    spoke: OrdMap<Arc<str>, Option<Protocol>>,
    /// In order of their first departure.
    order: VecDeque<Arc<str>>,
}

impl LastKnownProtocols {
    /// Remembers what a service spoke, in the place of the one that has been remembered for longest, which it gives.
    pub(super) fn put(&mut self, service: &Arc<str>, spoke: Option<Protocol>) -> Option<Arc<str>> {
        if self.spoke.insert(service.clone(), spoke).is_some() {
            return None;
        }
        self.order.push_back(service.clone());
        let full = self.order.len() > MOST;
        let first = full.then(|| self.order.pop_front()).flatten()?;
        self.spoke.remove(&first);
        Some(first)
    }

    /// Protocol of each service when it was last there; none: that was not known.
    pub(super) fn all(&self) -> &OrdMap<Arc<str>, Option<Protocol>> {
        &self.spoke
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_word_counts_and_the_oldest_service_is_forgotten_first() {
        let mut departed = LastKnownProtocols::default();
        let name = |number: usize| Arc::from(format!("s-{number}"));
        for number in 0..MOST {
            departed.put(&name(number), Some(Protocol::Http));
        }
        departed.put(&name(1), Some(Protocol::Grpc));
        departed.put(&name(2), None);
        let known = |departed: &LastKnownProtocols| {
            [0, 1, 2].map(|number| departed.all().get(&name(number)).copied().flatten())
        };
        let (http, grpc) = (Some(Protocol::Http), Some(Protocol::Grpc));
        assert_eq!(known(&departed), [http, grpc, None]);
        let forgotten = departed.put(&name(MOST), http);
        assert_eq!(forgotten, Some(name(0)));
        assert_eq!(known(&departed), [None, grpc, None]);
        assert_eq!(departed.spoke.len(), MOST);
    }
}
