//! Keeps the complete status of every object, and recomputes only those that a change affects.
//! Pure: no I/O, clock or randomness.

mod edge;
mod listeners;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_api_types::gateway_api::{
    ApiObjectId, CONFIGURED, StatusMap, changed_entries, reason, unknown,
};
use torii_gateway_api::ResolvedGateway;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ApiConditionStatus, ISSUED, ObjectStatus, PROGRAMMED, ParentStatus,
    RESOLVED_REFS, find,
};
use torii_resource::gateway_api::{ListenerSet, NamespacedName, SourceMeta};
use torii_resource::{Interner, Resource, ResourceKey, Revision};

use super::certificates::ListenerWarnings;
use super::conditions::{GatewayProxies, MAX_MESSAGE_CHARS};
use listeners::{route_ref, uses, withheld_listener};

const GATEWAY: &str = "Gateway";
const LISTENER_SET: &str = "ListenerSet";

pub(super) type ResolvedGateways = OrdMap<NamespacedName, Arc<ResolvedGateway>>;

/// The resolver's statuses, whose effects are in all published snapshots.
#[derive(Clone, Debug, Default)]
pub(crate) struct ResolvedStatuses {
    pub(crate) statuses: OrdMap<Arc<ResourceKey>, Arc<ObjectStatus>>,
    pub(crate) gateways: ResolvedGateways,
    /// The local revision at which they last changed.
    pub(crate) revision: Revision,
}

