//! A virtual host: its routes as they were written, in their order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use torii_mesh::{GatewayGroupView, IndexedRoute, ListenerPolicies};
use torii_proto::envoy::config::route::v3::RetryPolicy;
use torii_resource::tags::Tags;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::action::{ClusterRefSite, RouteContext, RouteHost};
use crate::gateway::entry::RouteEntry;
use crate::gateway::precedence::SortKey;
use crate::gateway::virtual_hosts::Host;
use crate::gateway::{entry, policies, precedence, redirect, route, shadowed};
use crate::proxy::renderer::clusters::{ClusterCache, ClusterUse};
use crate::proxy::renderer::diff::difference;
use crate::resource::XdsResourceError;

/// So many rows are put among many others one by one: a sort would read all of them.
const FEW: usize = 16;

/// Context of what is written, besides route and host.
#[derive(Clone, Copy, Debug)]
pub(super) struct Context<'c> {
    /// Name of the route configuration.
    pub(super) part: &'c str,
    pub(super) shape: &'c GatewayGroupView,
    /// Whether clients speak TLS with the listener.
    pub(super) secure: bool,
    /// Clusters of whom a route has to know something new.
    pub(super) told: &'c BTreeSet<Arc<str>>,
    /// By merged tags of listeners.
    pub(super) policies: &'c BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
}

/// Counts of the uses of clusters.
#[derive(Debug)]
pub(super) struct ClusterRefCounts<'c> {
    /// By the class.
    pub(super) all: &'c mut ClusterCache,
    /// By the route configuration.
    pub(super) here: &'c mut BTreeMap<Arc<str>, usize>,
}

impl ClusterRefCounts<'_> {
    fn take(
        &mut self,
        cluster: &Arc<str>,
        destination: &Tags,
        tags: &Arc<Tags>,
        shape: &GatewayGroupView,
    ) {
        self.all
            .take((cluster, ClusterUse::Http), destination, tags, shape);
        *self.here.entry(cluster.clone()).or_default() += 1;
    }

    fn release(&mut self, cluster: &Arc<str>) {
        self.all.release(cluster, ClusterUse::Http);
        if let Some(uses) = self.here.get_mut(cluster) {
            *uses -= 1;
            if *uses == 0 {
                self.here.remove(cluster);
            }
        }
    }
}

/// A virtual host of a listener with these merged tags.
#[derive(Debug)]
pub(super) struct CachedVirtualHost {
    tags: Arc<Tags>,
    /// Another listener serves it.
    pub(super) misdirected: bool,
    /// The policies that its rows were written with.
    policies: Arc<ListenerPolicies>,
    /// Retry policy of the host.
    pub(super) retry: Option<RetryPolicy>,
    routes: BTreeMap<Arc<str>, Attached>,
    /// The entries of all routes, in their order.
    rows: Vec<CachedRoute>,
    /// Matches that no request comes to, and redirects that lead clients in a circle.
    notes: Vec<XdsResourceError>,
}

/// An entry of the route table.
#[derive(Debug)]
pub(super) struct CachedRoute {
    key: SortKey,
    /// Whether it leads clients back to where they come from.
    leads_back: bool,
    /// The entry as it stands in the virtual host.
    pub(super) body: Bytes,
}

/// A route, and what it is about apart from its rows.
#[derive(Debug)]
struct Attached {
    route: Arc<IndexedRoute>,
    errors: Vec<XdsResourceError>,
    notes: Vec<XdsResourceError>,
    /// Clusters by where they are named; each once.
    uses: Vec<(Arc<str>, ClusterRefSite)>,
}

impl CachedVirtualHost {
    /// A host that has no routes yet.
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

    /// Whether this is the host, with whatever routes.
    pub(super) fn is(&self, host: &Host<'_>) -> bool {
        self.tags == *host.tags && self.misdirected == host.misdirected
    }

    /// Makes the rows those of the host's routes; whether any differs.
    pub(super) fn update(
        &mut self,
        host: &Host<'_>,
        context: Context<'_>,
        uses: &mut ClusterRefCounts<'_>,
    ) -> bool {
        let policies = context
            .policies
            .get(&self.tags)
            .cloned()
            .unwrap_or_default();
        let anew = !Arc::ptr_eq(&self.policies, &policies);
        if anew {
            self.retry = policies::retries_of_host(&policies);
            self.policies = policies;
        }
        let before = self
            .routes
            .iter()
            .filter(|(_, attached)| !anew && !attached.is_told(context.told))
            .map(|(name, attached)| (name, &attached.route));
        let after = host.routes.iter().map(|route| (&route.name, *route));
        let mut changes = difference(before, after);
        if anew || !context.told.is_empty() {
            // Routes that are gone and were passed over above.
            let gone = self.routes.keys().filter(|name| {
                let of_host = host.routes.binary_search_by(|route| route.name.cmp(name));
                of_host.is_err() && !changes.iter().any(|(changed, _)| changed == *name)
            });
            let gone: Vec<_> = gone.map(|name| (name.clone(), None)).collect();
            changes.extend(gone);
            changes.sort_by(|(one, _), (other, _)| one.cmp(other));
        }
        if changes.is_empty() {
            return false;
        }
        self.rows.retain(|row| {
            changes
                .binary_search_by(|(name, _)| name.cmp(&row.key.name))
                .is_err()
        });
        let kept = self.rows.len();
        for (name, route) in changes {
            if let Some(attached) = self.routes.remove(&name) {
                attached.release(uses);
            }
            if let Some(route) = route {
                let attached = self.attach(route, &host.hostname, context, uses);
                self.routes.insert(name, attached);
            }
        }
        self.bring_into_order(kept);
        self.notes = self.find_notes(host, context);
        true
    }

