//! Resolves the changed edge policies, attaches them to listeners, and keeps their statuses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::edge::{self, EdgeTarget, ExemptRoute};
use torii_resource::gateway_api::status::{ObjectStatus, ParentStatus, mesh_gateways};
use torii_resource::gateway_api::{self as api, NamespacedName, ParentRef};

use super::{GatewayResolver, gateway_ancestor, set_status};
use crate::backend::{MeshServiceLookup, RouteBackends};
use crate::dependencies::ResolverInput;
use crate::edge::challenges::ChallengeInputs;
use crate::edge::table::CheckedEdgePolicy;
use crate::edge::{AttachedPolicy, ClosedRequests, PolicyLevel, compile};
use crate::failover::FailoverScope;
use crate::model::{BackendTarget, BackendUse, ListenerProtocol};
use crate::reference::{ApiFailure, ObjectReader};

/// What the edge policies add to the listeners of one Gateway or ListenerSet.
#[derive(Clone, Debug)]
pub(super) struct OwnerPolicies {
    gateway: NamespacedName,
    /// By name. Omits the listeners without policies.
    pub(super) by_listener: BTreeMap<Arc<str>, Arc<[AttachedPolicy]>>,
    backends: Vec<BackendTarget>,
}

impl GatewayResolver {
    /// Returns the entries of `exemptRoutes` that name no route or rule of this zone, each with its policy and index.
    pub fn unmatched_exemptions(
        &self,
        has_kuma_route: impl Fn(&ResourceKey) -> bool,
    ) -> Vec<(&ResourceKey, usize, &ExemptRoute)> {
        let mut found = Vec::new();
        for policy in self.edge.with_exemptions() {
            for (index, route) in policy.resolved.exemptions.routes().iter().enumerate() {
                let is_kuma = !api::is_kind(&route.kind);
                let is_foreign = route
                    .namespace
                    .as_deref()
                    .is_some_and(|name| name != &*policy.meta.name.namespace);
                // A tenant must not learn which routes others have.
                if policy.is_tenant && (is_kuma || is_foreign) {
                    continue;
                }
                let exists = if is_kuma {
                    policy.targets.iter().any(|target| {
                        has_kuma_route(&ResourceKey::new(
                            &route.kind,
                            &target.key.mesh,
                            &route.name,
                        ))
                    })
                } else {
                    self.has_exempt_rule(route)
                };
                if !exists {
                    found.push((&policy.meta.key, index, route));
                }
            }
        }
        found
    }

    fn has_exempt_rule(&self, route: &ExemptRoute) -> bool {
        let section = route.section_name.as_deref();
        [route.name.clone(), api::copy_name(&route.name)]
            .iter()
            .filter_map(|name| self.find_target(&ResourceKey::new(&route.kind, "", name)))
            .any(|(_, rules)| section.is_none() || rules.iter().any(|(name, _)| *name == section))
    }

    /// Resolves the changed policies, and marks what they are attached to.
    pub(super) fn update_edge_policies(&mut self) {
        for key in std::mem::take(&mut self.edge_inputs.dirty) {
            let mut reader = ObjectReader::new(&self.objects);
            let stored =
                edge::policy_kind(key.kind.as_str()).zip(self.objects.edge_policies.get(&key));
            let new = stored.map(|(kind, resource)| compile::policy(kind, resource, &mut reader));
            self.edge_inputs.set(&key, reader.inputs);
            if let Some(targets) = self.edge.put(&key, new) {
                self.kuma.put(&key, self.edge.get(&key));
                self.route_inputs
                    .invalidate(&ResolverInput::Policy(key.clone()));
                for target in targets {
                    self.dirty_statuses.extend(self.edge.keys_for(&target));
                    let input = ResolverInput::Policies(target.clone());
                    self.listener_policy_inputs.invalidate(&input);
                    self.route_inputs.invalidate(&input);
                    if self.objects.routes.contains_key(&target) {
                        self.route_inputs.dirty.insert(target);
                    }
                }
            }
            self.dirty_statuses.insert(key);
        }
    }

