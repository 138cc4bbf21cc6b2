//! Publishes the drain of the zone, and what the health endpoints of its gateways answer (decision 046).

pub(super) mod remote;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_api_types::status::{HostnameState, wire_name};
use torii_index::{FaultScope, ProxyId};
use torii_ir::{self as ir, Fallback, HealthAnswer};
use torii_resource::hostname::specificity;
use torii_status_proto::status::v1::{AppliedDrain, GatewayHealth, HostnameHealth, HostnameReport};

use super::Engine;

impl Engine {
    /// Returns the clusters with failover whose local endpoints are all unhealthy.
    pub(super) fn backend_faults(&self) -> BTreeMap<Arc<str>, FaultScope> {
        let backends = &self.problems.backends;
        let mut clusters = BTreeMap::new();
        if backends.services.is_empty() {
            return clusters;
        }
        let mut groups = BTreeSet::new();
        for id in self.index.proxies() {
            let (index, renderers) = self.version_of(id);
            if let Some(view) = index.view(id)
                && let Some(gateway) = renderers.gateway(&view.group)
                && groups.insert((&id.mesh, view.group.name.clone(), self.staged_for(id)))
            {
                for name in gateway
                    .failover_port
                    .iter()
                    .flat_map(|port| port.clusters.values())
                {
                    // Without a check, nothing would show that it works again.
                    let is_checked_tcp = |cluster: &Arc<ir::Cluster>| {
                        cluster.protocol == ir::Protocol::Tcp && cluster.probe().is_some()
                    };
                    if gateway.clusters.get(name).is_some_and(is_checked_tcp)
                        && backends.avoids_local_endpoints(gateway, name)
                    {
                        clusters.insert(Arc::clone(name), FaultScope::ThisZone);
                    }
                }
                for (name, cluster) in &gateway.clusters {
                    if cluster.can_fail_over()
                        && let Some(scope) = backends.fault_scope(gateway, name)
                    {
                        // Gateways can list different zones. One healthy zone shows that the fault is not shared.
                        let known = clusters.entry(Arc::clone(name)).or_insert(scope);
                        if scope == FaultScope::ThisZone {
                            *known = scope;
                        }
                    }
                }
            }
        }
        clusters
    }

    /// Evaluates the hostnames of all gateways again. Call it after the snapshots are published, so that
    /// no report has a drain before its proxies are pending.
    pub(super) fn publish_hostnames(&mut self) {
        let mut earlier = std::mem::take(&mut self.remote_backends);
        let mut tracked = BTreeMap::new();
        let status = self.status.borrow().clone();
        let mut groups: BTreeMap<_, (&ir::Gateway, Vec<&ProxyId>)> = BTreeMap::new();
        let mut disconnected = BTreeSet::new();
        for id in status.gateways.keys() {
            if !self.snapshots.is_connected(id) {
                disconnected.insert(id.to_string());
            } else if let (index, renderers) = self.version_of(id)
                && let Some(view) = index.view(id)
                && let Some(gateway) = renderers.gateway(&view.group)
            {
                let group = groups.entry((&id.mesh, view.group.name.clone(), self.staged_for(id)));
                group.or_insert_with(|| (gateway, Vec::new())).1.push(id);
            }
        }
        let backends = &self.problems.backends;
        let mut remote_backends = Vec::new();
        let current = groups.into_values().filter_map(|(gateway, proxies)| {
            // A balancer reaches any of the proxies, so the report shows the failures of all.
            let fails = |cluster: &str, endpoint: &ir::Endpoint| {
                if endpoint.is_failover() && !backends.avoids_local_endpoints(gateway, cluster) {
                    // The other zone gets no requests, so it is of no use.
                    return true;
                }
                gateway.clusters.get(cluster).is_some_and(|found| {
                    let to = torii_explain::Destination::of_cluster(cluster, found);
                    let mut all = proxies.iter();
                    all.any(|id| backends.endpoint_failure(id, to, endpoint).is_some())
                })
            };
            let rule_failure = |route: &ir::RouteId| {
                let gateway = gateway.source.as_ref()?.resource.key();
                backends.rule_failure(&gateway, &route.resource.key(), Some(route.rule))
            };
            let mut hostnames = hostnames(gateway, fails, rule_failure);
            if backends.has_findings() || !backends.rules.is_empty() {
                note_passing_endpoints(&mut hostnames, gateway, |cluster, endpoint| {
                    backends.is_avoided(gateway, cluster, endpoint)
                        && backends.fault_scope(gateway, cluster) != Some(FaultScope::AllZones)
                });
            }
            // Without mTLS or a GlobalTrafficPolicy, no drain changes where requests go.
            if gateway.needs_identity || !hostnames.is_empty() {
                let mut remote = earlier.remove(proxies[0]).unwrap_or_default();
                remote_backends.extend(remote.update(gateway, backends.has_findings(), fails));
                tracked.insert(proxies[0].clone(), remote);
            }
            (!hostnames.is_empty()).then(|| GatewayHealth {
                proxies: proxies.iter().map(ToString::to_string).collect(),
                hostnames,
            })
        });
        let mut gateways: Vec<_> = current.collect();
        self.remote_backends = tracked;
        // A gateway that has lost all its proxies stays in the report, which then shows it as unknown.
        let served: BTreeSet<String> = if disconnected.is_empty() {
            BTreeSet::new()
        } else {
            gateways
                .iter()
                .flat_map(|gateway| &gateway.hostnames)
                .map(|entry| entry.hostname.clone())
                .collect()
        };
        let lost = status.hostnames.gateways.iter().filter(|gateway| {
            let mut hostnames = gateway.hostnames.iter();
            gateway.proxies.iter().all(|id| disconnected.contains(id))
                && !hostnames.any(|entry| served.contains(&entry.hostname))
        });
        gateways.extend(lost.cloned());
        let report = HostnameReport {
            drain: self.index.drain().map(|drain| AppliedDrain {
                reason: drain.reason,
                global: drain.is_global,
                local: drain.is_local,
                since_unix_s: drain.since,
                close_connections_unix_s: drain.close_connections_at,
            }),
            gateways,
            remote_backends,
        };
        if *status.hostnames != report {
            drop(status);
            self.status
                .send_modify(|status| Arc::make_mut(status).hostnames = Arc::new(report));
        }
    }
}

