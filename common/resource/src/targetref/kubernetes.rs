//! References to Gateways, routes and Services by their Kubernetes names (decision 028).
//!
//! A policy that names a route selects no proxy. It is kept in [`RoutePolicies`], which only the
//! translation of that route's rules reads, so it cannot affect a listener or another route.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Deserialize as _;
use serde_json::Value;

use super::{
    MatchedPolicies, PolicyRole, ResourceIdentity, TargetKind, TargetRef, TargetRefKind,
    TargetRefPolicy,
};
use crate::gateway_api::NamespacedName;
use crate::kind::{AdmissionContext, ValidatedSpec};
use crate::meta::Resource;
use crate::validation::{FieldChecker, check_spec};
use crate::{json_kind, registry};

/// The namespace of an object that is written without one.
const DEFAULT_NAMESPACE: &str = "default";

impl TargetRef {
    /// Gives a reference to a Kubernetes object the namespace of its policy, unless it has one.
    pub(super) fn set_default_namespace(&mut self, policy: &ResourceIdentity) {
        if self.kind.is_kubernetes() && self.namespace.is_empty() {
            let namespace = policy.namespace().unwrap_or(DEFAULT_NAMESPACE);
            namespace.clone_into(&mut self.namespace);
        }
    }

    /// Returns the object that a [Kubernetes reference](TargetKind::is_kubernetes) of a
    /// [`TargetRefPolicy`] names.
    pub fn object_name(&self) -> NamespacedName {
        NamespacedName::new(&self.namespace, &self.name)
    }

    /// Returns whether this reference to a Service selects a `kuma.io/service` tag of the form
    /// `NAME_NAMESPACE_svc[_PORT]`.
    pub fn selects_service_tag(&self, tag: &str) -> bool {
        let mut parts = tag.splitn(4, '_');
        let object = [&*self.name, &*self.namespace, "svc"];
        object.into_iter().all(|part| parts.next() == Some(part))
            && self.selects_port(parts.next().and_then(|port| port.parse().ok()))
    }

    /// Returns whether this reference to a Service includes a port.
    pub(super) fn selects_port(&self, port: Option<u32>) -> bool {
        self.section_name.is_empty()
            || port.is_some_and(|port| self.section_name.parse() == Ok(port))
    }
}

impl TargetRefPolicy {
    /// Returns the name of the Gateway's listener to which the policy is limited, if any.
    pub fn listener_name(&self) -> Option<&str> {
        let target = &self.target;
        (target.kind == TargetKind::Gateway && !target.section_name.is_empty())
            .then_some(&target.section_name)
    }
}

/// Returns whether a resource is a targetRef policy that names a Kubernetes object. Kuma would reject
/// it, or apply it to other proxies.
pub fn names_kubernetes_object(resource: &Resource) -> bool {
    let kind = registry::by_name(resource.key.kind.as_str());
    if !kind.is_some_and(registry::KindEntry::is_target_ref_policy) {
        return false;
    }
    let fields = json_kind::parse(&resource.spec).unwrap_or_default();
    let items = fields["to"].as_array().into_iter().flatten();
    let parents = items.chain([&fields]);
    let mut kinds =
        parents.flat_map(|parent| TargetKind::deserialize(&parent["targetRef"]["kind"]));
    kinds.any(TargetKind::is_kubernetes)
}

/// The policies that name an HTTPRoute or a GRPCRoute. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoutePolicies {
    /// Contains no empty values.
    by_name: Arc<BTreeMap<NamespacedName, MatchedPolicies>>,
}

impl RoutePolicies {
    pub(super) fn insert(&mut self, policy: Arc<TargetRefPolicy>) {
        let entry = Arc::make_mut(&mut self.by_name).entry(policy.target.object_name());
        entry.or_default().insert(policy);
    }

    pub(super) fn remove(&mut self, policy: &Arc<TargetRefPolicy>) {
        let by_name = Arc::make_mut(&mut self.by_name);
        let name = policy.target.object_name();
        if let Some(policies) = by_name.get_mut(&name) {
            policies.remove(policy);
            if policies.is_empty() {
                by_name.remove(&name);
            }
        }
    }

