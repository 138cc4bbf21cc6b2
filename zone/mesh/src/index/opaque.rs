//! Tracks policies of kinds that Torii does not render, so that the zone can report that they have
//! no effect.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::meta::label;
use torii_resource::{KindEntry, KindName, Resource, ResourceKey, registry};

use super::UnusedResource;

/// Maximum number of policy names listed per kind, to keep the message short.
const MAX_LISTED_POLICIES: usize = 3;

/// Opaque policies by kind and mesh, with their display names.
#[derive(Default)]
pub(super) struct OpaquePolicies {
    groups: BTreeMap<(KindName, String), BTreeMap<String, OpaquePolicy>>,
}

#[derive(PartialEq, Eq)]
struct OpaquePolicy {
    display_name: String,
    from_global: bool,
}

/// Returns whether `key` is of a policy kind that Kuma applies but Torii does not.
pub(super) fn is_policy(key: &ResourceKey) -> bool {
    registry::by_name(key.kind.as_str()).is_some_and(KindEntry::is_opaque_policy)
}

impl OpaquePolicies {
    /// Adds or removes a policy. Returns whether anything changed.
    pub(super) fn put(&mut self, key: &ResourceKey, resource: Option<&Resource>) -> bool {
        let group = (key.kind.clone(), key.mesh.clone());
        let Some(resource) = resource else {
            let Some(names) = self.groups.get_mut(&group) else {
                return false;
            };
            let removed = names.remove(&key.name).is_some();
            if names.is_empty() {
                self.groups.remove(&group);
            }
            return removed;
        };
        let policy = OpaquePolicy {
            display_name: resource.display_name().to_owned(),
            from_global: resource.label(label::ORIGIN) == Some("global"),
        };
        let names = self.groups.entry(group).or_default();
        if names.get(&key.name) == Some(&policy) {
            return false;
        }
        names.insert(key.name.clone(), policy);
        true
    }

    /// Adds the keys of all opaque policies to `into`.
    pub(super) fn collect_keys(&self, into: &mut BTreeSet<ResourceKey>) {
        for ((kind, mesh), names) in &self.groups {
            into.extend(names.keys().map(|name| ResourceKey {
                kind: kind.clone(),
                mesh: mesh.clone(),
                name: name.clone(),
            }));
        }
    }

    /// Returns one problem per kind and mesh.
    pub(super) fn problems(&self) -> impl Iterator<Item = UnusedResource> {
        self.groups.iter().map(|((kind, mesh), names)| {
            let listed: Vec<&str> = names
                .values()
                .take(MAX_LISTED_POLICIES)
                .map(|policy| policy.display_name.as_str())
                .collect();
            let more = match names.len().saturating_sub(MAX_LISTED_POLICIES) {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            let origin = if names.values().any(|policy| policy.from_global) {
                " (from the global control plane)"
            } else {
                ""
            };
            UnusedResource {
                key: ResourceKey {
                    kind: kind.clone(),
                    mesh: mesh.clone(),
                    name: listed.first().copied().unwrap_or_default().to_owned(),
                },
                reason: format!(
                    "this zone does not apply {kind} {}{more}{origin}; only proxies in Kuma zones apply this kind",
                    listed.join(", ")
                ),
                is_decoded: true,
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
    fn policies_are_reported_by_kind_until_removed() {
        let mut opaque = OpaquePolicies::default();
        let names = ["a-hash", "b", "c", "d", "e"];
        for policy in names.map(policy) {
            assert!(is_policy(&policy.key));
            assert!(opaque.put(&policy.key, Some(&policy)));
            assert!(
                !opaque.put(&policy.key, Some(&policy)),
                "an identical policy is not a change"
            );
        }
        let problems: Vec<_> = opaque.problems().collect();
        assert_eq!(problems.len(), 1);
        assert!(
            problems[0].reason.starts_with(
                "this zone does not apply MeshTrafficPermission a, b, c and 2 more (from the global control plane)"
            ),
            "{problems:?}"
        );
        for policy in names.map(policy) {
            assert!(opaque.put(&policy.key, None));
            assert!(!opaque.put(&policy.key, None));
        }
        assert_eq!(opaque.problems().count(), 0);
        assert!(!is_policy(&ResourceKey::new("MeshService", "default", "s")));
    }
}
