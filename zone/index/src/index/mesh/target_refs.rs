//! Applies changes of targetRef policies. They take effect at the end of a batch, so that each proxy
//! is matched once however many policies changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_gateway_api::edge::MeshEdgePolicies;
use torii_resource::kinds::MeshHTTPRoute;
use torii_resource::targetref::{MatchedPolicies, TargetKind, TargetRefPolicy};
use torii_resource::{KindEntry, Resource, ResourceKey};

use crate::catalog::ServiceCatalog;
use crate::index::AffectedProxies;
use crate::index::counts::{self, Counts};
use crate::index::mesh::MeshIndex;
use crate::index::mesh::members::invalidate_group;
use crate::index::service_users::set_service_user;

/// The policies of each sidecar, and the changes of the current batch.
#[derive(Clone, Debug, Default)]
pub(super) struct TargetRefState {
    /// Omits the sidecars that no policy selects.
    by_sidecar: BTreeMap<Arc<str>, MatchedPolicies>,
    /// The number of sidecars that each policy selects, if it is not for the whole mesh.
    pub(super) sidecar_counts: Counts<ResourceKey>,
    /// The services that the routes of sidecars refer to.
    pub(super) routed_services: BTreeSet<Arc<str>>,
    /// The old and new versions of the changed policies.
    changed: Vec<Arc<TargetRefPolicy>>,
    /// The Dataplanes that were added, changed or removed.
    pub(super) changed_sidecars: BTreeSet<Arc<str>>,
    /// Set when backends may resolve to other services than before.
    pub(super) catalog_changed: bool,
    /// The catalog at the end of the previous batch.
    previous_catalog: ServiceCatalog,
}

impl TargetRefState {
    fn set(&mut self, sidecar: Arc<str>, matched: MatchedPolicies) {
        let before = self.by_sidecar.remove(&sidecar).unwrap_or_default();
        for (policies, change) in [(&matched, 1), (&before, -1)] {
            for policy in policies
                .iter()
                .filter(|one| one.target.kind != TargetKind::Mesh)
            {
                counts::add(&mut self.sidecar_counts, &policy.key, change);
            }
        }
        if !matched.is_empty() {
            self.by_sidecar.insert(sidecar, matched);
        }
    }

    /// Returns the policies that select any part of a sidecar.
    pub(super) fn of_sidecar(&self, name: &str) -> MatchedPolicies {
        self.by_sidecar.get(name).cloned().unwrap_or_default()
    }
}

impl MeshIndex {
    /// Adds, replaces or removes a targetRef policy.
    ///
    /// # Errors
    /// Returns why the policy cannot be decoded. It is still matched, so that a security policy
    /// fails closed. Also fails for a MeshHTTPRoute whose last known good version is served instead.
    pub(super) fn put_target_ref_policy(
        &mut self,
        kind: &KindEntry,
        key: &ResourceKey,
        resource: Option<&Resource>,
        last_known_good: Option<&Resource>,
    ) -> Result<(), String> {
        let new = resource.and_then(|resource| kind.decode_target_ref_policy(resource));
        let invalid = new.as_ref().and_then(|policy| policy.invalid.clone());
        if let Some(previous) = last_known_good
            && let Some(route) = new.as_ref().and_then(|new| new.spec::<MeshHTTPRoute>())
        {
            self.put_target_ref_policy(kind, key, Some(previous), None)?;
            let reason = route.check();
            return Err(format!(
                "{reason}; the last known good version is still being served"
            ));
        }
        let changed = self.tables.target_refs.put(key, new);
        self.target_refs.changed.extend(changed);
        invalid.map_or(Ok(()), |violations| Err(violations.to_string()))
    }

