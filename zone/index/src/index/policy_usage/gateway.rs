//! Tracks which policies the IR of a gateway names for each route. It reads only the nodes that two
//! versions do not share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use by_address::ByAddress;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use torii_ir::{self as ir, ResourceRef, Source};
use torii_resource::{Interner, registry};

use crate::index::counts::{self, Counts};

/// An interned route resource. It is a key for each of its clusters and policies, and comparing names
/// would take most of the time. Only the number of these keys is used, never their order.
pub(super) type RouteKey = ByAddress<Arc<ResourceRef>>;
/// For each policy, the changes in how often the IR names it for a route resource, or for no route.
type Changes = BTreeMap<ResourceRef, Counts<Option<RouteKey>>>;
type Policies = BTreeSet<ResourceRef>;

/// The last version of a gateway's IR.
#[derive(Debug, Default)]
pub(super) struct GatewaySources {
    last: ir::Gateway,
    routes_by_cluster: BTreeMap<Arc<str>, Counts<RouteKey>>,
}

impl GatewaySources {
    /// Replaces the IR, and returns the difference. All gateways must share `routes`.
    pub(super) fn update(
        &mut self,
        new: &ir::Gateway,
        routes: &mut Interner<ResourceRef>,
    ) -> Changes {
        let old = std::mem::replace(&mut self.last, new.clone());
        // Routes are counted with the old clusters. The changed clusters then correct all their routes.
        let mut counter = Counter {
            old: &old,
            routes_by_cluster: &mut self.routes_by_cluster,
            routes,
            by_cluster: BTreeMap::new(),
            changes: Changes::new(),
        };
        let tables: BTreeSet<_> = old
            .route_tables
            .keys()
            .chain(new.route_tables.keys())
            .collect();
        for name in tables {
            counter
                .table([&old, new].map(|gateway| gateway.route_tables.get(name).map(Arc::as_ref)));
        }
        if !Arc::ptr_eq(&old.listeners, &new.listeners) && old.listeners != new.listeners {
            for (gateway, change) in [(&old, -1), (new, 1)] {
                for chain in gateway
                    .listeners
                    .iter()
                    .flat_map(|listener| &listener.chains)
                {
                    counter.chain(chain, change);
                }
            }
        }
        let mut changes = counter.changes;
        let mut clusters = changed_keys(&old.clusters, &new.clusters);
        clusters.extend(changed_keys(&old.endpoints, &new.endpoints));
        for name in clusters {
            let before = cluster_policies(&old, &name);
            let after = cluster_policies(new, &name);
            for policy in before.symmetric_difference(&after) {
                let sign: i64 = if after.contains(policy) { 1 } else { -1 };
                for (route, count) in self.routes_by_cluster.get(&name).into_iter().flatten() {
                    counts::add_nested(&mut changes, policy, &Some(route.clone()), sign * count);
                }
            }
        }
        changes
    }
}

struct Counter<'a> {
    old: &'a ir::Gateway,
    routes_by_cluster: &'a mut BTreeMap<Arc<str>, Counts<RouteKey>>,
    routes: &'a mut Interner<ResourceRef>,
    /// The policies of the old clusters that have been looked up.
    by_cluster: BTreeMap<Arc<str>, Arc<Policies>>,
    changes: Changes,
}

impl Counter<'_> {
    /// Counts the difference between the old and the new version of a route table.
    fn table(&mut self, versions: [Option<&ir::RouteTable>; 2]) {
        if versions[0].map(std::ptr::from_ref) == versions[1].map(std::ptr::from_ref) {
            return;
        }
        let exact = versions.map(|table| {
            table
                .and_then(|table| table.exact_hosts.clone())
                .unwrap_or_default()
        });
        let domains = changed_keys(&exact[0], &exact[1]);
        let hosts: [Vec<&ir::VirtualHost>; 2] = [0_usize, 1].map(|version| {
            let changed = domains
                .iter()
                .filter_map(|domain| exact[version].get(domain));
            let others = versions[version].into_iter().flat_map(|table| &table.hosts);
            changed.chain(others).map(Arc::as_ref).collect()
        });
        let mut by_host_policies: BTreeMap<Policies, [Vec<&ir::Route>; 2]> = BTreeMap::new();
        for (host, change) in unshared(&hosts) {
            let faults = host.faults.iter().map(|fault| &fault.source);
            let of_host =
                policies(faults.chain(host.allowed_clients.iter().map(|one| &one.source)));
            self.count(&of_host, None, change);
            let routes = &mut by_host_policies.entry(of_host).or_default()[usize::from(change > 0)];
            routes.extend(host.routes.iter().map(Arc::as_ref));
        }
        let mut by_traffic = BTreeMap::new();
        for (of_host, routes) in &by_host_policies {
            for (route, change) in unshared(routes) {
                let resource = &ByAddress(self.routes.intern(route.id.resource.clone()));
                self.count(of_host, Some(resource), change);
                if let ir::Action::Forward(forward) = &route.rule.action {
                    let of_traffic = by_traffic
                        .entry(Arc::as_ptr(&forward.traffic))
                        .or_insert_with(|| traffic_policies(&forward.traffic));
                    self.count(of_traffic, Some(resource), change);
                    let mirrors = forward.mirrors.iter().map(|mirror| &mirror.target);
                    for target in forward
                        .backends
                        .iter()
                        .map(|one| &one.target)
                        .chain(mirrors)
                    {
                        self.target(target, resource, change);
                    }
                }
            }
        }
    }

    fn chain(&mut self, chain: &ir::Chain, change: i64) {
        let timeouts = chain.timeouts.iter().flat_map(|all| {
            [
                &all.idle,
                &all.request_headers,
                &all.stream_idle,
                &all.request,
            ]
        });
        let mut sources: Vec<&Source> = timeouts.flatten().flat_map(|one| &one.source).collect();
        sources.extend(chain.connection_rate.iter().map(|rate| &rate.source));
        let backends: &[ir::Backend] = match &chain.traffic {
            ir::Traffic::Tcp(route) => {
                sources.extend(&route.idle_timeout.source);
                sources.extend(
                    route
                        .max_connect_attempts
                        .iter()
                        .flat_map(|one| &one.source),
                );
                &route.backends
            }
            ir::Traffic::Udp(backend) => std::slice::from_ref(backend),
            ir::Traffic::Http { .. } | ir::Traffic::Closed(_) => &[],
        };
        let of_chain = policies(sources);
        self.count(&of_chain, None, change);
        for backend in backends {
            let route = ByAddress(self.routes.intern(backend.source.resource.clone()));
            self.count(&of_chain, Some(&route), change);
            self.target(&backend.target, &route, change);
        }
    }

    fn target(&mut self, target: &ir::Target, route: &RouteKey, change: i64) {
        if let Some(cluster) = target.valid_cluster() {
            counts::add_nested(self.routes_by_cluster, cluster, route, change);
            let policies = self
                .by_cluster
                .entry(cluster.clone())
                .or_insert_with(|| cluster_policies(self.old, cluster).into());
            let policies = Arc::clone(policies);
            self.count(&policies, Some(route), change);
        }
    }

    fn count(&mut self, policies: &Policies, route: Option<&RouteKey>, change: i64) {
        for policy in policies {
            counts::add_nested(&mut self.changes, policy, &route.cloned(), change);
        }
    }
}

