//! Keeps the resolved Gateways and all statuses up to date as objects change.
//!
//! A flush resolves parents, budgets, policies, listeners, routes and then Services. Each step marks what the
//! later ones must recompute, so its cost is proportional to the change. Only a change to a Gateway
//! itself, or to its policies, visits all its ListenerSets.

mod admission;
mod budget;
mod edge;
mod failover;
mod kuma;
mod listeners;
mod routes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use torii_ir::ResourceRef;
use torii_resource::edge::policy_kind;
use torii_resource::gateway_api::status::{ACCEPTED, ApiCondition, ObjectStatus, ParentStatus};
use torii_resource::gateway_api::{self as api, NamespacedName, ParentRef};
use torii_resource::{Resource, ResourceKey};

use crate::ObjectStatuses;
use crate::backend::{MeshLookups, MeshServiceLookup, resolve_service, takes_policy};
use crate::backend_tls::{CheckedTlsPolicy, TlsPolicyTable};
use crate::dependencies::{InputIndex, ResolverInput};
use crate::edge::MeshEdgePolicies;
use crate::edge::table::EdgePolicyTable;
use crate::gateway::ListenerOwner;
use crate::model::{
    BackendUse, ResolvedGateway, ResolvedRoute, ResolvedService, RouteKind, ServicePortUse,
};
use crate::multimap::MultiMap;
use crate::objects::ApiObjects;
use crate::reference::ObjectReader;
use crate::route::ListenerKey;

use edge::OwnerPolicies;
use kuma::KumaAttachments;
use listeners::GatewayListeners;
use routes::{AttachedRoute, SharedValues};

pub use admission::{AdmissionResolver, GatewayPorts, OwnedListeners, ServedRoute};
pub use kuma::KumaOriginLookup;

/// A Gateway that was added, changed or removed.
#[derive(Clone, Debug)]
pub struct GatewayChange {
    /// What its proxies served until now.
    pub before: Option<Arc<ResolvedGateway>>,
    /// What they must serve.
    pub after: Option<Arc<ResolvedGateway>>,
}

/// What a [flush](GatewayResolver::flush) changed.
#[derive(Clone, Debug, Default)]
pub struct ResolverChanges {
    /// The Gateways whose configuration changed.
    pub gateways: Vec<GatewayChange>,
    /// The meshes whose [edge policies](GatewayResolver::mesh_policies) changed.
    pub meshes: Vec<Arc<str>>,
    /// The Gateways and ListenerSets whose listeners may have changed.
    pub owners: Vec<ResourceKey>,
    /// The routes whose rules or listeners changed.
    pub routes: Vec<Arc<ResourceKey>>,
    /// The routes that cannot be decoded, and why. They are treated as removed.
    pub undecodable: Vec<(ResourceKey, String)>,
}

/// The routes of one listener.
#[derive(Clone, Debug, Default)]
struct ListenerRoutes {
    served: OrdMap<ResourceRef, Arc<ResolvedRoute>>,
    /// Omits the routes that only answer 500.
    accepted: usize,
}

/// The backends of one Gateway's routes.
#[derive(Clone, Debug, Default)]
struct GatewayBackends {
    services: OrdMap<ServicePortUse, Arc<ResolvedService>>,
    mesh_services: OrdMap<(Arc<str>, BackendUse), usize>,
}

/// A port of a Service, and a Gateway whose routes use it.
type ServiceUser = (ServicePortUse, NamespacedName);

