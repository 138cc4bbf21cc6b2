//! Follows the store with the resolver of admission, while a restriction or a budget needs it.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::MutexGuard;
use torii_gateway_api::names_foreign_parent;
use torii_protection::{
    LossCause, ProtectionIndex, RESTRICTION_KINDS, WriteContext, decide, is_restricting,
};
use torii_resource::edge::RetainedMatches;
use torii_resource::labels::{Labels, ORIGIN_GLOBAL, ORIGIN_ZONE};
use torii_resource::meta::label;
use torii_resource::{Mode, Resource, ResourceKey, Stamp};
use torii_runtime::clock;
use torii_store::{Change, Op, View};

use crate::resources::system_change;

/// What admission knows about one store. It follows the views that writes are planned on.
#[derive(Debug)]
pub struct Protection {
    mode: Mode,
    kinds: BTreeSet<&'static str>,
    subjects: Mutex<Option<(View, Subjects)>>,
    /// `None` while there are no [`Subjects`], so that other installations need no memory for it.
    indexed: Mutex<Option<(View, ProtectionIndex)>>,
    /// See [`Self::wait_for_turn`].
    pub(crate) queue: Arc<tokio::sync::Mutex<()>>,
}

/// The resources that admission has something to check for.
#[derive(Debug, Default)]
struct Subjects {
    restricting: BTreeSet<ResourceKey>,
    /// The routes and ListenerSets whose parent is in another namespace.
    sharing: BTreeSet<ResourceKey>,
}

/// A write, as far as it concerns gateways.
#[derive(Debug)]
pub(super) struct GatewayWrite {
    /// In Unix seconds.
    pub(super) now: i64,
    pub(super) versions: Versions,
    /// Whether it changes what gets requests, and not only Secrets or other kinds.
    pub(super) changes_routing: bool,
    /// Whether the store or the write has a restriction.
    pub(super) has_restrictions: bool,
    /// Whether a budget can apply.
    pub(super) has_shared_gateway: bool,
}

impl Protection {
    /// Creates that of a control plane.
    pub fn new(mode: Mode) -> Self {
        Self {
            mode,
            kinds: ProtectionIndex::kinds(),
            subjects: Mutex::default(),
            indexed: Mutex::default(),
            queue: Arc::default(),
        }
    }

