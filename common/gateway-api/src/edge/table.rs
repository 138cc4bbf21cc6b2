//! Keeps the edge policies by their targets, and attaches them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use torii_resource::ResourceKey;
use torii_resource::edge::{self, EdgeTarget, FieldRole};
use torii_resource::gateway_api::status::{ACCEPTED, ApiCondition};
use torii_resource::gateway_api::{self as api, BackendRef, SourceMeta};
use torii_resource::text::short_list;

use super::{
    AttachedPolicy, ClosedRequests, Defeat, MergedPolicies, PolicyContent, PolicyLevel,
    ResolvedPolicy,
};
use crate::backend::RouteBackends;
use crate::model::{BackendTarget, BackendUse};
use crate::multimap::MultiMap;
use crate::reference::ApiFailure;

/// An object has room for eight conditions, and may need four for itself.
const MAX_AFFECTED_CONDITIONS: usize = 4;
/// The type of the condition about overridden fields, and how many it names.
const OVERRIDDEN: &str = "torii.io/Overridden";
const MAX_OVERRIDDEN_FIELDS: usize = 8;

/// An edge policy, valid or not.
#[derive(Clone, Debug)]
pub(crate) struct CheckedEdgePolicy {
    pub(crate) meta: SourceMeta,
    pub(crate) resolved: Arc<ResolvedPolicy>,
    pub(crate) targets: Vec<EdgeTarget>,
    pub(crate) closed: Vec<ClosedRequests>,
    pub(crate) is_tenant: bool,
    pub(crate) failure: Option<ApiFailure>,
    /// Faults that leave the policy in effect.
    pub(crate) warnings: Vec<ApiCondition>,
}

impl CheckedEdgePolicy {
    /// Returns the key that a target has in this zone. A policy reaches only the objects that were
    /// written in the same place.
    pub(crate) fn stored_key(&self, target: &EdgeTarget) -> ResourceKey {
        if target.is_kuma() {
            target.key.clone()
        } else {
            stored_key(target.key.clone(), &self.meta)
        }
    }

    fn allowed_targets(&self) -> impl Iterator<Item = &EdgeTarget> {
        self.targets.iter().filter(|target| !target.is_forbidden)
    }

    /// Returns the keys of its targets, and of the gateways on which it closes requests.
    fn affected_keys(&self) -> impl Iterator<Item = ResourceKey> {
        let targets = self.allowed_targets().map(|target| self.stored_key(target));
        targets.chain(self.closed.iter().map(|closed| closed.gateway.clone()))
    }

    /// Returns the conditions for one ancestor. `failure` is a fault of the targets that lead to it.
    pub(crate) fn conditions(&self, failure: Option<&ApiFailure>) -> Vec<ApiCondition> {
        let accepted = match (&self.failure, failure) {
            (Some(invalid), _) if !invalid.is_pending() && self.resolved.fails_closed() => {
                ApiCondition {
                    message: format!(
                        "{}; the routes of the policy answer 500, or close connections if they are not HTTP",
                        invalid.message
                    ),
                    ..invalid.condition(ACCEPTED)
                }
            }
            (_, Some(why)) | (Some(why), None) => why.condition(ACCEPTED),
            (None, None) => ApiCondition::ok(ACCEPTED),
        };
        [accepted]
            .into_iter()
            .chain(self.warnings.iter().cloned())
            .collect()
    }
}

/// Returns the key of the object that was written with `key` in the same place as `other`.
pub(crate) fn stored_key(mut key: ResourceKey, other: &SourceMeta) -> ResourceKey {
    if other.is_global {
        key.name = api::copy_name(&key.name);
    }
    key
}

impl ResolvedPolicy {
    /// Returns whether all policies of this kind apply to a request, and not only the most specific.
    pub fn adds_up(&self) -> bool {
        matches!(self.kind, "AuthorizationPolicy" | "RateLimitPolicy")
    }

    /// Returns whether its requests must fail while it cannot be applied. Otherwise it is skipped.
    pub fn fails_closed(&self) -> bool {
        self.adds_up() || self.fields.role() > FieldRole::Setting
    }

    /// Returns whether the policy of a ListenerSet or route cannot replace this one.
    pub(super) fn forbids_override(&self) -> bool {
        self.kind == "AuthenticationPolicy" && !self.is_overridable
    }

    /// Returns whether some routes of its listeners may be without the policy.
    pub(crate) fn has_exceptions(&self) -> bool {
        self.is_overridable || self.exemptions != edge::Exemptions::default()
    }

    /// Returns the authorization service, and the protocol that it speaks.
    pub(crate) fn service(&self) -> Option<(&BackendRef, BackendUse)> {
        let Ok(PolicyContent::Authorization {
            external: Some(service),
            ..
        }) = &self.content
        else {
            return None;
        };
        let is_grpc = service.1.protocol == torii_ir::edge::ExternalProtocol::Grpc;
        Some((
            &service.0,
            if is_grpc {
                BackendUse::Grpc
            } else {
                BackendUse::Http
            },
        ))
    }
}

