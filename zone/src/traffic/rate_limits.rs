//! Counts requests for shared rate limits, in fixed windows that start with a client's first request.
//! Pure: the caller supplies the time, which must not go back.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::{Duration, Instant};

use torii_ir::edge::LimitDescriptor;

use super::table::CountedGateway;

/// Maximum number of clients of one policy. Beyond it the oldest windows end early, so new clients are
/// never refused. A client with that many keys gains little from a new window.
const MAX_POLICY_CLIENTS: usize = 100_000;
/// Maximum number of clients of all policies of a gateway, at about 100 bytes each. Beyond it the policy
/// with the most clients loses windows.
const MAX_GATEWAY_CLIENTS: usize = 250_000;
/// Maximum number of policies of a gateway. A proxy states them, so it could invent any number.
const MAX_POLICIES: usize = 10_000;
/// Time without a request after which the totals of a policy or gateway are dropped.
const RETENTION: Duration = Duration::from_secs(3_600);

/// A hash of the values that identify a client.
pub(super) type ClientKey = [u8; 16];

/// The counters of all gateways.
#[derive(Debug, Default)]
pub(super) struct RateLimitTable(pub(super) BTreeMap<CountedGateway, GatewayLimits>);

/// The counters that the replicas of a gateway share.
#[derive(Debug)]
pub(super) struct GatewayLimits {
    pub(super) policies: BTreeMap<String, PolicyCounters>,
    /// Requests for which a proxy got no answer.
    pub(super) unanswered: u64,
    /// The number of windows of all policies.
    clients: usize,
    used_at: Instant,
}

#[derive(Debug)]
pub(super) struct PolicyCounters {
    pub(super) totals: Totals,
    /// Requests that lacked a part of their key.
    pub(super) missing_keys: u64,
    /// That of the latest request, so that a changed policy applies to the open windows.
    interval: Duration,
    windows: HashMap<ClientKey, Window>,
    /// The keys of `windows`, oldest first.
    order: VecDeque<ClientKey>,
    used_at: Instant,
}

/// The numbers of requests by what one policy decided.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) allowed: u64,
    pub(super) limited: u64,
    /// Over the limit of a policy in shadow mode.
    pub(super) shadowed: u64,
}

#[derive(Clone, Copy, Debug)]
struct Window {
    start: Instant,
    requests: u32,
}

/// What one limit says about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LimitStatus {
    pub(super) refuses: bool,
    /// The requests that are left after this one.
    pub(super) remaining: u32,
    pub(super) until_reset: Duration,
}

impl RateLimitTable {
    /// Returns the counters of a gateway.
    pub(super) fn of(&mut self, gateway: &CountedGateway, now: Instant) -> &mut GatewayLimits {
        let limits = self
            .0
            .entry(gateway.clone())
            .or_insert_with(|| GatewayLimits {
                policies: BTreeMap::new(),
                unanswered: 0,
                clients: 0,
                used_at: now,
            });
        limits.used_at = now;
        limits
    }

    /// Frees the windows that have ended, and what has been idle for long.
    pub(super) fn expire(&mut self, now: Instant) {
        self.0.retain(|_, gateway| {
            gateway.policies.retain(|_, policy| {
                gateway.clients -= policy.expire(now);
                !policy.order.is_empty() || now - policy.used_at < RETENTION
            });
            !gateway.policies.is_empty() || now - gateway.used_at < RETENTION
        });
    }
}

impl GatewayLimits {
    /// Returns the status of each limit of a request, or `None` if the gateway has too many policies. A
    /// request that one limit refuses is not counted for any, so that a client who is over its own
    /// limit cannot use up one that it shares with others.
    pub(super) fn check(
        &mut self,
        limits: &[(LimitDescriptor<'_>, ClientKey)],
        now: Instant,
    ) -> Option<Vec<LimitStatus>> {
        let mut statuses = Vec::with_capacity(limits.len());
        for (limit, client) in limits {
            statuses.push(self.status(limit, client, now)?);
        }
        let is_refused = statuses.iter().any(|status| status.refuses);
        for ((limit, client), status) in limits.iter().zip(&mut statuses) {
            let policy = self.policies.get_mut(limit.policy)?;
            if status.refuses {
                policy.totals.limited += 1;
            } else if status.remaining == 0 {
                policy.totals.shadowed += 1;
            } else if !is_refused {
                policy.totals.allowed += 1;
                status.remaining -= 1;
                self.clients += usize::from(policy.count(*client, now));
                self.clients -= policy.evict(policy.order.len().saturating_sub(MAX_POLICY_CLIENTS));
            }
        }
        if self.clients > MAX_GATEWAY_CLIENTS {
            let policies = self.policies.values_mut();
            let largest = policies.max_by_key(|policy| policy.order.len())?;
            // More than necessary, so that the search is rare.
            self.clients -=
                largest.evict(self.clients - MAX_GATEWAY_CLIENTS + largest.order.len() / 64);
        }
        Some(statuses)
    }

    /// Returns the status of a limit before the request is counted.
    fn status(
        &mut self,
        limit: &LimitDescriptor<'_>,
        client: &ClientKey,
        now: Instant,
    ) -> Option<LimitStatus> {
        if !self.policies.contains_key(limit.policy) && self.policies.len() < MAX_POLICIES {
            let policy = PolicyCounters {
                totals: Totals::default(),
                missing_keys: 0,
                interval: limit.interval,
                windows: HashMap::new(),
                order: VecDeque::new(),
                used_at: now,
            };
            self.policies.insert(limit.policy.to_owned(), policy);
        }
        let policy = self.policies.get_mut(limit.policy)?;
        (policy.interval, policy.used_at) = (limit.interval, now);
        self.clients -= policy.expire(now);
        let (start, requests) = match policy.windows.get(client) {
            Some(window) => (window.start, window.requests),
            None => (now, 0),
        };
        let remaining = limit.requests.saturating_sub(requests);
        Some(LimitStatus {
            refuses: remaining == 0 && !limit.is_shadow,
            remaining,
            until_reset: limit.interval.saturating_sub(now - start),
        })
    }
}

impl PolicyCounters {
    /// Counts a request, and returns whether it opened a window.
    fn count(&mut self, client: ClientKey, start: Instant) -> bool {
        let empty = Window { start, requests: 0 };
        let window = self.windows.entry(client).or_insert(empty);
        let is_new = window.requests == 0;
        window.requests = window.requests.saturating_add(1);
        self.order.extend(is_new.then_some(client));
        is_new
    }

    /// Removes the windows that have ended, and returns their number.
    fn expire(&mut self, now: Instant) -> usize {
        let has_ended = |client: &&ClientKey| {
            let window = self.windows.get(*client);
            window.is_none_or(|window| now - window.start >= self.interval)
        };
        self.evict(self.order.iter().take_while(has_ended).count())
    }

    /// Removes up to `count` of the oldest windows, and returns their number.
    fn evict(&mut self, count: usize) -> usize {
        let count = count.min(self.order.len());
        for client in self.order.drain(..count) {
            self.windows.remove(&client);
        }
        // Otherwise each policy would keep the memory of its peak.
        if self.order.len() < self.order.capacity() / 8 {
            self.order.shrink_to_fit();
            self.windows.shrink_to_fit();
        }
        count
    }
}

#[cfg(test)]
mod tests;
