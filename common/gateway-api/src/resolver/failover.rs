//! Keeps the failover of each Gateway up to date, and says in the status of its policy what does not
//! fail over.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_resource::edge::{Failover, ZoneList};
use torii_resource::gateway_api::status::{ApiCondition, FAILOVER, ObjectStatus, PARTIAL_FAILOVER};
use torii_resource::gateway_api::{MESH_GROUP, NamespacedName};
use torii_resource::kinds::FailoverPort;
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label;
use torii_resource::{JsonKind as _, Resource, ResourceKey};

use super::GatewayResolver;
use crate::backend::resolve_service;
use crate::dependencies::ResolverInput;
use crate::edge::table::CheckedEdgePolicy;
use crate::edge::{GlobalTraffic, PolicyContent, PolicyLevel};
use crate::failover::{FailoverScope, RemotePort, ResolvedFailover, why_unsupported};
use crate::model::{ResolvedGateway, ServicePortUse};
use crate::reference::ApiFailure;

/// The most backends that a condition names.
const MAX_NAMED_BACKENDS: usize = 10;

const UNKNOWN_ZONE: &str = PARTIAL_FAILOVER[0];
const UNSUPPORTED_BACKEND: &str = PARTIAL_FAILOVER[1];

impl GatewayResolver {
    /// Creates the resolver of a zone. Without a name, nothing fails over.
    pub fn new(zone: &str) -> Self {
        let mut resolver = Self::default();
        resolver.objects.failover.zone = zone.into();
        resolver
    }

    /// Sets the zones that must get no requests. It takes effect at the next [`Self::flush`].
    pub fn set_drained_zones(&mut self, zones: BTreeSet<Arc<str>>) {
        let table = &mut self.objects.failover;
        let ports = table.ports.values();
        for port in
            ports.filter(|port| zones.contains(&port.zone) != table.drained.contains(&port.zone))
        {
            let services = port.services.keys().map(|(name, _)| name.clone());
            self.dirty_services.extend(services);
        }
        table.drained = zones;
    }

    /// Makes each failover port also offer what it does in these `versions` of the [Gateways](Self::gateways),
    /// and the `retired` Service ports of each Gateway, in place of those of the last call. Returns whether
    /// that needs a [`Self::flush`].
    pub fn offer_versions(
        &mut self,
        versions: &[OrdMap<NamespacedName, Arc<ResolvedGateway>>],
        retired: &[(ServicePortUse, NamespacedName)],
    ) -> bool {
        let mut staged = BTreeMap::new();
        for (name, gateway) in &self.resolved {
            let mut missing =
                gateway.missing_offers(versions.iter().filter_map(|version| version.get(name)));
            for user in retired.iter().filter(|(_, user)| user == name) {
                // It is resolved anew, because the address of a deleted pod can go to any other.
                if !gateway.services.contains_key(&user.0)
                    && let Some(mut service) = resolve_service(user, &self.objects, &self.policies)
                    && service.is_offered
                {
                    service.is_retired = true;
                    missing
                        .entry(user.0.clone())
                        .or_insert_with(|| Arc::new(service));
                }
            }
            if missing != gateway.staged_offers {
                self.dirty_outputs.insert(name.clone());
            }
            if !missing.is_empty() {
                staged.insert(name.clone(), missing);
            }
        }
        self.objects.failover.staged = staged;
        !self.dirty_outputs.is_empty()
    }

    /// Returns whether another zone last published a Service port of a Gateway, so that its routes name it.
    pub fn is_offered_elsewhere(&self, (used, gateway): &(ServicePortUse, NamespacedName)) -> bool {
        let key = (used.service.clone(), used.port);
        let ports = self.objects.failover.ports_in(gateway, &ZoneList::Any);
        ports.iter().any(|port| port.services.contains_key(&key))
    }

    /// Like [`Self::put`], for a FailoverPort. The zone's own are ignored.
    ///
    /// # Errors
    /// Returns why the spec cannot be decoded. The resource is then treated as removed.
    pub fn put_failover_port(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
    ) -> Result<(), String> {
        let table = &mut self.objects.failover;
        // The global control plane sets the zone from the stream on which it got the resource.
        let remote = resource
            .filter(|resource| resource.label(label::ORIGIN) == Some(ORIGIN_GLOBAL))
            .and_then(|resource| Some((resource, resource.label(label::ZONE)?)))
            .filter(|(_, zone)| **zone != *table.zone);
        let decoded = remote
            .map(|(resource, zone)| {
                let spec =
                    FailoverPort::decode(&resource.spec).map_err(|error| error.to_string())?;
                Ok::<_, String>(RemotePort::new(spec, zone, &key.mesh).map(Arc::new))
            })
            .unwrap_or(Ok(None));
        let new = decoded.clone().unwrap_or_default();
        let old = table.ports.remove(key);
        self.keys.remove(key);
        self.keys.extend(resource.map(|_| key.clone()));
        table
            .ports
            .extend(new.clone().map(|new| (key.clone(), new)));
        for (port, other) in [(&old, &new), (&new, &old)] {
            let Some(port) = port else { continue };
            let other = other
                .as_ref()
                .filter(|other| (&other.gateway, &other.zone) == (&port.gateway, &port.zone));
            let has_moved = other
                .is_none_or(|other| (&other.addresses, other.port) != (&port.addresses, port.port));
            for (port, offer) in &port.services {
                let counterpart = other.and_then(|other| other.services.get(port));
                if counterpart.is_none() {
                    self.route_inputs
                        .invalidate(&ResolverInput::Offers(port.0.clone()));
                }
                if has_moved || counterpart != Some(offer) {
                    self.dirty_services.insert(port.0.clone());
                }
            }
            let failover = table.gateways.get(&port.gateway);
            self.dirty_statuses
                .extend(failover.map(|failover| failover.source.resource.key()));
        }
        decoded.map(drop)
    }

