//! The generations that proxies serve beside or in place of an annotated object's current one. They
//! come from the control plane, so they are known after a restart.

use std::collections::BTreeMap;

use serde_json::Value;
use torii_resource::ResourceKey;

use super::ClusterCache;
use crate::gateway_api::key::{WatchedKey, WatchedKind};
use crate::gateway_api::object::{ApiObject, links_of};
use crate::gateway_api::owner::{ForwardedSpec, ResourceOwner};
use crate::gateway_api::references::parents;
use crate::gateway_api::selection::ObjectLinks;

/// Specs of this cluster's resources.
#[derive(Default)]
pub(super) struct ServedSpecs {
    stored: BTreeMap<WatchedKey, ForwardedSpec>,
    candidates: BTreeMap<WatchedKey, ForwardedSpec>,
}

impl ClusterCache {
    /// Records the spec that the control plane has stored for an object.
    pub(in crate::gateway_api) fn set_stored(
        &mut self,
        resource: &ResourceKey,
        spec: Option<ForwardedSpec>,
    ) {
        let Some(key) = WatchedKey::from_resource(resource) else {
            return;
        };
        match spec {
            Some(spec) => self.served.stored.insert(key.clone(), spec),
            None => self.served.stored.remove(&key),
        };
        self.link_versions(&key);
    }

    pub(in crate::gateway_api) fn clear_stored(&mut self) {
        for key in std::mem::take(&mut self.served.stored).keys() {
            self.link_versions(key);
        }
    }

    /// Replaces the candidates of all rollouts.
    pub(in crate::gateway_api) fn set_candidates(
        &mut self,
        candidates: Vec<(ResourceKey, ResourceOwner)>,
    ) {
        let mut affected = Vec::from_iter(std::mem::take(&mut self.served.candidates).into_keys());
        let mut of_global = ObjectLinks::default();
        for (resource, owner) in candidates {
            match (WatchedKey::from_resource(&resource), owner) {
                (Some(_), ResourceOwner::Global(used)) => of_global.references.extend(used),
                (Some(key), ResourceOwner::ThisCluster(Some(spec))) => {
                    affected.push(key.clone());
                    self.served.candidates.insert(key, spec);
                }
                _ => {}
            }
        }
        of_global.is_root = !of_global.references.is_empty();
        self.selection
            .set(&WatchedKind::GlobalCandidates.key("", ""), of_global);
        for key in &affected {
            self.link_versions(key);
        }
    }

    /// Returns whether a stored restriction targets an object whose earlier generation is still served.
    /// That may have a rule which was removed together with the restriction.
    pub(in crate::gateway_api) fn protects_stable(&self, policy: &WatchedKey) -> bool {
        let stored = &self.served.stored;
        let Some(spec) = stored.get(policy).filter(|_| policy.kind.is_restriction()) else {
            return false;
        };
        let spec: Value = serde_json::from_str(&spec.json).unwrap_or_default();
        parents(policy.kind, &policy.namespace, &spec)
            .iter()
            .any(|target| {
                let versions = self.api_object(target).zip(stored.get(target));
                versions.is_some_and(|(object, stable)| {
                    object.is_staged() && stable.generation != Some(object.generation)
                })
            })
    }

    /// Returns an object and, if it is staged, copies with its stored spec and its candidate's.
    pub(super) fn versions(&self, key: &WatchedKey) -> Vec<ApiObject> {
        let Some(object) = self.api_object(key) else {
            return Vec::new();
        };
        let specs = [&self.served.stored, &self.served.candidates].map(|specs| specs.get(key));
        let specs = specs.into_iter().flatten().filter(|_| object.is_staged());
        let others = specs.map(|spec| object.with_spec(key.kind, &spec.json));
        std::iter::once(object.clone()).chain(others).collect()
    }

    /// Gives a staged object the links of all its versions.
    pub(super) fn link_versions(&mut self, key: &WatchedKey) {
        if !self.api_object(key).is_some_and(ApiObject::is_staged) {
            return;
        }
        let mut all = ObjectLinks::default();
        for version in self.versions(key) {
            let links = links_of(key.kind, &key.namespace, &version.spec::<Value>());
            all.references.extend(links.references);
            // Another class deploys a Gateway anew, which cannot be staged.
            if key.kind != WatchedKind::Gateway || all.parents.is_empty() {
                all.parents.extend(links.parents);
            }
        }
        all.references.sort_unstable();
        all.references.dedup();
        all.parents.dedup();
        if key.kind == WatchedKind::Gateway {
            self.changes.definitions.insert(key.clone());
        } else if key.kind == WatchedKind::ListenerSet {
            let gateways = self.selection.parents(key).iter().chain(&all.parents);
            self.changes.definitions.extend(gateways.cloned());
        }
        self.selection.set(key, all);
    }
}
