//! The table of ExternalServices.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::kinds::TrafficPermission;
use torii_resource::tags::{Tags, match_rank};
use torii_resource::{CompactMap, policy};

use crate::index::unmatched::named_service;
use crate::model::{ExternalServiceView, IndexedExternalService, PolicySet};

/// ExternalServices of one mesh by name, and by service.
#[derive(Clone, Debug, Default)]
pub(super) struct ExternalServices {
    by_name: BTreeMap<Arc<str>, Arc<IndexedExternalService>>,
    by_service: BTreeMap<Arc<str>, BTreeMap<Arc<str>, Arc<IndexedExternalService>>>,
    /// Incremented on every change.
    pub(super) version: u64,
}

impl ExternalServices {
    /// Adds, replaces or removes an ExternalService and returns the previous one.
    pub(super) fn put(
        &mut self,
        name: &str,
        external: Option<Arc<IndexedExternalService>>,
    ) -> Option<Arc<IndexedExternalService>> {
        self.version += 1;
        let before = self.by_name.remove(name);
        if let Some(before) = &before
            && let Some(siblings) = self.by_service.get_mut(&before.service)
        {
            siblings.remove(name);
            if siblings.is_empty() {
                self.by_service.remove(&before.service);
            }
        }
        if let Some(external) = external {
            let name: Arc<str> = Arc::from(name);
            self.by_service
                .entry(external.service.clone())
                .or_default()
                .insert(name.clone(), external.clone());
            self.by_name.insert(name, external);
        }
        before
    }

    /// Returns the ExternalServices of `service` as seen by a proxy with these tag sets, or `None`
    /// if there are none.
    pub(super) fn view(
        &self,
        service: &str,
        policies: &PolicySet,
        proxy_tags: &[&Tags],
    ) -> Option<ExternalServiceView> {
        let services: Vec<_> = self.by_service.get(service)?.values().cloned().collect();
        let permitted = services
            .iter()
            .any(|external| permits(policies, proxy_tags, &external.tags));
        Some(ExternalServiceView {
            services,
            permitted,
        })
    }

    /// Returns the ExternalServices of `service`.
    pub(super) fn for_service(
        &self,
        service: &str,
    ) -> impl Iterator<Item = &Arc<IndexedExternalService>> {
        self.by_service
            .get(service)
            .into_iter()
            .flat_map(BTreeMap::values)
    }

    /// Returns the host and port of each ExternalService of `service`.
    pub(super) fn addresses(&self, service: &str) -> impl Iterator<Item = (&str, u32)> {
        self.for_service(service)
            .filter_map(|external| external.host_and_port())
    }

    /// Returns whether `service` has an ExternalService.
    pub(super) fn contains(&self, service: &str) -> bool {
        self.by_service.contains_key(service)
    }

    /// Returns the secrets that the ExternalServices of `service` reference.
    pub(super) fn secrets(&self, service: &str) -> impl Iterator<Item = &Arc<str>> {
        self.by_service
            .get(service)
            .into_iter()
            .flat_map(BTreeMap::values)
            .flat_map(|external| &external.secrets)
    }

    /// Returns the service names, sorted.
    pub(super) fn services(&self) -> impl Iterator<Item = &Arc<str>> + Clone {
        self.by_service.keys()
    }

    /// Returns the secrets that any ExternalService references.
    pub(super) fn all_secrets(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.values().flat_map(|external| &external.secrets)
    }

    /// Returns whether any ExternalService references the secret.
    pub(super) fn uses_secret(&self, name: &str) -> bool {
        self.by_name
            .values()
            .any(|external| external.secrets.contains(name))
    }

    /// Returns all ExternalServices, sorted by name.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<IndexedExternalService>> {
        self.by_name.values()
    }

    /// Returns whether the tags of any ExternalService match `selector`.
    pub(super) fn has_match(&self, selector: &Tags) -> bool {
        let matches = |one: &Arc<IndexedExternalService>| match_rank(selector, &one.tags).is_some();
        match named_service(selector) {
            Some(service) => self.for_service(service).any(matches),
            None => self.iter().any(matches),
        }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }
}

/// Returns whether a proxy with these tag sets may reach an ExternalService with the tags
/// `external` (policies §4.2). If the mesh has no TrafficPermission, all proxies may
/// (gateway-xds §4.3).
fn permits(policies: &PolicySet, proxy_tags: &[&Tags], external: &CompactMap) -> bool {
    let permissions = policies.of_kind::<TrafficPermission>();
    permissions.clone().next().is_none()
        || policy::for_inbound(permissions, external)
            .is_some_and(|permission| policy::has_source(permission, proxy_tags))
}