    /// Attaches policies and challenges to the listeners of the owners whose inputs changed.
    pub(super) fn update_listener_policies(&mut self, mesh: MeshServiceLookup<'_>) {
        for key in &self.listener_policy_inputs.dirty {
            self.dirty_outputs
                .extend(self.owners.get(key).map(|owner| owner.id.gateway.clone()));
        }
        let names = self.dirty_outputs.clone();
        for name in &names {
            self.update_failover(name);
        }
        for key in std::mem::take(&mut self.listener_policy_inputs.dirty) {
            self.listener_policy_inputs.set(&key, BTreeSet::new());
            if let Some(old) = self.listener_policies.remove(&key) {
                self.count_backends(&old.gateway, &old.backends, false);
            }
            if let Some(new) = self.resolve_listener_policies(&key, mesh) {
                self.count_backends(&new.gateway, &new.backends, true);
                self.listener_policies.insert(key.clone(), new);
            }
            self.dirty_statuses.extend(self.edge.keys_for(&key));
            self.dirty_owners.insert(key);
        }
        for name in &names {
            let Some(gateway) = self.gateways.get_mut(name) else {
                continue;
            };
            for key in gateway.challenges.update(name, &self.objects) {
                self.certificate_users.set(
                    key.clone(),
                    name.clone(),
                    gateway.challenges.is_used(&key),
                );
                self.dirty_statuses.insert(key);
            }
        }
    }

    /// Also updates the inputs of the challenges. Returns `None` if no listener of the owner has a policy.
    fn resolve_listener_policies(
        &mut self,
        key: &ResourceKey,
        mesh: MeshServiceLookup<'_>,
    ) -> Option<OwnerPolicies> {
        let owner = self.owners.get(key)?;
        let name = &owner.id.gateway;
        let root = Arc::clone(self.root(name)?);
        let mut reader = ObjectReader::new(&self.objects);
        let challenges = &mut self.gateways.get_mut(name)?.challenges;
        challenges.put(&owner.id, ChallengeInputs::new(owner, &mut reader));
        reader
            .inputs
            .extend([key.clone(), root.meta.key.clone()].map(ResolverInput::Policies));
        let mut backends = RouteBackends {
            reader: &mut reader,
            policies: &self.policies,
            edge: &self.edge,
            mesh: (mesh, &mut self.mesh_lookups),
            route: &root.meta,
            parents: &[&*root.parent],
            usage: BackendUse::Http,
            scope: FailoverScope::Gateway,
            remote: BTreeSet::new(),
            used: BTreeSet::new(),
            failures: Vec::new(),
        };
        let mut by_listener = BTreeMap::new();
        for listener in owner.selectable().unwrap_or_default() {
            let section = Some(&*listener.name);
            let levels = [PolicyLevel::Gateway, PolicyLevel::GatewayListener];
            let mut attached = Vec::new();
            if *key == root.meta.key {
                attached.extend(self.edge.attach(key, section, levels, &mut backends));
            } else {
                // The names of a ListenerSet's listeners are chosen by its own namespace.
                attached.extend(
                    self.edge
                        .attach(&root.meta.key, None, levels, &mut backends),
                );
                let set_levels = [PolicyLevel::ListenerSet, PolicyLevel::SetListener];
                attached.extend(self.edge.attach(key, section, set_levels, &mut backends));
            }
            for closed in self.edge.closed_on(&root.meta.key) {
                attached.extend(closed.attach(listener.port, &listener.hostname));
            }
            if !attached.is_empty() {
                by_listener.insert(listener.name.clone(), attached.into());
            }
        }
        let policies = OwnerPolicies {
            gateway: name.clone(),
            by_listener,
            backends: backends.used.into_iter().collect(),
        };
        self.listener_policy_inputs.set(key, reader.inputs);
        (!policies.by_listener.is_empty()).then_some(policies)
    }

    pub(super) fn update_edge_statuses(&mut self) {
        for key in std::mem::take(&mut self.dirty_statuses) {
            let status = match self.edge.get(&key) {
                Some(policy) => {
                    let mut status = self.policy_status(policy);
                    self.add_failover_conditions(policy, &mut status);
                    Some(status)
                }
                None => self.certificate_status(&key),
            };
            set_status(&mut self.statuses, &key, status);
        }
    }