    /// The matches that another one takes everything from, and of each route a redirect that leads back.
    fn find_notes(&self, host: &Host<'_>, context: Context<'_>) -> Vec<XdsResourceError> {
        let keys: Vec<&SortKey> = self.rows.iter().map(|row| &row.key).collect();
        let criteria = |place: usize| {
            let key = keys[place];
            key.find(self.routes.get(&key.name)?.route.served())
        };
        let hidden = shadowed::find(&host.hostname, &keys, criteria);
        // Those lead nobody anywhere.
        let idle: BTreeSet<&SortKey> = hidden.iter().map(|(key, _)| *key).collect();
        let mut back = BTreeMap::new();
        for row in &self.rows {
            if row.leads_back && !idle.contains(&row.key) {
                back.entry(&row.key.name).or_insert(&row.key);
            }
        }
        // Without the host: it is one mistake, however many hosts the listeners have.
        let by = if context.secure { "HTTPS" } else { "HTTP" };
        let back = back.into_values().map(|key| {
            let reason = format!(
                "leads clients that come by {by} back to where they come from, for ever: let selectors choose the other listeners \
                 only, or name another scheme, hostname, port or path"
            );
            (key, reason)
        });
        let mut report = RenderDiagnostics::default();
        for (key, reason) in hidden.into_iter().chain(back) {
            if let Some(attached) = self.routes.get(&key.name) {
                let place = DiagnosticLocation {
                    part: context.part,
                    resource: &attached.route.key,
                };
                report.note(place, key.field(), reason);
            }
        }
        report.finish().1
    }

    /// Entries that Envoy gets, in its order.
    pub(super) fn rows(&self) -> &[CachedRoute] {
        &self.rows
    }

    /// The same, to be changed.
    pub(super) fn rows_mut(&mut self) -> &mut [CachedRoute] {
        &mut self.rows
    }

    /// Brings the rows after the first `kept`, which are in order, to their places.
    fn bring_into_order(&mut self, kept: usize) {
        if self.rows.len() - kept > FEW {
            self.rows.sort_by(|one, other| one.key.cmp(&other.key));
            return;
        }
        for row in self.rows.split_off(kept) {
            let at = self.rows.partition_point(|known| known.key <= row.key);
            self.rows.insert(at, row);
        }
    }

    /// Writes the rows of a route at the end.
    fn attach(
        &mut self,
        route: &Arc<IndexedRoute>,
        hostname: &str,
        context: Context<'_>,
        uses: &mut ClusterRefCounts<'_>,
    ) -> Attached {
        let mut report = RenderDiagnostics::default();
        let place = DiagnosticLocation {
            part: context.part,
            resource: &route.key,
        };
        let entries = entry::served(route, place, &mut report);
        let uses = self.write(&entries, hostname, context, uses, &mut report);
        let (errors, notes) = report.finish();
        Attached {
            route: route.clone(),
            errors,
            notes,
            uses,
        }
    }

    fn write(
        &mut self,
        entries: &[RouteEntry<'_>],
        hostname: &str,
        context: Context<'_>,
        uses: &mut ClusterRefCounts<'_>,
        report: &mut RenderDiagnostics,
    ) -> Vec<(Arc<str>, ClusterRefSite)> {
        let mut forwarding = RouteContext::new(context.shape);
        let scene = RouteHost {
            tags: &self.tags,
            policies: &self.policies,
            retry: self.retry.as_ref(),
            secure: context.secure,
        };
        for entry in entries {
            let mut body = Vec::new();
            route::write(entry, scene, &mut forwarding, &mut body);
            self.rows.push(CachedRoute {
                key: precedence::key(entry),
                leads_back: redirect::leads_back(entry, hostname, context.secure),
                body: Bytes::from(body),
            });
        }
        for (policy, reason) in forwarding.faults {
            let place = DiagnosticLocation {
                part: context.part,
                resource: &policy,
            };
            report.error(place, "conf", reason);
        }
        let mut named = forwarding.uses;
        named.sort_unstable_by(|one, other| {
            (&one.cluster, one.spot).cmp(&(&other.cluster, other.spot))
        });
        named.dedup_by(|one, other| one.cluster == other.cluster && one.spot == other.spot);
        for one in &named {
            uses.take(&one.cluster, one.destination, &self.tags, context.shape);
        }
        named
            .into_iter()
            .map(|one| (one.cluster, one.spot))
            .collect()
    }

    /// Takes back all uses of clusters.
    pub(super) fn forget(self, uses: &mut ClusterRefCounts<'_>) {
        for attached in self.routes.into_values() {
            attached.release(uses);
        }
    }

    /// Repeats what was wrong with routes.
    pub(super) fn report(&self, report: &mut RenderDiagnostics) {
        for attached in self.routes.values() {
            report.repeat(&attached.errors);
            report.repeat_notes(&attached.notes);
        }
        report.repeat_notes(&self.notes);
    }

    /// Reports backends that nobody serves.
    pub(super) fn report_nobody(
        &self,
        part: &str,
        clusters: &ClusterCache,
        report: &mut RenderDiagnostics,
    ) {
        for attached in self.routes.values() {
            let place = DiagnosticLocation {
                part,
                resource: &attached.route.key,
            };
            for (cluster, spot) in &attached.uses {
                if let Some((service, nobody)) = clusters.nobody(cluster) {
                    spot.note(place, service, nobody, report);
                }
            }
        }
    }
}

impl Attached {
    fn release(&self, uses: &mut ClusterRefCounts<'_>) {
        for (cluster, _) in &self.uses {
            uses.release(cluster);
        }
    }

    /// Whether one of its clusters is told of.
    fn is_told(&self, told: &BTreeSet<Arc<str>>) -> bool {
        !told.is_empty() && self.uses.iter().any(|(cluster, _)| told.contains(cluster))
    }
}
