//! What a zone remembers, and the objects of its cluster cannot tell a successor.
//!
//! A zone compares each write with the version before it, to keep lost requests closed and to keep a last known
//! good version. So the successor starts from those earlier versions, and gets the cluster's as ordinary writes.

use std::collections::{BTreeMap, BTreeSet};

use torii_protection::{RESTRICTION_KINDS, ROUTE_KINDS};
use torii_resource::gateway_api::{Gateway, KubernetesNamespace, ListenerSet, SourceMeta};
use torii_resource::{JsonKind as _, Resource, ResourceKey, edge};
use torii_store::{Batch, View};

use crate::engine::last_known_good;
use crate::storage::replica;

/// The kinds that decide which requests a route gets.
const PARENT_KINDS: [&str; 3] = [
    Gateway::DESCRIPTOR.name,
    ListenerSet::DESCRIPTOR.name,
    KubernetesNamespace::DESCRIPTOR.name,
];

/// Selects the resources that a successor needs. Most routes are not among them.
#[derive(Default)]
pub(super) struct History {
    has_restrictions: bool,
    targets: BTreeSet<ResourceKey>,
    /// The namespaces with a restriction that any of their routes may name in a filter.
    namespaces: BTreeSet<String>,
}

impl History {
    pub(super) fn of(view: &View) -> Self {
        let mut history = Self::default();
        for policy in RESTRICTION_KINDS.iter().flat_map(|kind| view.list(kind)) {
            history.has_restrictions = true;
            let targets = edge::targets(policy);
            if targets.is_empty() {
                history.namespaces.insert(namespace(policy));
            }
            history
                .targets
                .extend(targets.into_iter().map(|target| target.key));
        }
        history
    }

    /// The global control plane compares its own resources.
    fn includes(&self, resource: &Resource) -> bool {
        let kind = resource.key.kind.as_str();
        let is_needed = RESTRICTION_KINDS.contains(&kind)
            || self.has_restrictions && PARENT_KINDS.contains(&kind)
            || self.targets.contains(&resource.key)
            || ROUTE_KINDS.contains(&kind) && self.namespaces.contains(&namespace(resource));
        is_needed && !replica::is_from_global(resource)
    }

    pub(super) fn is_changed_by(&self, batch: &Batch) -> bool {
        let changes = batch.changes.iter();
        let mut versions = changes.flat_map(|item| item.before.iter().chain(&item.after));
        versions.any(|resource| self.includes(resource))
            || last_known_good::changed_versions(batch).next().is_some()
    }

    /// Adds the selected resources, and the last known good version of each invalid one.
    pub(super) fn add_to(&self, resources: &mut Vec<Resource>, view: &View) {
        let mut by_key = BTreeMap::new();
        for resource in view.iter().filter(|resource| self.includes(resource)) {
            by_key.insert(resource.key.clone(), Resource::clone(resource));
        }
        for (key, spec) in last_known_good::all_versions(view) {
            if let Some(current) = view.get(&key) {
                by_key.insert(
                    key,
                    Resource {
                        spec,
                        ..Resource::clone(current)
                    },
                );
            }
        }
        by_key.extend(resources.drain(..).map(|saved| (saved.key.clone(), saved)));
        resources.extend(by_key.into_values());
    }
}

fn namespace(resource: &Resource) -> String {
    SourceMeta::of(resource).name.namespace.to_string()
}
