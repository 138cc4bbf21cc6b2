//! Lists the policies that apply to a proxy where no shared IR records them: on sidecars and zone
//! egresses, and for the settings of a whole gateway.

use std::collections::BTreeSet;

use torii_resource::ResourceKey;
use torii_resource::kinds::{
    ProxyTemplate, TrafficLog, TrafficPermission, TrafficTrace, VirtualOutbound,
};
use torii_resource::policy::{self, AnyPolicy, AttachmentPoint, PASS_THROUGH};
use torii_resource::tags::match_rank;
use torii_resource::targetref::{MatchedPolicies, PolicyItem, TargetKind, TargetRefPolicy};

use crate::index::mesh::MeshIndex;
use crate::index::unmatched::{self, UnmatchedReference, named_service, required_tags};
use crate::model::{PackedSidecar, PolicySet, SidecarProxy};
use crate::view::GatewayGroupView;

/// What the policies of a sidecar depend on, besides the unmatched references. Cheap to compare.
#[derive(Debug)]
pub(in crate::index) struct SidecarInputs {
    sidecar: PackedSidecar,
    matched: MatchedPolicies,
    older: PolicySet,
    externals_version: u64,
}

impl PartialEq for SidecarInputs {
    fn eq(&self, other: &Self) -> bool {
        self.older.ptr_eq(&other.older)
            && self.externals_version == other.externals_version
            && (&self.matched, &self.sidecar) == (&other.matched, &other.sidecar)
    }
}

impl MeshIndex {
    /// Returns `None` if there is no such sidecar.
    pub(in crate::index) fn sidecar_inputs(&self, name: &str) -> Option<SidecarInputs> {
        Some(SidecarInputs {
            sidecar: self.tables.dataplanes.sidecar(name)?.clone(),
            matched: self.target_refs.of_sidecar(name),
            older: self.tables.policies.clone(),
            externals_version: self.tables.externals.version,
        })
    }

    /// Returns the policies that select a sidecar, its inbounds, or a destination that it can reach.
    pub(in crate::index) fn sidecar_policies(
        &self,
        name: &str,
        unmatched: &[UnmatchedReference],
    ) -> BTreeSet<ResourceKey> {
        let Some(inputs) = self.sidecar_inputs(name) else {
            return BTreeSet::new();
        };
        let tables = &self.tables;
        let proxy = inputs.sidecar.unpack(self.id(name));
        let routed = tables.backend_services(inputs.matched.iter());
        let listed = if inputs.sidecar.has_backend_refs {
            None
        } else {
            proxy.reachable_services()
        };
        let reaches = |is_selected: &dyn Fn(&str) -> bool| {
            inputs.sidecar.is_client
                && listed.is_none_or(|listed| {
                    listed.iter().any(|service| is_selected(service))
                        || proxy
                            .outbound_services()
                            .any(|(service, _)| is_selected(service))
                        || routed.iter().any(|service| is_selected(service))
                })
        };
        let current = inputs.matched.iter().filter(|policy| {
            let is_reached = |item: &PolicyItem| {
                let target = &item.target_ref;
                has_target(policy, item, unmatched)
                    && reaches(&|service: &str| {
                        target.kind == TargetKind::MeshHTTPRoute
                            || tables
                                .catalog
                                .destination(service, &tables.zone)
                                .is_selected(target, &policy.identity)
                    })
            };
            policy.default.is_some() || is_inbound(policy) || policy.to.iter().any(is_reached)
        });
        let older = tables.policies.iter().filter(|policy| {
            self.configures(policy.as_ref(), &proxy, unmatched, |named| {
                reaches(&|service: &str| {
                    named.is_none_or(|named| named == service || named == PASS_THROUGH)
                })
            })
        });
        current
            .map(|policy| &policy.key)
            .chain(older.map(|policy| policy.key()))
            .cloned()
            .collect()
    }

