//! Builds changes that a control plane proposes itself, bypassing admission: its bootstrap
//! resources and its copies of resources owned by another control plane.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;

use torii_proto::kuma::system::v1alpha1::Secret;
use torii_resource::{Descriptor, Resource, ResourceKey, Revision};
use torii_store::{Change, KeyPrecondition, Op, Proposal, View};

/// Approximate maximum encoded size of a proposal in bytes, well below the store's command size
/// limit.
const MAX_PROPOSAL_BYTES: usize = 4 << 20;
/// Approximate encoded size of a change in bytes, excluding its name, labels and spec.
const CHANGE_OVERHEAD_BYTES: usize = 64;

/// Returns a change that creates a resource, which must not exist.
pub fn create(resource: Resource) -> Change {
    Change {
        expect: KeyPrecondition::Absent,
        ..put(resource)
    }
}

/// Returns a change that creates a secret, which must not exist.
pub fn create_secret(key: ResourceKey, data: &str) -> Change {
    let secret = Secret {
        data: Some(data.as_bytes().to_vec()),
    };
    Change {
        key,
        expect: KeyPrecondition::Absent,
        op: Op::Put {
            labels: [].into(),
            spec: secret.encode_to_vec().into(),
            created: None,
        },
    }
}

/// Returns a change that makes `stored` equal to `copy` unless it is modified concurrently, or
/// `None` if they are already equal.
pub fn copy(copy: Resource, stored: Option<&Resource>) -> Option<Change> {
    let Some(stored) = stored else {
        return Some(create(copy));
    };
    let unchanged = stored.labels == copy.labels
        && stored.spec == copy.spec
        && (copy.created.revision == Revision::ZERO || stored.created == copy.created);
    (!unchanged).then(|| Change {
        expect: KeyPrecondition::Modified(stored.modified.revision),
        ..put(copy)
    })
}

/// Returns a no-op write of `stored`, which makes the proposal fail if the resource is modified
/// concurrently.
pub fn assert_unchanged(stored: &Resource) -> Change {
    Change {
        key: stored.key.clone(),
        expect: KeyPrecondition::Modified(stored.modified.revision),
        op: Op::Put {
            labels: stored.labels.clone(),
            spec: stored.spec.clone(),
            created: None,
        },
    }
}

/// Returns a change that deletes `stored` unless it is modified concurrently.
pub fn remove(stored: &Resource) -> Change {
    Change {
        key: stored.key.clone(),
        expect: KeyPrecondition::Modified(stored.modified.revision),
        op: Op::Delete,
    }
}

/// Splits changes into proposals that fit the store's size limit. The metadata goes into the last
/// proposal, so it is written only after all changes.
pub fn split_into_proposals(
    changes: Vec<Change>,
    metadata: BTreeMap<String, Option<Bytes>>,
) -> Vec<Proposal> {
    let mut proposals = Vec::new();
    let mut current = Proposal::default();
    let mut size = 0;
    for change in changes {
        let change_size = encoded_size(&change);
        if size + change_size > MAX_PROPOSAL_BYTES && !current.changes.is_empty() {
            proposals.push(std::mem::take(&mut current));
            size = 0;
        }
        size += change_size;
        current.changes.push(change);
    }
    current.metadata = metadata;
    if !(current.changes.is_empty() && current.metadata.is_empty()) {
        proposals.push(current);
    }
    proposals
}

/// Returns the metadata entry that records that the global control plane has stored resources of an
/// JSON kind. From then on, an empty set means that there are none, not that they have yet to be
/// imported. Returns `None` if the entry exists or the kind is not a JSON kind.
pub fn mark_in_use(view: &View, kind: &Descriptor) -> Option<(String, Option<Bytes>)> {
    let key = in_use_key(kind);
    (kind.is_json() && view.metadata_value(&key).is_none()).then_some((key, Some(Bytes::new())))
}

/// Returns whether an empty set of this kind is authoritative (see [`mark_in_use`]).
pub fn is_complete(view: &View, kind: &Descriptor) -> bool {
    !kind.is_json() || view.metadata_value(&in_use_key(kind)).is_some()
}

fn in_use_key(kind: &Descriptor) -> String {
    format!("in-use/{}", kind.name)
}

/// Returns an unconditional write. A resource from another control plane keeps its original
/// creation stamp, if it has one.
fn put(resource: Resource) -> Change {
    let created = (resource.created.revision > Revision::ZERO).then_some(resource.created);
    Change {
        key: resource.key,
        expect: KeyPrecondition::Any,
        op: Op::Put {
            labels: resource.labels,
            spec: resource.spec,
            created,
        },
    }
}

fn encoded_size(change: &Change) -> usize {
    let contents = match &change.op {
        Op::Put { labels, spec, .. } => {
            let labels = labels
                .iter()
                .map(|(key, value)| key.len() + value.len() + 4);
            spec.len() + labels.sum::<usize>()
        }
        Op::Delete => 0,
    };
    CHANGE_OVERHEAD_BYTES + change.key.mesh.len() + change.key.name.len() + contents
}

#[cfg(test)]
mod tests {
    use torii_resource::kinds::Mesh;

    use super::*;

    fn mesh(name: &str, labels: &[(&str, &str)]) -> Resource {
        let mut mesh =
            Resource::new::<Mesh>("", name, &<Mesh as torii_resource::Kind>::Spec::default());
        mesh.labels.extend(labels.iter().copied());
        mesh
    }

    #[test]
    fn copy_is_skipped_when_stored_resource_is_equal() {
        let mut stored = mesh("a", &[("x", "1")]);
        stored.modified.revision = Revision(7);
        assert_eq!(copy(mesh("a", &[("x", "1")]), Some(&stored)), None);
        let change = copy(mesh("a", &[("x", "2")]), Some(&stored)).unwrap();
        assert_eq!(change.expect, KeyPrecondition::Modified(Revision(7)));
        assert_eq!(
            copy(mesh("a", &[]), None).unwrap().expect,
            KeyPrecondition::Absent
        );
    }

    #[test]
    fn copy_with_different_creation_stamp_is_written() {
        let stored = mesh("a", &[]);
        let mut older = mesh("a", &[]);
        older.created.revision = Revision(3);
        assert!(copy(older, Some(&stored)).is_some());
    }

    #[test]
    fn large_batch_is_split_with_metadata_in_last_proposal() {
        let large = || {
            let mut large = mesh("a", &[]);
            large.spec = vec![0; MAX_PROPOSAL_BYTES / 2].into();
            create(large)
        };
        let metadata = BTreeMap::from([("m".to_owned(), None)]);
        let proposals = split_into_proposals(vec![large(), large(), large()], metadata.clone());
        let sizes: Vec<_> = proposals
            .iter()
            .map(|proposal| proposal.changes.len())
            .collect();
        assert_eq!(sizes, [1, 1, 1]);
        let actual: Vec<_> = proposals
            .into_iter()
            .map(|proposal| proposal.metadata)
            .collect();
        assert_eq!(actual, [BTreeMap::new(), BTreeMap::new(), metadata]);
    }

    #[test]
    fn empty_batch_yields_proposal_only_with_metadata() {
        assert!(split_into_proposals(Vec::new(), BTreeMap::new()).is_empty());
        let metadata = BTreeMap::from([("m".to_owned(), Some(Bytes::new()))]);
        assert_eq!(split_into_proposals(Vec::new(), metadata).len(), 1);
    }
}
