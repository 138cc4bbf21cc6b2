//! The table of ExternalServices.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::kinds::TrafficPermission;
use torii_resource::tags::Tags;
use torii_resource::{CompactMap, policy};

use crate::model::{IndexedExternalService, PolicySet};
use crate::view::ExternalServiceView;

/// ExternalServices of one mesh by name, and by service.
#[derive(Debug, Default)]
pub(super) struct ExternalServices {
    by_name: BTreeMap<Arc<str>, Arc<IndexedExternalService>>,
    by_service: BTreeMap<Arc<str>, BTreeMap<Arc<str>, Arc<IndexedExternalService>>>,
}

impl ExternalServices {
    /// Puts one in, or takes it out; the former value.
    pub(super) fn put(
        &mut self,
        name: &str,
        external: Option<Arc<IndexedExternalService>>,
    ) -> Option<Arc<IndexedExternalService>> {
        let before = self.by_name.remove(name);
        if let Some(before) = &before
            && let Some(same) = self.by_service.get_mut(&before.service)
        {
            same.remove(name);
            if same.is_empty() {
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

    /// ExternalServices under the name of this service, for proxies with these tag sets; none when there are none.
    pub(super) fn of_service(
        &self,
        service: &str,
        policies: &PolicySet,
        proxy: &[&Tags],
    ) -> Option<ExternalServiceView> {
        let services: Vec<_> = self.by_service.get(service)?.values().cloned().collect();
        let permitted = services
            .iter()
            .any(|external| permits(policies, proxy, &external.tags));
        Some(ExternalServiceView {
            services,
            permitted,
        })
    }

    /// The external services of this name.
    pub(super) fn named(
        &self,
        service: &str,
    ) -> impl Iterator<Item = &Arc<IndexedExternalService>> {
        let externals = self.by_service.get(service).into_iter();
        externals.flat_map(BTreeMap::values)
    }

    /// Host and port of the external services of this name.
    pub(super) fn places(&self, service: &str) -> impl Iterator<Item = (&str, u32)> {
        self.named(service).filter_map(|one| one.host_and_port())
    }

    /// Whether the service is an external one.
    pub(super) fn has(&self, service: &str) -> bool {
        self.by_service.contains_key(service)
    }

    /// Secrets that the external services of this name want.
    pub(super) fn secrets(&self, service: &str) -> impl Iterator<Item = &Arc<str>> {
        let externals = self.by_service.get(service).into_iter();
        externals
            .flat_map(BTreeMap::values)
            .flat_map(|one| &one.secrets)
    }

    /// The services that are outside, in order.
    pub(super) fn services(&self) -> impl Iterator<Item = &Arc<str>> + Clone {
        self.by_service.keys()
    }

    /// Secrets that any external service wants.
    pub(super) fn all_secrets(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.values().flat_map(|one| &one.secrets)
    }

    /// Whether any external service wants this secret.
    pub(super) fn use_secret(&self, name: &str) -> bool {
        let mut externals = self.by_name.values();
        externals.any(|external| external.secrets.contains(name))
    }

    /// All of them, in order of name.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<IndexedExternalService>> {
        self.by_name.values()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }
}

/// Whether proxies with these tag sets may reach an external service with those (policies §4.2). Without any
/// TrafficPermission everybody may (gateway-xds §4.3).
fn permits(policies: &PolicySet, proxy: &[&Tags], external: &CompactMap) -> bool {
    let permissions = policies.of::<TrafficPermission>();
    permissions.clone().next().is_none()
        || policy::for_inbound(permissions, external)
            .is_some_and(|permission| policy::has_source(permission, proxy))
}