    /// Returns whether a source/destination policy applies to a sidecar. `reaches` says whether the
    /// sidecar can send to a service, or to any for `None`.
    fn configures(
        &self,
        policy: &dyn AnyPolicy,
        proxy: &SidecarProxy,
        unmatched: &[UnmatchedReference],
        reaches: impl Fn(Option<&str>) -> bool,
    ) -> bool {
        let points = policy.attachment_points();
        let tag_sets = proxy.tag_sets();
        let (field, selectors) = policy.selector_fields().pop().unwrap_or_default();
        let mut existing = selectors
            .iter()
            .enumerate()
            .filter(|(i, _)| {
                unmatched::find(unmatched, policy.key(), &format!("{field}[{i}].match")).is_none()
            })
            .map(|(_, selector)| &selector.r#match);
        if policy.downcast::<VirtualOutbound>().is_some() {
            return proxy.uses_vips() && existing.next().is_some();
        }
        let is_for_inbounds = points.contains(&AttachmentPoint::Sidecar);
        let has_inbound = || {
            selectors.is_empty()
                || selectors.iter().any(|selector| {
                    tag_sets
                        .iter()
                        .any(|tags| match_rank(&selector.r#match, *tags).is_some())
                })
        };
        if is_for_inbounds && has_inbound() {
            return true;
        }
        // A client applies a kind for inbounds only to ExternalServices, which have no sidecar.
        (points.contains(&AttachmentPoint::Client) || points.contains(&AttachmentPoint::External))
            && tag_sets.iter().any(|tags| policy.selects(tags).is_some())
            && existing.any(|tags| {
                reaches(named_service(tags))
                    && (!is_for_inbounds || self.tables.externals.has_match(tags))
            })
    }

    /// Returns the policies that a zone egress applies to the external services of this mesh.
    pub(in crate::index) fn egress_policies(
        &self,
        unmatched: &[UnmatchedReference],
    ) -> BTreeSet<ResourceKey> {
        if !self.may_use_egress() {
            return BTreeSet::new();
        }
        let tables = &self.tables;
        let matched = self.tables.target_refs.for_egress();
        let current = matched.iter().filter(|policy| {
            let selects_external = match required_tags(&policy.target) {
                Some(tags) => tables.externals.has_match(&tags),
                None => policy.target.kind == TargetKind::Mesh && !tables.externals.is_empty(),
            };
            selects_external && is_inbound(policy)
                || policy.to.iter().any(|item| {
                    item.target_ref.kind == TargetKind::MeshExternalService
                        && has_target(policy, item, unmatched)
                })
        });
        let older = tables.policies.iter().filter(|policy| {
            policy
                .attachment_points()
                .contains(&AttachmentPoint::Sidecar)
                && policy
                    .selector_fields()
                    .get(1)
                    .is_some_and(|(_, destinations)| {
                        destinations
                            .iter()
                            .any(|one| tables.externals.has_match(&one.r#match))
                    })
        });
        current
            .map(|policy| &policy.key)
            .chain(older.map(|policy| policy.key()))
            .cloned()
            .collect()
    }

    /// Returns the policies that apply to a gateway as a whole.
    pub(in crate::index) fn gateway_policies(
        &self,
        view: &GatewayGroupView,
        unmatched: &[UnmatchedReference],
    ) -> BTreeSet<ResourceKey> {
        let tags = [&*view.tags];
        let current = view.matched.iter().filter(|policy| match policy.kind {
            "MeshPassthrough" => false,
            "MeshAccessLog" => {
                is_inbound(policy)
                    || policy
                        .to
                        .iter()
                        .any(|item| has_target(policy, item, unmatched))
            }
            _ => policy.default.is_some(),
        });
        let older = [
            policy::for_outbound(view.policies::<TrafficLog>(), &tags, PASS_THROUGH)
                .map(|one| &one.key),
            policy::for_proxy(view.policies::<TrafficTrace>(), &tags).map(|one| &one.key),
            policy::for_proxy(view.policies::<ProxyTemplate>(), &tags).map(|one| &one.key),
        ];
        let externals = view
            .upstreams
            .externals
            .keys()
            .flat_map(|service| self.tables.externals.for_service(service));
        let permissions = externals.filter_map(|external| {
            let all = self.tables.policies.of_kind::<TrafficPermission>();
            policy::for_inbound(all, &external.tags).map(|one| &one.key)
        });
        current
            .map(|policy| &policy.key)
            .chain(older.into_iter().flatten())
            .chain(permissions)
            .cloned()
            .collect()
    }
}

fn is_inbound(policy: &TargetRefPolicy) -> bool {
    !policy.from.is_empty() || !policy.rules.is_empty()
}

fn has_target(
    policy: &TargetRefPolicy,
    item: &PolicyItem,
    unmatched: &[UnmatchedReference],
) -> bool {
    unmatched::find(unmatched, &policy.key, &format!("{}.targetRef", item.field)).is_none()
}