    fn policy_status(&self, policy: &CheckedEdgePolicy) -> ObjectStatus {
        let mut gateways: BTreeMap<NamespacedName, Option<ApiFailure>> = BTreeMap::new();
        let users = self
            .filter_users
            .range((policy.meta.key.clone(), NamespacedName::default())..);
        gateways.extend(users.map_while(|((key, gateway), _)| {
            (*key == policy.meta.key).then(|| (gateway.clone(), None))
        }));
        let mut others = Vec::new();
        for target in &policy.targets {
            let reference = &target.reference;
            let key = policy.stored_key(target);
            let mut report = |gateway: String, failure: Option<ApiFailure>| {
                others.push(ParentStatus {
                    parent_ref: target_ancestor(policy, target),
                    gateway,
                    conditions: policy.conditions(failure.as_ref()),
                });
            };
            let not_found = |cause: &str| {
                ApiFailure::new(
                    "TargetNotFound",
                    format!(
                        "{}: {} {} {cause}",
                        target.field(),
                        reference.kind,
                        reference.name
                    ),
                )
            };
            let conflict = self.edge.conflict(policy, target);
            if target.is_forbidden {
                let message = format!(
                    "{}: only an administrator of all MeshGateways may target a {}",
                    target.field(),
                    reference.kind
                );
                report(String::new(), Some(ApiFailure::new("Invalid", message)));
            } else if self.kuma.is_found(policy, target) {
                report(
                    mesh_gateways(&key.mesh),
                    conflict.or_else(|| service_failure(policy, self.kuma.attached(&key))),
                );
            } else if let Some((found, sections)) = self
                .find_target(&key)
                .filter(|(found, _)| !found.is_empty())
            {
                let section = reference.section_name.as_deref();
                let selected: Vec<_> = sections
                    .iter()
                    .filter(|(name, _)| section.is_none() || *name == section)
                    .collect();
                let missing = match section {
                    Some(name) if selected.is_empty() => {
                        Some(not_found(&format!("has no listener or rule named {name}")))
                    }
                    _ => None,
                };
                let unused = || self.unused_fields(policy, target, &key);
                let failure = missing.or(conflict).or_else(unused).or_else(|| {
                    service_failure(policy, selected.iter().flat_map(|(_, attached)| *attached))
                });
                for gateway in found {
                    let known = gateways.entry(gateway.clone()).or_default();
                    *known = known.take().or_else(|| failure.clone());
                }
            } else if !policy.meta.is_global {
                // Only the global control plane knows whether another zone has the target of its policy.
                let cause = "was not found in this zone, or belongs to no gateway: create it, or write the policy where it was written";
                report(String::new(), Some(not_found(cause)));
            }
        }
        for closed in &policy.closed {
            if let Some(gateway) = self.objects.gateways.get(&closed.gateway) {
                gateways.insert(gateway.meta.name.clone(), Some(closed.failure()));
            } else if !closed.gateway.mesh.is_empty() {
                let ancestor = mesh_gateway_ancestor(policy, closed);
                others.retain(|other| other.parent_ref != ancestor.parent_ref);
                others.push(ancestor);
            }
        }
        let ancestors = gateways
            .iter()
            .map(|(name, failure)| gateway_ancestor(name, policy.conditions(failure.as_ref())));
        let mut parents: Vec<_> = ancestors.chain(others).collect();
        if let Some(overridden) = self.edge.overridden(policy) {
            for parent in &mut parents {
                parent.conditions.push(overridden.clone());
            }
        }
        ObjectStatus {
            observed_generation: policy.meta.generation,
            conditions: if parents.is_empty() {
                policy.conditions(None)
            } else {
                Vec::new()
            },
            parents,
            ..ObjectStatus::default()
        }
    }

    /// Returns the fields of a policy that no listener of a Gateway or ListenerSet can use.
    fn unused_fields(
        &self,
        policy: &CheckedEdgePolicy,
        target: &EdgeTarget,
        key: &ResourceKey,
    ) -> Option<ApiFailure> {
        let section = target.reference.section_name.as_deref();
        // The policy of a whole Gateway also applies to the listeners of its ListenerSets.
        let gateway = self.objects.gateways.get(key);
        if section.is_none()
            && gateway.is_some_and(|found| found.spec.spec.allowed_listeners.is_some())
        {
            return None;
        }
        let mut listeners = Vec::new();
        for listener in &self.owners.get(key)?.listeners {
            let protocol = listener.resolved.as_ref()?.protocol;
            if protocol != ListenerProtocol::Udp
                && section.is_none_or(|name| *name == *listener.rules.name)
            {
                listeners.push(edge::ListenerTraffic {
                    is_http: matches!(protocol, ListenerProtocol::Http | ListenerProtocol::Https),
                    terminates_tls: matches!(
                        protocol,
                        ListenerProtocol::Https | ListenerProtocol::TlsTerminate
                    ),
                });
            }
        }
        let cause = policy.resolved.why_unused(&listeners)?;
        Some(ApiFailure::new(
            "Invalid",
            format!("{}: {cause}", target.field()),
        ))
    }