/// All edge policies.
#[derive(Clone, Debug, Default)]
pub(crate) struct EdgePolicyTable {
    by_key: OrdMap<ResourceKey, Arc<CheckedEdgePolicy>>,
    /// By the key that each target has in this zone.
    by_target: MultiMap<ResourceKey, ResourceKey>,
    with_exemptions: OrdSet<ResourceKey>,
}

impl EdgePolicyTable {
    /// Adds, replaces or removes a policy. Returns the targets of both versions, or `None` if only its
    /// status can differ.
    pub(crate) fn put(
        &mut self,
        key: &ResourceKey,
        mut new: Option<CheckedEdgePolicy>,
    ) -> Option<BTreeSet<ResourceKey>> {
        let old = self.by_key.remove(key);
        let mut targets = BTreeSet::new();
        let mut is_same = false;
        if let Some(old) = old {
            self.with_exemptions.remove(key);
            for target in old.affected_keys() {
                self.by_target.remove(target.clone(), key.clone());
                targets.insert(target);
            }
            if let Some(new) = new.as_mut().filter(|new| new.resolved == old.resolved) {
                new.resolved = Arc::clone(&old.resolved);
                is_same = (&new.targets, new.is_tenant) == (&old.targets, old.is_tenant)
                    && new.closed == old.closed;
            }
        }
        if let Some(new) = new {
            for target in new.affected_keys() {
                self.by_target.insert(target.clone(), key.clone());
                targets.insert(target);
            }
            if !new.resolved.exemptions.routes().is_empty() {
                self.with_exemptions.insert(key.clone());
            }
            self.by_key.insert(key.clone(), Arc::new(new));
        }
        (!is_same).then_some(targets)
    }

    pub(crate) fn with_exemptions(&self) -> impl Iterator<Item = &CheckedEdgePolicy> {
        self.with_exemptions.iter().filter_map(|key| self.get(key))
    }

    pub(crate) fn get(&self, key: &ResourceKey) -> Option<&CheckedEdgePolicy> {
        self.by_key.get(key).map(Arc::as_ref)
    }