/// Returns the hostnames of each route table that has health endpoints.
pub(crate) fn hostnames(
    gateway: &ir::Gateway,
    fails: impl Fn(&str, &ir::Endpoint) -> bool,
    rule_failure: impl Fn(&ir::RouteId) -> Option<String>,
) -> Vec<HostnameHealth> {
    let mut found = Vec::new();
    let mut unrouted = BTreeMap::new();
    for table in gateway.route_tables.values() {
        // Either all other hosts have an endpoint or none has, so no host is read without a policy.
        let hosts = table
            .all_hosts()
            .filter(|host| host.fallback != Some(Fallback::Misdirected))
            .map_while(|host| Some((host, host.health.as_deref()?)));
        // A listed hostname belongs to the most specific of the hosts that cover it.
        let mut owners = BTreeMap::new();
        for (host, endpoint) in hosts {
            for (name, condition) in &endpoint.hostnames {
                let owner = (host, endpoint, condition);
                match owners.entry(name) {
                    Entry::Vacant(entry) => drop(entry.insert(owner)),
                    Entry::Occupied(mut entry) => {
                        if specificity(&host.domain) < specificity(&entry.get().0.domain) {
                            entry.insert(owner);
                        }
                    }
                }
            }
        }
        for (name, (host, endpoint, condition)) in owners {
            let mut answer = endpoint.answer(condition, gateway, &fails);
            // An application can pass its checks and answer some requests, while most of a rule's fail.
            if matches!(answer, HealthAnswer::Healthy)
                && let Some(reason) = condition
                    .rules()
                    .iter()
                    .find_map(|rule| rule_failure(&rule.route))
            {
                answer = HealthAnswer::Unhealthy {
                    reason,
                    failover_zones: Vec::new(),
                };
            }
            let routes = condition.rules().iter().map(|rule| &rule.route.resource);
            let mut resources: BTreeSet<_> = routes.collect();
            if resources.is_empty() {
                let first = host.routes.first().map(|route| &route.id.resource);
                resources.insert(first.unwrap_or(&host.source.resource));
            }
            let health = HostnameHealth {
                hostname: name.to_string(),
                resources: resources
                    .iter()
                    .map(|resource| wire_name(&resource.key()))
                    .collect(),
                ..describe(answer)
            };
            if !host.routes.is_empty() {
                found.push(health);
            } else if **name != *ir::name::ANY_HOST {
                unrouted.insert(&**name, health);
            }
        }
    }
    // A listener without routes for a hostname counts only if no other listener serves it.
    for served in &found {
        unrouted.remove(&*served.hostname);
    }
    found.extend(unrouted.into_values());
    found
}

/// Adds to the reason of each unhealthy hostname whose health endpoint may pass. `withdraws` says which
/// failures of endpoints count for that.
fn note_passing_endpoints(
    reported: &mut [HostnameHealth],
    gateway: &ir::Gateway,
    withdraws: impl Fn(&str, &ir::Endpoint) -> bool,
) {
    for (health, answered) in reported
        .iter_mut()
        .zip(hostnames(gateway, withdraws, |_| None))
    {
        if health.state == HostnameState::Unhealthy.as_str()
            && answered.state == HostnameState::Healthy.as_str()
        {
            health.reason.push_str(
                "; this does not fail the health endpoint if only requests fail, or if the other zones are reachable and fail too",
            );
        }
    }
}

fn describe(answer: HealthAnswer) -> HostnameHealth {
    let mut health = HostnameHealth::default();
    let state = match answer {
        HealthAnswer::Healthy => HostnameState::Healthy,
        HealthAnswer::Drained => HostnameState::Drained,
        HealthAnswer::Unhealthy {
            reason,
            failover_zones,
        } => {
            (health.reason, health.failover_zones) = (reason, failover_zones);
            if health.failover_zones.is_empty() {
                HostnameState::Unhealthy
            } else {
                HostnameState::FailingOver
            }
        }
    };
    state.as_str().clone_into(&mut health.state);
    health
}
