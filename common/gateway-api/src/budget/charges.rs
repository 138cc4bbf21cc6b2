//! Finds the virtual hosts and the policies of a route or ListenerSet, and charges its Gateways for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::gateway_api::acceptance::intersection;
use torii_resource::gateway_api::budget::GatewayCost;
use torii_resource::gateway_api::{self as api, NamespacedName, SourceMeta};
use torii_resource::{Resource, ResourceKey};

use super::account::{Age, Charge, Host};
use super::cost::{CERTIFICATE, LISTENER, PolicyCost, RouteCost, TEXT};
use super::{BudgetIndex, GATEWAY, LISTENER_SET, NAMESPACE_KIND, written_key};
use crate::listener::AttachmentRules;
use crate::model::RouteKind;
use crate::objects::{ApiObject, ApiObjects};
use crate::reference::ObjectReader;
use crate::route::{RouteSpec, attach};

/// The charges of one route or ListenerSet.
pub(super) struct ObjectCharges<'a> {
    index: &'a BudgetIndex,
    objects: &'a ApiObjects,
    pub(super) meta: SourceMeta,
    /// What they depend on, by the keys that it was written with.
    pub(super) inputs: BTreeSet<ResourceKey>,
    pub(super) by_gateway: BTreeMap<ResourceKey, Vec<Charge>>,
}

/// Returns the virtual hosts that a route with these normalized `hostnames` names.
fn hosts(listeners: &[&AttachmentRules], hostnames: &[Arc<str>]) -> Arc<[Host]> {
    let mut hosts = Vec::new();
    for listener in listeners {
        for name in hostnames {
            hosts.extend(intersection(name, &listener.hostname).map(|narrower| Host {
                listener: (listener.port, Arc::clone(&listener.hostname)),
                name: Arc::clone(narrower),
            }));
        }
    }
    hosts.into()
}

/// Returns whether a policy applies through the Gateway or ListenerSet `parent` to a listener of `owner`.
fn selects(
    policy: &PolicyCost,
    parent: &ResourceKey,
    owner: &ResourceKey,
    listener: &AttachmentRules,
) -> bool {
    let is_named = |section: &str| owner == parent && *listener.name == *section;
    policy
        .targets
        .iter()
        .any(|(target, section)| target == parent && section.as_deref().is_none_or(is_named))
}

impl<'a> ObjectCharges<'a> {
    pub(super) fn new(
        resource: &Resource,
        index: &'a BudgetIndex,
        objects: &'a ApiObjects,
    ) -> Self {
        let meta = SourceMeta::of(resource);
        let mut charges = Self {
            index,
            objects,
            inputs: BTreeSet::from([ResourceKey::new(NAMESPACE_KIND, "", &meta.name.namespace)]),
            meta,
            by_gateway: BTreeMap::new(),
        };
        match RouteKind::of(&resource.key).map(|kind| ApiObject::route(kind, resource)) {
            Some(Ok(route)) => charges.add_route(resource, &route),
            Some(Err(_)) => {}
            None => charges.add_listener_set(resource),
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
        let found = self.objects.parents.get(parent);
        found.is_some_and(|parent| parent.name.namespace != self.meta.name.namespace)
    }

    fn add_route(&mut self, resource: &Resource, object: &ApiObject<RouteSpec>) {
        let index = self.index;
        for reference in &object.spec.parents {
            self.depend_on_parent(reference);
        }
        // By the Gateway, and by the object that lists them.
        let mut attached: BTreeMap<_, Vec<&AttachmentRules>> = BTreeMap::new();
        for attachment in attach(object, &mut ObjectReader::new(self.objects)) {
            let parent = attachment.parent;
            if !self.is_foreign(&parent.gateway_key) {
                continue;
            }
            self.inputs.insert(written_key(&parent.gateway_key));
            for listener in attachment.listeners.unwrap_or_default() {
                let known = attached
                    .entry((&parent.gateway_key, &parent.key))
                    .or_default();
                if !known.contains(&listener) {
                    known.push(listener);
                }
            }
        }
        if attached.is_empty() {
            return;
        }
        let route = RouteCost::new(object);
        let hostnames = &object.spec.hostnames;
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
                    hosts(&listeners, hostnames),
                )
            };
            if !charge.hosts.is_empty() {
                self.add_inherited(gateway, &charge, &listeners, hostnames);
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
        listeners: &[&AttachmentRules],
        hostnames: &[Arc<str>],
    ) {
        let index = self.index;
        for parent in BTreeSet::from([gateway, &route.parent]) {
            if !self.is_foreign(parent) {
                continue;
            }
            for policy in index.policies_of(parent) {
                let mut selected = listeners.to_vec();
                selected.retain(|listener| selects(policy, parent, &route.parent, listener));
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
        let objects = self.objects;
        let Some(set) = objects
            .listener_sets
            .get(&resource.key)
            .map(|set| &set.spec)
        else {
            return;
        };
        self.depend_on_parent(&set.parent_ref);
        let Some(parent) = objects.parents.get(&resource.key) else {
            return;
        };
        let gateway = &parent.gateway_key;
        let all = parent.listeners.iter().flatten();
        let listeners: Vec<_> = all.filter(|rules| !rules.hostname.is_empty()).collect();
        if listeners.is_empty() || !self.is_foreign(gateway) {
            return;
        }
        let policies = index.policies_of(&resource.key);
        let mut is_protected = policies.iter().any(|policy| policy.restricts)
            || index
                .policies_of(gateway)
                .iter()
                .any(|policy| policy.restricts && policy.has_exceptions);
        let mut fixed = LISTENER.times(set.listeners.len());
        let age = Age::new(resource, &self.meta);
        for listener in &set.listeners {
            let has_wildcard = listener.hostname.as_deref().unwrap_or("*").starts_with('*');
            for reference in listener.tls.iter().flat_map(|tls| &tls.certificate_refs) {
                fixed = fixed.plus(self.certificate(reference));
                if has_wildcard {
                    self.add_route_certificates(gateway, &age, &reference.name);
                }
            }
            // The routes of other namespaces are not in this account, and may be protected.
            let allowed = listener.allowed_routes.as_ref();
            let from = allowed.and_then(|allowed| allowed.namespaces.as_ref()?.from.as_deref());
            is_protected |= from.is_some_and(|from| from != "Same");
        }
        let charge = Charge {
            fixed,
            closed: is_protected.then(GatewayCost::default),
            ..Charge::new(age, resource.key.clone(), hosts(&listeners, &["*".into()]))
        };
        self.add(
            gateway,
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
            let mut backends = policy.backends.clone();
            if policy.has_own_clusters {
                let owners = format!("{} {}", policy.age.key.name, self.meta.key.name);
                backends.extend(
                    charge
                        .backends
                        .iter()
                        .map(|name| format!("{owners} {name}")),
                );
            }
            charges.push(Charge {
                per_host: policy.per_match.times(count),
                backends: backends.into_iter().collect(),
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
