//! Remembers the protocol of services that have no instances left.
//!
//! Proxies handle HTTP differently from TCP. Keeping the protocol when the last instance is removed
//! leaves the configuration of clients unchanged until an instance returns. This preserves rate
//! limits, request modifications, counters and open connections.

use std::collections::VecDeque;
use std::sync::Arc;

use imbl::OrdMap;

use crate::protocol::Protocol;

/// Maximum number of services remembered per mesh.
const MAX_SERVICES: usize = 1_000;

/// The last protocol of each service in a mesh that lost all its instances.
#[derive(Clone, Debug, Default)]
pub(super) struct LastKnownProtocols {
    /// `None` if the protocol was unknown.
    protocols: OrdMap<Arc<str>, Option<Protocol>>,
    /// Services in order of first removal.
    order: VecDeque<Arc<str>>,
}

impl LastKnownProtocols {
    /// Records the protocol of `service`. If the cache is full, evicts the oldest service and
    /// returns it.
    pub(super) fn put(
        &mut self,
        service: &Arc<str>,
        protocol: Option<Protocol>,
    ) -> Option<Arc<str>> {
        if self.protocols.insert(service.clone(), protocol).is_some() {
            return None;
        }
        self.order.push_back(service.clone());
        let full = self.order.len() > MAX_SERVICES;
        let oldest = full.then(|| self.order.pop_front()).flatten()?;
        self.protocols.remove(&oldest);
        Some(oldest)
    }

    /// Returns the last protocol of each service, or `None` where it was unknown.
    pub(super) fn all(&self) -> &OrdMap<Arc<str>, Option<Protocol>> {
        &self.protocols
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_protocol_wins_and_oldest_service_is_evicted() {
        let mut cache = LastKnownProtocols::default();
        let name = |number: usize| Arc::from(format!("s-{number}"));
        for number in 0..MAX_SERVICES {
            cache.put(&name(number), Some(Protocol::Http));
        }
        cache.put(&name(1), Some(Protocol::Grpc));
        cache.put(&name(2), None);
        let protocols = |cache: &LastKnownProtocols| {
            [0, 1, 2].map(|number| cache.all().get(&name(number)).copied().flatten())
        };
        let http = Some(Protocol::Http);
        let grpc = Some(Protocol::Grpc);
        assert_eq!(protocols(&cache), [http, grpc, None]);
        let evicted = cache.put(&name(MAX_SERVICES), http);
        assert_eq!(evicted, Some(name(0)));
        assert_eq!(protocols(&cache), [None, grpc, None]);
        assert_eq!(cache.protocols.len(), MAX_SERVICES);
    }
}
