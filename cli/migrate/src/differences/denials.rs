//! Finds the denials that name a Kuma zone, and would not apply to the Torii zone that replaces it.
//!
//! Only specs are compared, so two policies are assumed to select the same proxy unless their zones
//! differ. A denial that is repeated for the new zone in its own policy always counts as covered.

use std::collections::BTreeMap;

use torii_resource::kinds::MeshTrafficPermission;
use torii_resource::kinds::mesh_traffic_permission::PermissionAction;
use torii_resource::labels::{ORIGIN_GLOBAL, ORIGIN_ZONE};
use torii_resource::meta::label;
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::targetref::{InboundMatch, PolicyRole, TargetKind, TargetRef, TargetRefPolicy};
use torii_resource::{Resource, Stamp, registry};

use super::{PlacedDocument, zones};
use crate::items;
use crate::options::{ACCESS_KINDS, ZoneRename};
use crate::report::{MigrationReport, MigrationStatus};

/// A decoded security policy that is in effect.
struct AccessPolicy<'a> {
    source: PlacedDocument<'a>,
    policy: TargetRefPolicy,
}

/// An item of `from`.
struct ClientRule<'a> {
    owner: &'a AccessPolicy<'a>,
    index: usize,
    tags: Tags,
    denies: bool,
}

/// Adds a row for each denial among `documents` that stops applying in the new zone.
pub(super) fn report(
    documents: &[PlacedDocument<'_>],
    rename: ZoneRename<'_>,
    report: &mut MigrationReport,
) {
    let ZoneRename { old, new } = rename;
    let mut add = |source: PlacedDocument<'_>, field: &str, fix: &str| {
        let owner = source.owner();
        let detail =
            format!("{field} restricts access for zone {old} but not {new}; {fix} {owner}");
        report.add(MigrationStatus::Uncovered, &source.document.key, detail);
    };
    let repeat_entry = format!("repeat the entry for {new} right after it,");
    // Kuma does not combine the entries of a policy as Torii does.
    let repeat_denial = format!(
        "list the allowed clients instead if a Kuma zone enforces it, or else {repeat_entry}"
    );
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for &source in documents {
        for field in uncovered_selectors(source, rename) {
            add(source, &field, &repeat_entry);
        }
        if let Some(policy) = AccessPolicy::decode(source) {
            let key = &source.document.key;
            groups
                .entry((&key.mesh, &key.kind))
                .or_default()
                .push(policy);
        }
    }
    let copy_policy = format!("add a copy of the policy whose targetRef selects {new},");
    for policies in groups.values_mut() {
        policies.sort_by(|left, right| left.policy.cmp_precedence(&right.policy));
        let rules: Vec<_> = policies
            .iter()
            .flat_map(AccessPolicy::client_rules)
            .collect();
        for policy in policies.iter() {
            let target = &policy.policy.target;
            let moved = rename.target(target);
            // A zone's policy applies only there, whichever zone its target names.
            let reaches = |zone| {
                policy
                    .source
                    .zone
                    .is_none_or(|source_zone| source_zone == zone)
            };
            if moved.is_none() || reaches(old) {
                for field in policy.uncovered(target, policies, &rules, rename) {
                    add(policy.source, &field, &repeat_denial);
                }
            }
            if let Some(moved) = moved
                && reaches(new)
                && !policy
                    .uncovered(&moved, policies, &rules, rename)
                    .is_empty()
            {
                add(policy.source, "spec.targetRef", &copy_policy);
            }
        }
    }
}

