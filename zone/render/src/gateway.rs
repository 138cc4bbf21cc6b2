//! Renders the IR of a gateway as Envoy resources (gateway-xds §2-§4).
//!
//! These modules read only the IR. They decide nothing about what is served, and they cannot fail.

pub(crate) mod action;
mod client;
pub(crate) mod filter_chain;
pub mod growth;
mod host_tables;
mod listener;
mod own_routes;
mod redirect;
mod request_rules;
pub(crate) mod route;
pub(crate) mod route_table;
mod runtime;
mod tags;
mod udp;

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use torii_ir as ir;

use crate::dp_features::DEFAULT_SYSTEM_CA;
use crate::mesh::zone_proxy;
use crate::policy::{collector, metrics};
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::slot;
use crate::tls::secret;
use crate::{cluster, endpoint};
pub use runtime::{StableVersion, candidate_mark, mark_candidate};

use host_tables::HostTables;
use route_table::EncodedTable;

/// Number of routes from which a host keeps their bytes, at the cost of a second copy.
pub(crate) const MIN_KEPT_ROUTES: usize = 100;

/// Incrementally renders the resources that all proxies of a gateway group share. The cost is
/// proportional to the IR nodes that changed, and unchanged resources keep their `Arc`.
///
/// The cache never affects the output: after any sequence of gateways, the result equals that of a
/// new renderer.
#[derive(Clone, Debug, Default)]
pub struct GatewayRenderer {
    last: ir::Gateway,
    tables: BTreeMap<Arc<str>, EncodedTable>,
    /// `None` if all route tables are rendered whole.
    host_tables: Option<BTreeMap<Arc<str>, HostTables>>,
    snapshot: XdsSnapshot,
}

impl GatewayRenderer {
    /// Creates a renderer that gives each of the [exact hosts](ir::RouteTable::exact_hosts) of a
    /// table its own route configuration and scope. Listeners must then be converted by
    /// [`ScopedRouteTables`](crate::ScopedRouteTables).
    pub fn with_host_tables() -> Self {
        Self {
            host_tables: Some(BTreeMap::new()),
            ..Self::default()
        }
    }

    /// Returns the gateway's route configurations, slots, clusters, endpoints and secrets. Clusters that
    /// need a trust store get [`DEFAULT_SYSTEM_CA`].
    pub fn render(&mut self, gateway: &ir::Gateway) -> XdsSnapshot {
        self.render_route_tables(gateway);
        let Self { last, snapshot, .. } = self;
        update(
            snapshot,
            TypeUrl::Cluster,
            &last.clusters,
            &gateway.clusters,
            |name, node| cluster::render(name, node, DEFAULT_SYSTEM_CA),
        );
        update(
            snapshot,
            TypeUrl::Endpoint,
            &last.endpoints,
            &gateway.endpoints,
            endpoint::render,
        );
        update(
            snapshot,
            TypeUrl::Certificate,
            &last.on_demand_certificates,
            &gateway.on_demand_certificates,
            |name, node| secret::render(&ir::SecretName::new(name), &node.content),
        );
        if last.collector != gateway.collector {
            if let Some(collector) = &last.collector {
                snapshot.remove(TypeUrl::Cluster, &collector.cluster);
            }
            if let Some(node) = &gateway.collector {
                snapshot.insert(TypeUrl::Cluster, collector::render(node));
            }
        }
        for name in last
            .secrets
            .keys()
            .filter(|name| !gateway.secrets.contains_key(name))
        {
            snapshot.remove(TypeUrl::Secret, name.as_str());
        }
        for (name, node) in &gateway.secrets {
            if last.secrets.get(name) != Some(node) {
                snapshot.upsert(TypeUrl::Secret, secret::render(name, &node.content));
            }
        }
        last.clone_from(gateway);
        snapshot.clone()
    }

