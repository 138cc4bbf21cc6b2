//! The Gateways and ListenerSets as routes see them. This is the only place that evaluates `allowedListeners`,
//! and `route.rs` the only one for `allowedRoutes`.
//!
//! A parent depends on no budget and no certificate, because both depend on the routes that attach to it.

use std::sync::Arc;

use imbl::OrdMap;
use torii_resource::gateway_api::{self as api, NamespacedName, SourceMeta};
use torii_resource::{Resource, ResourceKey};

use crate::gateway::{OwnerId, OwnerRole};
use crate::listener::AttachmentRules;
use crate::model::RouteKind;
use crate::multimap::MultiMap;
use crate::objects::{ApiObject, ApiObjects, ConfiguredClass, MeshedGateway};
use crate::reference::{ApiFailure, ObjectReader};
use crate::route::attach;

/// A Gateway or ListenerSet as routes see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RouteParent {
    pub(crate) key: ResourceKey,
    pub(crate) kind: &'static str,
    pub(crate) name: NamespacedName,
    pub(crate) is_global: bool,
    pub(crate) gateway: NamespacedName,
    pub(crate) gateway_key: ResourceKey,
    pub(crate) mesh: Arc<str>,
    pub(crate) allows_external_name: bool,
    /// One for each of `spec.listeners`, or why the parent is rejected as a whole.
    pub(crate) listeners: Result<Vec<AttachmentRules>, ApiFailure>,
}

impl RouteParent {
    /// Returns `None` unless the object and its Gateway exist.
    pub(crate) fn resolve(key: &ResourceKey, reader: &mut ObjectReader<'_>) -> Option<Self> {
        let objects = reader.objects;
        let id = OwnerId::of(key, objects)?;
        let name = &id.gateway;
        let gateway = &**objects.gateways.find(name, true)?;
        let class = find_class(gateway, reader);
        let allows_external_name = matches!(class, Ok(Some(class)) if class.allows_external_name);
        let rejection = class
            .err()
            .or_else(|| Some(ApiFailure::new("Invalid", gateway.unknown.in_object()?)));
        let (kind, meta, specs) = if let Some(set) = objects.listener_sets.get(key) {
            let specs = if rejection.is_some() || set.meta.is_global && !gateway.meta.is_global {
                let message = format!("Gateway {name} is not accepted");
                Err(ApiFailure::new("ParentNotAccepted", message))
            } else {
                check_allowed(&set.meta, gateway, reader).map(|()| &set.spec.listeners)
            };
            (set.resource.kind, &set.meta, specs)
        } else {
            let specs = if id.role == OwnerRole::Shadowed {
                let message =
                    format!("the zone has its own Gateway {name}: rename or delete one of the two");
                Err(ApiFailure::new("NameTaken", message))
            } else {
                rejection.map_or(Ok(&gateway.spec.spec.listeners), Err)
            };
            (
                gateway.resource.kind,
                &objects.gateways.get(key)?.meta,
                specs,
            )
        };
        Some(Self {
            key: key.clone(),
            kind,
            name: meta.name.clone(),
            is_global: meta.is_global,
            gateway: name.clone(),
            gateway_key: gateway.meta.key.clone(),
            mesh: gateway.spec.mesh.clone(),
            allows_external_name,
            listeners: specs.map(|specs| specs.iter().map(AttachmentRules::new).collect()),
        })
    }
}

fn check_allowed(
    set: &SourceMeta,
    gateway: &ApiObject<MeshedGateway>,
    reader: &mut ObjectReader<'_>,
) -> Result<(), ApiFailure> {
    let name = &gateway.meta.name;
    let allowed = gateway.spec.spec.allowed_listeners.as_ref();
    let namespaces = allowed.and_then(|allowed| allowed.namespaces.as_ref());
    if reader.selects(namespaces, "None", &name.namespace, set) {
        return Ok(());
    }
    let message =
        format!("spec.allowedListeners of Gateway {name} does not include this namespace");
    Err(ApiFailure::new("NotAllowed", message))
}

/// A stored Gateway is Torii's unless its class is stored too and names another controller.
fn find_class<'a>(
    gateway: &ApiObject<MeshedGateway>,
    reader: &mut ObjectReader<'a>,
) -> Result<Option<&'a ConfiguredClass>, ApiFailure> {
    let name = NamespacedName::new("", &gateway.spec.spec.gateway_class_name);
    reader.depend_on("GatewayClass", &name);
    let Some(class) = reader.objects.classes.find(&name, gateway.meta.is_global) else {
        return Ok(None);
    };
    let cause = if !class.spec.is_own {
        format!(
            "belongs to another controller: use a class of {}",
            api::CONTROLLER
        )
    } else if let Some(cause) = class.unknown.in_object() {
        format!("is not accepted: {cause}")
    } else {
        return Ok(Some(&class.spec));
    };
    let message = format!("spec.gatewayClassName: GatewayClass {name} {cause}");
    Err(ApiFailure::new("Invalid", message))
}

