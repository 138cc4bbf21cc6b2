//! Policies of kinds that Torii does not render: known by name, so that nobody believes that they have an effect here.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::meta::label;
use torii_resource::{KindEntry, KindName, Resource, ResourceKey, registry};

use super::UnusedResource;

/// Number of policies of a kind that are named; more only fill a line.
const NAMED: usize = 3;

/// The names of such policies, by kind and mesh. A name is the one that its writer gave.
#[derive(Default)]
pub(super) struct OpaquePolicies {
    groups: BTreeMap<(KindName, String), BTreeMap<String, Named>>,
}

#[derive(PartialEq, Eq)]
struct Named {
    shown: String,
    of_global: bool,
}

/// Whether this kind configures proxies, but not Torii's.
pub(super) fn is_policy(key: &ResourceKey) -> bool {
    registry::by_name(key.kind.as_str()).is_some_and(KindEntry::is_carried_policy)
}

impl OpaquePolicies {
    /// Takes a policy, or its removal. Returns whether anything is another than before.
    pub(super) fn put(&mut self, key: &ResourceKey, resource: Option<&Resource>) -> bool {
        let place = (key.kind.clone(), key.mesh.clone());
        let Some(resource) = resource else {
            let Some(names) = self.groups.get_mut(&place) else {
                return false;
            };
            let gone = names.remove(&key.name).is_some();
            if names.is_empty() {
                self.groups.remove(&place);
            }
            return gone;
        };
        let named = Named {
            shown: resource.display_name().to_owned(),
            of_global: resource.label(label::ORIGIN) == Some("global"),
        };
        let names = self.groups.entry(place).or_default();
        if names.get(&key.name) == Some(&named) {
            return false;
        }
        names.insert(key.name.clone(), named);
        true
    }

    /// The keys of all of them.
    pub(super) fn keys(&self, into: &mut BTreeSet<ResourceKey>) {
        for ((kind, mesh), names) in &self.groups {
            into.extend(names.keys().map(|name| ResourceKey {
                kind: kind.clone(),
                mesh: mesh.clone(),
                name: name.clone(),
            }));
        }
    }

    /// Yields one line for each kind of a mesh.
    pub(super) fn problems(&self) -> impl Iterator<Item = UnusedResource> {
        self.groups.iter().map(|((kind, mesh), names)| {
            let shown: Vec<&str> = names
                .values()
                .take(NAMED)
                .map(|named| named.shown.as_str())
                .collect();
            let more = match names.len().saturating_sub(NAMED) {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            let owner = if names.values().any(|named| named.of_global) {
                "the global has"
            } else {
                "there is"
            };
            UnusedResource {
                key: ResourceKey {
                    kind: kind.clone(),
                    mesh: mesh.clone(),
                    name: shown.first().copied().unwrap_or_default().to_owned(),
                },
                reason: format!(
                    "{owner} {kind} {}{more}, which this zone does not apply: only proxies of Kuma zones follow it",
                    shown.join(", ")
                ),
                readable: true,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::Stamp;

    use super::*;

    fn policy(name: &str) -> Resource {
        Resource {
            key: ResourceKey::new("MeshTrafficPermission", "default", name),
            labels: [
                (label::ORIGIN.to_owned(), "global".to_owned()),
                (
                    label::DISPLAY_NAME.to_owned(),
                    name.trim_end_matches("-hash").to_owned(),
                ),
            ]
            .into(),
            spec: "{}".into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        }
    }

    #[test]
    fn policies_are_named_by_kind_until_they_are_gone() {
        let mut carried = OpaquePolicies::default();
        let names = ["a-hash", "b", "c", "d", "e"];
        for policy in names.map(policy) {
            assert!(is_policy(&policy.key));
            assert!(carried.put(&policy.key, Some(&policy)));
            assert!(!carried.put(&policy.key, Some(&policy)), "the same again");
        }
        let problems: Vec<_> = carried.problems().collect();
        assert_eq!(problems.len(), 1);
        assert!(
            problems[0].reason.starts_with(
                "the global has MeshTrafficPermission a, b, c and 2 more, which this zone does not apply"
            ),
            "{problems:?}"
        );
        for policy in names.map(policy) {
            assert!(carried.put(&policy.key, None));
            assert!(!carried.put(&policy.key, None));
        }
        assert_eq!(carried.problems().count(), 0);
        assert!(!is_policy(&ResourceKey::new("MeshService", "default", "s")));
    }
}