    /// Waits for this node's earlier writes of routes, gateways and restrictions, because two that are each
    /// safe can together open requests. Plan and commit the write before dropping the result. Returns `None`
    /// at once if no restriction can depend on a write of `kinds`.
    pub async fn wait_for_turn(
        &self,
        view: &View,
        kinds: &BTreeSet<&str>,
    ) -> Option<MutexGuard<'_, ()>> {
        if !ProtectionIndex::routing_kinds().any(|kind| kinds.contains(kind)) {
            return None;
        }
        let adds_restriction = RESTRICTION_KINDS.iter().any(|kind| kinds.contains(kind));
        if !adds_restriction && self.with_subjects(view, |all| all.restricting.is_empty()) {
            return None;
        }
        Some(self.queue.lock().await)
    }

    /// Returns whether a route, gateway or restriction may differ between two views.
    pub fn has_routing_changed(old: &View, new: &View) -> bool {
        let is_routing = |key: &&ResourceKey| {
            ProtectionIndex::routing_kinds().any(|kind| kind == key.kind.as_str())
        };
        new.changed_since(old)
            .is_none_or(|keys| keys.iter().any(is_routing))
    }

    /// Returns what to store with `changes` that cannot be refused, so that they open no request.
    pub fn close(&self, view: &View, changes: &[Change]) -> Vec<Change> {
        let write = self.read(view, changes);
        if !write.changes_routing || !write.has_restrictions {
            return Vec::new();
        }
        let context = WriteContext {
            now: write.now,
            is_confirmed: &|_, _| false,
        };
        let decision = decide(&self.index(view).resolve(&write.versions), context);
        self.changes(view, decision.retained)
    }

    /// Returns whether `staged` changes take a restriction from requests after `changes`, which they do not
    /// take before.
    pub(crate) fn opens_with(&self, view: &View, changes: &[Change], staged: &[Change]) -> bool {
        let [write, staged] = [changes, staged].map(|changes| self.read(view, changes));
        if !write.changes_routing
            || !staged.changes_routing
            || !(write.has_restrictions || staged.has_restrictions)
        {
            return false;
        }
        let losses = |index: &ProtectionIndex| {
            let context = WriteContext {
                now: write.now,
                is_confirmed: &|_, _| false,
            };
            let mut found = decide(&index.resolve(&staged.versions), context).losses;
            found.retain(|loss| loss.cause != LossCause::PolicyChange);
            found
        };
        let mut index = self.index(view);
        let confirmed = losses(&index);
        index.update(&write.versions);
        losses(&index).iter().any(|loss| !confirmed.contains(loss))
    }

    /// Returns the part of a write that the index reads.
    pub(super) fn read(&self, view: &View, changes: &[Change]) -> GatewayWrite {
        let stamp = Stamp {
            revision: view.revision().next(),
            time: clock::now(),
        };
        let mut write = GatewayWrite {
            now: stamp.time.as_second(),
            versions: Vec::new(),
            changes_routing: false,
            has_restrictions: false,
            has_shared_gateway: false,
        };
        for change in changes {
            let kind = change.key.kind.as_str();
            if self.kinds.contains(kind) {
                write.changes_routing |=
                    ProtectionIndex::routing_kinds().any(|other| other == kind);
                write
                    .versions
                    .push((change.key.clone(), written(view, change, stamp)));
            }
        }
        if write.versions.is_empty() {
            return write;
        }
        let new = || {
            write
                .versions
                .iter()
                .filter_map(|(_, version)| version.as_deref())
        };
        let (is_restricted, is_shared) = self.with_subjects(view, |all| {
            (!all.restricting.is_empty(), !all.sharing.is_empty())
        });
        let has_restrictions = is_restricted || new().any(is_restricting);
        let has_shared_gateway = is_shared || new().any(names_foreign_parent);
        if !has_restrictions && !has_shared_gateway {
            *self.indexed.lock().unwrap_or_else(PoisonError::into_inner) = None;
        }
        GatewayWrite {
            has_restrictions,
            has_shared_gateway,
            ..write
        }
    }

    fn with_subjects<T>(&self, view: &View, read: impl FnOnce(&Subjects) -> T) -> T {
        let mut known = self.subjects.lock().unwrap_or_else(PoisonError::into_inner);
        let kinds = self.kinds.iter().copied();
        let (mut subjects, changes) =
            missed_changes(known.take(), Subjects::default(), kinds, view);
        for (key, resource) in changes {
            subjects.restricting.remove(&key);
            subjects.sharing.remove(&key);
            if resource.as_deref().is_some_and(is_restricting) {
                subjects.restricting.insert(key.clone());
            }
            if resource.as_deref().is_some_and(names_foreign_parent) {
                subjects.sharing.insert(key);
            }
        }
        read(&known.insert((view.clone(), subjects)).1)
    }

    pub(super) fn index(&self, view: &View) -> ProtectionIndex {
        let mut indexed = self.indexed.lock().unwrap_or_else(PoisonError::into_inner);
        let empty = ProtectionIndex::new(&self.mode);
        let (mut index, changes) =
            missed_changes(indexed.take(), empty, self.kinds.iter().copied(), view);
        index.update(&changes);
        *indexed = Some((view.clone(), index.clone()));
        index
    }

    /// Returns the changes that store the result of a decision.
    pub(super) fn changes(
        &self,
        view: &View,
        retained: Vec<(ResourceKey, Option<RetainedMatches>)>,
    ) -> Vec<Change> {
        let origin = if self.mode == Mode::Global {
            ORIGIN_GLOBAL
        } else {
            ORIGIN_ZONE
        };
        let changes = retained.into_iter().filter_map(|(key, spec)| {
            let stored = view.get(&key).map(Arc::as_ref);
            let Some(spec) = spec else {
                return stored.map(system_change::remove);
            };
            let (name, namespace) = key.name.rsplit_once('.')?;
            let resource = Resource {
                labels: Labels::from_iter([
                    (label::ORIGIN, origin),
                    (label::NAMESPACE, namespace),
                    (label::DISPLAY_NAME, name),
                ]),
                spec: serde_json::to_vec(&spec).ok()?.into(),
                created: Stamp::default(),
                modified: Stamp::default(),
                key,
            };
            system_change::copy(resource, stored)
        });
        changes.collect()
    }
}

/// Resources by their keys. `None` stands for a deleted one.
pub(crate) type Versions = Vec<(ResourceKey, Option<Arc<Resource>>)>;

/// Returns an index, and the changes that bring it to `view`: the `known` one if the history reaches its
/// view, and otherwise the `empty` one with all resources of its `kinds`.
pub(crate) fn missed_changes<I>(
    known: Option<(View, I)>,
    empty: I,
    kinds: impl Iterator<Item = &'static str>,
    view: &View,
) -> (I, Versions) {
    let version = |key: &ResourceKey| (key.clone(), view.get(key).cloned());
    if let Some((other, index)) = known {
        // A concurrent write may have an older view.
        let changed = view
            .changed_since(&other)
            .or_else(|| other.changed_since(view));
        if let Some(keys) = changed {
            return (index, keys.into_iter().map(version).collect());
        }
    }
    let all = kinds.flat_map(|kind| view.list(kind));
    (empty, all.map(|resource| version(&resource.key)).collect())
}

/// Returns a resource as a change with this `stamp` stores it.
fn written(view: &View, change: &Change, stamp: Stamp) -> Option<Arc<Resource>> {
    let Op::Put {
        labels,
        spec,
        created,
    } = &change.op
    else {
        return None;
    };
    let stored = view.get(&change.key).map(|resource| resource.created);
    Some(Arc::new(Resource {
        key: change.key.clone(),
        labels: labels.clone(),
        spec: spec.clone(),
        created: created.or(stored).unwrap_or(stamp),
        modified: stamp,
    }))
}