    /// Returns the names of the routes that have policies.
    pub fn names(&self) -> impl Iterator<Item = &NamespacedName> {
        self.by_name.keys()
    }

    /// Returns the policies of a route in `zone`, including those for single rules. Within each
    /// kind, later ones override earlier ones.
    ///
    /// Only the route's own namespace and the control plane's can configure it.
    pub fn of_route<'a>(
        &'a self,
        kind: TargetKind,
        name: &NamespacedName,
        zone: &str,
    ) -> impl Iterator<Item = &'a Arc<TargetRefPolicy>> {
        let named = self.by_name.get(name).into_iter();
        named.flat_map(MatchedPolicies::iter).filter(move |policy| {
            let is_allowed = match policy.role {
                PolicyRole::System => policy.is_visible_in(zone),
                _ => policy.is_local_to(&name.namespace, zone),
            };
            policy.target.kind == kind && is_allowed
        })
    }

    /// Returns the names of the routes whose policies differ in `other`.
    pub fn changed_routes(&self, other: &Self) -> BTreeSet<NamespacedName> {
        if Arc::ptr_eq(&self.by_name, &other.by_name) {
            return BTreeSet::new();
        }
        let names = self.names().chain(other.names());
        let changed = names.filter(|name| self.by_name.get(*name) != other.by_name.get(*name));
        changed.cloned().collect()
    }
}

/// Validates a policy like any JSON kind, and also rejects what cannot apply to the listener or route
/// that it names.
pub(crate) fn validate<K: TargetRefKind>(
    fields: Value,
    shape: &json_kind::Shape,
    context: &AdmissionContext<'_>,
) -> ValidatedSpec {
    let violations = check_spec(|checker| check_part::<K>(&fields, checker));
    let mut validated = json_kind::validate::<K>(fields, shape, context);
    validated.violations.extend(violations);
    validated
}

fn check_part<K: TargetRefKind>(fields: &Value, checker: &mut FieldChecker<'_>) {
    let target = TargetRef::deserialize(&fields["targetRef"]).unwrap_or_default();
    let (allowed, part) = match target.kind {
        TargetKind::Gateway if !target.section_name.is_empty() => (K::LISTENER_FIELDS, "listener"),
        kind if kind.is_api_route() => (K::ROUTE_FIELDS, "route"),
        _ => return,
    };
    let is_route = target.kind.is_api_route();
    if allowed.is_empty() {
        // The kind itself rejects a route.
        let kind = K::DESCRIPTOR.name;
        let reason =
            format_args!("a {kind} applies to all listeners of a Gateway: remove the field");
        return checker.reject_if(!is_route, "targetRef.sectionName", reason);
    }
    let has_rules = fields["rules"]
        .as_array()
        .is_some_and(|all| !all.is_empty());
    let reason = "would configure the listener, which other routes share: use 'to'";
    checker.reject_if(is_route && has_rules, "rules", reason);
    let reason = format!(
        "cannot be set for a single {part}: use only {}, or name a Gateway without sectionName or a Service",
        allowed.join(", ")
    );
    let items = fields["to"].as_array().into_iter().flatten();
    checker.each("to", items, |item, checker| {
        let is_mesh = item["targetRef"]["kind"] == "Mesh";
        let only_mesh = "must be Mesh, because a policy for a route applies to all of its backends";
        checker.reject_if(is_route && !is_mesh, "targetRef.kind", only_mesh);
        check_fields(
            &item["default"],
            allowed,
            &reason,
            &mut checker.at("default"),
        );
    });
}

/// Rejects each field of `conf` that is not at or below one of the `allowed` paths.
fn check_fields(conf: &Value, allowed: &[&str], reason: &str, checker: &mut FieldChecker<'_>) {
    let fields = conf.as_object().into_iter().flatten();
    for (name, value) in fields.filter(|(name, _)| !allowed.contains(&name.as_str())) {
        let below: Vec<_> = allowed
            .iter()
            .filter_map(|path| path.strip_prefix(name.as_str())?.strip_prefix('.'))
            .collect();
        checker.reject_if(below.is_empty(), name, reason);
        if !below.is_empty() {
            check_fields(value, &below, reason, &mut checker.at(name));
        }
    }
}

#[cfg(test)]
mod tests;
