//! First set of a global, as far as an operator has to agree to what it would do to a zone: removals, another store behind the
//! same address, and meshes with less protection than before. PURE.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use torii_proto::kuma::mesh::v1alpha1::mesh::Mtls;
use torii_proto::kuma::mesh::v1alpha1::{
    CertificateAuthorityBackend, certificate_authority_backend,
};
use torii_resource::kinds::{Config, Mesh};
use torii_resource::{Kind as _, KindName, Resource};

use crate::key::WireKey;

/// Name of the Config with which a global's store says who it is; a blank one has another value.
const CLUSTER_ID: &str = "kuma-cluster-id";

const OFF: &str = "would be without mTLS";
const PERMISSIVE: &str = "would let callers in without mTLS (mode PERMISSIVE)";
const OTHER_AUTHORITY: &str = "would trust another certificate authority";

/// Store id and certificate authorities that a zone has of its global, to compare a first set with.
#[derive(Clone, Debug, Default)]
pub struct LocalBaseline {
    cluster_id: Option<String>,
    /// The certificate authority that a mesh's proxies prove themselves with; meshes without one are left out.
    authorities: BTreeMap<String, CertificateAuthorityBackend>,
}

impl LocalBaseline {
    /// Collects what matters of these resources, all from the global. One that cannot be read protects nothing.
    pub fn of<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut copies = Self::default();
        for resource in resources {
            copies.add(resource);
        }
        copies
    }

    fn add(&mut self, resource: &Resource) {
        let key = &resource.key;
        if key.kind.as_str() == Config::DESCRIPTOR.name && key.name == CLUSTER_ID {
            self.cluster_id = resource.decode::<Config>().ok().map(|spec| spec.config);
        } else if key.kind.as_str() == Mesh::DESCRIPTOR.name
            && let Some(authority) = authority(resource)
        {
            self.authorities.insert(key.name.clone(), authority);
        }
    }
}

fn authority(mesh: &Resource) -> Option<CertificateAuthorityBackend> {
    let Mtls {
        enabled_backend,
        backends,
        ..
    } = mesh.decode::<Mesh>().ok()?.mtls?;
    backends
        .into_iter()
        .find(|backend| !backend.name.is_empty() && backend.name == enabled_backend)
}

/// Reason to hold a first set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApprovalReason {
    /// Removal of all, or most, of what the zone has of a type.
    Removal {
        /// The type.
        type_name: KindName,
        /// Number of resources of the type that the zone has from the global.
        held: usize,
        /// Number of them that the set would remove.
        removed: usize,
    },
    /// The global has another store than the one that the zone follows.
    OtherStore {
        /// Cluster id that the global says.
        offered: String,
        /// Cluster id that the zone has stored.
        known: String,
    },
    /// A mesh would be open to callers that it refuses now.
    Weaker {
        /// Name of the mesh.
        mesh: String,
        /// Change that weakens it, as the end of a sentence about the mesh.
        change: &'static str,
    },
}

impl fmt::Display for ApprovalReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Removal {
                type_name,
                held,
                removed,
            } => write!(
                f,
                "it would remove {removed} of the {held} {type_name} that this zone has"
            ),
            Self::OtherStore { offered, known } => write!(
                f,
                "the global's store is {offered}, this zone follows {known}: it lost its data, or it is another global"
            ),
            Self::Weaker { mesh, change } => write!(f, "mesh {mesh} {change}"),
        }
    }
}

/// First set while it arrives, type by type.
#[derive(Clone, Debug, Default)]
pub(crate) struct InitialSync {
    reasons: Vec<ApprovalReason>,
    cluster_id: Option<String>,
}

impl InitialSync {
    /// Notes what a type's complete set would remove.
    pub(crate) fn removes(&mut self, reason: ApprovalReason) {
        self.reasons.push(reason);
    }

    /// Notes what a resource of the set would change.
    pub(crate) fn brings(&mut self, key: &WireKey, resource: &Resource, copies: &LocalBaseline) {
        let name = resource.key.kind.as_str();
        if name == Config::DESCRIPTOR.name && &*key.name == CLUSTER_ID {
            self.cluster_id = resource.decode::<Config>().ok().map(|spec| spec.config);
        } else if name == Mesh::DESCRIPTOR.name
            && let Some(before) = copies.authorities.get(&*key.name)
            && let Some(change) = weaker(before, authority(resource).as_ref())
        {
            self.reasons.push(ApprovalReason::Weaker {
                mesh: key.name.to_string(),
                change,
            });
        }
    }

