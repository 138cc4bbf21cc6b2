//! Resolves the objects of one store without a zone, so that a write can be judged before it is stored.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::gateway_api::{self as api, MeshBackend, SourceMeta};
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{Mode, Resource, ResourceKey, edge};

use super::{GatewayResolver, ResolverChanges};
use crate::ListenerProtocol;
use crate::backend::FoundService;
use crate::budget::{ACME_CERTIFICATE, DATA_KINDS, LISTENER_KINDS, OverBudget};
use crate::edge::ResolvedPolicy;
use crate::gateway::forbidden_ports;
use crate::model::{ResolvedListener, ResolvedRoute, RouteKind};
use crate::route::ListenerKey;

/// The resolver of the objects that one control plane answers for. A clone takes constant time.
///
/// It assumes that every backend, certificate and grant exists, because a zone may have it now or later.
/// Of Secrets and ConfigMaps it keeps only the size.
#[derive(Clone, Debug)]
pub struct AdmissionResolver {
    resolver: GatewayResolver,
    is_zone: bool,
}

/// The listeners of one Gateway or ListenerSet, without their routes and policies.
#[derive(Debug)]
pub struct OwnedListeners<'a> {
    /// The Gateway or ListenerSet.
    pub owner: &'a SourceMeta,
    /// The key of its Gateway. `None` if that does not exist.
    pub gateway: Option<&'a ResourceKey>,
    /// Those with a valid protocol, port and hostname, each with whether it is accepted.
    pub listeners: Vec<(&'a ResolvedListener, bool)>,
}

/// The ports that the proxies of one Gateway open.
#[derive(Debug)]
pub struct GatewayPorts<'a> {
    /// The Gateway.
    pub key: &'a ResourceKey,
    /// The name of its mesh.
    pub mesh: &'a str,
    /// Its TCP ports.
    pub ports: BTreeSet<u32>,
}

/// A route, and where it gets requests.
#[derive(Debug)]
pub struct ServedRoute<'a> {
    /// The stored object.
    pub resource: &'a Arc<Resource>,
    /// Its rules.
    pub route: &'a ResolvedRoute,
    /// Includes the listeners on which it is closed because of a budget.
    pub listeners: Vec<&'a ListenerKey>,
}

impl AdmissionResolver {
    /// Creates an empty resolver for a control plane.
    pub fn new(mode: &Mode) -> Self {
        let mut resolver = GatewayResolver::default();
        resolver.objects.has_placeholders = true;
        resolver.objects.is_for_admission = true;
        Self {
            resolver,
            is_zone: *mode != Mode::Global,
        }
    }

