//! Finds the virtual hosts and the policies of a route or ListenerSet, and charges its Gateways for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::gateway_api::acceptance::intersection;
use torii_resource::gateway_api::budget::GatewayCost;
use torii_resource::gateway_api::{self as api, NamespacedName, SourceMeta};
use torii_resource::{JsonKind as _, Resource, ResourceKey, hostname};

use super::account::{Age, Charge, Host};
use super::cost::{CERTIFICATE, LISTENER, PolicyCost, RouteCost, TEXT};
use super::{BudgetIndex, GATEWAY, LISTENER_SET, written_key};
use crate::index::NAMESPACE_KIND;
use crate::listener::{Listener, Selection};
use crate::route::gateway_api::attaches;

/// The charges of one route or ListenerSet.
pub(super) struct ObjectCharges<'a> {
    index: &'a BudgetIndex,
    pub(super) meta: SourceMeta,
    /// What they depend on, by the keys that it was written with.
    pub(super) inputs: BTreeSet<ResourceKey>,
    pub(super) by_gateway: BTreeMap<ResourceKey, Vec<Charge>>,
}

/// Returns whether a route names a parent that may belong to the Gateway of another namespace.
pub(super) fn may_have_foreign_gateway(route: &Resource) -> bool {
    api::parent_refs(route).iter().any(|parent| {
        let is_foreign = |namespace: &str| *namespace != *SourceMeta::of(route).name.namespace;
        parent.kind.as_deref() == Some(LISTENER_SET)
            || parent.namespace.as_deref().is_some_and(is_foreign)
    })
}

/// Returns the virtual hosts that a route with these `hostnames` names.
fn hosts(listeners: &[&Listener], hostnames: &[String]) -> Arc<[Host]> {
    let mut names: BTreeSet<String> = hostnames
        .iter()
        .filter_map(|name| hostname::normalize(name))
        .collect();
    if hostnames.is_empty() {
        names.insert("*".to_owned());
    }
    let mut hosts = Vec::new();
    for listener in listeners {
        for name in &names {
            hosts.extend(intersection(name, &listener.hostname).map(|narrower| Host {
                listener: (listener.port.number, listener.hostname.as_str().into()),
                name: narrower.as_str().into(),
            }));
        }
    }
    hosts.into()
}

/// Returns whether a policy applies to a listener through its Gateway or ListenerSet `parent`.
fn selects(policy: &PolicyCost, parent: &ResourceKey, listener: &Listener) -> bool {
    let is_named = |section: &str| {
        listener.owner == *parent
            && matches!(&listener.selection, Selection::GatewayApi { name, .. } if name == section)
    };
    policy
        .targets
        .iter()
        .any(|(target, section)| target == parent && section.as_deref().is_none_or(is_named))
}

impl<'a> ObjectCharges<'a> {
    pub(super) fn new(resource: &Resource, index: &'a BudgetIndex) -> Self {
        let meta = index.listeners.meta(resource);
        let mut charges = Self {
            index,
            inputs: BTreeSet::from([ResourceKey::new(NAMESPACE_KIND, "", &meta.name.namespace)]),
            meta,
            by_gateway: BTreeMap::new(),
        };
        if resource.key.kind.as_str() == LISTENER_SET {
            charges.add_listener_set(resource);
        } else {
            charges.add_route(resource);
        }
        charges
    }

    fn depend_on_parent(&mut self, reference: &api::ParentRef) {
        if let Some((kind @ (GATEWAY | LISTENER_SET), name)) =
            reference.target(&self.meta.name.namespace)
        {
            self.inputs
                .insert(ResourceKey::new(kind, "", &name.resource_name()));
        }
    }

    /// Returns whether a Gateway or ListenerSet is in another namespace than the object.
    fn is_foreign(&self, parent: &ResourceKey) -> bool {
        let name = self.index.parent_name(parent);
        name.is_some_and(|name| name.namespace != self.meta.name.namespace)
    }