    /// Why the whole set is to be held, now that it is complete; nothing when it is not.
    ///
    /// A `foreign` global is told by its store's id: one that kept its data may change any mesh. A first Torii global has
    /// an id of its own, and a certificate authority in another form than the export that it was filled from.
    pub(crate) fn reasons(self, copies: &LocalBaseline, foreign: bool) -> Vec<ApprovalReason> {
        let mut reasons = self.reasons;
        if !foreign {
            reasons.retain(|reason| {
                !matches!(reason, ApprovalReason::Weaker { change, .. } if *change == OTHER_AUTHORITY)
            });
            return reasons;
        }
        if let (Some(offered), Some(known)) = (self.cluster_id, &copies.cluster_id) {
            if offered == *known {
                reasons.retain(|reason| matches!(reason, ApprovalReason::Removal { .. }));
            } else {
                let known = known.clone();
                reasons.insert(0, ApprovalReason::OtherStore { offered, known });
            }
        }
        reasons
    }
}

/// Returns the change that makes a mesh with this authority easier to get into, if there is one.
fn weaker(
    before: &CertificateAuthorityBackend,
    after: Option<&CertificateAuthorityBackend>,
) -> Option<&'static str> {
    let Some(after) = after else {
        return Some(OFF);
    };
    let permissive = certificate_authority_backend::Mode::Permissive;
    if after.mode() == permissive && before.mode() != permissive {
        return Some(PERMISSIVE);
    }
    let same =
        (&before.name, &before.r#type, &before.conf) == (&after.name, &after.r#type, &after.conf);
    (!same).then_some(OTHER_AUTHORITY)
}

/// The types of which a zone has something: a first set is judged when all of them have been answered.
pub(crate) fn awaited(
    held: &BTreeMap<KindName, BTreeSet<WireKey>>,
    subscribed: &[KindName],
) -> BTreeSet<KindName> {
    let some = held.iter().filter(|(_, keys)| !keys.is_empty());
    some.map(|(name, _)| name.clone())
        .filter(|name| subscribed.contains(name))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::slice::from_ref;

    use prost::Message as _;

    use super::*;

    fn mesh(yaml: &str) -> Resource {
        let text = format!("type: Mesh\nname: default\n{yaml}");
        let documents = torii_resource::format::universal::parse(&text, "test").unwrap();
        let parsed = documents.into_iter().next().unwrap().resource;
        resource(parsed.key, parsed.spec)
    }

    fn store(id: &str) -> Resource {
        let spec = torii_proto::kuma::system::v1alpha1::Config {
            config: id.to_owned(),
        };
        let key = torii_resource::ResourceKey::of::<Config>("", CLUSTER_ID);
        resource(key, spec.encode_to_vec().into())
    }

    fn resource(key: torii_resource::ResourceKey, spec: bytes::Bytes) -> Resource {
        Resource {
            key,
            labels: [].into(),
            spec,
            created: torii_resource::Stamp::default(),
            modified: torii_resource::Stamp::default(),
        }
    }

    fn judged(before: &[Resource], after: &[Resource], foreign: bool) -> Vec<String> {
        let copies = LocalBaseline::of(before);
        let mut set = InitialSync::default();
        for resource in after {
            let key = WireKey::new("", &resource.key.name);
            set.brings(&key, resource, &copies);
        }
        let reasons = set.reasons(&copies, foreign);
        reasons.iter().map(ToString::to_string).collect()
    }

    const STRICT: &str = "mtls: {enabledBackend: a, backends: [{name: a, type: builtin}]}";

    #[test]
    fn a_mesh_that_gets_weaker_is_a_reason_unless_the_global_kept_its_store() {
        let before = mesh(STRICT);
        for (after, reason) in [
            (STRICT, None),
            ("{}", Some(OFF)),
            ("mtls: {backends: [{name: a, type: builtin}]}", Some(OFF)),
            (
                "mtls: {enabledBackend: a, backends: [{name: a, type: builtin, mode: PERMISSIVE}]}",
                Some(PERMISSIVE),
            ),
            (
                "mtls: {enabledBackend: b, backends: [{name: b, type: builtin}]}",
                Some(OTHER_AUTHORITY),
            ),
        ] {
            let after = mesh(if after == "{}" { "" } else { after });
            let found = judged(from_ref(&before), from_ref(&after), true);
            let expected: Vec<_> = reason
                .iter()
                .map(|reason| format!("mesh default {reason}"))
                .collect();
            assert_eq!(found, expected);
            let same = judged(
                &[before.clone(), store("x")],
                &[after.clone(), store("x")],
                true,
            );
            assert!(same.is_empty(), "{same:?}");
            let torii = judged(from_ref(&before), from_ref(&after), false);
            assert_eq!(
                torii.is_empty(),
                reason.is_none_or(|reason| reason == OTHER_AUTHORITY)
            );
        }
        assert!(judged(&[mesh("")], &[mesh(STRICT)], true).is_empty());
    }

    #[test]
    fn another_store_is_a_reason_by_itself() {
        let found = judged(&[store("x")], &[store("y")], true);
        assert!(
            found.len() == 1 && found[0].contains("lost its data"),
            "{found:?}"
        );
        assert!(judged(&[store("x")], &[store("y")], false).is_empty());
        assert!(judged(&[], &[store("y")], true).is_empty());
    }
}