    fn render_route_tables(&mut self, gateway: &ir::Gateway) {
        let snapshot = &mut self.snapshot;
        let can_split =
            self.host_tables.is_some() && gateway.all_patches().all(changes_only_clusters);
        let is_split = |name: &str| {
            let table = gateway.route_tables.get(name)?;
            Some(can_split && table.exact_hosts.is_some())
        };
        for (name, _) in self
            .tables
            .extract_if(.., |name, _| is_split(name) != Some(false))
        {
            snapshot.remove(TypeUrl::Route, &name);
        }
        if let Some(split) = &mut self.host_tables {
            for (name, parts) in split.extract_if(.., |name, _| is_split(name) != Some(true)) {
                parts.remove_from(&name, snapshot);
            }
        }
        for name in self
            .last
            .route_tables
            .keys()
            .filter(|name| !gateway.route_tables.contains_key(*name))
        {
            for slot in slot::names(name) {
                snapshot.remove(TypeUrl::ExtensionConfig, &slot);
            }
        }
        for (name, table) in &gateway.route_tables {
            let mut filters = None;
            if let (true, Some(split), Some(exact)) =
                (can_split, &mut self.host_tables, &table.exact_hosts)
            {
                let parts = split.entry(name.clone()).or_default();
                parts.update(name, table, exact, snapshot);
                filters = Some(parts.slot_filters());
            } else if let Some(resource) = self
                .tables
                .entry(name.clone())
                .or_default()
                .update(name, table)
            {
                filters = Some(resource.filters);
                snapshot.upsert(TypeUrl::Route, resource);
            }
            if let Some(filters) = filters {
                for slot in slot::names(name) {
                    snapshot.upsert(TypeUrl::ExtensionConfig, slot::render(&slot, filters));
                }
            }
        }
    }
}

/// Other patches are written for whole route tables, and can add filters that need them.
fn changes_only_clusters(patches: &ir::Patches) -> bool {
    let mut targets = patches.patches.iter().map(|patch| &patch.target);
    !patches.omit_generated
        && targets.all(|target| matches!(target, ir::PatchTarget::Cluster { .. }))
}

/// Renders the resources of one proxy that depend on its addresses: the listeners, the runtime
/// layer with their connection limits, and the clusters of its telemetry.
pub fn render_listeners(gateway: &ir::Gateway, proxy: &ir::Proxy) -> XdsSnapshot {
    let mut snapshot = XdsSnapshot::new();
    for resource in gateway
        .listeners
        .iter()
        .flat_map(|node| listener::render(gateway, proxy, node))
    {
        snapshot.insert(TypeUrl::Listener, resource);
    }
    let failover_addresses = proxy
        .failover_address
        .as_ref()
        .map_or(&proxy.addresses[..], std::slice::from_ref);
    if let Some(port) = &gateway.failover_port
        && let Some(resource) =
            zone_proxy::failover_listener(port, &gateway.mesh, failover_addresses)
    {
        snapshot.insert(TypeUrl::Listener, resource);
    }
    for node in &proxy.collectors {
        snapshot.insert(TypeUrl::Cluster, collector::render(node));
    }
    metrics::add(&proxy.metrics, true, &mut snapshot);
    snapshot.insert(TypeUrl::Runtime, runtime::render(gateway));
    snapshot
}

type Nodes<T> = OrdMap<Arc<str>, Arc<T>>;

/// Renders or removes the nodes that differ between two versions of a map.
fn update<T: PartialEq>(
    snapshot: &mut XdsSnapshot,
    type_url: TypeUrl,
    before: &Nodes<T>,
    after: &Nodes<T>,
    render: fn(&str, &T) -> XdsResource,
) {
    for change in before.diff(after) {
        match change {
            DiffItem::Add(name, node)
            | DiffItem::Update {
                new: (name, node), ..
            } => {
                snapshot.upsert(type_url, render(name, node));
            }
            DiffItem::Remove(name, _) => drop(snapshot.remove(type_url, name)),
        }
    }
}
