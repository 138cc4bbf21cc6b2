//! Safety checks on the initial sync. An operator must approve mass removals, a different store
//! behind the same address, and changes that weaken a mesh's mTLS.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use torii_proto::kuma::mesh::v1alpha1::mesh::Mtls;
use torii_proto::kuma::mesh::v1alpha1::{
    CertificateAuthorityBackend, certificate_authority_backend,
};
use torii_resource::kinds::{Config, Mesh};
use torii_resource::{Kind as _, KindName, Resource};

use crate::key::WireKey;

/// Name of the Config that identifies a global control plane's store. A recreated store has a
/// different value.
const CLUSTER_ID_CONFIG: &str = "kuma-cluster-id";

const MTLS_DISABLED: &str = "would have mTLS disabled";
const MTLS_PERMISSIVE: &str = "would accept clients without mTLS (mode PERMISSIVE)";
const CA_CHANGED: &str = "would trust a different CA";

/// The store ID and mesh CAs that a zone has already synced. The initial sync is compared with
/// them.
#[derive(Clone, Debug, Default)]
pub struct LocalBaseline {
    cluster_id: Option<String>,
    /// The enabled CA backend of each mesh that has one.
    ca_backends: BTreeMap<String, CertificateAuthorityBackend>,
}

impl LocalBaseline {
    /// Builds the baseline from resources synced from the global control plane. Resources that
    /// cannot be decoded are ignored.
    pub fn from_resources<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut baseline = Self::default();
        for resource in resources {
            baseline.add(resource);
        }
        baseline
    }

    fn add(&mut self, resource: &Resource) {
        let key = &resource.key;
        if key.kind.as_str() == Config::DESCRIPTOR.name && key.name == CLUSTER_ID_CONFIG {
            self.cluster_id = resource.decode::<Config>().ok().map(|spec| spec.config);
        } else if key.kind.as_str() == Mesh::DESCRIPTOR.name
            && let Some(backend) = enabled_ca_backend(resource)
        {
            self.ca_backends.insert(key.name.clone(), backend);
        }
    }
}

fn enabled_ca_backend(mesh: &Resource) -> Option<CertificateAuthorityBackend> {
    let Mtls {
        enabled_backend,
        backends,
        ..
    } = mesh.decode::<Mesh>().ok()?.mtls?;
    backends
        .into_iter()
        .find(|backend| !backend.name.is_empty() && backend.name == enabled_backend)
}

/// Why an initial sync needs operator approval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApprovalReason {
    /// The sync would remove all or most of the zone's resources of one type.
    Removal {
        /// The resource type.
        type_name: KindName,
        /// Number of resources of this type that the zone has from the global control plane.
        existing: usize,
        /// Number of those resources that the sync would remove.
        removed: usize,
    },
    /// The global control plane has a different store than the one that the zone synced from.
    OtherStore {
        /// The cluster ID sent by the global control plane.
        offered: String,
        /// The cluster ID stored in the zone.
        stored: String,
    },
    /// A mesh would accept clients that it currently rejects.
    WeakenedMtls {
        /// Name of the mesh.
        mesh: String,
        /// Describes the change. Completes the sentence "mesh NAME ...".
        change: &'static str,
    },
}

impl fmt::Display for ApprovalReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Removal {
                type_name,
                existing,
                removed,
            } => write!(
                f,
                "it would remove {removed} of this zone's {existing} {type_name} resources"
            ),
            Self::OtherStore { offered, stored } => write!(
                f,
                "global control plane has store ID {offered}, but this zone synced from {stored}: it lost its data or is a different control plane"
            ),
            Self::WeakenedMtls { mesh, change } => write!(f, "mesh {mesh} {change}"),
        }
    }
}

/// Collects approval reasons while the initial sync arrives, one type at a time.
#[derive(Clone, Debug, Default)]
pub(crate) struct InitialSync {
    reasons: Vec<ApprovalReason>,
    cluster_id: Option<String>,
}

impl InitialSync {
    /// Records that a type's snapshot would remove too many resources.
    pub(crate) fn record_removal(&mut self, reason: ApprovalReason) {
        self.reasons.push(reason);
    }

    /// Records the effect of a received resource.
    pub(crate) fn record_resource(
        &mut self,
        key: &WireKey,
        resource: &Resource,
        baseline: &LocalBaseline,
    ) {
        let name = resource.key.kind.as_str();
        if name == Config::DESCRIPTOR.name && &*key.name == CLUSTER_ID_CONFIG {
            self.cluster_id = resource.decode::<Config>().ok().map(|spec| spec.config);
        } else if name == Mesh::DESCRIPTOR.name
            && let Some(before) = baseline.ca_backends.get(&*key.name)
            && let Some(change) = describe_weakening(before, enabled_ca_backend(resource).as_ref())
        {
            self.reasons.push(ApprovalReason::WeakenedMtls {
                mesh: key.name.to_string(),
                change,
            });
        }
    }

