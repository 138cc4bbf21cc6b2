//! The owner label, with which a pipeline makes the stored resources match a directory
//! (decision 031). Pure: no I/O, clock or randomness.
//!
//! A batch with `?owner=NAME` labels its documents. With `&prune=true`, it also deletes the owner's
//! other resources. These deletes are ordinary intents, computed from the state that the batch is
//! planned on.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use torii_auth::{AccessVerb, Permissions, Target, TokenFamily};
use torii_resource::format::{DocumentLocation, gateway_api as manifest};
use torii_resource::kinds::access_role::{
    ADMIN_ROLE, DEFAULT_BINDING, ROUTE_EDITOR_ROLE, VIEWER_ROLE,
};
use torii_resource::kinds::{AccessRole, AccessRoleBinding, GlobalSecret, Mesh, Zone};
use torii_resource::labels::{
    Labels, MANAGED_BY_GENERATOR, MANAGED_BY_KUBERNETES, OWNER, OwnerName,
};
use torii_resource::meta::label;
use torii_resource::{
    Access, JsonKind as _, Kind as _, KindEntry, Mode, Outcome, Resource, ResourceKey, gateway_api,
    registry,
};
use torii_store::{Change, KeyPrecondition, Op, View};

use crate::resources::host_files::FileChanges;
use crate::resources::ownership::{self, Verb};
use crate::resources::plan::WriteIntent;
use crate::resources::system_change;
use crate::server::problem::{Problem, title};

/// Kind of the record that changes whenever its owner gains a resource. It is not in the registry.
const RECORD_KIND: &str = "Owner";

/// The owner that applies a batch.
#[derive(Clone, Debug)]
pub(crate) struct BatchOwner {
    pub(crate) name: OwnerName,
    /// Whether to delete the owner's resources that are not in the batch.
    pub(crate) prune: bool,
    /// Whether the batch may replace resources of other owners.
    pub(crate) take_over: bool,
    /// The documents of the batch that are not resources.
    pub(crate) skipped: Vec<DocumentLocation>,
    /// Set if the batch has only the changed documents of a host's files.
    pub(crate) files: Option<FileChanges>,
}

impl BatchOwner {
    /// Adds the owner label to the labels of a document.
    ///
    /// # Errors
    /// Returns the reason if the document names another owner.
    pub(crate) fn label(&self, labels: &mut Labels) -> Result<(), String> {
        let name = self.name.as_str();
        if let Some(other) = labels.get(OWNER).filter(|other| *other != name) {
            return Err(format!(
                "is {other:?}, but the owner of the request is {name:?}: remove the label"
            ));
        }
        labels.insert(OWNER, name);
        Ok(())
    }

    /// Rejects the replacement of another owner's resource.
    pub(crate) fn check_put(&self, stored: &Resource) -> Result<(), Problem> {
        match owner_of(&stored.labels) {
            Some(other) if other != self.name.as_str() && !self.take_over => {
                Err(Problem::conflict(format!(
                    "it belongs to owner {other:?}; choose another name, or move it to {:?} with --take-over (takeOver=true)",
                    self.name.as_str()
                )))
            }
            _ => Ok(()),
        }
    }

    /// Returns the deletes that pruning adds to `requested`.
    ///
    /// # Errors
    /// Fails if a skipped document stands for one of the resources. A typo in its `apiVersion` must
    /// not delete a route.
    pub(crate) fn deletes(
        &self,
        scope: PruneScope<'_>,
        requested: &[WriteIntent],
    ) -> Result<Vec<WriteIntent>, Problem> {
        let skipped: BTreeSet<_> = self.skipped.iter().filter_map(kind_and_name).collect();
        let absent = self.absent(scope, requested);
        let deleted = absent.filter(|stored| scope.exemption(stored).is_none());
        let deletes = deleted.map(|stored| {
            let key = &stored.key;
            let kind = manifest::object_kind(key.kind.as_str());
            let without_namespace = key.name.rsplit_once('.').map(|(name, _)| name);
            let mut names = [key.name.as_str()].into_iter().chain(without_namespace);
            if names.any(|name| skipped.contains(&(kind, name))) {
                let fix = match key.kind.as_str() {
                    "OpaqueSecret" | "ConfigMapData" => "Give it the label torii.io/policy-data again",
                    _ => "Correct its apiVersion and type",
                };
                let reason = format!("{key} would be deleted, because its document is skipped as another Kubernetes object. {fix}, or remove the document");
                return Err(Problem::invalid_field(title::DELETE, "apiVersion", reason));
            }
            Ok(WriteIntent::delete(key.clone()))
        });
        deletes.collect()
    }