/// Returns the selectors for the old zone that have no equivalent in their list. A TrafficPermission
/// restricts its destinations, because it overrides the more general ones there.
fn uncovered_selectors(source: PlacedDocument<'_>, rename: ZoneRename<'_>) -> Vec<String> {
    let (path, field) = match source.document.kind() {
        "Mesh" => ("constraints.dataplaneProxy.restrictions", "tags"),
        "TrafficPermission" => ("destinations", "match"),
        _ => return Vec::new(),
    };
    let spec = source.document.spec();
    let list = items(path.split('.').fold(spec, |value, name| &value[name]));
    let mut uncovered = Vec::new();
    for (index, selector) in list.iter().enumerate() {
        if selector[field][label::ZONE] == rename.old {
            let mut renamed = selector.clone();
            renamed[field][label::ZONE] = rename.new.into();
            if !list.contains(&renamed) {
                uncovered.push(format!("{path}[{index}]"));
            }
        }
    }
    uncovered
}

impl<'a> AccessPolicy<'a> {
    fn decode(source: PlacedDocument<'a>) -> Option<Self> {
        let document = source.document;
        if !ACCESS_KINDS.contains(&document.kind()) {
            return None;
        }
        let mut resource = Resource {
            key: document.key.clone(),
            labels: (&document.labels).into(),
            spec: document.spec().to_string().into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        // Precedence depends on this label, which some exports lack.
        let origin = source.zone.map_or(ORIGIN_GLOBAL, |_| ORIGIN_ZONE);
        resource.labels.insert(label::ORIGIN, origin);
        let policy = registry::by_name(document.kind())?.decode_target_ref_policy(&resource)?;
        (!policy.is_shadow()).then_some(Self { source, policy })
    }

    fn client_rules(&self) -> impl Iterator<Item = ClientRule<'_>> {
        let spec = self.policy.spec::<MeshTrafficPermission>();
        let from = spec.into_iter().flat_map(|spec| &spec.from).enumerate();
        // Certificates have no labels, so such an item matches no client.
        from.filter(|(_, item)| item.target_ref.labels.is_empty())
            .map(|(index, item)| {
                let mut tags = item.target_ref.tags.clone();
                if !item.target_ref.name.is_empty() {
                    tags.insert(SERVICE.to_owned(), item.target_ref.name.clone());
                }
                let action = item.default.action;
                ClientRule {
                    owner: self,
                    index,
                    tags,
                    denies: action.is_none_or(|action| action == PermissionAction::Deny),
                }
            })
    }

    /// Returns the `deny` entries of `rules`, with their paths.
    fn denied_identities(&self) -> impl Iterator<Item = (String, &InboundMatch)> {
        let spec = self.policy.spec::<MeshTrafficPermission>();
        let rules = spec.into_iter().flat_map(|spec| &spec.rules).enumerate();
        rules.flat_map(|(index, rule)| {
            let entries = rule.default.deny.iter().enumerate();
            entries
                .map(move |(n, client)| (format!("spec.rules[{index}].default.deny[{n}]"), client))
        })
    }

