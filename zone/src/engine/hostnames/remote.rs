//! Finds the backends for which a gateway relies on other zones, so that a drain can be refused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use torii_ir::{self as ir, Action, Traffic, Upstream};
use torii_status_proto::status::v1::RemoteBackend;

/// Maximum number of backends that are reported for each list of zones. One is enough for a refusal.
const MAX_BACKENDS: usize = 100;

/// The backends of one gateway. An update reads only what the new version does not share with the last.
#[derive(Debug, Default)]
pub(in crate::engine) struct RemoteBackends {
    tables: BTreeMap<Arc<str>, Arc<ir::RouteTable>>,
    listeners: Arc<[ir::Listener]>,
    clusters: OrdMap<Arc<str>, Arc<ir::Cluster>>,
    endpoints: OrdMap<Arc<str>, Arc<ir::Endpoints>>,
    had_failures: bool,
    references: References,
    /// The [`remote_zones`] of the referenced clusters.
    zones: BTreeMap<String, Vec<String>>,
}

impl RemoteBackends {
    /// Returns the backends without a working local endpoint. `fails` takes the name of a cluster. Without
    /// `has_failures`, its result must depend only on that cluster and its endpoints.
    pub(super) fn update(
        &mut self,
        gateway: &ir::Gateway,
        has_failures: bool,
        fails: impl Fn(&str, &ir::Endpoint) -> bool,
    ) -> Vec<RemoteBackend> {
        self.update_references(gateway);
        let mut changed = std::mem::take(&mut self.references.changed);
        changed.extend(changed_names(&self.clusters, &gateway.clusters));
        changed.extend(changed_names(&self.endpoints, &gateway.endpoints));
        if has_failures || self.had_failures {
            changed.extend(self.references.by_cluster.keys().cloned());
        }
        self.clusters.clone_from(&gateway.clusters);
        self.endpoints.clone_from(&gateway.endpoints);
        self.had_failures = has_failures;
        for cluster in changed {
            if self.references.by_cluster.contains_key(&cluster)
                && let Some(zones) = remote_zones(gateway, &cluster, &fails)
            {
                self.zones
                    .insert(cluster, zones.into_iter().map(str::to_owned).collect());
            } else {
                self.zones.remove(&cluster);
            }
        }
        self.report()
    }

    fn update_references(&mut self, gateway: &ir::Gateway) {
        let mut earlier = std::mem::replace(&mut self.tables, gateway.route_tables.clone());
        for (name, table) in &gateway.route_tables {
            let old = earlier.remove(name);
            if old.as_ref().is_none_or(|old| !Arc::ptr_eq(old, table)) {
                self.references
                    .replace_table(old.as_deref(), Some(&**table));
            }
        }
        for old in earlier.values() {
            self.references.replace_table(Some(&**old), None);
        }
        if !Arc::ptr_eq(&self.listeners, &gateway.listeners) {
            self.references.count_listeners(&self.listeners, -1);
            self.references.count_listeners(&gateway.listeners, 1);
            self.listeners = Arc::clone(&gateway.listeners);
        }
    }

    fn report(&self) -> Vec<RemoteBackend> {
        let mut by_zones = BTreeMap::<&[String], Vec<RemoteBackend>>::new();
        for (cluster, zones) in &self.zones {
            let listed = by_zones.entry(zones.as_slice()).or_default();
            let room = MAX_BACKENDS - listed.len();
            let counts = self.references.by_cluster.get(cluster);
            for (source, hostname) in counts.into_iter().flat_map(BTreeMap::keys).take(room) {
                listed.push(RemoteBackend {
                    reference: format!("{} ({})", source.resource, source.field),
                    hostname: hostname.clone(),
                    zones: zones.clone(),
                });
            }
        }
        by_zones.into_values().flatten().collect()
    }
}

/// The backends that requests need.
#[derive(Debug, Default)]
struct References {
    /// How often each source refers to a cluster, for each [`RemoteBackend::hostname`].
    by_cluster: BTreeMap<String, BTreeMap<(ir::Source, String), isize>>,
    /// The clusters whose counts have changed.
    changed: BTreeSet<String>,
}

impl References {
    fn replace_table(&mut self, old: Option<&ir::RouteTable>, new: Option<&ir::RouteTable>) {
        let [before, after] = [old, new].map(|version| {
            version
                .and_then(|table| table.exact_hosts.clone())
                .unwrap_or_default()
        });
        for domain in changed_names(&before, &after) {
            self.replace_host(before.get(domain.as_str()), after.get(domain.as_str()));
        }
        let (removed, added) = without_shared_ends(
            old.map_or(&[][..], |table| table.hosts.as_slice()),
            new.map_or(&[][..], |table| table.hosts.as_slice()),
        );
        let mut earlier: BTreeMap<_, _> = removed
            .iter()
            .map(|host| (host.domain.as_str(), host))
            .collect();
        for host in added {
            self.replace_host(earlier.remove(host.domain.as_str()), Some(host));
        }
        for host in earlier.into_values() {
            self.replace_host(Some(host), None);
        }
    }

