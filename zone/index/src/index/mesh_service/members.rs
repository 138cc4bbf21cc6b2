//! Tracks the Dataplanes that each MeshService of this zone selects. A Dataplane is compared only
//! with the services that require one of its tags or labels.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::CompactMap;
use torii_resource::kinds::mesh_service::MeshServiceSelector;
use torii_resource::meta::label;
use torii_resource::tags::{Tags, ZONE};

use crate::index::dataplane::Dataplanes;
use crate::index::mesh::set_service_user;
use crate::model::{IndexedDataplane, PackedSidecar};

/// The Dataplanes of each MeshService, by the names of the resources.
#[derive(Clone, Debug, Default)]
pub(super) struct ServiceMembers {
    by_service: BTreeMap<Arc<str>, Selection>,
    /// Services by a value that their Dataplanes must have: a name, or that of a tag or label. The
    /// empty string stands for any Dataplane.
    by_value: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    /// Whether a selector was added since the last [`Self::refresh`].
    has_new_selectors: bool,
}

#[derive(Clone, Debug)]
struct Selection {
    selector: MeshServiceSelector,
    dataplanes: BTreeSet<Arc<str>>,
}

impl ServiceMembers {
    /// Sets or removes the selector of a service. Its members are found by [`Self::refresh`].
    pub(super) fn put_service(&mut self, name: &str, selector: Option<&MeshServiceSelector>) {
        if self.by_service.get(name).map(|entry| &entry.selector) == selector {
            return;
        }
        let name = Arc::from(name);
        if let Some(before) = self.by_service.remove(&name) {
            set_service_user(
                &mut self.by_value,
                &required_value(&before.selector),
                &name,
                false,
            );
        }
        if let Some(selector) = selector {
            set_service_user(&mut self.by_value, &required_value(selector), &name, true);
            let selection = Selection {
                selector: selector.clone(),
                dataplanes: BTreeSet::new(),
            };
            self.by_service.insert(name, selection);
            self.has_new_selectors = true;
        }
    }

    /// Adds or removes a version of a Dataplane. Returns the services that select it.
    pub(super) fn put_dataplane(
        &mut self,
        dataplane: &IndexedDataplane,
        present: bool,
    ) -> Vec<Arc<str>> {
        if self.by_service.is_empty() {
            return Vec::new();
        }
        let Some(PackedSidecar { labels, .. }) = dataplane.sidecar.as_ref() else {
            return Vec::new();
        };
        let tag_sets = || {
            dataplane
                .inbounds
                .iter()
                .map(|inbound| &inbound.endpoint.tags)
        };
        let values = tag_sets()
            .chain([labels])
            .flat_map(CompactMap::iter)
            .map(|(_, value)| value)
            .chain([&*dataplane.name, ""]);
        let candidates = values
            .filter_map(|value| self.by_value.get(value))
            .flatten();
        let mut services = Vec::new();
        for name in candidates.collect::<BTreeSet<_>>() {
            let Some(selection) = self.by_service.get_mut(name) else {
                continue;
            };
            if selection
                .selector
                .selects(&dataplane.name, labels, tag_sets())
            {
                if present {
                    selection.dataplanes.insert(dataplane.name.clone())
                } else {
                    selection.dataplanes.remove(&dataplane.name)
                };
                services.push(name.clone());
            }
        }
        services
    }

    /// Finds the members of all new selectors, in one pass over the Dataplanes.
    pub(super) fn refresh(&mut self, dataplanes: &Dataplanes) {
        if std::mem::take(&mut self.has_new_selectors) {
            for dataplane in dataplanes.iter() {
                self.put_dataplane(dataplane, true);
            }
        }
    }

    /// Returns the names of the Dataplanes that a service selects.
    pub(super) fn of(&self, service: &str) -> impl Iterator<Item = &Arc<str>> {
        let selection = self.by_service.get(service).into_iter();
        selection.flat_map(|selection| &selection.dataplanes)
    }
}

/// Prefers a value that few Dataplanes have.
fn required_value(selector: &MeshServiceSelector) -> Arc<str> {
    let rarest = |required: &Tags| {
        let entries = required.iter();
        let is_common = |key: &str| [label::NAMESPACE, ZONE].contains(&key);
        let entry = entries.min_by_key(|(key, _)| is_common(key));
        entry.map(|(_, value)| Arc::from(value.as_str()))
    };
    let value = match selector {
        MeshServiceSelector {
            dataplane_ref: Some(reference),
            ..
        } => Some(Arc::from(reference.name.as_str())),
        MeshServiceSelector {
            dataplane_tags: Some(tags),
            ..
        } => rarest(tags),
        MeshServiceSelector {
            dataplane_labels, ..
        } => dataplane_labels
            .as_ref()
            .and_then(|labels| rarest(&labels.match_labels)),
    };
    value.unwrap_or_default()
}
