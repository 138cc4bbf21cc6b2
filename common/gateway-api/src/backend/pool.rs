//! Decides which backends of a rule share a cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::RouteBackends;
use crate::edge::BackendTraffic;
use crate::model::{BackendTarget, ResolvedBackend, ResolvedRule, ServicePortUse};

impl RouteBackends<'_, '_> {
    /// Gives the backends of a route's rules their final targets, once everything else is resolved.
    pub(crate) fn finish(&mut self, rules: &mut [ResolvedRule]) {
        let mut kept = BTreeSet::new();
        for rule in rules {
            for backend in &rule.backends {
                self.used.remove(&backend.target);
            }
            pool_hosts(&mut rule.backends);
            let traffic = BackendTraffic::of(&rule.policies)
                .and_then(BackendTraffic::for_clusters)
                .map(Arc::new);
            for backend in &mut rule.backends {
                if let BackendTarget::Service(used) = &mut backend.target {
                    used.traffic.clone_from(&traffic);
                }
            }
            // A target that one rule has replaced can have other uses.
            let backends = rule.backends.iter().map(|backend| &backend.target);
            let mirrors = rule.mirrors.iter().map(|mirror| &mirror.target);
            let services = rule
                .policies
                .iter()
                .filter_map(|policy| policy.backend.as_ref()?.as_ref().ok());
            kept.extend(backends.chain(mirrors).chain(services).cloned());
        }
        kept.remove(&BackendTarget::Invalid);
        self.used.append(&mut kept);
    }
}

/// Makes one backend of the Hosts that differ only in their addresses. Retries and ejections work within
/// one cluster, so each would otherwise keep its share while it is down.
fn pool_hosts(backends: &mut Vec<ResolvedBackend>) {
    // Each with the weight of one member.
    let mut pools: Vec<(u32, ResolvedBackend)> = Vec::new();
    for backend in backends.drain(..) {
        let found = pools.iter_mut().find_map(|(weight, pool)| {
            let is_alike = *weight == backend.weight
                && pool.request == backend.request
                && pool.response == backend.response;
            match (&pool.target, &backend.target) {
                (BackendTarget::Service(hosts), BackendTarget::Service(host))
                    if is_alike && can_pool(hosts, host) =>
                {
                    Some((hosts.pool(host), pool))
                }
                _ => None,
            }
        });
        match found {
            Some((hosts, pool)) => {
                pool.target = BackendTarget::Service(hosts);
                pool.weight += backend.weight;
            }
            None => pools.push((backend.weight, backend)),
        }
    }
    backends.extend(pools.into_iter().map(|(_, pool)| pool));
}

fn can_pool(hosts: &ServicePortUse, host: &ServicePortUse) -> bool {
    // A cluster that resolves names cannot have a Unix socket.
    let kind = |used: &ServicePortUse| (used.usage, used.port == 0, used.tls_policy.clone());
    hosts.is_host() && host.is_host() && kind(hosts) == kind(host)
}
