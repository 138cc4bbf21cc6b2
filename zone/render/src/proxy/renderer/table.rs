//! A route table: its virtual hosts, and the route configuration that is put together from their rows.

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

/// The table of one group of listeners.
#[derive(Debug, Default)]
pub(super) struct CachedRouteTable {
    /// Whether it was put together before.
    written: bool,
    secure: bool,
    /// By hostname.
    hosts: BTreeMap<String, CachedVirtualHost>,
    /// Clusters that the route configuration uses, and how often.
    used: BTreeMap<Arc<str>, usize>,
}

impl CachedRouteTable {
    /// Makes the hosts these; the route configuration, unless it is what it was.
    pub(super) fn update(
        &mut self,
        context: Context<'_>,
        hosts: &[Host<'_>],
        clusters: &mut ClusterCache,
    ) -> Option<XdsResource> {
        let mut uses = ClusterRefCounts {
            all: clusters,
            here: &mut self.used,
        };
        let anew = self.secure != context.secure;
        let mut changed = !self.written || anew;
        self.written = true;
        self.secure = context.secure;
        let gone = self.hosts.extract_if(.., |hostname, known| {
            // In descending order, see `hosts`.
            let host = hosts.binary_search_by(|host| hostname.cmp(&host.hostname));
            anew || !host.is_ok_and(|i| known.is(&hosts[i]))
        });
        for (_, host) in gone {
            host.forget(&mut uses);
            changed = true;
        }
        for host in hosts {
            if let Some(known) = self.hosts.get_mut(&host.hostname) {
                changed |= known.update(host, context, &mut uses);
            } else {
                let mut known = CachedVirtualHost::new(host);
                known.update(host, context, &mut uses);
                self.hosts.insert(host.hostname.clone(), known);
                changed = true;
            }
        }
        changed.then(|| {
            let body = self.write(context);
            XdsResource::from_body(context.part, body).with_clusters(self.used.keys().cloned())
        })
    }

    /// Puts the route configuration together. The rows become slices of it, so that nothing is in memory twice.
    fn write(&mut self, context: Context<'_>) -> Bytes {
        let mut body = route::head(context.part, &context.shape.tags);
        let mut starts = Vec::new();
        for (hostname, host) in self.hosts.iter().rev() {
            let head = head(hostname, host, self.secure);
            let rows: usize = host.rows().iter().map(|row| row.body.len()).sum();
            body.reserve(head.len() + rows + 16);
            wire::open(&mut body, route::VIRTUAL_HOSTS, head.len() + rows);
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

    /// Takes back all uses of clusters.
    pub(super) fn forget(mut self, clusters: &mut ClusterCache) {
        let mut uses = ClusterRefCounts {
            all: clusters,
            here: &mut self.used,
        };
        for host in self.hosts.into_values() {
            host.forget(&mut uses);
        }
    }

    /// Repeats what is wrong or surprising; `name` is the route configuration's.
    pub(super) fn report(
        &self,
        name: &str,
        clusters: &ClusterCache,
        report: &mut RenderDiagnostics,
    ) {
        let nobody = clusters.some_have_nobody();
        for host in self.hosts.values() {
            host.report(report);
            if nobody {
                host.report_nobody(name, clusters, report);
            }
        }
    }
}

/// A virtual host but for its rows, or with what it has instead of them.
fn head(hostname: &str, host: &CachedVirtualHost, secure: bool) -> Vec<u8> {
    if host.misdirected {
        return route::misdirected(hostname);
    }
    if host.rows().is_empty() {
        let mut head = route::host_head(hostname, secure, None);
        route::write_no_routes(&mut head);
        return head;
    }
    route::host_head(hostname, secure, host.retry.as_ref())
}
