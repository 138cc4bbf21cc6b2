//! Counts the gateway routes and the proxies that each policy changes.

mod gateway;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::{self as ir, ResourceRef};
use torii_resource::{Interner, ResourceKey};

use crate::index::counts::{self, Counts};
use crate::index::mesh::SidecarInputs;
use crate::index::{Index, UnmatchedReference};
use crate::model::ProxyId;
use crate::view::GatewayGroupView;
use gateway::{GatewaySources, RouteKey};

/// The mesh and the name of a gateway group.
type GroupKey = (Arc<str>, Arc<str>);
type Policies = Arc<BTreeSet<ResourceKey>>;

/// The routes and proxies that each policy changes. Updated one proxy at a time.
#[derive(Debug, Default)]
pub struct PolicyUsage {
    groups: BTreeMap<GroupKey, Group>,
    gateways: BTreeMap<ProxyId, GroupKey>,
    /// Sidecars, and zone egresses, which have no inputs.
    sidecars: BTreeMap<ProxyId, (Option<SidecarInputs>, Policies)>,
    /// Lets replicas share one set.
    distinct: Counts<Policies>,
    sidecar_counts: Counts<ResourceKey>,
    /// The routes of all groups by policy.
    routes: BTreeMap<ResourceKey, Counts<RouteKey>>,
    route_keys: Interner<ResourceRef>,
    unmatched: Vec<UnmatchedReference>,
    is_changed: bool,
}

#[derive(Debug, Default)]
struct Group {
    members: i64,
    view: Option<Arc<GatewayGroupView>>,
    sources: GatewaySources,
    /// The policies that the IR names.
    in_ir: Counts<ResourceKey>,
    /// The policies for the whole gateway.
    selected: BTreeSet<ResourceKey>,
}

impl PolicyUsage {
    /// Returns the references that matched nothing at the last [`Self::update_unmatched`].
    pub fn unmatched(&self) -> &[UnmatchedReference] {
        &self.unmatched
    }

    /// Checks all references again. Returns whether the result changed.
    pub fn update_unmatched(&mut self, index: &Index) -> bool {
        let unmatched = index.unmatched_references(&self.unmatched);
        if unmatched == self.unmatched {
            return false;
        }
        self.unmatched = unmatched;
        let mut sidecars = Vec::new();
        for (id, (inputs, _)) in &mut self.sidecars {
            *inputs = None;
            sidecars.push(id.clone());
        }
        for id in &sidecars {
            self.set_sidecar(index, id);
        }
        true
    }

    /// Records that a builtin gateway serves `gateway`, the translation of `view`.
    pub fn set_gateway(
        &mut self,
        index: &Index,
        id: &ProxyId,
        view: &Arc<GatewayGroupView>,
        gateway: &ir::Gateway,
    ) {
        let key = (view.upstreams.mesh.name.clone(), view.name.clone());
        if self.gateways.get(id) != Some(&key) {
            self.remove(id);
            self.gateways.insert(id.clone(), key.clone());
            self.groups.entry(key.clone()).or_default().members += 1;
            self.is_changed = true;
        }
        let group = self.groups.entry(key.clone()).or_default();
        if group
            .view
            .replace(view.clone())
            .is_some_and(|old| Arc::ptr_eq(&old, view))
        {
            return;
        }
        let mesh = index.meshes.get(&id.mesh);
        let selected = mesh
            .map(|mesh| mesh.gateway_policies(view, &self.unmatched))
            .unwrap_or_default();
        self.is_changed |= group.selected != selected;
        group.selected = selected;
        self.update_sources(&key, gateway);
    }

    /// Records the policies of a proxy that is not a builtin gateway.
    pub fn set_sidecar(&mut self, index: &Index, id: &ProxyId) {
        let mesh = index.meshes.get(&id.mesh);
        let inputs = mesh.and_then(|mesh| mesh.sidecar_inputs(&id.name));
        if inputs.is_some() && self.sidecars.get(id).is_some_and(|old| old.0 == inputs) {
            return;
        }
        let policies: Policies = Arc::new(if id.is_egress() {
            index
                .meshes
                .values()
                .flat_map(|mesh| mesh.egress_policies(&self.unmatched))
                .collect()
        } else {
            mesh.map(|mesh| mesh.sidecar_policies(&id.name, &self.unmatched))
                .unwrap_or_default()
        });
        if let Some(old) = self.sidecars.get_mut(id).filter(|old| old.1 == policies) {
            old.0 = inputs;
            return;
        }
        self.remove(id);
        let shared = self.distinct.get_key_value(&policies);
        let policies = shared.map_or(policies, |(shared, _)| shared.clone());
        self.count_sidecar(&policies, 1);
        self.sidecars.insert(id.clone(), (inputs, policies));
    }

    /// Stops counting a proxy.
    pub fn remove(&mut self, id: &ProxyId) {
        if let Some((_, policies)) = self.sidecars.remove(id) {
            self.count_sidecar(&policies, -1);
        }
        if let Some(key) = self.gateways.remove(id)
            && let Some(group) = self.groups.get_mut(&key)
        {
            self.is_changed = true;
            group.members -= 1;
            if group.members == 0 {
                self.update_sources(&key, &ir::Gateway::default());
                self.groups.remove(&key);
            }
        }
    }

    /// Returns each policy that changes a proxy, in order, with its numbers of route resources and of
    /// proxies. Returns `None` if nothing has changed since the last call.
    pub fn take_counts(&mut self) -> Option<Vec<(ResourceKey, u32, u32)>> {
        if !std::mem::take(&mut self.is_changed) {
            return None;
        }
        let mut proxies = self.sidecar_counts.clone();
        for group in self.groups.values() {
            let others = group
                .in_ir
                .keys()
                .filter(|policy| !group.selected.contains(*policy));
            for policy in group.selected.iter().chain(others) {
                counts::add(&mut proxies, policy, group.members);
            }
        }
        let all = proxies.into_iter().map(|(policy, proxies)| {
            let routes = self.routes.get(&policy).map_or(0, BTreeMap::len);
            (
                policy,
                u32::try_from(routes).unwrap_or(u32::MAX),
                u32::try_from(proxies).unwrap_or(u32::MAX),
            )
        });
        Some(all.collect())
    }

    fn count_sidecar(&mut self, policies: &Policies, change: i64) {
        self.is_changed = true;
        counts::add(&mut self.distinct, policies, change);
        for policy in policies.iter() {
            counts::add(&mut self.sidecar_counts, policy, change);
        }
    }

    fn update_sources(&mut self, key: &GroupKey, gateway: &ir::Gateway) {
        let Some(group) = self.groups.get_mut(key) else {
            return;
        };
        for (policy, changes) in group.sources.update(gateway, &mut self.route_keys) {
            let policy = policy.key();
            self.is_changed = true;
            counts::add(&mut group.in_ir, &policy, changes.values().sum());
            for (route, change) in changes {
                if let Some(route) = route {
                    counts::add_nested(&mut self.routes, &policy, &route, change);
                }
            }
        }
    }
}