    /// Resolves the failover of a Gateway whose listeners or policies may have changed, and marks what
    /// depends on it.
    pub(super) fn update_failover(&mut self, name: &NamespacedName) {
        let new = self.resolve_failover(name);
        let table = &mut self.objects.failover.gateways;
        if table.get(name).map(Arc::as_ref) == new.as_ref() {
            return;
        }
        let old_port = table.remove(name).map(|old| old.port);
        let has_moved = old_port != new.as_ref().map(|new| new.port);
        table.extend(new.map(|new| (name.clone(), Arc::new(new))));
        for owner in self
            .objects
            .owners_of(name)
            .filter_map(|key| self.owners.get(key))
        {
            self.listener_policy_inputs
                .dirty
                .insert(owner.meta.key.clone());
            if has_moved && owner.meta.name.namespace != name.namespace {
                self.owner_inputs.dirty.insert(owner.meta.key.clone());
            }
            let parent = ResolverInput::Parent(owner.parent.kind, owner.meta.name.clone());
            self.route_inputs.invalidate(&parent);
        }
        let users = self.service_users.keys().filter(|(_, user)| user == name);
        self.dirty_services
            .extend(users.map(|(used, _)| used.service.clone()));
        let policies = self
            .objects
            .edge_policies
            .keys()
            .filter(|key| key.kind.as_str() == GlobalTraffic::KIND);
        self.dirty_statuses.extend(policies.cloned());
    }

    /// Marks the policies of the Gateways whose backends may have changed.
    pub(super) fn mark_failover_statuses(&mut self) {
        let gateways = &self.objects.failover.gateways;
        let changed = self
            .dirty_outputs
            .iter()
            .filter_map(|name| gateways.get(name));
        self.dirty_statuses
            .extend(changed.map(|failover| failover.source.resource.key()));
    }

    fn resolve_failover(&self, name: &NamespacedName) -> Option<ResolvedFailover> {
        let root = self.root(name)?;
        let meta = &root.meta;
        let zone = &*self.objects.failover.zone;
        let levels = [PolicyLevel::Gateway, PolicyLevel::GatewayListener];
        let attached = self.edge.traffic_policies(&meta.key, None, levels);
        let policy = GlobalTraffic::of_gateway(&attached)?;
        if !meta.is_global {
            return None;
        }
        let spec = policy.failover.as_ref()?;
        let port = spec.port.unwrap_or(Failover::DEFAULT_PORT);
        let user = self.gateways.get(name)?.claims.served_on(port);
        let conflict =
            user.map(|(owner, index)| format!("spec.listeners[{index}] of a {}", owner.key.kind));
        let others = |zones: &[String]| -> Vec<String> {
            zones
                .iter()
                .filter(|target| *target != zone)
                .cloned()
                .collect()
        };
        let accepted = spec.zones.iter().filter(|entry| {
            conflict.is_none() && entry.to.as_ref().is_some_and(|to| to.contains(zone))
        });
        let mut clients = ZoneList::NONE;
        for entry in accepted {
            match (&mut clients, &entry.from) {
                (ZoneList::Named(all), ZoneList::Named(from)) => all.extend(others(from)),
                _ => clients = ZoneList::Any,
            }
        }
        Some(ResolvedFailover {
            source: policy.source.resource.field("spec.failover"),
            port,
            targets: match spec.zones_from(zone) {
                ZoneList::Any => ZoneList::Any,
                ZoneList::Named(zones) => ZoneList::Named(others(zones)),
            },
            clients,
            conflict,
            mesh: root.parent.mesh.clone(),
        })
    }

    /// Adds [`FAILOVER`] to each ancestor of a policy for which it does not hold.
    pub(super) fn add_failover_conditions(
        &self,
        policy: &CheckedEdgePolicy,
        status: &mut ObjectStatus,
    ) {
        let content = &policy.resolved.content;
        if !matches!(content, Ok(PolicyContent::GlobalTraffic(traffic)) if traffic.failover.is_some())
        {
            return;
        }
        for parent in &mut status.parents {
            let gateway = NamespacedName::parse(&parent.gateway);
            let faults = gateway
                .map(|name| self.failover_faults(policy, &name))
                .unwrap_or_default();
            let messages: Vec<_> = faults.iter().map(|fault| &*fault.message).collect();
            parent
                .conditions
                .extend(faults.first().map(|first| ApiCondition {
                    message: messages.join("; "),
                    ..first.condition(FAILOVER)
                }));
        }
    }

