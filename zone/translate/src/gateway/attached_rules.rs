//! Caches the translation of the MeshHTTPRoute rules of one virtual host.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::{self as ir, Diagnostic, DiagnosticLocation, Diagnostics};
use torii_resource::targetref::TargetRefPolicy;

use crate::gateway::clusters::{ClusterCache, ClusterUse};
use crate::gateway::diff::difference;
use crate::gateway::virtual_host::Context;
use crate::kuma::backend::BackendPosition;
use crate::kuma::virtual_hosts::Host;
use crate::mesh_routes::http_route;
use crate::mesh_routes::listener_rules::HostRule;

/// The rules of a virtual host, by key.
#[derive(Debug, Default)]
pub(super) struct AttachedRules(BTreeMap<Arc<str>, AttachedRule>);

#[derive(Debug)]
struct AttachedRule {
    rule: Arc<HostRule>,
    /// The IR routes of the rule.
    ids: Vec<ir::RouteId>,
    errors: Vec<Diagnostic>,
    notes: Vec<Diagnostic>,
    /// Referenced clusters and where a route references them.
    cluster_refs: Vec<(Arc<str>, Arc<TargetRefPolicy>, BackendPosition)>,
}

impl AttachedRules {
    /// Updates the rules to match those of `host`. Appends the new IR routes to `added`, and returns
    /// the IDs of those to remove.
    pub(super) fn update(
        &mut self,
        (host, context): (&Host<'_>, Context<'_>),
        clusters: &mut ClusterCache,
        traffic: &mut Arc<ir::TrafficPolicy>,
        added: &mut Vec<ir::Route>,
    ) -> BTreeSet<ir::RouteId> {
        let mut changes = BTreeMap::new();
        if !context.changed_clusters.is_empty() {
            let affected = self.0.iter().filter(|(_, attached)| {
                let mut references = attached.cluster_refs.iter();
                references.any(|(cluster, ..)| context.changed_clusters.contains(cluster))
            });
            changes.extend(affected.map(|(key, old)| (key.clone(), Some(old.rule.clone()))));
        }
        let before = self.0.values().map(|old| (&old.rule.key, &old.rule));
        let changed = difference(before, host.rules.iter().map(|rule| (&rule.key, *rule)));
        changes.extend(changed.into_iter().map(|(key, rule)| (key, rule.cloned())));

        let mut removed = BTreeSet::new();
        for (key, rule) in changes {
            if let Some(old) = self.0.remove(&key) {
                old.release_clusters(clusters);
                removed.extend(old.ids);
            }
            let Some(rule) = rule else { continue };
            let mut report = Diagnostics::default();
            let (routes, references) =
                http_route::translate(&rule, context.for_routes(host), traffic, &mut report);
            let cluster_refs = references.iter().map(|(backend, reference)| {
                let cluster = clusters.acquire(reference, ClusterUse::Http, context.view);
                (cluster, backend.policy.clone(), backend.position)
            });
            let (errors, notes) = report.finish();
            let attached = AttachedRule {
                rule: rule.clone(),
                ids: routes.iter().map(|route| route.id.clone()).collect(),
                errors,
                notes,
                cluster_refs: cluster_refs.collect(),
            };
            self.0.insert(key, attached);
            added.extend(routes);
        }
        removed
    }

    /// Releases all cluster references.
    pub(super) fn release_clusters(&self, clusters: &mut ClusterCache) {
        for attached in self.0.values() {
            attached.release_clusters(clusters);
        }
    }

    /// Copies the cached diagnostics into `report`.
    pub(super) fn report(&self, report: &mut Diagnostics) {
        for attached in self.0.values() {
            report.extend_errors(&attached.errors);
            report.extend_notes(&attached.notes);
        }
    }

    /// Reports unusable backends for the route table `table`.
    pub(super) fn report_unusable(
        &self,
        table: &str,
        clusters: &ClusterCache,
        report: &mut Diagnostics,
    ) {
        for (cluster, policy, position) in self.0.values().flat_map(|rule| &rule.cluster_refs) {
            if let Some((service, reason)) = clusters.unusable_backend(cluster) {
                let location = DiagnosticLocation {
                    xds_name: table,
                    resource: &policy.key,
                };
                position.report_unusable(location, service, reason, report);
            }
        }
    }
}

impl AttachedRule {
    fn release_clusters(&self, clusters: &mut ClusterCache) {
        for (cluster, ..) in &self.cluster_refs {
            clusters.release(cluster, ClusterUse::Http);
        }
    }
}