    fn add_route(&mut self, resource: &Resource) {
        let index = self.index;
        // By the Gateway, and by the object that lists them.
        let mut attached: BTreeMap<(&ResourceKey, &ResourceKey), Vec<&Listener>> = BTreeMap::new();
        for reference in api::parent_refs(resource) {
            self.depend_on_parent(&reference);
            let Some(parent) = index.listeners.parent(&reference, &self.meta) else {
                continue;
            };
            for listener in parent.listeners.iter().map(Arc::as_ref) {
                if attaches(&self.meta, &reference, listener, &index.listeners) {
                    let known = attached
                        .entry((&listener.gateway, &listener.owner))
                        .or_default();
                    if !known.contains(&listener) {
                        known.push(listener);
                    }
                }
            }
        }
        attached.retain(|(gateway, _), _| self.is_foreign(gateway));
        if attached.is_empty() {
            return;
        }
        let Some(route) = RouteCost::new(resource, &self.meta) else {
            return;
        };
        let mut parents = attached
            .keys()
            .flat_map(|(gateway, parent)| [*gateway, *parent]);
        let is_protected = route.may_refuse
            || index
                .policies_of(&resource.key)
                .iter()
                .any(|policy| policy.restricts)
            || parents.any(|parent| {
                let policies = index.policies_of(parent);
                policies
                    .iter()
                    .any(|policy| policy.restricts && policy.has_exceptions)
            });
        for ((gateway, parent), listeners) in attached {
            let charge = Charge {
                per_host: route.served,
                backends: route.backends.iter().cloned().collect(),
                closed: is_protected.then_some(route.closed),
                ..Charge::new(
                    Age::new(resource, &self.meta),
                    parent.clone(),
                    hosts(&listeners, &route.hostnames),
                )
            };
            if !charge.hosts.is_empty() {
                self.add_inherited(gateway, &charge, &listeners, &route.hostnames);
                let policies = self.route_policies(&route, parent);
                self.add_sessions(gateway, &charge, &route, &policies);
                self.add(gateway, charge, policies);
            }
        }
    }

    /// Charges the routes that session persistence adds to splits, each of which repeats the route's `policies`.
    /// The route pays for the policy of another namespace, and otherwise the newer of the two.
    fn add_sessions(
        &mut self,
        gateway: &ResourceKey,
        charge: &Charge,
        route: &RouteCost,
        policies: &[(&PolicyCost, usize)],
    ) {
        let mut inherited = [gateway, &charge.parent]
            .into_iter()
            .flat_map(|parent| self.index.policies_of(parent));
        let sessions = policies.iter().filter(|(policy, _)| policy.keeps_sessions);
        let payer = match sessions.map(|(policy, _)| &policy.age).min() {
            Some(age) => std::cmp::max(&charge.payer, age),
            None if inherited.any(|policy| policy.keeps_sessions) => &charge.payer,
            None => return,
        };
        let mut per_host = route.sessions;
        for (policy, _) in policies.iter().filter(|(policy, _)| !policy.keeps_sessions) {
            per_host = per_host.plus(policy.per_match.times(route.session_routes));
        }
        let charges = self.by_gateway.entry(gateway.clone()).or_default();
        charges.push(Charge {
            per_host,
            ..Charge::new(
                payer.clone(),
                charge.parent.clone(),
                Arc::clone(&charge.hosts),
            )
        });
    }

    /// Charges a route for the pages and keys of its parents in other namespaces, because each of its
    /// virtual hosts has a copy. The route pays, so that no tenant can get such a policy rejected.
    fn add_inherited(
        &mut self,
        gateway: &ResourceKey,
        route: &Charge,
        listeners: &[&Listener],
        hostnames: &[String],
    ) {
        let index = self.index;
        for parent in BTreeSet::from([gateway, &route.parent]) {
            if !self.is_foreign(parent) {
                continue;
            }
            for policy in index.policies_of(parent) {
                let mut selected = listeners.to_vec();
                selected.retain(|listener| selects(policy, parent, listener));
                if selected.is_empty() || !policy.has_values() {
                    continue;
                }
                self.inputs.extend(policy.data.iter().map(written_key));
                let values = policy.per_host(|key| index.data_bytes(key));
                let charges = self.by_gateway.entry(gateway.clone()).or_default();
                charges.push(Charge {
                    policy: Some((policy.age.key.clone(), values)),
                    closed: route.closed.map(|_| GatewayCost::default()),
                    ..Charge::new(
                        route.payer.clone(),
                        route.parent.clone(),
                        hosts(&selected, hostnames),
                    )
                });
            }
        }
    }

    /// Returns the namespace's policies of a route on one parent, each with a number of matches.
    fn route_policies(
        &mut self,
        route: &RouteCost,
        parent: &ResourceKey,
    ) -> Vec<(&'a PolicyCost, usize)> {
        let index = self.index;
        let matches_in = |section: Option<&str>| -> usize {
            let rules = route
                .rules
                .iter()
                .filter(|(name, _)| section.is_none() || name.as_deref() == section);
            rules.map(|(_, count)| count).sum()
        };
        let mut policies = Vec::new();
        for policy in index.policies_of(&self.meta.key) {
            for (target, section) in &policy.targets {
                if *target == self.meta.key {
                    policies.push((policy, matches_in(section.as_deref())));
                }
            }
        }
        for (key, count) in &route.filters {
            self.inputs.insert(written_key(key));
            if let Some(policy) = index.policies.get(key) {
                policies.push((&**policy, *count));
            }
        }
        if !self.is_foreign(parent) {
            for policy in index.policies_of(parent) {
                policies.push((policy, matches_in(None)));
            }
        }
        policies
    }

