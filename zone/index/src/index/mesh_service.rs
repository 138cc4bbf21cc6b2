//! The table of MeshServices, MeshExternalServices and MeshMultiZoneServices. Each of their ports is
//! computed again only when one of its inputs changes.

mod build;
mod members;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_resource::ResourceKey;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::MeshService;
use torii_resource::targetref::TargetKind;

use crate::catalog::{CatalogPort, ServiceCatalog};
use crate::index::context::CrossMeshContext;
use crate::index::dataplane::Dataplanes;
use crate::model::{IndexedDataplane, IndexedMeshService, ServiceBackend};

use build::BackendInputs;
use members::ServiceMembers;

/// The services of one mesh.
#[derive(Clone, Debug, Default)]
pub(super) struct MeshServices {
    by_key: BTreeMap<ResourceKey, IndexedMeshService>,
    members: ServiceMembers,
    /// The MeshServices that each MeshMultiZoneService selects.
    selections: BTreeMap<ResourceKey, BTreeSet<ResourceKey>>,
    /// The ports as of the last [`Self::refresh`], by generated name.
    backends: OrdMap<Arc<str>, Arc<ServiceBackend>>,
    /// The names of those that belong to MeshExternalServices.
    external_names: BTreeSet<Arc<str>>,
    /// Services whose ports must be computed again.
    stale: BTreeSet<ResourceKey>,
    /// The generated names that stale services had before.
    released: BTreeSet<Arc<str>>,
}

impl MeshServices {
    /// Adds, replaces or removes a service. `before` has the ports that it had.
    pub(super) fn put(
        &mut self,
        key: &ResourceKey,
        kind: TargetKind,
        new: Option<IndexedMeshService>,
        before: &[Arc<CatalogPort>],
        zone: &str,
    ) {
        self.by_key.remove(key);
        match kind {
            TargetKind::MeshService => self.update_selections(key, new.as_ref(), zone),
            TargetKind::MeshMultiZoneService => self.select_services(key, new.as_ref()),
            _ => {}
        }
        self.by_key.extend(new.map(|new| (key.clone(), new)));
        self.stale.insert(key.clone());
        self.released
            .extend(before.iter().map(|port| port.service.clone()));
    }

    /// Updates what a MeshService selects, and what selects it.
    fn update_selections(
        &mut self,
        key: &ResourceKey,
        new: Option<&IndexedMeshService>,
        zone: &str,
    ) {
        let local = new.filter(|new| new.remote_zone(zone).is_none());
        let spec = local.and_then(IndexedMeshService::mesh_service);
        self.members
            .put_service(&key.name, spec.map(|spec| &spec.selector));
        for (multi_zone, selected) in &mut self.selections {
            let was_selected = selected.remove(key);
            let selecting = self.by_key.get(multi_zone).zip(new);
            let is_selected = selecting.is_some_and(|(selecting, new)| selecting.selects(new));
            if is_selected {
                selected.insert(key.clone());
            }
            if was_selected || is_selected {
                self.stale.insert(multi_zone.clone());
            }
        }
    }

    /// Updates what a MeshMultiZoneService selects.
    fn select_services(&mut self, key: &ResourceKey, new: Option<&IndexedMeshService>) {
        self.selections.remove(key);
        if let Some(new) = new {
            let selected = self
                .by_key
                .iter()
                .filter(|(_, service)| new.selects(service))
                .map(|(key, _)| key.clone())
                .collect();
            self.selections.insert(key.clone(), selected);
        }
    }

    /// Adds or removes a version of a Dataplane of `mesh`.
    pub(super) fn put_dataplane(
        &mut self,
        mesh: &str,
        dataplane: &IndexedDataplane,
        present: bool,
    ) {
        for name in self.members.put_dataplane(dataplane, present) {
            self.stale
                .insert(ResourceKey::new(MeshService::DESCRIPTOR.name, mesh, &name));
        }
    }

    /// Marks all services as stale, after the ingress addresses of other zones changed.
    pub(super) fn ingresses_changed(&mut self) {
        self.stale.extend(self.by_key.keys().cloned());
    }

    /// Computes the stale ports. Returns the generated names of those that changed.
    pub(super) fn refresh(
        &mut self,
        catalog: &ServiceCatalog,
        dataplanes: &Dataplanes,
        context: &CrossMeshContext,
    ) -> Vec<Arc<str>> {
        self.members.refresh(dataplanes);
        let stale = std::mem::take(&mut self.stale);
        let mut names = std::mem::take(&mut self.released);
        let mut keys: Vec<_> = stale.iter().collect();
        if !stale.is_empty() {
            for (key, selected) in &self.selections {
                if !selected.is_disjoint(&stale) {
                    keys.push(key);
                }
            }
        }
        for key in keys {
            names.extend(
                catalog
                    .ports_of(key)
                    .iter()
                    .map(|port| port.service.clone()),
            );
        }
        let mut changed = Vec::new();
        for name in names {
            let inputs = BackendInputs {
                services: self,
                dataplanes,
                context,
            };
            let new = catalog.get(&name).and_then(|port| inputs.build(port));
            if self.backends.get(&name).map(Arc::as_ref) == new.as_ref() {
                continue;
            }
            match new.as_ref().map(|new| new.port.kind) {
                Some(TargetKind::MeshExternalService) => self.external_names.insert(name.clone()),
                _ => self.external_names.remove(&name),
            };
            match new {
                Some(new) => self.backends.insert(name.clone(), Arc::new(new)),
                None => self.backends.remove(&name),
            };
            changed.push(name);
        }
        changed
    }

    /// Returns the MeshServices that a MeshMultiZoneService selects.
    fn selected_by(
        &self,
        key: &ResourceKey,
    ) -> impl Iterator<Item = (&ResourceKey, &IndexedMeshService)> + use<'_> {
        let selected = self.selections.get(key).into_iter().flatten();
        selected.filter_map(|key| self.by_key.get_key_value(key))
    }

    /// Returns all ports by generated name, as of the last batch.
    pub(super) fn backends(&self) -> &OrdMap<Arc<str>, Arc<ServiceBackend>> {
        &self.backends
    }

    /// Returns the generated names of the MeshExternalServices.
    pub(super) fn external_names(&self) -> impl Iterator<Item = &Arc<str>> + Clone {
        self.external_names.iter()
    }

    pub(super) fn has_externals(&self) -> bool {
        !self.external_names.is_empty()
    }

    /// Returns the secrets that the MeshExternalService with this generated name references.
    pub(super) fn secrets(&self, name: &str) -> impl Iterator<Item = &Arc<str>> + use<'_> {
        let external = self
            .backends
            .get(name)
            .and_then(|backend| backend.external.as_ref());
        let first = external.and_then(|external| external.services.first());
        first.into_iter().flat_map(|endpoint| &endpoint.secrets)
    }

    /// Returns the secrets that any MeshExternalService references.
    pub(super) fn all_secrets(&self) -> impl Iterator<Item = &Arc<str>> {
        self.external_names().flat_map(|name| self.secrets(name))
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &ResourceKey> {
        self.by_key.keys()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }
}