/// Resolves the Gateway API objects of a zone. The result depends only on the current objects, not
/// on the order of changes. Clones share their memory.
#[derive(Clone, Debug, Default)]
pub struct GatewayResolver {
    objects: ApiObjects,
    /// Of all objects but routes.
    keys: OrdSet<ResourceKey>,
    /// The changes since the last flush.
    budget_changes: BTreeMap<ResourceKey, Option<Arc<Resource>>>,
    policy_inputs: InputIndex<ResourceKey>,
    /// Both of Gateways and ListenerSets.
    parent_inputs: InputIndex<ResourceKey>,
    owner_inputs: InputIndex<ResourceKey>,
    route_inputs: InputIndex<ResourceKey>,
    edge_inputs: InputIndex<ResourceKey>,
    listener_policy_inputs: InputIndex<ResourceKey>,
    policies: TlsPolicyTable,
    edge: EdgePolicyTable,
    listener_policies: OrdMap<ResourceKey, OwnerPolicies>,
    /// The Gateways whose listeners use each ACMECertificate.
    certificate_users: MultiMap<ResourceKey, NamespacedName>,
    /// The number of filters in the routes of each Gateway that name an edge policy.
    filter_users: OrdMap<(ResourceKey, NamespacedName), usize>,
    kuma: KumaAttachments,
    /// Edge policies and ACMECertificates.
    dirty_statuses: BTreeSet<ResourceKey>,
    gateways: OrdMap<NamespacedName, GatewayListeners>,
    owners: OrdMap<ResourceKey, Arc<ListenerOwner>>,
    routes: OrdMap<Arc<ResourceKey>, AttachedRoute>,
    shared: SharedValues,
    listener_routes: OrdMap<ListenerKey, ListenerRoutes>,
    backends: OrdMap<NamespacedName, GatewayBackends>,
    /// The number of routes of each Gateway that use a port.
    service_users: OrdMap<ServiceUser, usize>,
    /// The hosts and pools that have each BackendTLSPolicy.
    tls_users: MultiMap<ResourceKey, ServiceUser>,
    mesh_lookups: MeshLookups,
    dirty_services: BTreeSet<NamespacedName>,
    /// The Gateway of each must be in `dirty_outputs`.
    dirty_owners: BTreeSet<ResourceKey>,
    dirty_outputs: BTreeSet<NamespacedName>,
    resolved: OrdMap<NamespacedName, Arc<ResolvedGateway>>,
    statuses: ObjectStatuses,
}

impl GatewayResolver {
    /// Assumes that missing Services, Secrets and ConfigMaps exist, for offline translation. Call
    /// it before adding objects.
    pub fn use_placeholders(&mut self) {
        self.objects.has_placeholders = true;
    }

    /// Adds, replaces or removes a resource whose kind is one of Gateway API's
    /// ([`api::is_kind`]). `last_known_good` is the spec to serve if that of a TLSSecret is invalid.
    /// The change takes effect at the next [`Self::flush`].
    ///
    /// # Errors
    /// Returns why the spec cannot be decoded. The resource is then treated as removed. For a route,
    /// the flush returns that.
    pub fn put(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Arc<Resource>>,
        last_known_good: Option<&[u8]>,
    ) -> Result<(), String> {
        self.budget_changes.insert(key.clone(), resource.cloned());
        if RouteKind::of(key).is_some() {
            self.put_route(key, resource);
            return Ok(());
        }
        match resource {
            Some(_) => self.keys.insert(key.clone()),
            None => self.keys.remove(key),
        };
        self.kuma.is_dirty |= self.is_for_mesh_certificate(key);
        let change = self
            .objects
            .put(key, resource.map(Arc::as_ref), last_known_good);
        for input in &change.inputs {
            self.policy_inputs.invalidate(input);
            self.edge_inputs.invalidate(input);
            self.parent_inputs.invalidate(input);
            self.owner_inputs.invalidate(input);
            self.listener_policy_inputs.invalidate(input);
            self.route_inputs.invalidate(input);
        }
        self.parent_inputs.dirty.extend(change.owners);
        self.edge_inputs.dirty.extend(change.edge_policies);
        self.dirty_services.extend(change.services);
        match key.kind.as_str() {
            "GatewayClass" => self.update_class(key),
            "BackendTLSPolicy" => drop(self.policy_inputs.dirty.insert(key.clone())),
            "ACMECertificate" | "ACMEStatus" => {
                self.dirty_statuses
                    .insert(ResourceKey::new("ACMECertificate", "", &key.name));
                self.kuma.is_dirty |= self.is_for_mesh_certificate(key);
            }
            kind if policy_kind(kind).is_some() => drop(self.edge_inputs.dirty.insert(key.clone())),
            _ => {}
        }
        change.error.map_or(Ok(()), Err)
    }

