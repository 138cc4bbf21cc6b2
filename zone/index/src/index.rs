//! The mesh index: tables of resources by kind, and the dependencies of each gateway group. An
//! update costs time proportional to the change.
//!
//! The index determines which proxies may need new configuration. It does not render that
//! configuration.

mod addresses;
mod apply;
mod available_services;
mod backend_hosts;
mod contents;
mod context;
mod counts;
mod dataplane;
mod decoded;
mod disconnected;
mod drain;
mod egress;
mod external;
mod gateway;
mod gateway_api;
mod group;
mod hostnames;
mod ingress;
mod instance;
mod kubernetes_services;
mod lookup;
mod mesh;
mod mesh_service;
mod policy_usage;
mod port_conflicts;
mod protocol_cache;
mod queries;
mod reachability;
mod route;
mod service;
mod service_users;
mod tables;
mod tunnel;
mod unmatched;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use torii_gateway_api::GatewayResolver;
use torii_resource::namespace::{ForbiddenResource, check_stored};
use torii_resource::{JsonKind as _, Kind, Resource, ResourceKey, kinds};

use crate::host_addresses::HostAddresses;
use crate::model::{IndexedEgress, ProxyId, ZoneProxy};
use crate::view::MissingSecretPolicy;

use available_services::AvailableServices;
use contents::ResourceSet;
use context::CrossMeshContext;
use decoded::split_result;
use hostnames::MeshHostnames;
pub use hostnames::UnresolvedReason;
use ingress::{IngressRoutes, Ingresses};
pub use instance::Instance;
use kubernetes_services::KubernetesServices;
use mesh::MeshIndex;
pub use policy_usage::PolicyUsage;
use port_conflicts::GatewaysByAddress;
pub use port_conflicts::PortConflict;
pub use unmatched::UnmatchedReference;

/// The proxies affected by a batch of changes. A builtin gateway is never in both `proxies` and
/// `removed`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AffectedProxies {
    /// Builtin gateways that are new or whose view may have changed.
    pub proxies: BTreeSet<ProxyId>,
    /// Proxies that were removed, or that are no longer builtin gateways.
    pub removed: BTreeSet<ProxyId>,
    /// Other proxies whose view may have changed, including zone ingresses and egresses.
    pub sidecars: BTreeSet<ProxyId>,
    /// Whether the result of [`Index::problems`] changed.
    pub problems_changed: bool,
}

impl AffectedProxies {
    /// Returns whether no proxy is affected.
    pub fn is_empty(&self) -> bool {
        self.proxies.is_empty() && self.removed.is_empty() && self.sidecars.is_empty()
    }

    fn mark_changed(&mut self, id: ProxyId) {
        self.removed.remove(&id);
        self.proxies.insert(id);
    }

    fn mark_removed(&mut self, id: ProxyId) {
        self.proxies.remove(&id);
        self.removed.insert(id);
    }
}

/// A resource that does not have its effect, because it failed to decode, its namespace may not
/// write it, or its kind is not implemented.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusedResource {
    /// The key of the resource.
    pub key: ResourceKey,
    /// The cause and how to fix it.
    pub reason: String,
    /// True if the resource is valid but its kind is not implemented.
    pub is_decoded: bool,
}

/// A MeshGateway that selects a proxy but loses to another MeshGateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShadowedGateway {
    /// The MeshGateway that is not served.
    pub gateway: ResourceKey,
    /// The MeshGateway that is served instead.
    pub shadowed_by: ResourceKey,
    /// A proxy that both select.
    pub proxy: ProxyId,
    /// True if both selectors are equally specific, so that creation time or name broke the tie.
    pub is_tie: bool,
}

/// The index of all meshes in a zone.
#[derive(Clone)]
pub struct Index {
    meshes: BTreeMap<String, MeshIndex>,
    egresses: BTreeMap<String, IndexedEgress>,
    ingresses: Ingresses,
    available_services: AvailableServices,
    context: CrossMeshContext,
    hostnames: MeshHostnames,
    decode_errors: BTreeMap<ResourceKey, String>,
    /// The resources that their namespaces may not write, with the effect and the reason.
    forbidden: BTreeMap<ResourceKey, String>,
    gateway_addresses: GatewaysByAddress,
    gateway_api: GatewayResolver,
    /// Resources that zone egresses may depend on, which is almost all of them.
    egress_inputs: ResourceSet,
    /// Last known good specs, which are served while the current version of a resource is invalid.
    last_known_good: BTreeMap<ResourceKey, Bytes>,
}

impl fmt::Debug for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Index")
            .field("zone", &self.context.zone)
            .field("meshes", &self.meshes.keys())
            .field("problems", &self.decode_errors)
            .finish_non_exhaustive()
    }
}