    /// Matches the proxies that the batch may have affected.
    pub(super) fn refresh_target_refs(&mut self, affected: &mut AffectedProxies) {
        let mut changed = std::mem::take(&mut self.target_refs.changed);
        let catalog_changed = std::mem::take(&mut self.target_refs.catalog_changed);
        if changed.iter().any(|policy| !policy.is_route()) {
            self.refresh_access(affected);
        }
        if catalog_changed || !changed.is_empty() {
            self.match_groups(catalog_changed, affected);
        }
        changed.retain(|policy| {
            let kind = policy.target.kind;
            !kind.is_api_route() && !matches!(kind, TargetKind::MeshGateway | TargetKind::Gateway)
        });
        if catalog_changed || changed.iter().any(|policy| policy.is_route()) {
            let routes = self
                .tables
                .target_refs
                .effective()
                .iter()
                .filter(|policy| policy.target.kind != TargetKind::MeshGateway);
            self.target_refs.routed_services = self.tables.backend_services(routes);
        }
        self.match_sidecars(&changed, affected);
        if catalog_changed {
            self.invalidate_changed_backends(affected);
        }
    }

    /// Invalidates the sidecars with a route whose backend may now resolve to another service or to none.
    /// The changed service is then no longer among the routed ones, so it does not invalidate them.
    fn invalidate_changed_backends(&mut self, affected: &mut AffectedProxies) {
        let catalog = &self.tables.catalog;
        let zone = &self.tables.zone;
        let previous = std::mem::replace(&mut self.target_refs.previous_catalog, catalog.clone());
        let routes: BTreeSet<_> = self
            .tables
            .target_refs
            .effective()
            .iter()
            .filter(|route| {
                let mut backends = route.backends.iter();
                !backends
                    .all(|backend| catalog.matches_same(&previous, backend, &route.identity, zone))
            })
            .map(|route| &route.key)
            .collect();
        if routes.is_empty() {
            return;
        }
        for (name, matched) in &self.target_refs.by_sidecar {
            if matched.iter().any(|policy| routes.contains(&policy.key)) {
                affected.sidecars.insert(self.id(name));
            }
        }
    }

    /// Replaces the edge policies of the mesh's MeshGateways.
    pub(in crate::index) fn put_edge_policies(
        &mut self,
        policies: Arc<MeshEdgePolicies>,
        affected: &mut AffectedProxies,
    ) {
        self.tables.edge_policies = policies;
        self.match_groups(false, affected);
    }

    fn match_groups(&mut self, catalog_changed: bool, affected: &mut AffectedProxies) {
        for (name, group) in &mut self.groups {
            let change = group.match_target_refs(&self.tables);
            if change.affected || catalog_changed && group.has_target_ref_routes() {
                invalidate_group(group, affected);
            }
            for service in change.services {
                let uses = group.uses(&service);
                set_service_user(&mut self.groups_by_service, &service, name, uses);
            }
        }
    }

    fn match_sidecars(&mut self, changed: &[Arc<TargetRefPolicy>], affected: &mut AffectedProxies) {
        let mut names = std::mem::take(&mut self.target_refs.changed_sidecars);
        let table = &self.tables.target_refs;
        let zone = &*self.tables.zone;
        if table.is_empty() && changed.is_empty() && self.target_refs.by_sidecar.is_empty() {
            return;
        }
        if !changed.is_empty() {
            let selected = self.tables.dataplanes.sidecars().filter(|(name, sidecar)| {
                let proxy = sidecar.unpack(self.id(name));
                let attachments = proxy.attachments(zone);
                changed.iter().any(|policy| {
                    attachments
                        .iter()
                        .any(|attachment| table.selects(policy, attachment))
                })
            });
            names.extend(selected.map(|(name, _)| name.clone()));
        }
        // Replicas share one copy.
        let mut distinct = BTreeSet::new();
        for name in names {
            let Some(proxy) = self.dataplane(&name) else {
                self.target_refs.set(name, MatchedPolicies::default());
                continue;
            };
            let matched = table.matching(&proxy.attachments(zone));
            if matched == self.target_refs.of_sidecar(&name) {
                continue;
            }
            affected.sidecars.insert(proxy.id);
            distinct.insert(matched.clone());
            let shared = distinct.get(&matched).cloned().unwrap_or(matched);
            self.target_refs.set(name, shared);
        }
    }
}
