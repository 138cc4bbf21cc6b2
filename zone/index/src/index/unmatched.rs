//! Finds the references and selectors of policies that match nothing in this zone. All proxies
//! acknowledge such a policy, although that part of it has no effect.

mod lookup;
mod suggest;

use std::cell::OnceCell;
use std::collections::BTreeMap;

use torii_resource::ResourceKey;
use torii_resource::policy::PASS_THROUGH;
use torii_resource::tags::{ANY, SERVICE, Tags};
use torii_resource::targetref::{PolicyRole, TargetKind, TargetRef, TargetRefPolicy};

use crate::index::Index;
use crate::index::mesh::MeshIndex;
use crate::index::tables::Tables;

/// A reference of a policy that matches nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnmatchedReference {
    /// The policy.
    pub policy: ResourceKey,
    /// The path of the reference, such as `spec.to[0].targetRef` or `sources[1].match`.
    pub field: String,
    /// The cause and the fix.
    pub reason: String,
    mismatch: Mismatch,
}

/// Why a reference matches nothing, and what to suggest instead.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Mismatch {
    /// The cause, if nothing has the name or the labels.
    Name(String),
    /// The cause, and the valid values of `sectionName` that the author may see.
    Section(String, Vec<String>),
    /// Nothing has these tags.
    Tags(Tags),
    /// The cause together with its fix.
    Explained(String),
}

/// What the references of one mesh are compared with.
struct Targets<'a> {
    index: &'a Index,
    mesh: &'a MeshIndex,
    tables: &'a Tables,
    /// Computed lazily, because it takes a pass over all Dataplanes.
    delegated_gateways: OnceCell<Vec<Tags>>,
}

impl Index {
    /// Returns the references that match nothing, sorted by policy and field. The policies of other
    /// zones are left to those.
    ///
    /// A reference that is in the `previous` result for the same cause keeps its text, because the
    /// search for the nearest name is slow.
    pub fn unmatched_references(&self, previous: &[UnmatchedReference]) -> Vec<UnmatchedReference> {
        let mut found = BTreeMap::new();
        for mesh in self.meshes.values() {
            let tables = mesh.tables();
            let targets = Targets {
                index: self,
                mesh,
                tables,
                delegated_gateways: OnceCell::new(),
            };
            let mut report = |policy: &ResourceKey,
                              field: String,
                              mismatch: Mismatch,
                              target: &TargetRef,
                              viewer: Viewer<'_>| {
                let known = find(previous, policy, &field).filter(|old| old.mismatch == mismatch);
                let reference = known.cloned().unwrap_or_else(|| UnmatchedReference {
                    policy: policy.clone(),
                    field: field.clone(),
                    reason: format!(
                        "matches nothing: {}",
                        targets.describe(&mismatch, target, viewer)
                    ),
                    mismatch,
                });
                found.insert((policy.clone(), field), reference);
            };
            let policies = tables.target_refs.iter().filter(|policy| {
                // The status reports the routes that no gateway serves.
                let is_skipped = is_gateway_route(policy) || policy.is_shadow();
                !is_skipped
                    && policy
                        .identity
                        .zone()
                        .is_none_or(|zone| *zone == *tables.zone)
            });
            for policy in policies {
                let mut check = |parent: &str, target: &TargetRef, mismatch: Option<Mismatch>| {
                    if let Some(mismatch) = mismatch {
                        report(
                            &policy.key,
                            format!("{parent}.targetRef"),
                            mismatch,
                            target,
                            Viewer::of(policy),
                        );
                    }
                };
                check("spec", &policy.target, targets.top_level(policy));
                for item in &policy.to {
                    check(
                        &item.field,
                        &item.target_ref,
                        targets.destination(policy, &item.target_ref),
                    );
                }
                for item in &policy.from {
                    check(
                        &item.field,
                        &item.target_ref,
                        targets.client(policy, &item.target_ref),
                    );
                }
            }
            for policy in tables.policies.iter() {
                for (field, selectors) in policy.selector_fields() {
                    for (i, selector) in selectors.iter().enumerate() {
                        let tags = &selector.r#match;
                        if named_service(tags).is_some_and(|name| name != PASS_THROUGH)
                            && !targets.has_tags(tags)
                        {
                            let mismatch = Mismatch::Tags(tags.clone());
                            report(
                                policy.key(),
                                format!("{field}[{i}].match"),
                                mismatch,
                                &TargetRef::default(),
                                Viewer::System,
                            );
                        }
                    }
                }
            }
        }
        let has_kuma_route = |key: &ResourceKey| self.egress_inputs.get(key).is_some();
        for (policy, index, route) in self.gateway_api.unmatched_exemptions(has_kuma_route) {
            let field = format!("spec.exemptRoutes[{index}]");
            let rule = match &route.section_name {
                Some(name) => format!(" with a rule named {name}"),
                None => String::new(),
            };
            let cause = format!(
                "this zone has no {} {}{rule}: correct the entry, or remove it",
                route.kind, route.name
            );
            let reference = UnmatchedReference {
                policy: policy.clone(),
                field: field.clone(),
                reason: format!("matches nothing: {cause}"),
                mismatch: Mismatch::Explained(cause),
            };
            found.insert((policy.clone(), field), reference);
        }
        found.into_values().collect()
    }
}

/// Looks up a reference in a result of [`Index::unmatched_references`].
pub(super) fn find<'a>(
    all: &'a [UnmatchedReference],
    policy: &ResourceKey,
    field: &str,
) -> Option<&'a UnmatchedReference> {
    let position =
        all.binary_search_by(|one| (&one.policy, one.field.as_str()).cmp(&(policy, field)));
    all.get(position.ok()?)
}

/// Returns the service that a selector names, unless it is for all services.
pub(super) fn named_service(selector: &Tags) -> Option<&str> {
    selector
        .get(SERVICE)
        .map(String::as_str)
        .filter(|name| *name != ANY)
}

/// Returns the tags that a reference requires, or `None` if its kind does not select by tags.
pub(super) fn required_tags(target: &TargetRef) -> Option<Tags> {
    let mut tags = target.tags.clone();
    match target.kind {
        TargetKind::MeshSubset => {}
        TargetKind::MeshService | TargetKind::MeshServiceSubset => {
            tags.insert(SERVICE.to_owned(), target.name.clone());
        }
        _ => return None,
    }
    Some(tags)
}

fn is_gateway_route(policy: &TargetRefPolicy) -> bool {
    policy.target.kind == TargetKind::MeshGateway && policy.is_route()
}

/// Formats tags or labels as in YAML.
fn format_pairs(pairs: &Tags) -> String {
    let pairs: Vec<_> = pairs
        .iter()
        .map(|(key, value)| format!("{key}: {value}"))
        .collect();
    format!("{{{}}}", pairs.join(", "))
}

/// Who reads the problems of a policy, which limits the names that they may contain.
#[derive(Clone, Copy)]
enum Viewer<'a> {
    System,
    Namespace(&'a str),
}

impl<'a> Viewer<'a> {
    fn of(policy: &'a TargetRefPolicy) -> Self {
        match policy.role {
            PolicyRole::System => Self::System,
            _ => Self::Namespace(policy.identity.namespace().unwrap_or_default()),
        }
    }

    fn sees(self, namespace: Option<&str>) -> bool {
        match self {
            Self::System => true,
            Self::Namespace(visible) => namespace == Some(visible),
        }
    }
}
