//! Finds the routes and ports that a change closes to all their clients. This needs no samples.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;

use torii_api_types::plan::ClientEffect;
use torii_ir::edge::AddressRule;
use torii_ir::{self as ir, Traffic};

use crate::matching::describe_conditions;

/// Returns the routes of `before` that admit no client in `after`, and the ports that start or stop
/// requiring the PROXY protocol. A new route may be meant to block a path, so it is not listed.
pub fn lockouts(before: &ir::Gateway, after: &ir::Gateway) -> Vec<ClientEffect> {
    let effect = |message: String, resource: &ir::ResourceRef| ClientEffect {
        zone: before.zone.to_string(),
        message,
        breaking: true,
        resources: vec![resource.key()],
    };
    let mut effects = Vec::new();
    let closed = matches_by_access(after, true);
    if !closed.is_empty() {
        let were_open = matches_by_access(before, false);
        let were_closed = matches_by_access(before, true);
        for key in closed.intersection(&were_open) {
            if !were_closed.contains(key) {
                let (route, conditions) = key;
                let message = format!(
                    "{route} would refuse all clients of {conditions}, because no IPv4 address passes its AuthorizationPolicies: correct their sourceIPs"
                );
                effects.push(effect(message, route));
            }
        }
    }
    let Some(source) = &after.source else {
        return effects;
    };
    let old_ports = proxy_protocol_by_port(before);
    for (port, is_required) in proxy_protocol_by_port(after) {
        if old_ports.get(&port) == Some(&!is_required) {
            let verb = if is_required {
                "require"
            } else {
                "stop reading"
            };
            let message = format!(
                "port {port} of {} would {verb} the PROXY protocol, so connections like the present ones would fail: change the load balancer at the same time",
                source.resource
            );
            effects.push(effect(message, &source.resource));
        }
    }
    effects
}

fn proxy_protocol_by_port(gateway: &ir::Gateway) -> BTreeMap<u32, bool> {
    let mut ports = BTreeMap::new();
    for listener in gateway.listeners.iter() {
        for chain in &listener.chains {
            let proxies = chain.client.trusted_proxies.as_ref();
            *ports.entry(listener.port).or_insert(false) |=
                proxies.is_some_and(|proxies| proxies.proxy_protocol);
        }
    }
    ports
}

/// Returns the route and a description of each match that admits no client, or of each other one.
fn matches_by_access(gateway: &ir::Gateway, closed: bool) -> BTreeSet<(&ir::ResourceRef, String)> {
    let mut cache = AddressCache::default();
    let mut found = BTreeSet::new();
    for table in gateway.route_tables.values() {
        for host in table.all_hosts() {
            for route in &host.routes {
                if cache.admits_nobody(&route.rule.policies.addresses) == closed {
                    let conditions = describe_conditions(&route.matcher);
                    let text = format!("{conditions} on host {}", host.domain.as_str());
                    found.insert((&route.id.resource, text));
                }
            }
        }
    }
    for listener in gateway.listeners.iter() {
        for chain in &listener.chains {
            if let Traffic::Tcp(route) = &chain.traffic
                && cache.admits_nobody(&route.addresses) == closed
            {
                for backend in &route.backends {
                    found.insert((&backend.source.resource, format!("port {}", listener.port)));
                }
            }
        }
    }
    found
}

/// What is known about the address rules of one version of a gateway, by their policies.
#[derive(Debug, Default)]
pub(super) struct AddressCache(BTreeMap<Vec<ir::Source>, bool>);

impl AddressCache {
    /// Returns whether no client passes all `rules`. IPv6 clients count only if a rule allows them
    /// by name, because a user who denies `0.0.0.0/0` rarely means to serve only those.
    pub(super) fn admits_nobody(&mut self, rules: &[AddressRule]) -> bool {
        if rules.is_empty() {
            return false;
        }
        let sources = rules.iter().map(|rule| rule.source.clone()).collect();
        *self.0.entry(sources).or_insert_with(|| {
            let only_denies = rules.iter().all(|rule| rule.allow.is_empty());
            refuses_family(rules, true) && (only_denies || refuses_family(rules, false))
        })
    }
}

fn refuses_family(rules: &[AddressRule], is_ipv4: bool) -> bool {
    let last = if is_ipv4 {
        u128::from(u32::MAX)
    } else {
        u128::MAX
    };
    let mut refused = Vec::new();
    for rule in rules {
        let [allowed, denied] = [&rule.allow, &rule.deny].map(|ranges| {
            ranges
                .iter()
                .filter(|range| range.network().is_ipv4() == is_ipv4)
                .map(|range| number(range.network())..=number(range.broadcast()))
                .collect::<Vec<_>>()
        });
        refused.extend(denied);
        if !rule.allow.is_empty() {
            refused.extend(gaps(allowed, last));
        }
    }
    gaps(refused, last).is_empty()
}

fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// Returns the parts of `0..=last` that are in none of `ranges`.
fn gaps(mut ranges: Vec<RangeInclusive<u128>>, last: u128) -> Vec<RangeInclusive<u128>> {
    ranges.sort_by_key(|range| *range.start());
    let mut found = Vec::new();
    let mut next = 0_u128;
    for range in ranges {
        let (start, end) = range.into_inner();
        if start > next {
            found.push(next..=start - 1);
        }
        if end == last {
            return found;
        }
        next = next.max(end + 1);
    }
    found.push(next..=last);
    found
}