    /// Returns what does not work as a policy's `failover` says on one gateway, the most serious first.
    fn failover_faults(
        &self,
        policy: &CheckedEdgePolicy,
        name: &NamespacedName,
    ) -> Vec<ApiFailure> {
        let table = &self.objects.failover;
        if &*name.namespace == MESH_GROUP {
            let message = "spec.failover: has no effect on a MeshGateway, whose backends fail over through zone ingresses: remove it, and use a MeshLoadBalancingStrategy";
            return vec![ApiFailure::new(UNSUPPORTED_BACKEND, message)];
        }
        let failover = table.gateways.get(name);
        let configured =
            failover.filter(|failover| failover.source.resource == policy.resolved.source.resource);
        if let Some(configured) = configured {
            let faults = [
                port_in_use(configured),
                self.unusable_addresses(name, configured),
                self.unknown_zones(name, configured),
                self.unsupported_backends(name, configured),
            ];
            return faults.into_iter().flatten().collect();
        }
        let is_local = !policy.meta.is_global
            && policy
                .targets
                .iter()
                .any(|target| target.reference.kind == "Gateway");
        let message = "spec.failover: applies only to a Gateway of the global control plane: write the Gateway and the policy there, with the class torii-global";
        is_local
            .then(|| ApiFailure::new("NotGlobal", message))
            .into_iter()
            .collect()
    }

    fn unusable_addresses(
        &self,
        name: &NamespacedName,
        failover: &ResolvedFailover,
    ) -> Option<ApiFailure> {
        let mut found = Vec::new();
        for port in self.objects.failover.ports_in(name, &failover.targets) {
            if let Some(address) = port.unusable.first() {
                found.push(format!("{address} in zone {}", port.zone));
            }
        }
        let message = format!(
            "spec.failover.zones: other hosts cannot reach the Gateway at {}: give `torii run` there another --address or --gateway-address, or set networking.advertisedAddress in the proxy's Dataplane",
            found.join(", ")
        );
        (!found.is_empty()).then(|| ApiFailure::new("UnusableAddress", message))
    }

    fn unknown_zones(
        &self,
        name: &NamespacedName,
        failover: &ResolvedFailover,
    ) -> Option<ApiFailure> {
        let ports = self.objects.failover.ports_in(name, &failover.targets);
        let missing: Vec<&str> = match &failover.targets {
            ZoneList::Any => {
                let message = "spec.failover.zones: no other zone offers the Gateway yet, so nothing fails over: add one with `torii host invite`, or check that the other zones run this version of Torii and serve the Gateway";
                return ports
                    .is_empty()
                    .then(|| ApiFailure::new(UNKNOWN_ZONE, message.to_owned()));
            }
            ZoneList::Named(zones) => {
                let is_missing = |zone: &&str| !ports.iter().any(|port| *port.zone == **zone);
                zones
                    .iter()
                    .map(String::as_str)
                    .filter(is_missing)
                    .collect()
            }
        };
        let message = format!(
            "spec.failover.zones: the Gateway has no failover port in {}: check the name with `torii get zones`, and that the zone runs this version of Torii and serves the Gateway",
            missing.join(", ")
        );
        (!missing.is_empty()).then(|| ApiFailure::new(UNKNOWN_ZONE, message))
    }

    fn unsupported_backends(
        &self,
        name: &NamespacedName,
        failover: &ResolvedFailover,
    ) -> Option<ApiFailure> {
        let backends = self.backends.get(name)?;
        let mut all = BTreeSet::new();
        if failover.sends() {
            for used in backends.services.keys() {
                if used.scope != FailoverScope::Excluded
                    && let Some(why) = why_unsupported(used, &self.objects)
                {
                    all.insert(format!("{used} {why}"));
                }
            }
        }
        // The mesh reaches other zones too, but does not always keep to a list of them.
        if failover.targets != ZoneList::Any {
            for (service, _) in backends.mesh_services.keys() {
                all.insert(format!("{service} is reached through the mesh"));
            }
        }
        let more = (all.len() > MAX_NAMED_BACKENDS).then(|| "and more".to_owned());
        let named: Vec<_> = all
            .into_iter()
            .take(MAX_NAMED_BACKENDS)
            .chain(more)
            .collect();
        let message = format!(
            "spec.failover: these backends do not use the failover port: {}",
            named.join(", ")
        );
        (!named.is_empty()).then(|| ApiFailure::new(UNSUPPORTED_BACKEND, message))
    }
}

fn port_in_use(failover: &ResolvedFailover) -> Option<ApiFailure> {
    let user = failover.conflict.as_ref()?;
    let message = format!(
        "spec.failover.port: {} is the port of {user}, so other zones cannot fail over to this one: choose another port",
        failover.port
    );
    Some(ApiFailure::new("PortInUse", message))
}
