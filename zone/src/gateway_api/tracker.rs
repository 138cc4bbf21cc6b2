//! Keeps the complete status of every object, and recomputes only those that a change affects.
//! Pure: no I/O, clock or randomness.

mod edge;
mod listeners;
mod recompute;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_api_types::gateway_api::{ApiObjectId, StatusMap, changed_entries};
use torii_gateway_api::ResolvedGateway;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ApiConditionStatus, ISSUED, ObjectStatus, PROGRAMMED, ParentStatus,
    find,
};
use torii_resource::gateway_api::{ListenerSet, NamespacedName, SourceMeta};
use torii_resource::{Interner, Resource, ResourceKey, Revision};

use super::certificates::ListenerWarnings;
use super::conditions::{GatewayProxies, MAX_MESSAGE_CHARS};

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
            let before = self.proxies.get(gateway);
            let after = proxies.get(gateway);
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
            return accepted
                .flatten()
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect::<Vec<_>>();
        }
        _ if id.is_edge() => {
            let accepted = status.parents.iter().filter_map(accepting_gateway);
            return accepted
                .map(|name| (GATEWAY, name))
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect::<Vec<_>>();
        }
        _ if !is_accepted(&status.conditions) => None,
        GATEWAY => Some(id.name.clone()),
        LISTENER_SET => serde_json::from_slice::<ListenerSet>(&resource.spec)
            .ok()
            .and_then(|set| Some(set.parent_ref.target(namespace)?.1)),
        _ => None,
    };
    gateway
        .map(|gateway| (GATEWAY, gateway))
        .into_iter()
        .collect()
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
