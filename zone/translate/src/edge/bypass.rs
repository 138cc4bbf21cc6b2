//! Warns about the ways to a protected backend and path that lack its check: another listener, another
//! hostname, a rewrite, or another gateway (decision 058).
//!
//! A change compares the routes of the backends that its hosts have. It compares nothing while all routes of
//! the gateway have the same checks.

mod gateways;
pub(crate) mod streams;
mod ways;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use imbl::{OrdMap, OrdSet};
use torii_ir::name::service_of_cluster;
use torii_ir::{self as ir, Diagnostics};

use crate::diagnostics::CachedDiagnostics;
pub use gateways::{GatewayWays, ZoneBypasses};
use ways::Way;

/// The name of a route table, and the domain of one of its hosts.
type HostKey = (Arc<str>, Arc<str>);

/// The virtual hosts of one route table.
#[derive(Clone, Debug, Default)]
pub(crate) struct TableHosts {
    /// Set where several gateways are compared.
    pub(crate) gateway: Option<Arc<ir::ResourceRef>>,
    pub(crate) port: u32,
    /// Those with an exact domain, and the others.
    pub(crate) hosts: [ir::ExactHosts; 2],
}

/// The warnings of one gateway, or those between gateways.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bypasses {
    tables: BTreeMap<Arc<str>, TableHosts>,
    /// How many hosts have each.
    check_sets: OrdMap<CheckSet, usize>,
    /// The hosts that send requests to each backend. `None` while all routes have the same checks.
    by_backend: Option<OrdMap<Arc<str>, OrdSet<HostKey>>>,
    /// By backend.
    warnings: CachedDiagnostics<Arc<str>>,
}

/// The digests of the checks that a route makes or is freed from.
type CheckSet = BTreeSet<[u8; 32]>;

/// One version of a host that was added or removed.
struct HostChange {
    key: HostKey,
    host: Arc<ir::VirtualHost>,
    is_added: bool,
}

impl Bypasses {
    /// Takes the current version of all tables, and copies the warnings into `report`.
    pub(crate) fn update(
        &mut self,
        tables: BTreeMap<Arc<str>, TableHosts>,
        report: &mut Diagnostics,
    ) {
        let mut changes = host_changes(&self.tables, &tables);
        self.tables = tables;
        for change in &changes {
            for checks in check_sets(&change.host) {
                let count = self.check_sets.remove(&checks).unwrap_or(0);
                let count = if change.is_added {
                    count + 1
                } else {
                    count - 1
                };
                if count > 0 {
                    self.check_sets.insert(checks, count);
                }
            }
        }
        if self.check_sets.len() < 2 {
            self.by_backend = None;
            self.warnings.clear();
            return;
        }
        if self.by_backend.is_none() {
            changes = host_changes(&BTreeMap::new(), &self.tables);
        }
        let backends = self.index(&changes);
        self.compare(&backends);
        self.warnings.report(report);
    }

    /// Returns the tables of the last update.
    pub(crate) fn tables(&self) -> &BTreeMap<Arc<str>, TableHosts> {
        &self.tables
    }

    /// Updates `by_backend`, and returns the backends of the changed hosts.
    fn index<'a>(&mut self, changes: &'a [HostChange]) -> BTreeSet<&'a str> {
        let by_backend = self.by_backend.get_or_insert_default();
        let mut versions: BTreeMap<&HostKey, [BTreeSet<&str>; 2]> = BTreeMap::new();
        for change in changes {
            let routes = change.host.routes.iter();
            let backends = routes.flat_map(|route| backends(route)).collect();
            versions.entry(&change.key).or_default()[usize::from(change.is_added)] = backends;
        }
        let mut all = BTreeSet::new();
        for (key, [before, after]) in versions {
            for &backend in before.difference(&after) {
                if let Some(hosts) = by_backend.get_mut(backend) {
                    hosts.remove(key);
                    if hosts.is_empty() {
                        by_backend.remove(backend);
                    }
                }
            }
            for &backend in after.difference(&before) {
                by_backend
                    .entry(backend.into())
                    .or_default()
                    .insert(key.clone());
            }
            all.extend(before.union(&after));
        }
        all
    }

    /// Replaces the warnings about these backends.
    fn compare(&mut self, backends: &BTreeSet<&str>) {
        let mut ways: BTreeMap<&str, Vec<Way<'_>>> = BTreeMap::new();
        let mut keys = BTreeSet::new();
        for &backend in backends {
            ways.insert(backend, Vec::new());
            let hosts = self.by_backend.as_ref().and_then(|all| all.get(backend));
            keys.extend(hosts.into_iter().flatten());
        }
        for (name, domain) in keys {
            let table = &self.tables[name];
            let Some(host) = table.hosts.iter().find_map(|hosts| hosts.get(domain)) else {
                continue;
            };
            for (position, route) in host.routes.iter().enumerate() {
                for backend in self::backends(route) {
                    if let Some(list) = ways.get_mut(backend) {
                        list.push(Way {
                            gateway: table.gateway.as_deref(),
                            table: name,
                            port: table.port,
                            host,
                            position,
                        });
                    }
                }
            }
        }
        for (backend, ways) in ways {
            self.warnings.set(backend.into(), ways::compare(&ways));
        }
    }
}

fn backends(route: &ir::Route) -> impl Iterator<Item = &str> {
    let clusters = route.rule.action.clusters();
    clusters.map(|cluster| service_of_cluster(cluster))
}

/// Returns the different sets of checks that the forwarding routes of a host have.
fn check_sets(host: &ir::VirtualHost) -> BTreeSet<CheckSet> {
    let mut sets = BTreeSet::new();
    let mut last = None;
    for route in &host.routes {
        let protection = &route.rule.protection;
        // Most routes share the protection of their listener.
        let address = Some(protection.as_ref().map(Arc::as_ptr));
        if address != last && matches!(route.rule.action, ir::Action::Forward(_)) {
            last = address;
            let known = protection.iter();
            let checks = known.flat_map(|known| known.checks.iter().chain(&known.waived));
            sets.insert(checks.map(|check| check.digest).collect());
        }
    }
    sets
}

fn host_changes(
    before: &BTreeMap<Arc<str>, TableHosts>,
    after: &BTreeMap<Arc<str>, TableHosts>,
) -> Vec<HostChange> {
    let none = TableHosts::default();
    let mut changes = Vec::new();
    for name in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
        let old = before.get(name).unwrap_or(&none);
        let new = after.get(name).unwrap_or(&none);
        let mut add = |domain: &Arc<str>, host: &Arc<ir::VirtualHost>, is_added| {
            changes.push(HostChange {
                key: (name.clone(), domain.clone()),
                host: host.clone(),
                is_added,
            });
        };
        for (old, new) in old.hosts.iter().zip(&new.hosts) {
            for difference in old.diff(new) {
                match difference {
                    DiffItem::Add(domain, host) => add(domain, host, true),
                    DiffItem::Remove(domain, host) => add(domain, host, false),
                    DiffItem::Update { old, new } => {
                        add(old.0, old.1, false);
                        add(new.0, new.1, true);
                    }
                }
            }
        }
    }
    changes
}