    /// Returns the kinds that it reads.
    pub fn kinds() -> impl Iterator<Item = &'static str> {
        let policies = api::EDGE_KINDS.into_iter().filter_map(edge::policy_kind);
        policies
            .chain(LISTENER_KINDS)
            .chain(RouteKind::ALL.map(RouteKind::name))
            .chain(DATA_KINDS)
            .chain([ACME_CERTIFICATE])
    }

    /// Returns whether this control plane answers for a resource. Each zone answers for its own.
    pub fn is_responsible(&self, resource: &Resource) -> bool {
        self.is_zone || resource.label(label::ORIGIN) != Some(ORIGIN_ZONE)
    }

    /// Adds, replaces or removes resources, and ignores those of other [kinds](Self::kinds). In the result and
    /// in all lookups, `is_global` means that an object is a zone's copy of a global one.
    pub fn update(&mut self, changes: &[(ResourceKey, Option<Arc<Resource>>)]) -> ResolverChanges {
        for (key, version) in changes {
            let kind = key.kind.as_str();
            let mut resource = version.clone().filter(|found| self.is_responsible(found));
            let is_data = DATA_KINDS.contains(&kind);
            if !is_data && Self::kinds().all(|known| known != kind) {
                continue;
            }
            // The label would make the resolver look for the names that copies have in a zone.
            if !self.is_zone
                && !is_data
                && let Some(resource) = &mut resource
            {
                Arc::make_mut(resource).labels.remove(label::ORIGIN);
            }
            if is_data || kind == ACME_CERTIFICATE {
                self.resolver.budget_changes.insert(key.clone(), resource);
            } else {
                // What cannot be decoded counts as removed, as in a zone, whose status reports it.
                drop(self.resolver.put(key, resource.as_ref(), None));
            }
        }
        self.resolver
            .flush(&|_, backend| Some(assume_service(backend)), &|_| None)
    }

    /// Returns an object that the write of `changes` puts over a budget, or further over it. `after` has the write.
    pub fn over_budget(
        &self,
        after: &Self,
        changes: &[(ResourceKey, Option<Arc<Resource>>)],
    ) -> Option<(ResourceKey, OverBudget)> {
        let budgets = &self.resolver.objects.budgets;
        budgets.check_write(&after.resolver.objects.budgets, changes)
    }

    /// Returns why a ListenerSet may not have one of its ports.
    pub fn forbidden_port(&self, set: &ResourceKey) -> Option<String> {
        let objects = &self.resolver.objects;
        let gateway = objects
            .gateways
            .get(&objects.parents.get(set)?.gateway_key)?;
        let forbidden = forbidden_ports(objects.listener_sets.get(set)?, gateway, objects);
        forbidden.into_iter().next().map(|(_, why)| why.message)
    }

    /// Returns each Gateway with its mesh, and the TCP ports of its accepted listeners, also those of ListenerSets.
    pub fn tcp_ports(&self) -> Vec<GatewayPorts<'_>> {
        let mut all = Vec::new();
        for gateway in self.resolver.objects.gateways.values() {
            let key = &gateway.meta.key;
            let mut ports = BTreeSet::new();
            for owner in self.sets_of(key).into_iter().chain([key]) {
                let listeners = self.listeners(owner).map(|owned| owned.listeners);
                for (listener, is_accepted) in listeners.unwrap_or_default() {
                    if is_accepted && listener.protocol != ListenerProtocol::Udp {
                        ports.insert(listener.port);
                    }
                }
            }
            let mesh = &gateway.spec.mesh;
            all.push(GatewayPorts { key, mesh, ports });
        }
        all
    }

    /// Returns the listeners of a Gateway or ListenerSet, if the object exists.
    pub fn listeners(&self, key: &ResourceKey) -> Option<OwnedListeners<'_>> {
        let objects = &self.resolver.objects;
        let meta = match objects.listener_sets.get(key) {
            Some(set) => &set.meta,
            None => &objects.gateways.get(key)?.meta,
        };
        let owner = self.resolver.owners.get(key);
        let mut listeners = Vec::new();
        for listener in owner.iter().flat_map(|owner| &owner.listeners) {
            if let Some(resolved) = &listener.resolved {
                listeners.push((resolved, listener.is_accepted()));
            }
        }
        Some(OwnedListeners {
            owner: meta,
            gateway: owner.map(|owner| &owner.parent.gateway_key),
            listeners,
        })
    }

    /// Returns a route, if it exists and can be decoded.
    pub fn route(&self, key: &ResourceKey) -> Option<ServedRoute<'_>> {
        let attached = self.resolver.routes.get(key)?;
        let mut listeners = Vec::new();
        for (listener, _) in &attached.attachment.listeners {
            listeners.push(listener);
        }
        if let Some(closed) = &attached.closed {
            listeners.extend(closed.listeners.keys());
        }
        Some(ServedRoute {
            resource: self.resolver.objects.routes.get(key)?,
            route: &attached.route,
            listeners,
        })
    }

    /// Returns the routes on the listeners of a Gateway or ListenerSet. One can occur several times.
    pub fn routes_on(&self, owner: &ResourceKey) -> Vec<ResourceKey> {
        let first: ListenerKey = (owner.clone(), Arc::default());
        let later = self.resolver.listener_routes.range(first..);
        let mut found = Vec::new();
        for (_, routes) in later.take_while(|(listener, _)| listener.0 == *owner) {
            found.extend(routes.served.keys().map(torii_ir::ResourceRef::key));
        }
        found
    }

    /// Returns the ListenerSets that name a Gateway.
    pub fn sets_of(&self, gateway: &ResourceKey) -> Vec<&ResourceKey> {
        let objects = &self.resolver.objects;
        match objects.gateways.get(gateway) {
            Some(found) => objects.sets_by_gateway.get(&found.meta.name).collect(),
            None => Vec::new(),
        }
    }

    /// Returns an edge policy, valid or not.
    pub fn policy(&self, key: &ResourceKey) -> Option<&Arc<ResolvedPolicy>> {
        Some(&self.resolver.edge.get(key)?.resolved)
    }
}

/// Only a zone knows the `kuma.io/service` of a resource, so such a backend gets the name `KIND/NAME:PORT`.
fn assume_service(backend: &MeshBackend) -> FoundService {
    let name = match backend {
        MeshBackend::Tag(tag) => tag.clone(),
        MeshBackend::Resource { kind, name, port } => {
            format!("{kind:?}/{name}:{}", port.unwrap_or_default())
        }
    };
    FoundService {
        name: name.into(),
        key_namespaces: Vec::new(),
    }
}
