//! Resolves the changed Gateways and ListenerSets, and the others whose ports or hostnames they touch.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::gateway_api::NamespacedName;

use super::{GatewayChange, GatewayResolver, set_status};
use crate::claims::{AffectedOwners, PortClaims};
use crate::dependencies::ResolverInput;
use crate::edge::challenges::{ChallengeInputs, GatewayChallenges};
use crate::gateway::{ListenerOwner, OwnerId, OwnerRole};
use crate::model::{ListenerId, ResolvedGateway, ResolvedListeners};
use crate::parent::RouteParent;
use crate::reference::ObjectReader;

/// What the Gateways with one name and their ListenerSets have in common.
#[derive(Clone, Debug, Default)]
pub(super) struct GatewayListeners {
    pub(super) claims: PortClaims,
    pub(super) challenges: GatewayChallenges,
    output: ResolvedListeners,
    accepted_sets: u32,
}

impl GatewayResolver {
    /// Returns the Gateway with this name that no other shadows. It may be rejected.
    pub(super) fn root(&self, name: &NamespacedName) -> Option<&Arc<ListenerOwner>> {
        self.owners
            .get(&self.objects.gateways.find(name, true)?.meta.key)
    }

    /// Decides what can attach to the changed Gateways and ListenerSets. Returns those for which that differs.
    pub(super) fn update_parents(&mut self) -> BTreeSet<ResourceKey> {
        let mut changed = BTreeSet::new();
        for key in std::mem::take(&mut self.parent_inputs.dirty) {
            let mut reader = ObjectReader::new(&self.objects);
            let new = RouteParent::resolve(&key, &mut reader);
            self.parent_inputs.set(&key, reader.inputs);
            for version in self.objects.parents.put(&key, new) {
                let input = ResolverInput::Parent(version.kind, version.name.clone());
                self.route_inputs.invalidate(&input);
                changed.insert(key.clone());
            }
            self.owner_inputs.dirty.insert(key);
        }
        changed
    }

    /// Resolves the listeners of the changed owners, and of those that they conflict with. Returns both.
    pub(super) fn update_listeners(&mut self) -> Vec<ResourceKey> {
        let mut changed = Vec::new();
        let mut affected = AffectedOwners::default();
        for key in std::mem::take(&mut self.owner_inputs.dirty) {
            let id = OwnerId::of(&key, &self.objects);
            match self.owners.get(&key).cloned() {
                Some(old) if id.as_ref() == Some(&*old.id) => {
                    affected.conflicts.insert(Arc::clone(&old.id));
                    continue;
                }
                Some(old) => self.remove_owner(&old, &mut affected),
                None => {}
            }
            affected.conflicts.extend(id.map(Arc::new));
            changed.push(key);
        }
        // In order of precedence, because the conflicts of an owner depend on those before it.
        while let Some(id) = affected.conflicts.pop_first() {
            // It may have been removed since a neighbor marked it.
            if OwnerId::of(&id.key, &self.objects).as_ref() == Some(&*id) {
                self.update_owner(&id, &mut affected);
                changed.push(id.key.clone());
            }
        }
        self.dirty_owners
            .extend(affected.outputs.iter().map(|id| id.key.clone()));
        changed
    }

    fn remove_owner(&mut self, old: &ListenerOwner, affected: &mut AffectedOwners) {
        let id = &old.id;
        let gateway = self.gateways.entry(id.gateway.clone()).or_default();
        gateway.claims.replace(id, &old.listeners, &[], affected);
        gateway.challenges.put(id, ChallengeInputs::default());
        gateway.output.put(id, Vec::new());
        gateway.accepted_sets -= u32::from(old.is_accepted_set());
        self.owners.remove(&id.key);
        self.owner_inputs.set(&id.key, BTreeSet::new());
        self.statuses.remove(&id.key);
        self.listener_policy_inputs.dirty.insert(id.key.clone());
        self.dirty_outputs.insert(id.gateway.clone());
    }