    /// Returns the paths of this policy's denials that fail for a client of either zone, at the
    /// proxies that `target` selects. `policies` are those of the same kind and mesh, and `rules`
    /// their `from` items, weakest first.
    fn uncovered(
        &self,
        target: &TargetRef,
        policies: &[Self],
        rules: &[ClientRule<'_>],
        rename: ZoneRename<'_>,
    ) -> Vec<String> {
        let covering = || policies.iter().filter(|other| other.covers(self, target));
        let mut fields = Vec::new();
        if self.policy.spec::<MeshTrafficPermission>().is_none() {
            let denial = &self.policy;
            let has_copy = covering().any(|Self { policy, .. }| {
                (&policy.rules, &policy.from, &policy.default)
                    == (&denial.rules, &denial.from, &denial.default)
            });
            fields.extend((!has_copy).then(|| "spec".to_owned()));
        }
        for (field, client) in self.denied_identities() {
            // A `deny` entry overrides everything, so the order does not matter.
            let is_denied = |client: &InboundMatch| {
                let mut denied = covering().flat_map(Self::denied_identities);
                denied.any(|(_, other)| other == client)
            };
            if !is_denied(client) || !is_denied(&rename.identity(client, &self.policy.key.mesh)) {
                fields.push(field);
            }
        }
        for (position, rule) in rules.iter().enumerate() {
            if !rule.denies || !std::ptr::eq(rule.owner, self) {
                continue;
            }
            let is_denied = |client: &Tags| {
                let denial = rules.iter().rposition(|other| {
                    other.denies
                        && is_subset(&other.tags, client)
                        && other.owner.covers(self, target)
                });
                // An Allow that overrides the original denial is an exception in both zones.
                denial.is_some_and(|denial| {
                    let mut between = rules.iter().take(position).skip(denial);
                    !between.any(|other| other.may_allow(client, self, target))
                })
            };
            if !is_denied(&rule.tags) || !is_denied(&rename.tags(&rule.tags)) {
                fields.push(format!("spec.from[{}]", rule.index));
            }
        }
        fields
    }

    /// Returns whether this policy selects every proxy that `other` would with this target.
    fn covers(&self, other: &Self, target: &TargetRef) -> bool {
        let this_target = &self.policy.target;
        let in_zone = self.source.zone.is_none() || self.source.zone == other.source.zone;
        // The name of a Dataplane refers to the namespace of the policy.
        let names_dataplane =
            this_target.kind == TargetKind::Dataplane && !this_target.name.is_empty();
        let in_namespace = self.policy.identity.namespace() == other.policy.identity.namespace()
            || self.policy.role == PolicyRole::System && !names_dataplane;
        let without_selectors = |target: &TargetRef| TargetRef {
            labels: BTreeMap::new(),
            tags: Tags::new(),
            ..target.clone()
        };
        let selects = *this_target == TargetRef::default()
            || is_subset(&this_target.labels, &target.labels)
                && is_subset(&this_target.tags, &target.tags)
                && without_selectors(this_target) == without_selectors(target);
        in_zone && in_namespace && selects
    }
}

impl ClientRule<'_> {
    /// Returns whether the item can allow some of these clients at a proxy that `policy` would
    /// select with this target.
    fn may_allow(&self, client: &Tags, policy: &AccessPolicy<'_>, target: &TargetRef) -> bool {
        let zones = self.owner.source.zone.zip(policy.source.zone);
        !self.denies
            && zones.is_none_or(|(zone, other)| zone == other)
            && is_compatible(&self.tags, client)
            && is_compatible(&self.owner.policy.target.labels, &target.labels)
            && is_compatible(&self.owner.policy.target.tags, &target.tags)
    }
}

impl ZoneRename<'_> {
    fn tags(self, tags: &Tags) -> Tags {
        let mut tags = tags.clone();
        if let Some(zone) = tags.get_mut(label::ZONE).filter(|zone| *zone == self.old) {
            self.new.clone_into(zone);
        }
        tags
    }

    /// Returns the same target in the new zone, or `None` if it does not name the old one.
    fn target(self, target: &TargetRef) -> Option<TargetRef> {
        let renamed = TargetRef {
            labels: self.tags(&target.labels),
            tags: self.tags(&target.tags),
            ..target.clone()
        };
        (renamed != *target).then_some(renamed)
    }

    fn identity(self, client: &InboundMatch, mesh: &str) -> InboundMatch {
        let mut client = client.clone();
        let spiffe_id = client.spiffe_id.iter_mut().map(|id| &mut id.value);
        for text in spiffe_id.chain(client.sni.iter_mut().map(|sni| &mut sni.value)) {
            if let Some(start) = zones::position(text, self.old, mesh) {
                text.replace_range(start..start + self.old.len(), self.new);
            }
        }
        client
    }
}

fn is_subset(selector: &Tags, tags: &Tags) -> bool {
    selector
        .iter()
        .all(|(key, value)| tags.get(key) == Some(value))
}

/// Returns whether one proxy can match both selectors.
fn is_compatible(left: &Tags, right: &Tags) -> bool {
    left.iter().all(|(key, value)| {
        let other = right.get(key);
        other.is_none_or(|other| other == value || other == "*" || value == "*")
    })
}
