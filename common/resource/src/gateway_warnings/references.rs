//! Finds the references that would match nothing after a change, for dry runs.
//!
//! This checks that a target exists, and what the specs of a route and its parent alone decide. Each
//! zone decides the rest, with objects that the global control plane does not have.

mod catalog;
mod extract;
mod generated;
mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::GatewayWarning;
use crate::gateway_api::{NamespacedName, SourceMeta};
use crate::tags::Tags;
use crate::targetref::{ResourceIdentity, TargetRef};
use crate::violation::MAX_LISTED;
use crate::{Kind as _, Mode, Resource, ResourceKey, kinds};
use catalog::Catalog;

/// A change, and what its author may know about the stored resources.
#[derive(Clone, Copy, Debug)]
pub struct ReferenceCheck<'a> {
    /// The control plane that would store the change.
    pub mode: &'a Mode,
    /// Whether `torii-kube` supplies Gateway API objects. It forwards only those that are in use.
    pub is_kubernetes: bool,
    /// The stored resources that the author may read.
    pub stored: &'a [Arc<Resource>],
    /// The resources as they would be stored. `None` is a delete.
    pub changes: &'a BTreeMap<ResourceKey, Option<Resource>>,
}

/// The result of a [`ReferenceCheck`].
#[derive(Debug, Default)]
pub struct ReferenceReport {
    /// The unmatched references of the written resources, and those that the change breaks.
    pub warnings: BTreeSet<GatewayWarning>,
    /// The kinds that the author would have to read for all new references to be checked.
    pub unreadable_kinds: BTreeSet<String>,
}

/// What a field refers to. An empty mesh stands for any mesh.
#[derive(PartialEq)]
enum Reference {
    /// The endpoints in a mesh that have these tags.
    Endpoints(String, Tags),
    /// The listeners that match any selector, of the MeshGateway with this name or of any.
    Listeners {
        mesh: String,
        gateway: Option<String>,
        selectors: Vec<Tags>,
    },
    /// A resource by name or labels, as seen from `origin`. The section is a port.
    Target {
        mesh: String,
        target: Box<TargetRef>,
        origin: ResourceIdentity,
    },
    Secret(ResourceKey),
    Object(ObjectReference),
    /// A listener of `parent` that accepts a route with this namespace and these hostnames.
    Attachment {
        parent: ObjectReference,
        namespace: String,
        hostnames: Vec<String>,
    },
    /// A ReferenceGrant for an object in another namespace.
    Grant {
        from: Box<SourceMeta>,
        group: String,
        kind: String,
        to: NamespacedName,
    },
    /// The first reference, unless the second one matches.
    Either(Box<[Self; 2]>),
}

/// An object of Gateway API or a supporting kind, or one of its listeners, rules or ports.
#[derive(Clone, Default, PartialEq)]
struct ObjectReference {
    /// The stored kind.
    kind: String,
    name: NamespacedName,
    section: Option<String>,
    port: Option<u32>,
    /// Limits the reference to the objects of the global control plane, or to those of a zone.
    is_global: Option<bool>,
}

/// Whether a target that is not stored can exist elsewhere.
#[derive(Clone, Copy, PartialEq)]
enum Absence {
    /// It cannot.
    Certain,
    /// It can, so a reference is reported only when it is added.
    Likely,
    /// It usually does, so only its removal is reported.
    Unknown,
}

/// Why a reference matches nothing.
struct Unmatched {
    reason: String,
    absence: Absence,
    /// The resources among which the target would be. An empty mesh or name stands for all.
    searched: Vec<ResourceKey>,
}

impl ReferenceCheck<'_> {
    /// Checks the references. `can_read` returns whether the author could read any resource with a
    /// key, in which an empty mesh or name stands for all. Only then is a target reported as missing.
    pub fn run(&self, can_read: impl Fn(&ResourceKey) -> bool) -> ReferenceReport {
        let stored = || self.stored.iter().map(|resource| &**resource);
        let (replaced, mut kept): (Vec<&Resource>, Vec<&Resource>) =
            stored().partition(|resource| self.changes.contains_key(&resource.key));
        for (key, new) in self.changes {
            if new.is_none() && key.kind.as_str() == kinds::Mesh::DESCRIPTOR.name {
                kept.retain(|resource| resource.key.mesh != key.name);
            }
        }
        let replaced: BTreeMap<_, _> = replaced.into_iter().map(|old| (&old.key, old)).collect();
        let written = || self.changes.values().flatten();
        let before = Catalog::new(*self, stored(), 0);
        let remaining: Vec<&Resource> = kept.iter().copied().chain(written()).collect();
        let services = generated::mesh_services(self, &remaining);
        let after = Catalog::new(
            *self,
            remaining.iter().copied().chain(&services),
            MAX_LISTED,
        );

        // Creating a resource breaks nothing, and no route refers to another route.
        let is_route = |key: &ResourceKey| key.kind.as_str().ends_with("Route");
        let affects_routes = replaced.keys().any(|key| !is_route(key));
        kept.retain(|other| affects_routes || !(replaced.is_empty() || is_route(&other.key)));

        let mut report = ReferenceReport::default();
        report
            .warnings
            .extend(written().filter_map(rules::check).flatten());
        for resource in written().chain(kept) {
            let is_written = self.changes.contains_key(&resource.key);
            let old = replaced.get(&resource.key);
            let old = old.map_or_else(Vec::new, |old| extract::references(old, &before));
            for (field, reference) in extract::references(resource, &after) {
                let Some(unmatched) = after.check(&reference) else {
                    continue;
                };
                let is_new = || is_written && old.iter().all(|(_, old)| *old != reference);
                let is_broken = before.check(&reference).is_none();
                let is_reported = match unmatched.absence {
                    Absence::Certain => is_broken || is_written,
                    Absence::Likely => is_broken || is_new(),
                    Absence::Unknown => is_broken,
                };
                if !is_reported {
                    continue;
                }
                let hidden = unmatched.searched.iter().filter(|key| !can_read(key));
                let hidden: Vec<_> = hidden.map(|key| key.kind.to_string()).collect();
                if hidden.is_empty() {
                    let prefix = if is_broken { "after this change, " } else { "" };
                    report.warnings.insert(GatewayWarning {
                        resource: resource.key.clone(),
                        field,
                        reason: format!("{prefix}{}", unmatched.reason),
                    });
                } else if is_broken || is_new() {
                    report.unreadable_kinds.extend(hidden);
                }
            }
        }
        report
    }
}