/// The kind and name of a Gateway or ListenerSet. Of a local and a global one with the same name,
/// the resolver accepts only one.
type Parent = (&'static str, NamespacedName);
type KeysByParent = BTreeMap<Parent, BTreeSet<Arc<ResourceKey>>>;

#[derive(Debug)]
struct TrackedObject {
    id: ApiObjectId,
    generation: i64,
    /// The Gateways whose proxies serve it, and the ListenerSets that it is attached to.
    parents: Arc<[Parent]>,
    /// Whether it is an ACMECertificate that has yet to get its first certificate.
    is_ordering: bool,
    /// The local revision at which the fields above changed, or a listener got its first certificate.
    /// Other changes, such as a Gateway's number of routes, do not make it wait for Envoy again.
    since: Revision,
    can_be_overridden: bool,
}

/// The names of the listeners of a Gateway or ListenerSet that the resolver refused, each with whether it
/// only waits for its ACME certificate.
type InvalidListeners = BTreeMap<String, bool>;

/// The statuses that one update has built for routes, by the resolver's status and the condition that each
/// of its parents gets. Few of them are distinct.
type RouteStatuses = BTreeMap<(*const ObjectStatus, Vec<Option<ApiCondition>>), Arc<ObjectStatus>>;

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct StatusTracker {
    resolved: OrdMap<Arc<ResourceKey>, Arc<ObjectStatus>>,
    objects: BTreeMap<Arc<ResourceKey>, Box<TrackedObject>>,
    proxies: BTreeMap<NamespacedName, GatewayProxies>,
    dependents: KeysByParent,
    /// The dependents whose status can change with the next ACK, and the Gateways themselves.
    waiting: KeysByParent,
    invalid_listeners: BTreeMap<ApiObjectId, InvalidListeners>,
    listener_warnings: ListenerWarnings,
    dirty: BTreeSet<Arc<ResourceKey>>,
    statuses: StatusMap,
    namespaces: Interner<str>,
    shared_parents: Interner<[Parent]>,
    shared_statuses: Interner<ObjectStatus>,
}

impl StatusTracker {
    /// Sets the warnings that the `ResolvedRefs` condition of each listener shows.
    pub(super) fn set_listener_warnings(&mut self, warnings: ListenerWarnings) {
        for (key, _) in changed_entries(&self.listener_warnings, &warnings) {
            let affected = self.with_dependents(key);
            self.dirty.extend(affected);
        }
        self.listener_warnings = warnings;
    }

    /// Returns the keys of a Gateway or ListenerSet, and of what is attached to it.
    fn with_dependents(&self, key: &ResourceKey) -> Vec<Arc<ResourceKey>> {
        let Some((shared, object)) = self.objects.get_key_value(key) else {
            return Vec::new();
        };
        let parent = to_parent(&object.id.kind, object.id.name.clone());
        let dependents = parent.and_then(|parent| self.dependents.get(&parent));
        dependents
            .into_iter()
            .flatten()
            .chain([shared])
            .cloned()
            .collect()
    }

    /// Returns the statuses for new inputs. `resource` reads from a store that is no older than
    /// `resolved`.
    pub(super) fn update(
        &mut self,
        resolved: &ResolvedStatuses,
        proxies: BTreeMap<NamespacedName, GatewayProxies>,
        resource: impl Fn(&ResourceKey) -> Option<Arc<Resource>>,
    ) -> StatusMap {
        let before = std::mem::replace(&mut self.resolved, resolved.statuses.clone());
        for (key, status) in changed_entries(&before, &resolved.statuses) {
            match status.map(|status| (status, resource(key))) {
                Some((status, Some(stored))) => {
                    self.track(Arc::clone(key), &stored, status, resolved.revision)
                }
                // Deleted since. Forgetting its status makes a recreated object count as changed.
                Some((_, None)) => {
                    self.resolved.remove(key);
                    self.forget(key);
                }
                None => self.forget(key),
            }
        }
        self.set_proxies(proxies);
        let mut routes = RouteStatuses::new();
        for key in std::mem::take(&mut self.dirty) {
            self.recompute(&key, &resolved.gateways, &mut routes);
        }
        self.statuses.clone()
    }

    fn track(
        &mut self,
        key: Arc<ResourceKey>,
        resource: &Resource,
        status: &ObjectStatus,
        revision: Revision,
    ) {
        let mut id = ApiObjectId::of(&SourceMeta::of(resource));
        id.name.namespace = self.namespaces.intern(id.name.namespace);
        let parents = self.shared_parents.intern(parents(&id, resource, status));
        let generation = status.observed_generation;
        let mut conditions = status.parents.iter().flat_map(|parent| &parent.conditions);
        let is_ordering =
            conditions.any(|condition| condition.r#type == ISSUED && is_unknown(condition));
        let invalid = invalid_listeners(status);
        self.wait_for_certificates(&key, &id, invalid.as_ref(), revision);
        let previous = self.unlink(&key);
        let same = previous.as_ref().filter(|previous| {
            (&previous.id, previous.generation, &previous.parents) == (&id, generation, &parents)
                && previous.is_ordering == is_ordering
        });
        let since = same.map_or(revision, |same| same.since);
        if let Some(previous) = previous.filter(|previous| previous.id != id) {
            self.statuses.remove(&previous.id);
        }
        for parent in &*parents {
            let dependents = self.dependents.entry(parent.clone()).or_default();
            dependents.insert(Arc::clone(&key));
        }
        self.set_invalid_listeners(&id, invalid);
        let object = TrackedObject {
            id,
            generation,
            parents,
            is_ordering,
            since,
            can_be_overridden: edge::can_be_overridden(resource),
        };
        self.objects.insert(Arc::clone(&key), Box::new(object));
        self.dirty.insert(key);
    }

    /// Makes a parent and its routes wait for Envoy again if a listener has just got its first certificate.
    fn wait_for_certificates(
        &mut self,
        parent: &ResourceKey,
        id: &ApiObjectId,
        invalid: Option<&InvalidListeners>,
        revision: Revision,
    ) {
        let mut before = self.invalid_listeners.get(id).into_iter().flatten();
        let is_usable = |name| invalid.is_none_or(|invalid| !invalid.contains_key(name));
        if !before.any(|(name, is_pending): (&String, _)| *is_pending && is_usable(name)) {
            return;
        }
        for key in self.with_dependents(parent) {
            if let Some(object) = self.objects.get_mut(&key) {
                object.since = revision;
            }
        }
    }

    fn forget(&mut self, key: &ResourceKey) {
        if let Some(object) = self.unlink(key) {
            self.statuses.remove(&object.id);
            self.set_invalid_listeners(&object.id, None);
        }
    }

    fn unlink(&mut self, key: &ResourceKey) -> Option<Box<TrackedObject>> {
        let object = self.objects.remove(key)?;
        for parent in &*object.parents {
            remove_key(&mut self.dependents, parent, key);
            remove_key(&mut self.waiting, parent, key);
        }
        Some(object)
    }

    fn set_invalid_listeners(&mut self, id: &ApiObjectId, invalid: Option<InvalidListeners>) {
        let Some(parent) = to_parent(&id.kind, id.name.clone()) else {
            return;
        };
        if self.invalid_listeners.get(id) != invalid.as_ref() {
            let dependents = self.dependents.get(&parent).into_iter().flatten();
            self.dirty.extend(dependents.cloned());
            match invalid {
                Some(invalid) => self.invalid_listeners.insert(id.clone(), invalid),
                None => self.invalid_listeners.remove(id),
            };
        }
    }

    fn set_proxies(&mut self, proxies: BTreeMap<NamespacedName, GatewayProxies>) {
        let gone = self.proxies.keys().filter(|key| !proxies.contains_key(key));
        for gateway in proxies.keys().chain(gone) {
            let (before, after) = (self.proxies.get(gateway), proxies.get(gateway));
            let affected = match before.zip(after) {
                Some((before, after)) if before == after => continue,
                Some((before, after)) if before.health == after.health => &self.waiting,
                _ => &self.dependents,
            };
            let affected = affected.get(&(GATEWAY, gateway.clone()));
            self.dirty.extend(affected.into_iter().flatten().cloned());
        }
        self.proxies = proxies;
    }

    fn recompute(
        &mut self,
        key: &Arc<ResourceKey>,
        gateways: &ResolvedGateways,
        routes: &mut RouteStatuses,
    ) {
        let (Some(object), Some(resolved)) = (self.objects.get(key), self.resolved.get(&**key))
        else {
            return;
        };
        let none = GatewayProxies::default();
        let proxies_of = |gateway: &NamespacedName| self.proxies.get(gateway).unwrap_or(&none);
        let delivery = |name: &NamespacedName, listener: Option<&str>| {
            proxies_of(name).delivery(|resource| {
                let gateway = gateways.get(name);
                gateway.is_none_or(|gateway| uses(gateway, key, object, listener, resource))
            })
        };
        let (id, since) = (&object.id, object.since);
        let status = if id.is_route() {
            let configured = resolved.parents.iter().map(|parent| {
                let gateway = accepting_gateway(parent)?;
                let section = parent.parent_ref.section_name.as_deref();
                let resolved = gateways.get(&gateway).map(Arc::as_ref);
                self.unusable_listener(key, object, parent, resolved)
                    .or_else(|| proxies_of(&gateway).withheld(CONFIGURED, key, ""))
                    .or_else(|| {
                        let delivery = delivery(&gateway, section);
                        let closed = if delivery.closing_rejection.is_some()
                            && let Some(gateway) = resolved
                            && let Some(route) = route_ref(key)
                            && edge::has_policy(&object.parent_listeners(gateway), &route)
                        {
                            delivery.closing_rejection
                        } else {
                            None
                        };
                        Some(closed.map_or_else(
                            || delivery.configured(&gateway, since),
                            |cause| ApiCondition::new(CONFIGURED, false, reason::REJECTED, cause),
                        ))
                    })
            });
            let known = routes.entry((Arc::as_ptr(resolved), configured.collect()));
            Arc::clone(known.or_insert_with_key(|(_, configured)| {
                let mut status = ObjectStatus::clone(resolved);
                for (parent, condition) in status.parents.iter_mut().zip(configured) {
                    parent.conditions.extend(condition.clone());
                    parent.conditions.shrink_to_fit();
                }
                self.shared_statuses.intern(status)
            }))
        } else {
            let mut status = ObjectStatus::clone(resolved);
            if id.is_edge() {
                for ancestor in &mut status.parents {
                    let programmed = match accepting_gateway(ancestor) {
                        Some(gateway) => {
                            let enforced = proxies_of(&gateway)
                                .withheld(PROGRAMMED, key, "")
                                .unwrap_or_else(|| {
                                    delivery(&gateway, None).enforced(&gateway, since)
                                });
                            let unapplied = proxies_of(&gateway).health.unapplied.get(&**key);
                            match unapplied {
                                Some(cause) if enforced.holds() => {
                                    edge::not_applied(object.can_be_overridden, cause)
                                }
                                _ => enforced,
                            }
                        }
                        None => edge::not_accepted(ancestor),
                    };
                    ancestor.conditions.push(programmed);
                }
            } else if let Some((_, gateway)) = object.parents.first() {
                let warnings = self.listener_warnings.get(&**key);
                for listener in &mut status.listeners {
                    if let Some(warning) = warnings.and_then(|all| all.get(&*listener.name)) {
                        append_message(&mut listener.conditions, RESOLVED_REFS, &warning.message);
                        // Translation reports a certificate for another hostname.
                        let outdated = warning.is_outdated.then(|| {
                            ApiCondition::new(CONFIGURED, false, reason::INVALID, &warning.message)
                        });
                        listener.conditions.extend(outdated);
                    }
                    let programmed = withheld_listener(
                        proxies_of(gateway),
                        gateways.get(gateway),
                        key,
                        &listener.name,
                    )
                    .unwrap_or_else(|| {
                        delivery(gateway, Some(&listener.name)).programmed(gateway, since)
                    });
                    add_if_missing(&mut listener.conditions, programmed);
                }
                let proxies = delivery(gateway, None);
                let programmed = proxies.programmed(gateway, since);
                if &*id.kind == GATEWAY {
                    status.addresses = proxies_of(gateway).addresses();
                    // Deployments are reported only for global Gateways, which a local one can hide.
                    let programmed = if id.global {
                        proxies.gateway_programmed(gateway, since)
                    } else {
                        programmed
                    };
                    add_if_missing(&mut status.conditions, programmed);
                } else {
                    add_if_missing(&mut status.conditions, programmed);
                }
            }
            self.shared_statuses.intern(status)
        };
        for parent in object.parents.iter().filter(|(kind, _)| *kind == GATEWAY) {
            if &*id.kind != GATEWAY && delivery(&parent.1, None).all_have(since) {
                remove_key(&mut self.waiting, parent, key);
            } else {
                let waiting = self.waiting.entry(parent.clone()).or_default();
                waiting.insert(Arc::clone(key));
            }
        }
        if self
            .statuses
            .get(id)
            .is_none_or(|old| !Arc::ptr_eq(old, &status))
        {
            self.statuses.insert(id.clone(), status);
        }
    }

    /// Returns why clients cannot reach a route through a parent: all its listeners are invalid or
    /// wait for a certificate, or they reject the certificate of one.
    fn unusable_listener(
        &self,
        key: &ResourceKey,
        route: &TrackedObject,
        parent: &ParentStatus,
        gateway: Option<&ResolvedGateway>,
    ) -> Option<ApiCondition> {
        if self.invalid_listeners.is_empty() && self.listener_warnings.is_empty() {
            return None;
        }
        let (kind, name) = parent.parent_ref.target(&route.id.name.namespace)?;
        let section = parent.parent_ref.section_name.as_ref();
        let reference = route_ref(key)?;
        let invalid = [false, true].into_iter().find_map(|global| {
            let (kind, name) = (kind.into(), name.clone());
            self.invalid_listeners
                .get(&ApiObjectId { kind, name, global })
        });
        let is_invalid = |name: &str| invalid.is_some_and(|invalid| invalid.contains_key(name));
        let listeners = gateway
            .map(|gateway| route.parent_listeners(gateway))
            .unwrap_or_default();
        let mut usable = listeners.iter().filter(|listener| {
            section.is_none_or(|section| **section == *listener.name)
                && listener.routes.contains_key(&reference)
                && !is_invalid(&listener.name)
        });
        let unusable = |cause: &str| {
            let message = format!("{cause}; see the status of {kind} {name}");
            ApiCondition::new(CONFIGURED, false, reason::INVALID, message)
        };
        if let Some(invalid) = invalid
            && usable.clone().next().is_none()
        {
            let mut selected = invalid
                .iter()
                .filter(|(name, _)| section.is_none_or(|section| section == *name));
            return Some(if selected.any(|(_, is_pending)| *is_pending) {
                unknown(
                    CONFIGURED,
                    reason::PENDING,
                    "its listener waits for its certificate",
                )
            } else {
                unusable("its listener is invalid")
            });
        }
        let rejected = usable.find(|listener| {
            let warnings = self.listener_warnings.get(&listener.source.resource.key());
            warnings
                .and_then(|all| all.get(&listener.name))
                .is_some_and(|warning| warning.is_rejected)
        })?;
        Some(unusable(&format!(
            "clients reject the certificate of listener {}",
            rejected.name
        )))
    }
}

fn to_parent(kind: &str, name: NamespacedName) -> Option<Parent> {
    let mut kinds = [GATEWAY, LISTENER_SET].into_iter();
    Some((kinds.find(|known| *known == kind)?, name))
}

fn is_accepted(conditions: &[ApiCondition]) -> bool {
    find(conditions, ACCEPTED).is_some_and(ApiCondition::holds)
}

fn is_unknown(condition: &ApiCondition) -> bool {
    condition.status == ApiConditionStatus::Unknown
}

fn accepting_gateway(parent: &ParentStatus) -> Option<NamespacedName> {
    if !is_accepted(&parent.conditions) {
        return None;
    }
    NamespacedName::parse(&parent.gateway)
}

/// Returns [`TrackedObject::parents`]. An object that is not accepted has none.
fn parents(id: &ApiObjectId, resource: &Resource, status: &ObjectStatus) -> Vec<Parent> {
    let namespace = &id.name.namespace;
    let gateway = match &*id.kind {
        _ if id.is_route() => {
            let accepted = status.parents.iter().filter_map(|parent| {
                let (kind, name) = parent.parent_ref.target(namespace)?;
                Some([
                    (GATEWAY, accepting_gateway(parent)?),
                    to_parent(kind, name)?,
                ])
            });
            return Vec::from_iter(BTreeSet::from_iter(accepted.flatten()));
        }
        _ if id.is_edge() => {
            let accepted = status.parents.iter().filter_map(accepting_gateway);
            return Vec::from_iter(BTreeSet::from_iter(accepted.map(|name| (GATEWAY, name))));
        }
        _ if !is_accepted(&status.conditions) => None,
        GATEWAY => Some(id.name.clone()),
        LISTENER_SET => serde_json::from_slice::<ListenerSet>(&resource.spec)
            .ok()
            .and_then(|set| Some(set.parent_ref.target(namespace)?.1)),
        _ => None,
    };
    Vec::from_iter(gateway.map(|gateway| (GATEWAY, gateway)))
}

/// The resolver sets `Programmed` only on listeners that cannot be served.
fn invalid_listeners(status: &ObjectStatus) -> Option<InvalidListeners> {
    let invalid = status.listeners.iter().filter_map(|listener| {
        let programmed = find(&listener.conditions, PROGRAMMED)?;
        Some((listener.name.clone(), is_unknown(programmed)))
    });
    let names: InvalidListeners = invalid.collect();
    (!names.is_empty()).then_some(names)
}

fn add_if_missing(conditions: &mut Vec<ApiCondition>, condition: ApiCondition) {
    if find(conditions, &condition.r#type).is_none() {
        conditions.push(condition);
    }
}

fn append_message(conditions: &mut [ApiCondition], r#type: &str, text: &str) {
    let mut conditions = conditions.iter_mut();
    if let Some(condition) = conditions.find(|condition| condition.r#type == r#type) {
        let message = &mut condition.message;
        message.push_str(if message.is_empty() { "" } else { "; " });
        message.extend(text.chars().take(MAX_MESSAGE_CHARS));
    }
}

fn remove_key(sets: &mut KeysByParent, parent: &Parent, key: &ResourceKey) {
    if let Some(keys) = sets.get_mut(parent) {
        keys.remove(key);
        if keys.is_empty() {
            sets.remove(parent);
        }
    }
}

#[cfg(test)]
mod tests;