    /// Recomputes what the changes since the last call affect, including changes to the results of
    /// `mesh`. A change to a result of `origin` needs [`Self::recheck_origin`].
    pub fn flush(
        &mut self,
        mesh: MeshServiceLookup<'_>,
        origin: KumaOriginLookup<'_>,
    ) -> ResolverChanges {
        let mut changes = ResolverChanges::default();
        // A budget counts what attaches to a parent, and then decides which of that is resolved.
        let parents = self.update_parents();
        self.update_budgets(parents);
        self.update_mesh_lookups(mesh);
        let mut policies = std::mem::take(&mut self.policy_inputs.dirty);
        for key in &policies {
            self.update_policy(key);
        }
        self.update_edge_policies();
        changes.owners = self.update_listeners();
        self.update_listener_policies(mesh);
        // A policy sets the failover port, which the ListenerSets of other namespaces must then leave.
        if !self.owner_inputs.dirty.is_empty() {
            changes.owners.extend(self.update_listeners());
            self.update_listener_policies(mesh);
        }
        // Listener policies and routes both mark the Services that they use.
        self.update_routes(mesh, &mut changes);
        for service in std::mem::take(&mut self.dirty_services) {
            self.update_service(&service, &mut policies);
            policies.extend(
                self.policies
                    .of_service(&service)
                    .map(|policy| policy.meta.key.clone()),
            );
        }
        for key in &policies {
            self.update_policy_status(key);
        }
        changes.meshes = self.update_kuma(mesh, origin);
        self.mark_failover_statuses();
        self.update_edge_statuses();
        changes.gateways = self.update_outputs();
        changes
    }

    /// Returns the edge policies of a mesh's MeshGateways, if there are any.
    pub fn mesh_policies(&self, mesh: &str) -> Option<&Arc<MeshEdgePolicies>> {
        self.kuma.by_mesh.get(mesh)
    }

    /// Returns a Gateway that proxies may serve.
    pub fn gateway(&self, name: &NamespacedName) -> Option<&Arc<ResolvedGateway>> {
        self.resolved.get(name)
    }

    /// Returns all Gateways that proxies may serve.
    pub fn gateways(&self) -> &OrdMap<NamespacedName, Arc<ResolvedGateway>> {
        &self.resolved
    }

    /// Returns the status of every object that has one. A route whose parents are all unknown has a
    /// status without parents, and a ListenerSet whose Gateway is unknown has none.
    pub fn statuses(&self) -> &ObjectStatuses {
        &self.statuses
    }

    /// Returns the keys of all resources.
    pub fn keys(&self) -> impl Iterator<Item = &ResourceKey> {
        self.keys
            .iter()
            .chain(self.objects.routes.keys().map(Arc::as_ref))
    }

    fn update_class(&mut self, key: &ResourceKey) {
        let class = self
            .objects
            .classes
            .get(key)
            .filter(|class| class.spec.is_own);
        let status = class.map(|class| ObjectStatus {
            observed_generation: class.meta.generation,
            conditions: vec![if let Some(cause) = class.unknown.in_object() {
                ApiCondition::new(ACCEPTED, false, "Unsupported", cause)
            } else if class.spec.has_parameters {
                ApiCondition::new(
                    ACCEPTED,
                    false,
                    "InvalidParameters",
                    "spec.parametersRef: is supported only for a class in a Kubernetes cluster: remove it",
                )
            } else {
                ApiCondition::ok(ACCEPTED)
            }],
            ..ObjectStatus::default()
        });
        set_status(&mut self.statuses, key, status);
    }

    fn update_mesh_lookups(&mut self, lookup: MeshServiceLookup<'_>) {
        self.mesh_lookups.retain(|(mesh, backend), result| {
            let input = ResolverInput::Mesh(mesh.clone(), backend.clone());
            let is_current = lookup(mesh, backend) == *result;
            if !is_current {
                self.route_inputs.invalidate(&input);
                self.listener_policy_inputs.invalidate(&input);
            }
            is_current
                && (self.route_inputs.is_read(&input)
                    || self.listener_policy_inputs.is_read(&input))
        });
    }

    fn update_policy(&mut self, key: &ResourceKey) {
        let mut reader = ObjectReader::new(&self.objects);
        let policy = self
            .objects
            .policies
            .get(key)
            .map(|policy| CheckedTlsPolicy::new(policy, &mut reader));
        self.policy_inputs.set(key, reader.inputs);
        for service in self.policies.put(key, policy) {
            let input = ResolverInput::BackendTls(service.clone());
            self.route_inputs.invalidate(&input);
            self.listener_policy_inputs.invalidate(&input);
            self.dirty_services.insert(service);
        }
        // The routes find the policy of a host, and its name is not among those above.
        let users = self.tls_users.get(key);
        self.dirty_services
            .extend(users.map(|(used, _)| used.service.clone()));
    }