impl Index {
    /// Creates an empty index for `zone`. Use an empty name for offline rendering, which has no
    /// zones.
    pub fn new(zone: &str) -> Self {
        Self {
            meshes: BTreeMap::new(),
            egresses: BTreeMap::new(),
            ingresses: Ingresses::default(),
            available_services: AvailableServices::default(),
            context: CrossMeshContext {
                zone: Arc::from(zone),
                egresses: Arc::default(),
                egress_meshes: BTreeSet::new(),
                hosts: Arc::default(),
                ingress_routes: IngressRoutes::default(),
                cas: BTreeMap::new(),
                missing_secrets: MissingSecretPolicy::Missing,
                vip_cidrs: Arc::default(),
                drains: drain::Drains::default(),
                kubernetes_services: KubernetesServices::default(),
            },
            hostnames: MeshHostnames::new(zone),
            decode_errors: BTreeMap::new(),
            forbidden: BTreeMap::new(),
            gateway_addresses: GatewaysByAddress::default(),
            gateway_api: GatewayResolver::new(zone),
            egress_inputs: ResourceSet::default(),
            last_known_good: BTreeMap::new(),
        }
    }

    /// Substitutes placeholders for missing secrets, for offline rendering.
    #[must_use]
    pub fn with_placeholders(mut self) -> Self {
        self.context.missing_secrets = MissingSecretPolicy::Placeholder;
        self.gateway_api.use_placeholders();
        self
    }

    /// Applies changes in order. `None` removes a resource. Kinds that the index does not use are
    /// ignored.
    pub fn apply(
        &mut self,
        changes: impl IntoIterator<Item = (ResourceKey, Option<Arc<Resource>>)>,
    ) -> AffectedProxies {
        self.apply_with([], changes)
    }

    /// Like [`Self::apply`], but also updates the last known good specs. These are served when the
    /// current version of a resource is invalid ([`IndexedRoute::served`],
    /// [`SecretData::last_known_good`]). `None` removes a spec. The caller decides which specs to
    /// retain and for how long.
    ///
    /// [`IndexedRoute::served`]: crate::IndexedRoute::served
    /// [`SecretData::last_known_good`]: crate::SecretData::last_known_good
    pub fn apply_with(
        &mut self,
        last_known_good: impl IntoIterator<Item = (ResourceKey, Option<Bytes>)>,
        changes: impl IntoIterator<Item = (ResourceKey, Option<Arc<Resource>>)>,
    ) -> AffectedProxies {
        let mut affected = AffectedProxies::default();
        // A resource's last known good spec can change even if the resource itself does not.
        let reapply = self.put_last_known_good(last_known_good);
        let mut egress_inputs_changed = !reapply.is_empty();
        let reapply = reapply
            .into_iter()
            .map(|resource| (resource.key.clone(), Some(resource)));
        for (key, resource) in reapply.chain(changes) {
            if key.kind.as_str() == kinds::FailoverPort::DESCRIPTOR.name {
                let result = self
                    .gateway_api
                    .put_failover_port(&key, resource.as_deref());
                self.record_decode_result(&key, result, &mut affected);
                continue;
            }
            if torii_resource::gateway_api::is_kind(key.kind.as_str()) {
                self.put_gateway_api(&key, resource.as_ref(), &mut affected);
                continue;
            }
            let forbidden = resource.as_deref().and_then(|new| check_stored(new).err());
            let is_ignored = matches!(forbidden, Some(ForbiddenResource::Ignored(_)));
            let resource = if is_ignored { None } else { resource };
            let reason = forbidden.map(|forbidden| forbidden.to_string());
            affected.problems_changed |= self.forbidden.remove(&key) != reason;
            self.forbidden
                .extend(reason.map(|reason| (key.clone(), reason)));
            // Egresses do not route to Dataplanes, and `apply_to_mesh` handles hostnames generated
            // from their tags. For ZoneIngresses only the routes matter, which `put_ingress`
            // handles.
            let handled_separately = [
                kinds::Dataplane::DESCRIPTOR.name,
                kinds::KubernetesService::DESCRIPTOR.name,
                kinds::ZoneIngress::DESCRIPTOR.name,
            ];
            egress_inputs_changed |= !handled_separately.contains(&key.kind.as_str())
                && self.egress_inputs.put(&key, resource.as_ref());
            self.gateway_api.recheck_origin(&key);
            self.apply_change(&key, resource.as_deref(), &mut affected);
        }
        for mesh in self.meshes.values_mut() {
            mesh.finish_batch(&self.context, &mut affected);
        }
        self.refresh_gateway_api(&mut affected);
        self.refresh_available_services(&mut affected);
        if egress_inputs_changed {
            self.invalidate_egresses(&mut affected);
        }
        self.refresh_hostnames(&mut affected);
        affected
    }

    /// Replaces the contents of the index with `resources`. Proxies whose view is unchanged are not
    /// reported.
    pub fn replace(
        &mut self,
        resources: impl IntoIterator<Item = Arc<Resource>>,
    ) -> AffectedProxies {
        self.replace_with([], resources)
    }