fn traffic_policies(traffic: &ir::TrafficPolicy) -> Policies {
    // Lists all fields, so that a new policy does not compile until it is counted.
    let ir::TrafficPolicy {
        request_timeout,
        stream_idle_timeout,
        retry,
        hash,
        rate_limit,
        fault,
        disabled_by,
    } = traffic;
    let timeouts = request_timeout.iter().chain(stream_idle_timeout);
    policies(
        timeouts
            .flat_map(|one| &one.source)
            .chain(retry.iter().flat_map(|one| &one.sources))
            .chain(hash.iter().map(|one| &one.source))
            .chain(rate_limit.iter().map(|one| &one.source))
            .chain(fault.iter().map(|one| &one.source))
            .chain(disabled_by),
    )
}

fn cluster_policies(gateway: &ir::Gateway, name: &str) -> Policies {
    let Some(cluster) = gateway.clusters.get(name) else {
        return Policies::new();
    };
    let ir::Timeouts {
        connect,
        idle,
        max_stream,
        max_connection,
    } = &cluster.timeouts;
    let timeouts = [connect, idle, max_stream]
        .into_iter()
        .chain(max_connection);
    let tls = match &cluster.upstream {
        ir::Upstream::Mesh { tls, .. }
        | ir::Upstream::Service {
            sidecar_tls: tls, ..
        } => tls.as_ref(),
        ir::Upstream::External { .. } => None,
    };
    let localities = gateway
        .endpoints
        .get(name)
        .and_then(|all| all.localities.as_ref());
    policies(
        timeouts
            .flat_map(|one| &one.source)
            .chain(&cluster.circuit_breaker.sources)
            .chain(cluster.health_check.iter().flat_map(|one| &one.sources))
            .chain(&cluster.balancer_sources)
            .chain(localities.into_iter().flat_map(|one| &one.sources))
            .chain(
                tls.and_then(|tls| tls.limits.as_ref())
                    .map(|one| &one.source),
            ),
    )
}

/// Returns the policies among `sources`. An HTTPRoute, for example, is the source of its own timeouts.
fn policies<'a>(sources: impl IntoIterator<Item = &'a Source>) -> Policies {
    let mut all: Policies = sources
        .into_iter()
        .map(|source| source.resource.clone())
        .collect();
    all.retain(|one| {
        registry::by_name(one.kind)
            .is_some_and(|kind| kind.policy.is_some() || kind.is_target_ref_policy())
    });
    all
}

fn changed_keys<V: Clone + PartialEq>(
    old: &OrdMap<Arc<str>, V>,
    new: &OrdMap<Arc<str>, V>,
) -> BTreeSet<Arc<str>> {
    let keys = old.diff(new).map(|item| match item {
        DiffItem::Add(key, _)
        | DiffItem::Update { new: (key, _), .. }
        | DiffItem::Remove(key, _) => key.clone(),
    });
    keys.collect()
}

/// Returns the nodes that only the old list has, with -1, and those that only the new one has, with
/// 1. Compares addresses.
fn unshared<'a, T>([old, new]: &[Vec<&'a T>; 2]) -> Vec<(&'a T, i64)> {
    let is_same = |(old, new): &(&&T, &&T)| std::ptr::eq(**old, **new);
    let start = old.iter().zip(new).take_while(is_same).count();
    let old = &old[start..];
    let new = &new[start..];
    let end = old
        .iter()
        .rev()
        .zip(new.iter().rev())
        .take_while(is_same)
        .count();
    let mut net: BTreeMap<*const T, (&'a T, i64)> = BTreeMap::new();
    for (nodes, change) in [(old, -1), (new, 1)] {
        for &node in &nodes[..nodes.len() - end] {
            net.entry(std::ptr::from_ref(node)).or_insert((node, 0)).1 += change;
        }
    }
    let repeated = net
        .into_values()
        .flat_map(|(node, count)| (0..count.abs()).map(move |_| (node, count.signum())));
    repeated.collect()
}
