//! Caches the encoded routes of one virtual host in precedence order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use torii_mesh::{GatewayGroupView, IndexedRoute, ListenerPolicies};
use torii_proto::envoy::config::route::v3::RetryPolicy;
use torii_resource::tags::Tags;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::action::{ClusterRefPosition, RouteContext, RouteHost};
use crate::gateway::entry::RouteEntry;
use crate::gateway::precedence::SortKey;
use crate::gateway::virtual_hosts::Host;
use crate::gateway::{entry, policies, precedence, redirect, route, shadowed};
use crate::proxy::renderer::clusters::{ClusterCache, ClusterUse};
use crate::proxy::renderer::diff::difference;
use crate::resource::XdsResourceError;

/// Maximum number of new rows that are inserted one at a time, which avoids a sort that would read
/// all rows.
const MAX_SINGLE_INSERTS: usize = 16;

/// The rendering inputs other than the route and the virtual host.
#[derive(Clone, Copy, Debug)]
pub(super) struct Context<'c> {
    /// Name of the route configuration.
    pub(super) config_name: &'c str,
    pub(super) view: &'c GatewayGroupView,
    /// Whether the listener terminates TLS.
    pub(super) secure: bool,
    /// Clusters whose destination properties changed, so that their routes must be rendered again.
    pub(super) changed_clusters: &'c BTreeSet<Arc<str>>,
    /// Policies keyed by merged listener tags.
    pub(super) policies: &'c BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
}

/// Reference counts of clusters.
#[derive(Debug)]
pub(super) struct ClusterRefCounts<'c> {
    /// Counts for the whole gateway group.
    pub(super) group: &'c mut ClusterCache,
    /// Counts for this route configuration.
    pub(super) table: &'c mut BTreeMap<Arc<str>, usize>,
}

impl ClusterRefCounts<'_> {
    fn acquire(
        &mut self,
        cluster: &Arc<str>,
        destination: &Tags,
        tags: &Arc<Tags>,
        view: &GatewayGroupView,
    ) {
        self.group
            .acquire((cluster, ClusterUse::Http), destination, tags, view);
        *self.table.entry(cluster.clone()).or_default() += 1;
    }

    fn release(&mut self, cluster: &Arc<str>) {
        self.group.release(cluster, ClusterUse::Http);
        if let Some(count) = self.table.get_mut(cluster) {
            *count -= 1;
            if *count == 0 {
                self.table.remove(cluster);
            }
        }
    }
}

/// The cached state of one virtual host of a listener.
#[derive(Debug)]
pub(super) struct CachedVirtualHost {
    tags: Arc<Tags>,
    /// Whether the hostname belongs to another listener.
    pub(super) misdirected: bool,
    /// The policies that the rows were rendered with.
    policies: Arc<ListenerPolicies>,
    /// Retry policy of the host.
    pub(super) retry: Option<RetryPolicy>,
    routes: BTreeMap<Arc<str>, AttachedRoute>,
    /// The entries of all routes, in precedence order.
    rows: Vec<CachedRoute>,
    /// Warnings about shadowed matches and redirect loops.
    notes: Vec<XdsResourceError>,
}

/// An encoded route entry.
#[derive(Debug)]
pub(super) struct CachedRoute {
    key: SortKey,
    /// Whether the entry redirects requests to their own URL.
    is_loop: bool,
    /// The entry as encoded in the virtual host.
    pub(super) body: Bytes,
}

/// A route attached to the virtual host, with its diagnostics and cluster references.
#[derive(Debug)]
struct AttachedRoute {
    route: Arc<IndexedRoute>,
    errors: Vec<XdsResourceError>,
    notes: Vec<XdsResourceError>,
    /// Referenced clusters and where the route references them, without duplicates.
    cluster_refs: Vec<(Arc<str>, ClusterRefPosition)>,
}

