//! Keeps what Envoy rejects from stopping the rest of a gateway (decision 051).
//!
//! A [`Search`] asks Envoy which parts of a rejected resource are invalid. The renderer then replaces
//! the parts in the resulting [`Rejections`], and reports an error for the owner of each.

mod candidate;
mod part;
mod search;
mod withhold;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use torii_ir as ir;
use torii_render::{TypeUrl, XdsResourceVersion};
use torii_resource::ResourceKey;

pub use search::{Search, Suspect, tables_of_switch};
pub(crate) use withhold::Withholder;

/// A hash of the content of a part. A part that has changed is therefore sent again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fingerprint(String);

impl Fingerprint {
    fn new(content: &[u8]) -> Self {
        Self(XdsResourceVersion::from_body(content).to_string())
    }
}

/// The parts of one gateway that one version of Envoy rejects, by the name of their resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejections(BTreeMap<String, BTreeMap<Fingerprint, RejectedPart>>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RejectedPart {
    /// Envoy's error.
    message: String,
    /// Identifies the parts that were only tried together, of which any may be valid.
    group: Option<Fingerprint>,
    patch: Option<RejectedPatch>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RejectedPatch {
    /// The type URL and the name of a resource that the patch makes invalid.
    breaks: (String, String),
    last_accepted: Option<SavedPatches>,
}

impl Rejections {
    /// Returns whether no part is rejected.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the parts of `other`.
    pub fn merge(&mut self, other: Self) {
        for (name, parts) in other.0 {
            self.0.entry(name).or_default().extend(parts);
        }
    }

    /// Keeps only the parts in `used`. Those that were tried together with another must be tried again.
    pub fn retain(&mut self, used: &BTreeSet<&Fingerprint>) {
        let mut changed_groups = BTreeSet::new();
        for parts in self.0.values_mut() {
            let unused = parts.extract_if(.., |fingerprint, _| !used.contains(fingerprint));
            changed_groups.extend(unused.filter_map(|(_, part)| part.group));
        }
        self.0.retain(|_, parts| {
            parts.retain(|_, part| {
                part.group
                    .as_ref()
                    .is_none_or(|group| !changed_groups.contains(group))
            });
            !parts.is_empty()
        });
    }

    /// Removes the patches, and returns the resources that they made invalid. Unlike other parts, a
    /// patch can become valid without a change, as when a file appears.
    pub fn take_patches(&mut self) -> Vec<Suspect> {
        let mut suspects = Vec::new();
        for parts in self.0.values_mut() {
            for (_, part) in parts.extract_if(.., |_, part| part.patch.is_some()) {
                if let Some(RejectedPatch { breaks, .. }) = part.patch
                    && let Some(type_url) = TypeUrl::parse(&breaks.0)
                {
                    suspects.push((type_url, breaks.1.into()));
                }
            }
        }
        self.0.retain(|_, parts| !parts.is_empty());
        suspects
    }

    /// Returns whether a patch is among the parts.
    pub fn has_patches(&self) -> bool {
        let mut parts = self.0.values().flat_map(BTreeMap::values);
        parts.any(|part| part.patch.is_some())
    }

    /// Returns whether a part from `source` can be rejected, which is cheaper than its fingerprint.
    fn may_have(&self, source: &ir::Source) -> bool {
        self.0.contains_key(&*source.resource.name)
    }

    fn get(&self, source: &ir::Source, fingerprint: &Fingerprint) -> Option<&RejectedPart> {
        self.0.get(&*source.resource.name)?.get(fingerprint)
    }

    fn insert(&mut self, source: &ir::Source, fingerprint: Fingerprint, part: RejectedPart) {
        let name = source.resource.name.to_string();
        self.0.entry(name).or_default().insert(fingerprint, part);
    }
}

/// The last version of each patch of a gateway that an Envoy has accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptedPatches(Vec<SavedPatches>);

impl AcceptedPatches {
    /// Records that Envoy has the patches of `gateway`, and forgets the resources for which `exists`
    /// is false.
    pub fn update(&mut self, gateway: &ir::Gateway, exists: impl Fn(&ResourceKey) -> bool) {
        self.0.retain(|saved| exists(&saved.resource));
        for patches in gateway.all_patches() {
            let saved = SavedPatches::new(patches);
            match self.0.iter_mut().find(|old| old.resource == saved.resource) {
                Some(old) => *old = saved,
                None => self.0.push(saved),
            }
        }
    }

    fn get(&self, resource: &ResourceKey) -> Option<&SavedPatches> {
        self.0.iter().find(|saved| saved.resource == *resource)
    }
}

/// The stored form of [`ir::Patches`], which unlike that serializes its values.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SavedPatches {
    resource: ResourceKey,
    omit_generated: bool,
    patches: Vec<SavedPatch>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SavedPatch {
    field: String,
    value_field: String,
    for_other_proxies: bool,
    target: ir::PatchTarget,
    is_json_patch: bool,
    value: String,
}

impl std::fmt::Debug for SavedPatches {
    /// Omits the values, which can contain private keys.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SavedPatches({})", self.resource)
    }
}

impl SavedPatches {
    fn new(policy: &ir::Patches) -> Self {
        let save = |patch: &ir::Patch| SavedPatch {
            field: patch.source.field.to_string(),
            value_field: patch.value_field.clone(),
            for_other_proxies: patch.for_other_proxies,
            target: patch.target.clone(),
            is_json_patch: patch.is_json_patch,
            value: patch.value.expose().to_owned(),
        };
        Self {
            resource: policy.source.resource.key(),
            omit_generated: policy.omit_generated,
            patches: policy.patches.iter().map(save).collect(),
        }
    }

    fn restore(&self, source: &ir::Source) -> ir::Patches {
        let restore = |patch: &SavedPatch| ir::Patch {
            source: source.resource.field(patch.field.clone()),
            value_field: patch.value_field.clone(),
            for_other_proxies: patch.for_other_proxies,
            target: patch.target.clone(),
            is_json_patch: patch.is_json_patch,
            value: ir::SecretString::new(&patch.value),
        };
        ir::Patches {
            source: source.clone(),
            omit_generated: self.omit_generated,
            patches: self.patches.iter().map(restore).collect(),
        }
    }

    fn fingerprint(&self) -> Fingerprint {
        // It has only strings as keys, so this cannot fail.
        Fingerprint::new(&serde_json::to_vec(self).unwrap_or_default())
    }
}