    fn update_owner(&mut self, id: &Arc<OwnerId>, affected: &mut AffectedOwners) {
        let gateway = self.gateways.entry(id.gateway.clone()).or_default();
        let mut reader = ObjectReader::new(&self.objects);
        let Some(new) = ListenerOwner::resolve(id, &gateway.claims, &mut reader) else {
            return;
        };
        self.owner_inputs.set(&id.key, reader.inputs);
        let old = self.owners.remove(&id.key);
        let before = old.as_ref().map(|old| old.listeners.as_slice());
        gateway
            .claims
            .replace(id, before.unwrap_or_default(), &new.listeners, affected);
        gateway.accepted_sets += u32::from(new.is_accepted_set());
        gateway.accepted_sets -=
            u32::from(old.as_deref().is_some_and(ListenerOwner::is_accepted_set));
        self.owners.insert(id.key.clone(), Arc::new(new));
        self.listener_policy_inputs.dirty.insert(id.key.clone());
    }

    /// Updates the listeners and statuses of the marked owners, and returns their Gateways.
    pub(super) fn update_outputs(&mut self) -> Vec<GatewayChange> {
        let names = std::mem::take(&mut self.dirty_outputs);
        let mut keys = std::mem::take(&mut self.dirty_owners);
        // The status of a Gateway counts its ListenerSets.
        keys.extend(
            names
                .iter()
                .filter_map(|name| Some(self.root(name)?.meta.key.clone())),
        );
        for key in &keys {
            self.update_owner_output(key);
        }
        names
            .iter()
            .filter_map(|name| self.update_output(name))
            .collect()
    }

    /// Combines the listeners of one owner with their routes and policies, and updates its status.
    fn update_owner_output(&mut self, key: &ResourceKey) {
        let Some(owner) = self.owners.get(key) else {
            return;
        };
        let gateway = self.gateways.entry(owner.id.gateway.clone()).or_default();
        let policies = self.listener_policies.get(key);
        let mut listeners = Vec::new();
        let mut statuses = Vec::with_capacity(owner.listeners.len());
        for (index, listener) in owner.listeners.iter().enumerate() {
            let name = &listener.rules.name;
            let routes = self.listener_routes.get(&(key.clone(), name.clone()));
            let overlap = listener
                .served()
                .and_then(|served| gateway.claims.overlap(served));
            statuses.push(listener.status(
                routes.map_or(0, |routes| routes.accepted),
                overlap.as_deref(),
            ));
            let id = ListenerId {
                is_closed: listener.served().is_none(),
                owner: Arc::clone(&owner.id),
                index,
            };
            if let Some(mut served) = listener.served().cloned() {
                served.policies = policies
                    .and_then(|all| all.by_listener.get(name))
                    .cloned()
                    .unwrap_or_default();
                served.routes = routes
                    .map(|routes| routes.served.clone())
                    .unwrap_or_default();
                listeners.push((id, served));
            } else if let Some(closed) = gateway
                .claims
                .closed(&(Arc::clone(&owner.id), index), listener)
            {
                listeners.push((id, closed));
            }
        }
        gateway.output.put(&owner.id, listeners);
        let mut status = owner.status(statuses);
        status.attached_listener_sets =
            (owner.id.role == OwnerRole::Gateway).then_some(gateway.accepted_sets);
        status.budget = self.objects.budgets.usage(key).map(Box::new);
        status.conditions.extend(self.edge.affected(key));
        set_status(&mut self.statuses, key, Some(status));
    }

    /// Combines a Gateway's listeners and backends.
    fn update_output(&mut self, name: &NamespacedName) -> Option<GatewayChange> {
        let root = self.root(name).cloned();
        if root.is_none() {
            self.gateways.remove(name);
        }
        let Some(root) = root.filter(|root| !root.is_rejected()) else {
            self.backends.remove(name);
            return Some(GatewayChange {
                before: Some(self.resolved.remove(name)?),
                after: None,
            });
        };
        let gateway = self.gateways.get(name)?;
        let backends = self.backends.entry(name.clone()).or_default();
        let after = Arc::new(ResolvedGateway {
            meta: root.meta.clone(),
            mesh: root.parent.mesh.clone(),
            budget: self.objects.gateways.get(&root.meta.key)?.spec.budget,
            listeners: gateway.output.clone(),
            client_certificate: root.client_certificate.clone(),
            allows_external_name: root.parent.allows_external_name,
            services: backends.services.clone(),
            staged_offers: self.objects.failover.staged_offers(name),
            mesh_services: backends.mesh_services.clone(),
            failover: self.objects.failover.gateways.get(name).cloned(),
            challenges: gateway.challenges.answered.clone(),
        });
        Some(GatewayChange {
            before: self.resolved.insert(name.clone(), Arc::clone(&after)),
            after: Some(after),
        })
    }
}