    /// Returns a warning for each resource that is not in `requested` and that pruning keeps.
    pub(crate) fn kept_warnings(
        &self,
        scope: PruneScope<'_>,
        requested: &[WriteIntent],
    ) -> Vec<String> {
        let kept = self.absent(scope, requested).filter_map(|stored| {
            let reason = scope.exemption(stored)?;
            Some(format!(
                "{}: not pruned, because {reason}. Delete it by name, or set its label {OWNER} to \"\" to keep it",
                stored.key
            ))
        });
        kept.collect()
    }

    /// Returns the owner's resources that are not in `requested`, or none without `prune`. Copies
    /// from other control planes and resources that the caller may neither read nor delete are
    /// left out.
    fn absent<'a>(
        &'a self,
        scope: PruneScope<'a>,
        requested: &'a [WriteIntent],
    ) -> impl Iterator<Item = &'a Arc<Resource>> {
        let requested: BTreeSet<_> = requested.iter().map(WriteIntent::key).collect();
        let kinds = registry::KINDS.iter().map(|kind| &kind.descriptor);
        kinds
            .filter(move |kind| {
                self.prune && kind.access != Access::Internal && kind.sync.writable_in(scope.mode)
            })
            .flat_map(move |kind| scope.view.list(kind.name))
            .filter(move |stored| {
                let files = self.files.as_ref();
                !requested.contains(&stored.key)
                    && files.is_none_or(|files| files.removed.contains(&stored.key))
                    && owner_of(&stored.labels) == Some(self.name.as_str())
                    && ownership::check_owner(scope.mode, stored, Verb::Delete).is_ok()
                    && (scope.caller.can_read(stored) || scope.allows(AccessVerb::Delete, stored))
            })
    }
}

/// The state that a batch prunes, and for whom.
#[derive(Clone, Copy)]
pub(crate) struct PruneScope<'a> {
    pub(crate) mode: &'a Mode,
    pub(crate) view: &'a View,
    pub(crate) caller: &'a Permissions,
}

impl PruneScope<'_> {
    fn allows(&self, verb: AccessVerb, stored: &Resource) -> bool {
        let target = Target::written(&stored.key, &stored.labels, &stored.spec, self.mode);
        self.caller.allows(verb, &target)
    }

    /// Returns why pruning keeps a resource of the owner.
    fn exemption(&self, stored: &Resource) -> Option<&'static str> {
        // Any team can label its resources with another team's owner, which must not fail that team's
        // deployments. A caller who writes nothing previews the deployment of someone who does.
        let is_writer = |kind: &KindEntry| {
            self.caller
                .allows_some(AccessVerb::Update, kind.descriptor.name)
        };
        let is_foreign = !self.allows(AccessVerb::Delete, stored)
            && !self.allows(AccessVerb::Update, stored)
            && registry::KINDS.iter().any(is_writer);
        bulk_delete_exemption(&stored.key).or_else(|| is_foreign.then_some("you may not change it"))
    }
}

/// Splits the description of a skipped document, `KIND NAME` or `KIND MESH/NAME`.
fn kind_and_name(skipped: &DocumentLocation) -> Option<(&str, &str)> {
    let (kind, name) = skipped.resource.split_once(' ')?;
    Some((kind, name.rsplit('/').next()?))
}

/// Returns why a resource is deleted only if a user names it or its kind, or `None` if pruning and
/// `torii delete all` may delete it.
pub fn bulk_delete_exemption(key: &ResourceKey) -> Option<&'static str> {
    match key.kind.as_str() {
        kind if kind == Mesh::DESCRIPTOR.name => Some("that would delete everything in the mesh"),
        kind if kind == Zone::DESCRIPTOR.name => Some("that would delete the zone's resources"),
        kind if kind == AccessRoleBinding::DESCRIPTOR.name && key.name == DEFAULT_BINDING => {
            Some("that would give every user read access")
        }
        kind if kind == AccessRole::DESCRIPTOR.name
            && [VIEWER_ROLE, ROUTE_EDITOR_ROLE, ADMIN_ROLE].contains(&key.name.as_str()) =>
        {
            Some("that would restore the shipped role, which may allow more")
        }
        kind if kind == GlobalSecret::DESCRIPTOR.name
            || TokenFamily::from_resource_key(key).is_some() =>
        {
            Some("undo does not restore credentials")
        }
        _ => None,
    }
}

/// Returns the owner of a resource with these labels.
pub(crate) fn owner_of(labels: &Labels) -> Option<&str> {
    labels
        .get(OWNER)
        .filter(|owner| !owner.is_empty() && !is_generated(labels))
}