    /// Returns the policies that name an object, each with the entry of `targetRefs`.
    pub(crate) fn targeting<'a>(
        &'a self,
        object: &'a ResourceKey,
    ) -> impl Iterator<Item = (&'a CheckedEdgePolicy, &'a EdgeTarget)> {
        let policies = self.by_target.get(object).filter_map(|key| self.get(key));
        policies.flat_map(move |policy| {
            let targets = policy
                .allowed_targets()
                .filter(move |target| policy.stored_key(target) == *object);
            targets.map(move |target| (policy, target))
        })
    }

    /// Returns what a Gateway must close.
    pub(crate) fn closed_on<'a>(
        &'a self,
        gateway: &'a ResourceKey,
    ) -> impl Iterator<Item = &'a ClosedRequests> {
        let policies = self.by_target.get(gateway).filter_map(|key| self.get(key));
        let closed = policies.flat_map(|policy| &policy.closed);
        closed.filter(move |requests| requests.gateway == *gateway)
    }

    /// Returns the keys of the policies that name an object.
    pub(crate) fn keys_for(
        &self,
        object: &ResourceKey,
    ) -> impl Iterator<Item = ResourceKey> + use<'_> {
        self.by_target.get(object).cloned()
    }

    /// Attaches the policies of an object to its listener or rule with the name `section`. `levels` are
    /// those of the whole object and of the section.
    pub(crate) fn attach(
        &self,
        object: &ResourceKey,
        section: Option<&str>,
        levels: [PolicyLevel; 2],
        backends: &mut RouteBackends<'_, '_>,
    ) -> Vec<AttachedPolicy> {
        let all = self.levels(object, section, levels);
        let attached =
            all.map(|(policy, level)| backends.attach(&policy.resolved, &policy.meta, level));
        attached.collect()
    }

    /// Returns the policies that [`Self::attach`] attaches, each with its level.
    pub(crate) fn levels<'a>(
        &'a self,
        object: &'a ResourceKey,
        section: Option<&'a str>,
        levels: [PolicyLevel; 2],
    ) -> impl Iterator<Item = (&'a CheckedEdgePolicy, PolicyLevel)> {
        self.targeting(object).filter_map(move |(policy, target)| {
            let level = match target.reference.section_name.as_deref() {
                None => levels[0],
                name if name == section => levels[1],
                Some(_) => return None,
            };
            Some((policy, level))
        })
    }

    /// Returns the policies of one kind for the listener or rule that a target selects, each at its level.
    fn competing(&self, policy: &CheckedEdgePolicy, target: &EdgeTarget) -> Vec<AttachedPolicy> {
        let key = policy.stored_key(target);
        let mut found = Vec::new();
        for (other, other_target) in self.targeting(&key) {
            let [part, other_part] = [target, other_target]
                .map(|each| (&each.reference.section_name, &each.reference.tags));
            let level = if other_target.is_whole() {
                PolicyLevel::Route
            } else if part == other_part {
                PolicyLevel::Rule
            } else {
                continue;
            };
            if other.resolved.kind == policy.resolved.kind
                && other.meta.is_global == policy.meta.is_global
            {
                found.push(AttachedPolicy {
                    policy: other.resolved.clone(),
                    level,
                    backend: None,
                });
            }
        }
        found
    }

    /// Returns the conflict of a policy with another that sets one of its fields for the same target.
    pub(crate) fn conflict(
        &self,
        policy: &CheckedEdgePolicy,
        target: &EdgeTarget,
    ) -> Option<ApiFailure> {
        let competing = self.competing(policy, target);
        let merged = MergedPolicies::new(&competing);
        let lost = merged.lost.iter().find(|lost| {
            lost.policy.source == policy.resolved.source && lost.defeat != Defeat::Overridden
        })?;
        let effect = match lost.defeat {
            Defeat::Irreconcilable => "Neither may lose, so its requests fail",
            _ => "That value applies",
        };
        let message = format!(
            "{}: {} also sets this for {}. {effect}: set it in only one of the two",
            lost.path(),
            lost.winner.source.resource,
            target.field()
        );
        Some(ApiFailure::new("Conflicted", message))
    }

    /// Returns the condition that lists the fields of a policy which the policies of single listeners or
    /// rules of its targets override. It is no fault.
    pub(crate) fn overridden(&self, policy: &CheckedEdgePolicy) -> Option<ApiCondition> {
        let mut lines = BTreeSet::new();
        for whole in policy.allowed_targets().filter(|target| target.is_whole()) {
            let key = policy.stored_key(whole);
            for (other, part) in self.targeting(&key) {
                if part.is_whole() || other.resolved.kind != policy.resolved.kind {
                    continue;
                }
                let competing = self.competing(other, part);
                for lost in MergedPolicies::new(&competing).lost {
                    if lost.policy.source == policy.resolved.source {
                        let place = part.reference.section_name.as_deref();
                        lines.insert(format!(
                            "{} sets {} for {}",
                            lost.winner.source.resource,
                            lost.path(),
                            place.unwrap_or("the listeners with its tags")
                        ));
                    }
                }
            }
        }
        (!lines.is_empty()).then(|| {
            let message = short_list(lines, "; ", MAX_OVERRIDDEN_FIELDS);
            ApiCondition::new(OVERRIDDEN, true, "MoreSpecificPolicy", message)
        })
    }

    /// Returns the conditions that tell the owner of an object which policies name it (GEP-713).
    pub(crate) fn affected(&self, object: &ResourceKey) -> Vec<ApiCondition> {
        let mut names: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (policy, _) in self.targeting(object) {
            names
                .entry(policy.resolved.kind)
                .or_default()
                .insert(&*policy.meta.name.name);
        }
        let conditions = names
            .into_iter()
            .take(MAX_AFFECTED_CONDITIONS)
            .map(|(kind, names)| {
                let message = format!("targeted by {kind} {}", Vec::from_iter(names).join(", "));
                ApiCondition::new(
                    &format!("{}/{kind}Affected", api::EDGE_GROUP),
                    true,
                    "Affected",
                    message,
                )
            });
        conditions.collect()
    }
}

impl RouteBackends<'_, '_> {
    /// Attaches a policy, and resolves its authorization service with the permissions of `author`.
    pub(crate) fn attach(
        &mut self,
        policy: &Arc<ResolvedPolicy>,
        author: &SourceMeta,
        level: PolicyLevel,
    ) -> AttachedPolicy {
        let backend = policy.service().map(|(reference, usage)| {
            let mut backends = RouteBackends {
                scope: self.policy_scope(),
                remote: BTreeSet::new(),
                reader: self.reader,
                policies: self.policies,
                edge: self.edge,
                mesh: (self.mesh.0, self.mesh.1),
                route: author,
                parents: self.parents,
                usage,
                used: BTreeSet::new(),
                failures: Vec::new(),
            };
            let is_filter = author.key == self.route.key;
            let field = if is_filter {
                format!("{}.backendRef", policy.source.field)
            } else {
                "spec.external.backendRef".to_owned()
            };
            let target = backends.resolve(reference, &field);
            let RouteBackends { used, failures, .. } = backends;
            self.used.extend(used);
            let cause = failures
                .first()
                .map(|failure| failure.message.as_str().into());
            if is_filter {
                self.failures.extend(failures);
            }
            match target {
                BackendTarget::Invalid => Err(cause.unwrap_or_else(|| {
                    format!("{field}: the BackendTLSPolicy of the Service is invalid").into()
                })),
                target => Ok(target),
            }
        });
        AttachedPolicy {
            policy: policy.clone(),
            level,
            backend,
        }
    }
}