    fn add_listener_set(&mut self, resource: &Resource) {
        let index = self.index;
        let Ok(set) = api::ListenerSet::decode(&resource.spec) else {
            return;
        };
        self.depend_on_parent(&set.parent_ref);
        let Some(parent) = index.listeners.parents.get(&resource.key) else {
            return;
        };
        let listeners: Vec<&Listener> = parent.listeners.iter().map(Arc::as_ref).collect();
        let Some(first) = listeners
            .first()
            .filter(|first| self.is_foreign(&first.gateway))
        else {
            return;
        };
        let policies = index.policies_of(&resource.key);
        let mut is_protected = policies.iter().any(|policy| policy.restricts)
            || index
                .policies_of(&first.gateway)
                .iter()
                .any(|policy| policy.restricts && policy.has_exceptions);
        let mut fixed = LISTENER.times(set.listeners.len());
        let age = Age::new(resource, &self.meta);
        for listener in set.listeners {
            let has_wildcard = listener.hostname.as_deref().unwrap_or("*").starts_with('*');
            for reference in listener.tls.iter().flat_map(|tls| &tls.certificate_refs) {
                fixed = fixed.plus(self.certificate(reference));
                if has_wildcard {
                    self.add_route_certificates(&first.gateway, &age, &reference.name);
                }
            }
            // The routes of other namespaces are not in this account, and may be protected.
            let from = listener
                .allowed_routes
                .and_then(|allowed| allowed.namespaces?.from);
            is_protected |= from.is_some_and(|from| from != "Same");
        }
        let charge = Charge {
            fixed,
            closed: is_protected.then(GatewayCost::default),
            ..Charge::new(age, resource.key.clone(), hosts(&listeners, &[]))
        };
        self.add(
            &first.gateway,
            charge,
            policies.into_iter().map(|policy| (policy, 1)).collect(),
        );
    }

    /// Charges the certificates that `routeHostnames` adds to a listener of `set` that refers to `secret`.
    /// Each pays for itself, so that one hostname too many does not reject the ListenerSet.
    fn add_route_certificates(&mut self, gateway: &ResourceKey, set: &Age, secret: &str) {
        let index = self.index;
        let name = NamespacedName::new(&self.meta.name.namespace, secret).resource_name();
        let target = ResourceKey::new("TLSSecret", "", &name);
        for certificate in index.policies_of(&target) {
            self.inputs.extend(certificate.data.iter().map(written_key));
            let bytes: usize = certificate
                .data
                .iter()
                .map(|key| index.data_bytes(key))
                .sum();
            let charges = self.by_gateway.entry(gateway.clone()).or_default();
            charges.push(Charge {
                fixed: CERTIFICATE.plus(TEXT.times(bytes)),
                ..Charge::new(certificate.age.after(set), set.key.clone(), Arc::default())
            });
        }
        self.inputs.insert(target);
    }

    fn certificate(&mut self, reference: &api::ObjectRef) -> GatewayCost {
        let namespace = reference
            .namespace
            .as_deref()
            .unwrap_or(&self.meta.name.namespace);
        let name = NamespacedName::new(namespace, &reference.name).resource_name();
        // A global ListenerSet can use the Secret of either control plane.
        let local = ResourceKey::new("TLSSecret", "", &name);
        let copy = ResourceKey::new("TLSSecret", "", &api::copy_name(&name));
        let bytes = self
            .index
            .data_bytes(&local)
            .max(self.index.data_bytes(&copy));
        self.inputs.insert(local);
        CERTIFICATE.plus(TEXT.times(bytes))
    }

    /// Adds the charge of the object itself, and one for each policy with its number of matches.
    fn add(&mut self, gateway: &ResourceKey, charge: Charge, policies: Vec<(&PolicyCost, usize)>) {
        let index = self.index;
        let charges = self.by_gateway.entry(gateway.clone()).or_default();
        for (policy, count) in policies {
            self.inputs.extend(policy.data.iter().map(written_key));
            let payer = std::cmp::max(&charge.payer, &policy.age);
            let values = policy.per_host(|key| index.data_bytes(key));
            charges.push(Charge {
                per_host: policy.per_match.times(count),
                backends: policy.backends.iter().cloned().collect(),
                policy: Some((policy.age.key.clone(), values)),
                ..Charge::new(
                    payer.clone(),
                    charge.parent.clone(),
                    Arc::clone(&charge.hosts),
                )
            });
        }
        charges.push(charge);
    }
}