/// Returns whether a controller or a proxy wrote the resource. The owner label then means nothing,
/// because anyone who writes the Kubernetes object or runs the proxy can choose it.
fn is_generated(labels: &Labels) -> bool {
    labels.iter().any(|(key, value)| match key {
        label::CLUSTER | label::REGISTERED | gateway_api::label::GENERATION => true,
        label::MANAGED_BY => [MANAGED_BY_GENERATOR, MANAGED_BY_KUBERNETES].contains(&value),
        _ => false,
    })
}

/// Returns the labels to store. A write without the owner label keeps the stored owner, so that a
/// change by hand does not hide a resource from pruning. An empty value removes the label.
pub(crate) fn keep_owner(mut written: Labels, stored: Option<&Resource>) -> Labels {
    let stored_owner = stored.and_then(|stored| owner_of(&stored.labels));
    match (written.get(OWNER), stored_owner) {
        (Some(""), _) if !is_generated(&written) => written.remove(OWNER),
        (None, Some(owner)) if !is_generated(&written) => written.insert(OWNER, owner),
        _ => {}
    }
    written
}

/// Returns the changes to the owner records that must accompany `changes`.
///
/// A proposal has a precondition for each resource that it keeps or prunes, but cannot have one for
/// a resource that its owner gains concurrently. The owner's record stands for those.
pub(crate) fn record_changes(
    view: &View,
    changes: &[Change],
    batch_owner: Option<&BatchOwner>,
    now: Timestamp,
) -> Vec<Change> {
    let record_key = |owner| ResourceKey::new(RECORD_KIND, "", owner);
    let gaining: BTreeSet<&str> = changes
        .iter()
        .filter_map(|change| {
            let Op::Put { labels, .. } = &change.op else {
                return None;
            };
            let owner = owner_of(labels)?;
            let stored = view.get(&change.key);
            (stored.and_then(|stored| owner_of(&stored.labels)) != Some(owner)).then_some(owner)
        })
        .collect();
    let pruning = batch_owner
        .filter(|owner| owner.prune)
        .map(|owner| owner.name.as_str());
    let owners: BTreeSet<_> = gaining.iter().copied().chain(pruning).collect();
    let changes = owners.into_iter().map(|owner| {
        let key = record_key(owner);
        let mut change = match view.get(&key) {
            Some(record) => system_change::assert_unchanged(record),
            None => Change {
                key,
                expect: KeyPrecondition::Absent,
                op: Op::Delete,
            },
        };
        if gaining.contains(owner) {
            change.op = Op::Put {
                labels: [].into(),
                spec: format!("{} {now}", view.revision()).into(),
                created: None,
            };
        }
        if pruning != Some(owner) {
            change.expect = KeyPrecondition::Any;
        }
        change
    });
    let files = batch_owner.and_then(|owner| owner.files.as_ref()?.record.clone());
    changes.chain(files).collect()
}

/// Returns a warning if a write changes the owner of a resource, or changes a resource without its
/// owner. `before` is the state before the write, and `written` is `None` for a delete.
pub(crate) fn warning(
    batch_owner: Option<&BatchOwner>,
    before: Option<&Arc<Resource>>,
    written: Option<&Labels>,
    outcome: Outcome,
) -> Option<String> {
    if outcome == Outcome::Unchanged {
        return None;
    }
    let before = before.map(Arc::as_ref);
    let old = before.and_then(|before| owner_of(&before.labels));
    let after = written.map(|written| keep_owner(written.clone(), before));
    match (old, after.as_ref().map_or(old, owner_of)) {
        (Some(old), Some(new)) if old != new => {
            Some(format!("moves from owner {old:?} to owner {new:?}"))
        }
        (Some(old), None) => Some(format!("no longer belongs to owner {old:?}")),
        (None, Some(new))
            if before.is_some_and(|stored| bulk_delete_exemption(&stored.key).is_some()) =>
        {
            Some(format!("had no owner and now belongs to {new:?}"))
        }
        (None, Some(new)) if before.is_some() => Some(format!(
            "had no owner and now belongs to {new:?}, which prunes it once its file is removed"
        )),
        (_, Some(owner)) if batch_owner.is_none() => Some(format!(
            "belongs to owner {owner:?}, so make this change in its files too. Applying them can revert it"
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacement_of_shipped_role_or_binding_is_not_deleted_in_bulk() {
        let is_kept =
            |kind, name| bulk_delete_exemption(&ResourceKey::new(kind, "", name)).is_some();
        for name in [VIEWER_ROLE, ROUTE_EDITOR_ROLE, ADMIN_ROLE] {
            assert!(is_kept("AccessRole", name), "{name}");
            assert!(!is_kept("AccessRoleBinding", name), "{name}");
        }
        assert!(is_kept("AccessRoleBinding", DEFAULT_BINDING));
        assert!(!is_kept("AccessRole", "blog-editor"));
    }
}