impl CachedVirtualHost {
    /// Creates a virtual host without routes.
    pub(super) fn new(host: &Host<'_>) -> Self {
        Self {
            tags: host.tags.clone(),
            misdirected: host.misdirected,
            policies: Arc::default(),
            retry: None,
            routes: BTreeMap::new(),
            rows: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// Returns whether this cache entry is valid for `host`, ignoring its routes.
    pub(super) fn matches(&self, host: &Host<'_>) -> bool {
        self.tags == *host.tags && self.misdirected == host.misdirected
    }

    /// Updates the rows to match the routes of `host`. Returns whether any row changed.
    pub(super) fn update(
        &mut self,
        host: &Host<'_>,
        context: Context<'_>,
        ref_counts: &mut ClusterRefCounts<'_>,
    ) -> bool {
        let policies = context
            .policies
            .get(&self.tags)
            .cloned()
            .unwrap_or_default();
        let policies_changed = !Arc::ptr_eq(&self.policies, &policies);
        if policies_changed {
            self.retry = policies::host_retry_policy(&policies);
            self.policies = policies;
        }
        let before = self
            .routes
            .iter()
            .filter(|(_, attached)| {
                !policies_changed && !attached.references_any(context.changed_clusters)
            })
            .map(|(name, attached)| (name, &attached.route));
        let after = host.routes.iter().map(|route| (&route.name, *route));
        let mut changes = difference(before, after);
        if policies_changed || !context.changed_clusters.is_empty() {
            // Add the removed routes that the filter above excluded from the diff.
            let removed = self.routes.keys().filter(|name| {
                let position = host.routes.binary_search_by(|route| route.name.cmp(name));
                position.is_err() && !changes.iter().any(|(changed, _)| changed == *name)
            });
            let removed: Vec<_> = removed.map(|name| (name.clone(), None)).collect();
            changes.extend(removed);
            changes.sort_by(|(left, _), (right, _)| left.cmp(right));
        }
        if changes.is_empty() {
            return false;
        }
        self.rows.retain(|row| {
            changes
                .binary_search_by(|(name, _)| name.cmp(&row.key.name))
                .is_err()
        });
        let sorted = self.rows.len();
        for (name, route) in changes {
            if let Some(attached) = self.routes.remove(&name) {
                attached.release(ref_counts);
            }
            if let Some(route) = route {
                let attached = self.attach(route, &host.hostname, context, ref_counts);
                self.routes.insert(name, attached);
            }
        }
        self.sort_new_rows(sorted);
        self.notes = self.find_notes(host, context);
        true
    }

    /// Returns warnings for shadowed matches and for the first redirect loop of each route.
    fn find_notes(&self, host: &Host<'_>, context: Context<'_>) -> Vec<XdsResourceError> {
        let keys: Vec<&SortKey> = self.rows.iter().map(|row| &row.key).collect();
        let criteria = |index: usize| {
            let key = keys[index];
            key.find(self.routes.get(&key.name)?.route.served())
        };
        let shadowed_matches = shadowed::find(&host.hostname, &keys, criteria);
        // A shadowed redirect never runs, so it cannot loop.
        let shadowed_keys: BTreeSet<&SortKey> =
            shadowed_matches.iter().map(|(key, _)| *key).collect();
        let mut loops = BTreeMap::new();
        for row in &self.rows {
            if row.is_loop && !shadowed_keys.contains(&row.key) {
                loops.entry(&row.key.name).or_insert(&row.key);
            }
        }
        // The message omits the hostname so that the mistake is reported once, not once per virtual
        // host.
        let scheme = if context.secure { "HTTPS" } else { "HTTP" };
        let loops = loops.into_values().map(|key| {
            let reason = format!(
                "redirect loop: {scheme} requests are redirected to their own URL. Restrict the selectors to the other listeners, or set a different scheme, hostname, port or path"
            );
            (key, reason)
        });
        let mut report = RenderDiagnostics::default();
        for (key, reason) in shadowed_matches.into_iter().chain(loops) {
            if let Some(attached) = self.routes.get(&key.name) {
                let location = DiagnosticLocation {
                    xds_name: context.config_name,
                    resource: &attached.route.key,
                };
                report.note(location, key.field(), reason);
            }
        }
        report.finish().1
    }

    /// Returns the encoded entries in precedence order.
    pub(super) fn rows(&self) -> &[CachedRoute] {
        &self.rows
    }

    /// Returns the encoded entries for modification.
    pub(super) fn rows_mut(&mut self) -> &mut [CachedRoute] {
        &mut self.rows
    }

    /// Moves the new rows into position. The first `sorted` rows must already be in order.
    fn sort_new_rows(&mut self, sorted: usize) {
        if self.rows.len() - sorted > MAX_SINGLE_INSERTS {
            self.rows.sort_by(|left, right| left.key.cmp(&right.key));
            return;
        }
        for row in self.rows.split_off(sorted) {
            let at = self
                .rows
                .partition_point(|existing| existing.key <= row.key);
            self.rows.insert(at, row);
        }
    }

    /// Renders a route and appends its rows.
    fn attach(
        &mut self,
        route: &Arc<IndexedRoute>,
        hostname: &str,
        context: Context<'_>,
        ref_counts: &mut ClusterRefCounts<'_>,
    ) -> AttachedRoute {
        let mut report = RenderDiagnostics::default();
        let location = DiagnosticLocation {
            xds_name: context.config_name,
            resource: &route.key,
        };
        let entries = entry::served_entries(route, location, &mut report);
        let cluster_refs =
            self.encode_entries(&entries, hostname, context, ref_counts, &mut report);
        let (errors, notes) = report.finish();
        AttachedRoute {
            route: route.clone(),
            errors,
            notes,
            cluster_refs,
        }
    }

    fn encode_entries(
        &mut self,
        entries: &[RouteEntry<'_>],
        hostname: &str,
        context: Context<'_>,
        ref_counts: &mut ClusterRefCounts<'_>,
        report: &mut RenderDiagnostics,
    ) -> Vec<(Arc<str>, ClusterRefPosition)> {
        let mut route_context = RouteContext::new(context.view);
        let route_host = RouteHost {
            tags: &self.tags,
            policies: &self.policies,
            retry: self.retry.as_ref(),
            secure: context.secure,
        };
        for entry in entries {
            let mut body = Vec::new();
            route::write(entry, route_host, &mut route_context, &mut body);
            self.rows.push(CachedRoute {
                key: precedence::sort_key(entry),
                is_loop: redirect::is_loop(entry, hostname, context.secure),
                body: Bytes::from(body),
            });
        }
        for (policy, reason) in route_context.policy_errors {
            let location = DiagnosticLocation {
                xds_name: context.config_name,
                resource: &policy,
            };
            report.error(location, "conf", reason);
        }
        let mut references = route_context.cluster_refs;
        references.sort_unstable_by(|left, right| {
            (&left.cluster, left.position).cmp(&(&right.cluster, right.position))
        });
        references.dedup_by(|left, right| {
            left.cluster == right.cluster && left.position == right.position
        });
        for cluster_ref in &references {
            ref_counts.acquire(
                &cluster_ref.cluster,
                cluster_ref.destination,
                &self.tags,
                context.view,
            );
        }
        references
            .into_iter()
            .map(|cluster_ref| (cluster_ref.cluster, cluster_ref.position))
            .collect()
    }

    /// Releases all cluster references.
    pub(super) fn release_clusters(self, ref_counts: &mut ClusterRefCounts<'_>) {
        for attached in self.routes.into_values() {
            attached.release(ref_counts);
        }
    }

    /// Copies the cached diagnostics of all routes into `report`.
    pub(super) fn report(&self, report: &mut RenderDiagnostics) {
        for attached in self.routes.values() {
            report.extend_errors(&attached.errors);
            report.extend_notes(&attached.notes);
        }
        report.extend_notes(&self.notes);
    }

    /// Reports backends without endpoints.
    pub(super) fn report_no_endpoints(
        &self,
        config_name: &str,
        clusters: &ClusterCache,
        report: &mut RenderDiagnostics,
    ) {
        for attached in self.routes.values() {
            let location = DiagnosticLocation {
                xds_name: config_name,
                resource: &attached.route.key,
            };
            for (cluster, position) in &attached.cluster_refs {
                if let Some((service, reason)) = clusters.no_endpoints_reason(cluster) {
                    position.report_no_endpoints(location, service, reason, report);
                }
            }
        }
    }
}

impl AttachedRoute {
    fn release(&self, ref_counts: &mut ClusterRefCounts<'_>) {
        for (cluster, _) in &self.cluster_refs {
            ref_counts.release(cluster);
        }
    }

    /// Returns whether the route references any of these clusters.
    fn references_any(&self, changed_clusters: &BTreeSet<Arc<str>>) -> bool {
        !changed_clusters.is_empty()
            && self
                .cluster_refs
                .iter()
                .any(|(cluster, _)| changed_clusters.contains(cluster))
    }
}
