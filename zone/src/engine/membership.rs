//! Finds the stored Dataplanes that the constraints of their Mesh exclude, because they were
//! written before the constraints.

use std::collections::BTreeMap;

use torii_api_types::status::ProblemCode;
use torii_resource::kinds::{Dataplane, Mesh};
use torii_resource::{Kind as _, Resource, ResourceKey, Violations, membership};
use torii_status_proto::status::v1::{Problem, Severity};
use torii_store::View;

use crate::problem::problem;

/// Checks a stored resource against its Mesh in `view`.
///
/// # Errors
/// Fails for a Dataplane that the Mesh excludes.
pub(crate) fn check_stored(resource: &Resource, view: &View) -> Result<(), Violations> {
    let Resource {
        key, labels, spec, ..
    } = resource;
    let mesh = view.get(&ResourceKey::of::<Mesh>("", &key.mesh));
    mesh.map_or(Ok(()), |mesh| {
        membership::check(key, labels, spec, &mesh.spec)
    })
}

/// The excluded Dataplanes of all meshes.
#[derive(Debug, Default)]
pub(super) struct ExcludedDataplanes(BTreeMap<ResourceKey, Violations>);

impl ExcludedDataplanes {
    /// Checks all Dataplanes in `view`.
    pub(super) fn new(view: &View) -> Self {
        let mut excluded = Self::default();
        for dataplane in view.list(Dataplane::DESCRIPTOR.name) {
            excluded.update(&dataplane.key, view);
        }
        excluded
    }

    /// Checks the Dataplanes that a change of the resource `key` affects.
    pub(super) fn update(&mut self, key: &ResourceKey, view: &View) {
        if key.kind.as_str() == Mesh::DESCRIPTOR.name {
            for dataplane in view.list_in(Dataplane::DESCRIPTOR.name, &key.name) {
                self.update(&dataplane.key, view);
            }
        } else if key.kind.as_str() == Dataplane::DESCRIPTOR.name {
            match view.get(key).map(|stored| check_stored(stored, view)) {
                Some(Err(violations)) => self.0.insert(key.clone(), violations),
                _ => self.0.remove(key),
            };
        }
    }

    /// Returns an error for each Dataplane.
    pub(super) fn problems(&self) -> impl Iterator<Item = Problem> {
        self.0.iter().flat_map(|(key, violations)| {
            violations.iter().map(move |violation| {
                let reason = format!(
                    "{}. Its proxy cannot reconnect, but stays in the mesh until you delete the Dataplane",
                    violation.reason
                );
                problem(ProblemCode::ProxyExcluded, key, Severity::Error, &violation.field, reason)
            })
        })
    }
}
