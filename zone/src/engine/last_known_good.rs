//! Last good versions of what has a fault, beside the present ones: marks of the zone's store, written in the same batch as the
//! fault that they are needed for. PURE.
//!
//! So whoever has this state serves the same: after a restart, and as a standby that goes on (decision 061).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message as _;

use torii_api::{AdmissionHooks, PlannedWrite, Problem, ProjectedState};
use torii_proto::kuma::system::v1alpha1::Secret as SecretSpec;
use torii_render::last_known_good::{SecretUse, is_needed};
use torii_resource::kinds::{ExternalService, Mesh, MeshGateway, MeshGatewayRoute, Secret};
use torii_resource::{Kind, Resource, ResourceKey, Stamp};
use torii_store::{Batch, Change, Op, View};

/// Beginning of the marks' names.
const PREFIX: &str = "last-good/";

/// Bytes that one write keeps, at most: with its resources they have to fit into a command of the store.
const MOST: usize = 2 << 20;

/// Marks of the store by name; `None` removes.
type Marks = BTreeMap<String, Option<Bytes>>;

/// Last good versions of what is written at the zone's own door.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastKnownGood;

impl AdmissionHooks for LastKnownGood {
    fn companions(&self, _write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
        Ok(Vec::new())
    }

    fn marks(&self, view: &View, changes: &[Change]) -> Marks {
        marks(view, changes)
    }
}

fn mark(key: &ResourceKey) -> String {
    format!("{PREFIX}{}/{}/{}", key.kind.as_str(), key.mesh, key.name)
}

/// The resource that a mark is for; `None`: it is another mark.
pub(crate) fn resource_of(mark: &str) -> Option<ResourceKey> {
    let mut parts = mark.strip_prefix(PREFIX)?.splitn(3, '/');
    let (kind, mesh, name) = (parts.next()?, parts.next()?, parts.next()?);
    Some(ResourceKey::new(kind, mesh, name))
}

/// Specs of all last good versions of a state.
pub(crate) fn all(view: &View) -> impl Iterator<Item = (ResourceKey, Bytes)> {
    let marks = view.marks_from(PREFIX);
    marks.map_while(|(name, spec)| Some((resource_of(name)?, spec.clone())))
}

/// Specs of those that a batch changes; `None`: there is none any more.
pub(crate) fn changed(batch: &Batch) -> impl Iterator<Item = (ResourceKey, Option<Bytes>)> {
    let marks = batch.marks.iter();
    marks.filter_map(|(name, spec)| Some((resource_of(name)?, spec.clone())))
}

/// The marks that go with these changes of a state.
pub(crate) fn marks(view: &View, changes: &[Change]) -> Marks {
    let after = ProjectedState::new(
        view,
        changes.iter().map(|change| (&change.key, spec(change))),
    );
    let mut versions = BTreeMap::new();
    let mut meshes = BTreeSet::new();
    for change in changes {
        let key = &change.key;
        let kind = key.kind.as_str();
        if is::<Mesh>(kind) {
            meshes.insert(&key.name);
        } else if is::<Secret>(kind) {
            meshes.insert(&key.mesh);
        } else if is::<MeshGateway>(kind) || is::<ExternalService>(kind) {
            meshes.insert(&key.mesh);
            versions.insert(key.clone(), of_resource(view, change));
        } else if is::<MeshGatewayRoute>(kind) {
            versions.insert(key.clone(), of_resource(view, change));
        }
    }
    for mesh in meshes {
        versions.extend(of_secrets(view, &after, changes, mesh));
    }
    let mut room = MOST;
    let mut marks = Marks::new();
    for (key, version) in versions {
        let name = mark(&key);
        if view.mark(&name) != version.as_ref() {
            let version = version.filter(|spec| spec.len() <= room);
            room -= version.as_ref().map_or(0, Bytes::len);
            marks.insert(name, version);
        }
    }
    marks
}

fn is<K: Kind>(kind: &str) -> bool {
    kind == K::DESCRIPTOR.name
}

/// The spec that a resource has after its change; `None`: it is gone.
fn spec(change: &Change) -> Option<&[u8]> {
    match &change.op {
        Op::Put { spec, .. } => Some(spec),
        Op::Delete => None,
    }
}

fn of_resource(view: &View, change: &Change) -> Option<Bytes> {
    let stored = view.get(&change.key)?;
    let Op::Put { spec, .. } = &change.op else {
        return None;
    };
    let former = view.mark(&mark(&change.key)).unwrap_or(&stored.spec);
    let version = |spec: &Bytes| Resource {
        spec: spec.clone(),
        ..Resource::clone(stored)
    };
    is_needed(&version(former), &version(spec)).then(|| former.clone())
}

/// Versions of a mesh's Secrets. One is kept for as long as proxies have a use for it that the present one is not good for. Of a
/// Secret that is deleted nothing stays.
fn of_secrets(
    view: &View,
    after: &ProjectedState<'_>,
    changes: &[Change],
    mesh: &str,
) -> BTreeMap<ResourceKey, Option<Bytes>> {
    let first = mark(&ResourceKey::of::<Secret>(mesh, ""));
    let kept = view.marks_from(&first);
    let kept = kept.map_while(|(name, spec)| Some((name.strip_prefix(&*first)?, spec)));
    let mut former: BTreeMap<&str, &Bytes> = kept.collect();
    for change in changes {
        if is::<Secret>(change.key.kind.as_str())
            && change.key.mesh == mesh
            && let Some(stored) = view.get(&change.key)
            && spec(change) != Some(&*stored.spec)
        {
            former.entry(&change.key.name).or_insert(&stored.spec);
        }
    }
    if former.is_empty() {
        return BTreeMap::new();
    }
    let key = |name: &str| ResourceKey::of::<Secret>(mesh, name);
    let present = |name: &str| contents(after.get(&key(name))?);
    let served = |name: &str| {
        let now = after.get(&key(name))?;
        contents(former.get(name).map_or(now, |spec| &spec[..]))
    };
    let mut needed = BTreeSet::new();
    for of_mesh in uses(after, mesh) {
        let secrets = of_mesh.secrets();
        if secrets.iter().any(|name| former.contains_key(name))
            && !of_mesh.works(present)
            && of_mesh.works(served)
        {
            needed.extend(secrets.into_iter().map(ToOwned::to_owned));
        }
    }
    let versions = former.iter().map(|(name, spec)| {
        let version = needed.contains(*name).then(|| Bytes::clone(spec));
        (key(name), version)
    });
    versions.collect()
}

fn contents(spec: &[u8]) -> Option<Bytes> {
    Some(SecretSpec::decode(spec).ok()?.data?.into())
}

/// Uses that the proxies of a mesh have for Secrets.
fn uses(after: &ProjectedState<'_>, mesh: &str) -> Vec<SecretUse> {
    let settings = ResourceKey::of::<Mesh>("", mesh);
    let mut users = after.list_in(MeshGateway::DESCRIPTOR.name, mesh);
    users.extend(after.list_in(ExternalService::DESCRIPTOR.name, mesh));
    users.extend(after.get(&settings).map(|spec| (&settings, spec)));
    let users = users.into_iter().map(|(key, spec)| Resource {
        key: key.clone(),
        labels: [].into(),
        spec: Bytes::copy_from_slice(spec),
        created: Stamp::default(),
        modified: Stamp::default(),
    });
    users.flat_map(|user| SecretUse::of(&user)).collect()
}

#[cfg(test)]
mod tests;