    /// Replaces all resources and last known good specs. See [`Self::apply_with`].
    pub fn replace_with(
        &mut self,
        last_known_good: impl IntoIterator<Item = (ResourceKey, Bytes)>,
        resources: impl IntoIterator<Item = Arc<Resource>>,
    ) -> AffectedProxies {
        let last_known_good = last_known_good
            .into_iter()
            .map(|(key, spec)| (key, Some(spec)));
        let mut specs: BTreeMap<ResourceKey, Option<Bytes>> = self
            .last_known_good
            .keys()
            .map(|key| (key.clone(), None))
            .collect();
        specs.extend(last_known_good);
        let resources: BTreeMap<ResourceKey, Arc<Resource>> = resources
            .into_iter()
            .map(|resource| (resource.key.clone(), resource))
            .collect();
        let mut stale: BTreeSet<ResourceKey> = self.decode_errors.keys().cloned().collect();
        stale.extend(self.forbidden.keys().cloned());
        stale.extend(self.hostnames.keys());
        stale.extend(self.gateway_api.keys().cloned());
        // Include kinds that no table reads. Otherwise a deleted secret would stay in memory.
        stale.extend(self.egress_inputs.keys().cloned());
        for (mesh, index) in &self.meshes {
            index.collect_keys(mesh, &mut stale);
        }
        let egresses = self.egresses.keys();
        stale.extend(egresses.map(|name| ResourceKey::of::<kinds::ZoneEgress>("", name)));
        let ingresses = self.ingresses.names();
        stale.extend(ingresses.map(|name| ResourceKey::of::<kinds::ZoneIngress>("", name)));
        let kind = kinds::KubernetesService::DESCRIPTOR.name;
        let services = &self.context.kubernetes_services;
        stale.extend(
            services
                .names()
                .map(|name| ResourceKey::new(kind, "", name)),
        );
        stale.retain(|key| !resources.contains_key(key));
        let removals = stale.into_iter().map(|key| (key, None));
        self.apply_with(
            specs,
            removals.chain(
                resources
                    .into_iter()
                    .map(|(key, resource)| (key, Some(resource))),
            ),
        )
    }

    /// Sets the resolved IP addresses of DNS names.
    pub fn set_host_addresses(&mut self, addresses: HostAddresses) -> AffectedProxies {
        let mut affected = AffectedProxies::default();
        if *self.context.hosts != addresses {
            self.context.hosts = Arc::new(addresses);
            for index in self.meshes.values_mut() {
                index.hosts_changed(&mut affected);
            }
            self.invalidate_ingresses(&mut affected);
            self.invalidate_egresses(&mut affected);
        }
        affected
    }
}

impl Index {
    /// Updates the last known good specs and returns the resources whose spec changed.
    fn put_last_known_good(
        &mut self,
        specs: impl IntoIterator<Item = (ResourceKey, Option<Bytes>)>,
    ) -> Vec<Arc<Resource>> {
        let mut reapply = Vec::new();
        for (key, spec) in specs {
            let previous = match spec.clone() {
                Some(spec) => self.last_known_good.insert(key.clone(), spec),
                None => self.last_known_good.remove(&key),
            };
            if previous != spec {
                reapply.extend(self.egress_inputs.get(&key).cloned());
            }
        }
        reapply
    }

    fn local_ingress(&self, id: &ProxyId) -> Option<&Arc<ZoneProxy>> {
        let table = id.is_ingress().then_some(&self.ingresses);
        table?.local(&id.name, &self.context.zone)
    }

    fn local_egress(&self, id: &ProxyId) -> Option<&Arc<ZoneProxy>> {
        let table = id.is_egress().then_some(&self.egresses);
        Some(&table?.get(&id.name)?.proxy)
    }

    fn invalidate_egresses(&self, affected: &mut AffectedProxies) {
        affected.sidecars.extend(self.egresses().cloned());
    }

    /// Updates the services that the zone's ingresses expose, if it has any ingresses.
    fn refresh_available_services(&mut self, affected: &mut AffectedProxies) {
        if self
            .ingresses
            .all_local(&self.context.zone)
            .next()
            .is_none()
        {
            self.available_services = AvailableServices::default();
        } else if self.available_services.refresh(&self.meshes, &self.context) {
            self.invalidate_ingresses(affected);
        }
    }

    /// Updates the hostnames whose sources changed.
    fn refresh_hostnames(&mut self, affected: &mut AffectedProxies) {
        let cidrs = self.hostnames.cidrs();
        if *self.context.vip_cidrs != *cidrs {
            self.context.vip_cidrs = Arc::new(cidrs.clone());
            for index in self.meshes.values() {
                index.invalidate_sidecars(affected);
            }
        }
        for (mesh, services) in self.hostnames.refresh(&self.meshes, &self.context) {
            if let Some(index) = self.meshes.get(&mesh) {
                index.hostnames_changed(&services, affected);
            }
        }
    }

    fn invalidate_ingresses(&self, affected: &mut AffectedProxies) {
        let local = self.ingresses.all_local(&self.context.zone);
        affected
            .sidecars
            .extend(local.map(|ingress| ingress.id.clone()));
    }
}

#[cfg(test)]
mod tests;