    fn users_of(&self, service: &NamespacedName) -> impl Iterator<Item = &ServiceUser> {
        let first = ServicePortUse::new(service.clone(), 0, BackendUse::Http);
        let users = self
            .service_users
            .range((first, NamespacedName::default())..)
            .map(|(user, _)| user);
        users.take_while(move |(used, _)| used.service == *service)
    }

    /// Updates the ports of a Service in the Gateways that use them. Adds the BackendTLSPolicies of a host to `policies`.
    fn update_service(&mut self, service: &NamespacedName, policies: &mut BTreeSet<ResourceKey>) {
        for user in self.users_of(service).cloned().collect::<Vec<_>>() {
            if let Some(key) = user.0.tls_policy.as_deref() {
                let is_used = self.service_users.get(&user) != Some(&0);
                self.tls_users.set(key.clone(), user.clone(), is_used);
                policies.insert(key.clone());
            }
            let resolved = if self.service_users.get(&user) == Some(&0) {
                self.service_users.remove(&user);
                None
            } else {
                resolve_service(&user, &self.objects, &self.policies)
            };
            let (used, gateway) = user;
            let backends = self.backends.entry(gateway.clone()).or_default();
            if backends.services.get(&used).map(|old| &**old) != resolved.as_ref() {
                match resolved {
                    Some(resolved) => backends.services.insert(used, Arc::new(resolved)),
                    None => backends.services.remove(&used),
                };
                self.dirty_outputs.insert(gateway);
            }
        }
    }

    fn update_policy_status(&mut self, key: &ResourceKey) {
        let status = self.policies.get(key).map(|policy| {
            let conditions = self.policies.conditions(policy, |service, port| {
                let service = self.objects.services.find(service, false);
                service.is_none_or(|found| {
                    found
                        .spec
                        .ports
                        .iter()
                        .any(|declared| declared.name == port)
                })
            });
            let users = policy
                .targets
                .iter()
                .flat_map(|(service, _)| self.users_of(service)).chain(self.tls_users.get(key));
            // For each Gateway, whether the policy applies to one of its uses.
            let mut gateways: BTreeMap<_, bool> = BTreeMap::new();
            for (used, gateway) in users {
                *gateways.entry(gateway).or_default() |= takes_policy(used.usage);
            }
            let ancestors = gateways.into_iter().map(|(gateway, is_applied)| {
                let mut conditions = conditions.clone();
                if !is_applied && conditions[0].holds() {
                    let message = "the Gateway sends only UDP or passed-through TLS to the Service, which the policy cannot encrypt: terminate TLS at the listener, or delete the policy";
                    conditions[0] = ApiCondition::new(ACCEPTED, false, "Invalid", message);
                }
                gateway_ancestor(gateway, conditions)
            });
            let mut parents: Vec<_> = ancestors.chain(policy.unsupported_ancestor()).collect();
            if parents.is_empty() {
                parents.extend(policy.unused.clone());
            }
            ObjectStatus {
                observed_generation: policy.meta.generation,
                parents,
                ..ObjectStatus::default()
            }
        });
        set_status(&mut self.statuses, key, status);
    }
}

fn gateway_ancestor(gateway: &NamespacedName, conditions: Vec<ApiCondition>) -> ParentStatus {
    ParentStatus {
        parent_ref: ParentRef {
            group: Some(api::GROUP.to_owned()),
            kind: Some("Gateway".to_owned()),
            namespace: Some(gateway.namespace.to_string()),
            name: gateway.name.to_string(),
            ..ParentRef::default()
        },
        gateway: gateway.to_string(),
        conditions,
    }
}

/// Sets or removes a status. An equal one keeps its `Arc`.
fn set_status(statuses: &mut ObjectStatuses, key: &ResourceKey, status: Option<ObjectStatus>) {
    set_shared_status(statuses, Arc::new(key.clone()), status.map(Arc::new));
}

fn set_shared_status(
    statuses: &mut ObjectStatuses,
    key: Arc<ResourceKey>,
    status: Option<Arc<ObjectStatus>>,
) {
    if statuses.get(&key) != status.as_ref() {
        match status {
            Some(status) => statuses.insert(key, status),
            None => statuses.remove(&key),
        };
    }
}