    fn replace_host(
        &mut self,
        old: Option<&Arc<ir::VirtualHost>>,
        new: Option<&Arc<ir::VirtualHost>>,
    ) {
        let (old_name, mut removed) = hostname_and_routes(old);
        let (new_name, mut added) = hostname_and_routes(new);
        if old_name == new_name {
            (removed, added) = without_shared_ends(removed, added);
        }
        self.count_routes(removed, old_name, -1);
        self.count_routes(added, new_name, 1);
    }

    fn count_routes(&mut self, routes: &[Arc<ir::Route>], hostname: &str, step: isize) {
        for route in routes {
            if let Action::Forward(forward) = &route.rule.action {
                for backend in forward.backends.iter().filter(|backend| backend.weight > 0) {
                    self.count(backend.target.cluster(), &backend.source, hostname, step);
                }
            }
            for service in &route.rule.policies.external_authorization {
                if !service.fails_open {
                    self.count(&service.cluster, &service.source, hostname, step);
                }
            }
        }
    }

    fn count_listeners(&mut self, listeners: &[ir::Listener], step: isize) {
        for chain in listeners.iter().flat_map(|listener| &listener.chains) {
            let backends = match &chain.traffic {
                Traffic::Tcp(route) => &route.backends[..],
                Traffic::Udp(backend) => std::slice::from_ref(backend),
                Traffic::Http { .. } | Traffic::Closed(_) => &[],
            };
            for backend in backends {
                self.count(backend.target.cluster(), &backend.source, "", step);
            }
        }
    }

    fn count(&mut self, cluster: &str, source: &ir::Source, hostname: &str, step: isize) {
        let counts = self.by_cluster.entry(cluster.to_owned()).or_default();
        let key = (source.clone(), hostname.to_owned());
        let total = counts.remove(&key).unwrap_or(0) + step;
        if total > 0 {
            counts.insert(key, total);
        } else if counts.is_empty() {
            self.by_cluster.remove(cluster);
        }
        self.changed.insert(cluster.to_owned());
    }
}

fn hostname_and_routes(host: Option<&Arc<ir::VirtualHost>>) -> (&str, &[Arc<ir::Route>]) {
    match host {
        Some(host) if host.health.is_some() => (host.domain.as_str(), host.routes.as_slice()),
        Some(host) => ("", host.routes.as_slice()),
        None => ("", &[]),
    }
}

fn without_shared_ends<'a, T>(
    old: &'a [Arc<T>],
    new: &'a [Arc<T>],
) -> (&'a [Arc<T>], &'a [Arc<T>]) {
    let is_shared = |pair: &(&Arc<T>, &Arc<T>)| Arc::ptr_eq(pair.0, pair.1);
    let head = old.iter().zip(new).take_while(is_shared).count();
    let from_end = old[head..].iter().rev().zip(new[head..].iter().rev());
    let tail = from_end.take_while(is_shared).count();
    (&old[head..old.len() - tail], &new[head..new.len() - tail])
}

fn changed_names<V: PartialEq>(
    old: &OrdMap<Arc<str>, Arc<V>>,
    new: &OrdMap<Arc<str>, Arc<V>>,
) -> Vec<String> {
    old.diff(new)
        .map(|change| match change {
            DiffItem::Add(name, _)
            | DiffItem::Remove(name, _)
            | DiffItem::Update { new: (name, _), .. } => name.to_string(),
        })
        .collect()
}

/// Returns the zones of the working endpoints of a cluster, or `None` if one of them outlasts any drain.
fn remote_zones<'a>(
    gateway: &'a ir::Gateway,
    cluster: &str,
    fails: &impl Fn(&str, &ir::Endpoint) -> bool,
) -> Option<BTreeSet<&'a str>> {
    let upstream = gateway.clusters.get(cluster).map(|found| &found.upstream);
    let is_external = matches!(upstream, Some(Upstream::External { .. }));
    let mut zones = BTreeSet::new();
    for endpoint in gateway.endpoints_of(cluster) {
        if fails(cluster, endpoint) {
            continue;
        }
        // The proxy reaches an external service directly, whatever its zone tag says.
        if endpoint.counts_for_health(&gateway.zone) || is_external && !endpoint.is_failover() {
            return None;
        }
        zones.extend(endpoint.zone().filter(|zone| *zone != &*gateway.zone));
    }
    Some(zones)
}
