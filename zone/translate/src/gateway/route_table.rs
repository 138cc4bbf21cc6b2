//! Caches the virtual hosts of a route table.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use torii_ir::{self as ir, Diagnostics};
use torii_mesh::GatewayGroupView;

use crate::gateway::clusters::ClusterCache;
use crate::gateway::virtual_host::{CachedVirtualHost, Context};
use crate::kuma::virtual_hosts::Host;

/// The cached route table of one listener group.
#[derive(Debug)]
pub(super) struct CachedRouteTable {
    table: Arc<ir::RouteTable>,
    /// Keyed by hostname.
    hosts: BTreeMap<String, CachedVirtualHost>,
}

impl CachedRouteTable {
    /// Creates a table without hosts.
    pub(super) fn new() -> Self {
        Self {
            table: Arc::new(ir::RouteTable {
                tags_header: Arc::default(),
                hosts: Vec::new(),
                exact_hosts: None,
            }),
            hosts: BTreeMap::new(),
        }
    }

    /// Returns the table, which stays the same `Arc` while no host changes.
    pub(super) fn ir(&self) -> Arc<ir::RouteTable> {
        self.table.clone()
    }

    /// Updates the virtual hosts to match `hosts`, which must be in descending hostname order.
    pub(super) fn update(
        &mut self,
        context: Context<'_>,
        hosts: &[Host<'_>],
        clusters: &mut ClusterCache,
    ) {
        let tags_header = tags_header(context.view);
        let mut changed = *self.table.tags_header != tags_header;
        let removed = self.hosts.extract_if(.., |hostname, cached| {
            let host = hosts.binary_search_by(|host| hostname.cmp(&host.hostname));
            !host.is_ok_and(|i| cached.is_reusable(&hosts[i], context))
        });
        for (_, host) in removed {
            host.release_clusters(clusters);
            changed = true;
        }
        for host in hosts {
            if let Some(cached) = self.hosts.get_mut(&host.hostname) {
                changed |= cached.update(host, context, clusters);
            } else {
                let mut cached = CachedVirtualHost::new(host, context);
                cached.update(host, context, clusters);
                self.hosts.insert(host.hostname.clone(), cached);
                changed = true;
            }
        }
        if changed {
            self.table = Arc::new(ir::RouteTable {
                tags_header: tags_header.into(),
                hosts: self
                    .hosts
                    .values()
                    .rev()
                    .map(CachedVirtualHost::ir)
                    .collect(),
                exact_hosts: None,
            });
        }
    }

    /// Releases all cluster references.
    pub(super) fn release_clusters(self, clusters: &mut ClusterCache) {
        for host in self.hosts.into_values() {
            host.release_clusters(clusters);
        }
    }

    /// Copies the cached diagnostics into `report`. `name` is the name of the table. Unusable
    /// backends are looked up in `clusters`, which is `None` if there are none.
    pub(super) fn report(
        &self,
        name: &str,
        clusters: Option<&ClusterCache>,
        report: &mut Diagnostics,
    ) {
        for host in self.hosts.values() {
            host.report(report);
            if let Some(clusters) = clusters {
                host.report_unusable(name, clusters, report);
            }
        }
    }
}

/// Sidecars parse `&key=value&` for each tag, sorted by key (gateway-xds §3.1).
pub(crate) fn tags_header(view: &GatewayGroupView) -> String {
    let mut header = String::new();
    for (key, value) in view.tags.iter() {
        // Writing to a string cannot fail.
        let _ = write!(header, "&{key}={value}&");
    }
    if view.access.mesh.has_client_faults {
        header.push_str(ir::header::GATEWAY_TAG);
    }
    header
}
