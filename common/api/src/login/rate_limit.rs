//! Limits the login requests of each source address, because each can cause a request to a provider.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use tokio::time::Instant;

/// The time for which requests are counted.
pub(super) const WINDOW: Duration = Duration::from_secs(10);
/// Requests per source and window. An office or a CI fleet may share one address.
const MAX_REQUESTS: u32 = 200;
/// Sources that are counted apart. Further ones share one counter.
const MAX_SOURCES: usize = 4096;

/// A fixed-window counter per IPv4 address or IPv6 /64.
pub(super) struct RateLimit {
    window_start: Instant,
    requests: HashMap<IpAddr, u32>,
}

impl RateLimit {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            window_start: now,
            requests: HashMap::new(),
        }
    }

    /// Counts a request and returns whether it is allowed.
    pub(super) fn allow(&mut self, address: IpAddr, now: Instant) -> bool {
        if now.duration_since(self.window_start) >= WINDOW {
            *self = Self::new(now);
        }
        let mut source = match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address => address,
        };
        if self.requests.len() >= MAX_SOURCES && !self.requests.contains_key(&source) {
            source = Ipv6Addr::UNSPECIFIED.into();
        }
        let count = self.requests.entry(source).or_default();
        *count = count.saturating_add(1);
        *count <= MAX_REQUESTS
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn source_is_limited_alone_until_window_ends() {
        let now = Instant::now();
        let mut limit = RateLimit::new(now);
        let host = |number: u32| format!("2001:db8::{number}").parse().unwrap();
        assert!((0..MAX_REQUESTS).all(|number| limit.allow(host(number), now)));
        assert!(!limit.allow(host(9999), now));
        assert!(limit.allow(Ipv4Addr::LOCALHOST.into(), now));
        for number in 0..10_000 {
            limit.allow(Ipv4Addr::from_bits(number).into(), now);
        }
        assert_eq!(limit.requests.len(), MAX_SOURCES + 1);
        assert!(limit.allow(host(0), now + WINDOW));
    }
}