    /// Returns why the completed sync needs approval, or nothing if it does not.
    ///
    /// A `foreign` global control plane is identified by its store ID, and can change any mesh if
    /// the ID is unchanged. On the first sync from Torii, the ID and CA changes are ignored: Torii
    /// has its own ID, and stores CAs in a different form than the export that it was loaded from.
    pub(crate) fn into_reasons(
        self,
        baseline: &LocalBaseline,
        foreign: bool,
    ) -> Vec<ApprovalReason> {
        let mut reasons = self.reasons;
        if !foreign {
            reasons.retain(|reason| {
                !matches!(reason, ApprovalReason::WeakenedMtls { change, .. } if *change == CA_CHANGED)
            });
            return reasons;
        }
        if let (Some(offered), Some(stored)) = (self.cluster_id, &baseline.cluster_id) {
            if offered == *stored {
                reasons.retain(|reason| matches!(reason, ApprovalReason::Removal { .. }));
            } else {
                let stored = stored.clone();
                reasons.insert(0, ApprovalReason::OtherStore { offered, stored });
            }
        }
        reasons
    }
}

/// Describes how the change from `before` to `after` weakens a mesh's mTLS, if it does.
fn describe_weakening(
    before: &CertificateAuthorityBackend,
    after: Option<&CertificateAuthorityBackend>,
) -> Option<&'static str> {
    let Some(after) = after else {
        return Some(MTLS_DISABLED);
    };
    let permissive = certificate_authority_backend::Mode::Permissive;
    if after.mode() == permissive && before.mode() != permissive {
        return Some(MTLS_PERMISSIVE);
    }
    let unchanged =
        (&before.name, &before.r#type, &before.conf) == (&after.name, &after.r#type, &after.conf);
    (!unchanged).then_some(CA_CHANGED)
}

/// Returns the subscribed types of which the zone already has resources. The initial sync is
/// checked once all of them have arrived.
pub(crate) fn required_types(
    existing: &BTreeMap<KindName, BTreeSet<WireKey>>,
    subscribed: &[KindName],
) -> BTreeSet<KindName> {
    let non_empty = existing.iter().filter(|(_, keys)| !keys.is_empty());
    non_empty
        .map(|(name, _)| name.clone())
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

    fn cluster_id_config(id: &str) -> Resource {
        let spec = torii_proto::kuma::system::v1alpha1::Config {
            config: id.to_owned(),
        };
        let key = torii_resource::ResourceKey::of::<Config>("", CLUSTER_ID_CONFIG);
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

    fn approval_reasons(before: &[Resource], after: &[Resource], foreign: bool) -> Vec<String> {
        let baseline = LocalBaseline::from_resources(before);
        let mut sync = InitialSync::default();
        for resource in after {
            let key = WireKey::new("", &resource.key.name);
            sync.record_resource(&key, resource, &baseline);
        }
        let reasons = sync.into_reasons(&baseline, foreign);
        reasons.iter().map(ToString::to_string).collect()
    }

    const STRICT: &str = "mtls: {enabledBackend: a, backends: [{name: a, type: builtin}]}";

    #[test]
    fn weakened_mesh_needs_approval_unless_store_is_unchanged() {
        let before = mesh(STRICT);
        for (after, reason) in [
            (STRICT, None),
            ("{}", Some(MTLS_DISABLED)),
            (
                "mtls: {backends: [{name: a, type: builtin}]}",
                Some(MTLS_DISABLED),
            ),
            (
                "mtls: {enabledBackend: a, backends: [{name: a, type: builtin, mode: PERMISSIVE}]}",
                Some(MTLS_PERMISSIVE),
            ),
            (
                "mtls: {enabledBackend: b, backends: [{name: b, type: builtin}]}",
                Some(CA_CHANGED),
            ),
        ] {
            let after = mesh(if after == "{}" { "" } else { after });
            let reasons = approval_reasons(from_ref(&before), from_ref(&after), true);
            let expected: Vec<_> = reason
                .iter()
                .map(|reason| format!("mesh default {reason}"))
                .collect();
            assert_eq!(reasons, expected);
            let same_store = approval_reasons(
                &[before.clone(), cluster_id_config("x")],
                &[after.clone(), cluster_id_config("x")],
                true,
            );
            assert!(same_store.is_empty(), "{same_store:?}");
            let torii = approval_reasons(from_ref(&before), from_ref(&after), false);
            assert_eq!(
                torii.is_empty(),
                reason.is_none_or(|reason| reason == CA_CHANGED)
            );
        }
        assert!(approval_reasons(&[mesh("")], &[mesh(STRICT)], true).is_empty());
    }

    #[test]
    fn different_store_needs_approval() {
        let reasons = approval_reasons(&[cluster_id_config("x")], &[cluster_id_config("y")], true);
        assert!(
            reasons.len() == 1 && reasons[0].contains("lost its data"),
            "{reasons:?}"
        );
        assert!(
            approval_reasons(&[cluster_id_config("x")], &[cluster_id_config("y")], false)
                .is_empty()
        );
        assert!(approval_reasons(&[], &[cluster_id_config("y")], true).is_empty());
    }
}
