//! Warns about the ways to a protected backend and path that lack its check: another listener, another
//! hostname, a rewrite, or another gateway (decision 058).
//!
//! A change compares the protected paths that overlap a path of its hosts at the same backend. It compares
//! nothing while all routes of the gateway have the same checks.

mod gateways;
mod index;
mod paths;
pub(crate) mod streams;
mod ways;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use torii_ir::name::backends_of_cluster;
use torii_ir::{self as ir, Diagnostics};

use crate::diagnostics::CachedDiagnostics;
pub use gateways::{GatewayWays, ZoneBypasses};
use index::{Deliveries, Delivery};
use ways::{Finding, Way};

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
    /// `None` while all routes have the same checks.
    index: Option<DeliveryIndex>,
    /// By backend, and by the start of the protected paths. No entry is empty.
    findings: OrdMap<Arc<str>, OrdMap<Arc<str>, Vec<Finding>>>,
    /// By backend.
    warnings: CachedDiagnostics<Arc<str>>,
}

#[derive(Clone, Debug, Default)]
struct DeliveryIndex {
    all: Deliveries,
    /// Those of the routes that have a check.
    protected: Deliveries,
}

/// The starts of some paths, by backend.
type Starts = BTreeMap<Arc<str>, BTreeSet<Arc<str>>>;

/// The digests of the checks that a route makes.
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
            self.index = None;
            self.findings.clear();
            self.warnings.clear();
            return;
        }
        if self.index.is_none() {
            changes = host_changes(&BTreeMap::new(), &self.tables);
        }
        let mut index = self.index.take().unwrap_or_default();
        let changed = index.update(&changes);
        self.compare(&index, changed);
        self.index = Some(index);
        self.warnings.report(report);
    }

    /// Returns the tables of the last update.
    pub(crate) fn tables(&self) -> &BTreeMap<Arc<str>, TableHosts> {
        &self.tables
    }

    /// Replaces the findings about the protected paths that overlap the `changed` ones.
    fn compare(&mut self, index: &DeliveryIndex, mut changed: Starts) {
        let mut hosts = BTreeSet::new();
        let mut protected = Starts::new();
        for (backend, starts) in &changed {
            let near = index.protected.near(backend, starts);
            let starts = near.iter().map(|each| each.start.clone()).collect();
            let all = index.all.near(backend, &starts);
            hosts.extend(all.into_iter().map(|each| &each.host));
            protected.insert(backend.clone(), starts);
        }
        // Whole hosts are read, because the routes before a way decide which requests it gets.
        let mut ways: BTreeMap<&str, Vec<Way<'_>>> = BTreeMap::new();
        for (name, domain) in hosts {
            let table = &self.tables[name];
            let Some(host) = table.hosts.iter().find_map(|hosts| hosts.get(domain)) else {
                continue;
            };
            for (position, route) in host.routes.iter().enumerate() {
                for backend in backends(route).filter(|name| protected.contains_key(*name)) {
                    ways.entry(backend).or_default().push(Way {
                        gateway: table.gateway.as_deref(),
                        table: name,
                        port: table.port,
                        host,
                        position,
                    });
                }
            }
        }
        for (backend, starts) in protected {
            let ways = ways.remove(&*backend).unwrap_or_default();
            let found = ways::compare(&ways, &starts);
            let mut all = self.findings.remove(&backend).unwrap_or_default();
            // A changed path may have lost its protection.
            let stale = changed.remove(&backend).unwrap_or_default();
            for start in stale.iter().chain(&starts) {
                all.remove(start);
            }
            all.extend(found);
            let warnings = ways::warnings(all.values().flatten());
            self.warnings.set(backend.clone(), warnings);
            if !all.is_empty() {
                self.findings.insert(backend, all);
            }
        }
    }
}

impl DeliveryIndex {
    /// Returns the paths of both versions of the changed hosts.
    fn update(&mut self, changes: &[HostChange]) -> Starts {
        // Before and after.
        let mut all: [BTreeSet<Delivery>; 2] = Default::default();
        let mut protected = all.clone();
        let mut changed = Starts::new();
        for change in changes {
            let version = usize::from(change.is_added);
            for route in &change.host.routes {
                for backend in backends(route) {
                    let delivery = Delivery {
                        backend: backend.into(),
                        start: paths::start_of(route).into(),
                        host: change.key.clone(),
                    };
                    let starts = changed.entry(delivery.backend.clone()).or_default();
                    starts.insert(delivery.start.clone());
                    if !route.checks().is_empty() {
                        protected[version].insert(delivery.clone());
                    }
                    all[version].insert(delivery);
                }
            }
        }
        self.all.update(&all[0], &all[1]);
        self.protected.update(&protected[0], &protected[1]);
        changed
    }
}

/// Includes those of a protected route that a policy makes answer by itself.
pub(super) fn backends(route: &ir::Route) -> impl Iterator<Item = &str> {
    let withheld = route
        .rule
        .protection
        .iter()
        .flat_map(|known| &known.withheld_clusters);
    let clusters = route.rule.action.clusters().chain(withheld);
    clusters.flat_map(|cluster| servers(cluster))
}

/// Returns a key for each backend of a cluster. The names of the gateway's own host have one key for each port.
pub(super) fn servers(cluster: &str) -> impl Iterator<Item = &str> {
    const OWN_HOST: [&str; 4] = ["localhost", "localhost.", "127.0.0.1", "::1"];
    backends_of_cluster(cluster).map(|name| match name.rfind("_host_") {
        Some(end) if OWN_HOST.contains(&&name[..end]) => &name[end..],
        _ => name,
    })
}

/// Returns the different sets of checks that the routes with backends of a host have.
fn check_sets(host: &ir::VirtualHost) -> BTreeSet<CheckSet> {
    let mut sets = BTreeSet::new();
    let mut last = None;
    for route in &host.routes {
        // Most routes share the protection of their listener.
        let address = Some(route.rule.protection.as_ref().map(Arc::as_ptr));
        if address != last && backends(route).next().is_some() {
            last = address;
            sets.insert(route.checks().iter().map(|check| check.digest).collect());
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