/// All parents. A local and a global one can have the same name.
#[derive(Clone, Debug, Default)]
pub(crate) struct ParentTable {
    by_key: OrdMap<ResourceKey, Arc<RouteParent>>,
    by_name: MultiMap<(&'static str, NamespacedName), ResourceKey>,
}

impl ParentTable {
    /// Adds, replaces or removes a parent. Returns both versions if they differ.
    pub(crate) fn put(
        &mut self,
        key: &ResourceKey,
        new: Option<RouteParent>,
    ) -> Vec<Arc<RouteParent>> {
        let mut versions = Vec::new();
        if self.by_key.get(key).map(Arc::as_ref) == new.as_ref() {
            return versions;
        }
        if let Some(old) = self.by_key.remove(key) {
            self.by_name
                .remove((old.kind, old.name.clone()), key.clone());
            versions.push(old);
        }
        if let Some(new) = new.map(Arc::new) {
            self.by_name
                .insert((new.kind, new.name.clone()), key.clone());
            self.by_key.insert(key.clone(), Arc::clone(&new));
            versions.push(new);
        }
        versions
    }

    pub(crate) fn get(&self, key: &ResourceKey) -> Option<&Arc<RouteParent>> {
        self.by_key.get(key)
    }

    /// Returns the parent that a route finds. The zone's own wins, but a global route never attaches to it.
    pub(crate) fn find(
        &self,
        kind: &'static str,
        name: &NamespacedName,
        route: &SourceMeta,
    ) -> Option<&RouteParent> {
        let keys = self.by_name.get(&(kind, name.clone()));
        keys.filter_map(|key| self.by_key.get(key).map(Arc::as_ref))
            .filter(|parent| parent.is_global || !route.is_global)
            .min_by_key(|parent| parent.is_global)
    }
}

/// Attaches single routes, and resolves nothing else. It keeps no route.
#[derive(Debug)]
pub struct RouteAttacher(ApiObjects);

impl RouteAttacher {
    /// The kinds that it reads.
    pub const KINDS: [&str; 4] = [
        "Gateway",
        "GatewayClass",
        "KubernetesNamespace",
        "ListenerSet",
    ];

    /// Reads resources of the [`Self::KINDS`].
    pub fn new<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut objects = ApiObjects::default();
        let mut keys = Vec::new();
        for resource in resources {
            objects.put(&resource.key, Some(resource), None);
            keys.push(&resource.key);
        }
        for key in keys {
            let parent = RouteParent::resolve(key, &mut ObjectReader::new(&objects));
            objects.parents.put(key, parent);
        }
        Self(objects)
    }

    /// Returns the listeners of all Gateways and ListenerSets that are not rejected as a whole.
    pub fn listeners(&self) -> Vec<ParentListener<'_>> {
        let mut found = Vec::new();
        for parent in self.0.parents.by_key.values() {
            for rules in parent.listeners.iter().flatten() {
                found.extend(self.listener(parent, rules));
            }
        }
        found
    }

    /// Returns the listeners that a route attaches to. A route that cannot be decoded has none.
    pub fn listeners_of(&self, route: &Resource) -> Vec<ParentListener<'_>> {
        let mut found = Vec::new();
        let Some(Ok(route)) = RouteKind::of(&route.key).map(|kind| ApiObject::route(kind, route))
        else {
            return found;
        };
        for attachment in attach(&route, &mut ObjectReader::new(&self.0)) {
            for rules in attachment.listeners.iter().flatten() {
                found.extend(self.listener(attachment.parent, rules));
            }
        }
        found
    }

    fn listener(
        &self,
        parent: &RouteParent,
        rules: &AttachmentRules,
    ) -> Option<ParentListener<'_>> {
        let (owner, specs) = if let Some(set) = self.0.listener_sets.get(&parent.key) {
            (&set.meta, &set.spec.listeners)
        } else {
            let gateway = self.0.gateways.get(&parent.key)?;
            (&gateway.meta, &gateway.spec.spec.listeners)
        };
        Some(ParentListener {
            owner,
            gateway: &self.0.gateways.get(&parent.gateway_key)?.meta.name,
            spec: specs.iter().find(|spec| *spec.name == *rules.name)?,
        })
    }
}

/// A listener as it was written.
#[derive(Clone, Copy, Debug)]
pub struct ParentListener<'a> {
    /// The Gateway or ListenerSet that lists it.
    pub owner: &'a SourceMeta,
    /// Its Gateway.
    pub gateway: &'a NamespacedName,
    /// Its entry of `spec.listeners`.
    pub spec: &'a api::Listener,
}
