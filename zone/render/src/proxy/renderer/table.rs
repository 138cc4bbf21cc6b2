//! Caches the virtual hosts of a route configuration and assembles the encoded resource from their
//! rows. A row is one encoded route entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::diagnostics::RenderDiagnostics;
use crate::gateway::route;
use crate::gateway::virtual_hosts::Host;
use crate::proxy::renderer::clusters::ClusterCache;
use crate::proxy::renderer::virtual_host::{CachedVirtualHost, ClusterRefCounts, Context};
use crate::resource::XdsResource;
use crate::wire;

/// The cached route configuration of one listener group.
#[derive(Debug, Default)]
pub(super) struct CachedRouteTable {
    /// Whether the route configuration has been encoded at least once.
    encoded: bool,
    secure: bool,
    /// Keyed by hostname.
    hosts: BTreeMap<String, CachedVirtualHost>,
    /// Reference counts of the clusters that the route configuration uses.
    cluster_counts: BTreeMap<Arc<str>, usize>,
}

impl CachedRouteTable {
    /// Updates the virtual hosts to match `hosts`. Returns the new route configuration if it
    /// changed.
    pub(super) fn update(
        &mut self,
        context: Context<'_>,
        hosts: &[Host<'_>],
        clusters: &mut ClusterCache,
    ) -> Option<XdsResource> {
        let mut ref_counts = ClusterRefCounts {
            group: clusters,
            table: &mut self.cluster_counts,
        };
        let tls_changed = self.secure != context.secure;
        let mut changed = !self.encoded || tls_changed;
        self.encoded = true;
        self.secure = context.secure;
        let removed = self.hosts.extract_if(.., |hostname, cached| {
            // `hosts` is sorted in descending order.
            let host = hosts.binary_search_by(|host| hostname.cmp(&host.hostname));
            tls_changed || !host.is_ok_and(|i| cached.matches(&hosts[i]))
        });
        for (_, host) in removed {
            host.release_clusters(&mut ref_counts);
            changed = true;
        }
        for host in hosts {
            if let Some(cached) = self.hosts.get_mut(&host.hostname) {
                changed |= cached.update(host, context, &mut ref_counts);
            } else {
                let mut cached = CachedVirtualHost::new(host);
                cached.update(host, context, &mut ref_counts);
                self.hosts.insert(host.hostname.clone(), cached);
                changed = true;
            }
        }
        changed.then(|| {
            let body = self.encode(context);
            XdsResource::from_body(context.config_name, body)
                .with_clusters(self.cluster_counts.keys().cloned())
        })
    }

    /// Encodes the route configuration. The rows are replaced by slices of the result, so that the
    /// bytes are stored only once.
    fn encode(&mut self, context: Context<'_>) -> Bytes {
        let mut body = route::encode_config_head(context.config_name, &context.view.tags);
        let mut starts = Vec::new();
        for (hostname, host) in self.hosts.iter().rev() {
            let head = encode_head(hostname, host, self.secure);
            let rows: usize = host.rows().iter().map(|row| row.body.len()).sum();
            body.reserve(head.len() + rows + 16);
            wire::append_header(&mut body, route::VIRTUAL_HOSTS, head.len() + rows);
            body.extend_from_slice(&head);
            for row in host.rows() {
                starts.push(body.len());
                body.extend_from_slice(&row.body);
            }
        }
        let body = Bytes::from(body);
        let rows = self
            .hosts
            .values_mut()
            .rev()
            .flat_map(CachedVirtualHost::rows_mut);
        for (row, start) in rows.zip(starts) {
            row.body = body.slice(start..start + row.body.len());
        }
        body
    }

    /// Releases all cluster references.
    pub(super) fn release_clusters(mut self, clusters: &mut ClusterCache) {
        let mut ref_counts = ClusterRefCounts {
            group: clusters,
            table: &mut self.cluster_counts,
        };
        for host in self.hosts.into_values() {
            host.release_clusters(&mut ref_counts);
        }
    }

    /// Copies the cached diagnostics into `report`. `name` is the name of the route configuration.
    pub(super) fn report(
        &self,
        name: &str,
        clusters: &ClusterCache,
        report: &mut RenderDiagnostics,
    ) {
        let any_without_endpoints = clusters.any_without_endpoints();
        for host in self.hosts.values() {
            host.report(report);
            if any_without_endpoints {
                host.report_no_endpoints(name, clusters, report);
            }
        }
    }
}

/// Encodes a virtual host without its rows. A host that has no rows gets its 404 or 421 route
/// instead.
fn encode_head(hostname: &str, host: &CachedVirtualHost, secure: bool) -> Vec<u8> {
    if host.misdirected {
        return route::encode_misdirected_host(hostname);
    }
    if host.rows().is_empty() {
        let mut head = route::encode_host_head(hostname, secure, None);
        route::write_no_routes(&mut head);
        return head;
    }
    route::encode_host_head(hostname, secure, host.retry.as_ref())
}