    /// Returns the Gateways of a target, and its listeners or rules with their names and policies.
    fn find_target(&self, key: &ResourceKey) -> Option<(&[NamespacedName], Vec<Section<'_>>)> {
        if let Some(attached) = self.routes.get(key) {
            let rules = attached
                .route
                .rules
                .iter()
                .map(|rule| (rule.name.as_deref(), &*rule.policies));
            return Some((&attached.attachment.gateways, rules.collect()));
        }
        let owner = self.owners.get(key)?;
        let policies = self.listener_policies.get(key);
        let listeners = owner.selectable()?.iter().map(|listener| {
            let attached = policies.and_then(|all| all.by_listener.get(&listener.name));
            (
                Some(&*listener.name),
                attached.map_or(&[][..], |attached| attached),
            )
        });
        Some((
            std::slice::from_ref(&owner.parent.gateway),
            listeners.collect(),
        ))
    }

    fn certificate_status(&self, key: &ResourceKey) -> Option<ObjectStatus> {
        let certificate = self.objects.certificates.get(key)?;
        let conditions =
            |unanswered: Option<&ApiFailure>| self.objects.acme_conditions(certificate, unanswered);
        let of_gateways = self.certificate_users.get(key).filter_map(|name| {
            let failure = self.gateways.get(name)?.challenges.failure(key);
            Some(gateway_ancestor(name, conditions(failure)))
        });
        let of_mesh = certificate
            .spec
            .iter()
            .flat_map(|spec| &spec.mesh)
            .map(|mesh| ParentStatus {
                parent_ref: ParentRef {
                    group: Some(api::MESH_GROUP.to_owned()),
                    kind: Some("Mesh".to_owned()),
                    name: mesh.clone(),
                    ..ParentRef::default()
                },
                gateway: mesh_gateways(mesh),
                conditions: conditions(None),
            });
        let parents: Vec<_> = of_gateways.chain(of_mesh).collect();
        Some(ObjectStatus {
            observed_generation: certificate.meta.generation,
            conditions: if parents.is_empty() {
                conditions(None)
            } else {
                Vec::new()
            },
            parents,
            ..ObjectStatus::default()
        })
    }
}

/// A listener or rule: its name, and its policies.
type Section<'a> = (Option<&'a str>, &'a [AttachedPolicy]);

/// Returns why the authorization service of `policy` cannot be used where it is among `attached`.
fn service_failure<'a>(
    policy: &CheckedEdgePolicy,
    attached: impl Iterator<Item = &'a AttachedPolicy>,
) -> Option<ApiFailure> {
    let mut uses = attached.filter(|each| each.policy.source == policy.resolved.source);
    let cause = uses.find_map(|each| each.backend.as_ref()?.as_ref().err())?;
    Some(ApiFailure::new(
        "Invalid",
        format!(
            "{cause}; the routes of the policy answer 500, or close connections if they are not HTTP"
        ),
    ))
}

fn mesh_gateway_ancestor(policy: &CheckedEdgePolicy, closed: &ClosedRequests) -> ParentStatus {
    ParentStatus {
        parent_ref: ParentRef {
            group: Some(api::MESH_GROUP.to_owned()),
            kind: Some("MeshGateway".to_owned()),
            name: closed.gateway.name.clone(),
            ..ParentRef::default()
        },
        gateway: mesh_gateways(&closed.gateway.mesh),
        conditions: policy.conditions(Some(&closed.failure())),
    }
}

fn target_ancestor(policy: &CheckedEdgePolicy, target: &EdgeTarget) -> ParentRef {
    let reference = &target.reference;
    ParentRef {
        group: Some(reference.group().to_owned()),
        kind: Some(reference.kind.clone()),
        namespace: (!target.is_kuma()).then(|| policy.meta.name.namespace.to_string()),
        name: reference.name.clone(),
        section_name: reference.section_name.clone(),
        port: None,
    }
}
