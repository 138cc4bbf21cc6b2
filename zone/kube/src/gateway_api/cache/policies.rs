//! What the cache derives from edge policies.
//!
//! A policy reaches only the targets that were written in the same place. If a cluster writes to both
//! a global control plane and a zone, a policy therefore goes to each that has one of its targets.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torii_resource::JsonKind as _;
use torii_resource::edge::{self, ACMECertificate, ClientTrafficPolicy};
use torii_resource::gateway_api::MESH_GROUP;

use super::ClusterCache;
use crate::gateway_api::GatewayPort;
use crate::gateway_api::key::{WatchedKey, WatchedKind};
use crate::gateway_api::object::{ApiObject, CachedObject, SyncTarget};
use crate::gateway_api::references::{items, kuma_targets, target_key};
use crate::gateway_api::selection::Selection;
use crate::gateway_api::status_patch::EntryOwner;
use crate::policy_ports::PortTarget;

impl ClusterCache {
    /// Records what a new version of an object means for policies, after its links have been set.
    pub(super) fn update_policies(&mut self, key: &WatchedKey, new: Option<&CachedObject>) {
        match key.kind {
            WatchedKind::ConfigMap => {
                self.mark_changed(&WatchedKind::ConfigMapData.key(&key.namespace, &key.name));
            }
            WatchedKind::GatewayClass | WatchedKind::Gateway => {
                self.have_gateways_changed = self.is_shared;
            }
            kind if (kind.is_route() || kind == WatchedKind::ListenerSet) && self.is_shared => {
                let routes = self.selection.needs(key).filter(|key| key.kind.is_route());
                let needed = routes
                    .chain([key])
                    .flat_map(|target| self.selection.needs(target));
                let policies = needed.filter(|key| key.kind.is_edge()).cloned().collect();
                self.reconsider(policies);
            }
            WatchedKind::Edge(_) => {
                self.selection.touch(key.clone());
                self.mark_data_changed(key);
            }
            _ => {}
        }
        if key.kind.resource_type() == ClientTrafficPolicy::DESCRIPTOR.name {
            let targets = match new {
                Some(CachedObject::Api(policy)) => {
                    PortTarget::of_spec(&policy.spec(), &key.namespace, false)
                }
                _ => Vec::new(),
            };
            self.set_port_targets(key, targets);
        }
    }

    pub(super) fn reconsider_all_policies(&mut self) {
        let all = self.objects.range(WatchedKind::Edge(0).key("", "")..);
        let policies = all.map_while(|(key, _)| key.kind.is_edge().then(|| key.clone()));
        self.reconsider(policies.collect());
    }

    /// Decides again which control plane gets each policy, and who writes its status.
    fn reconsider(&mut self, policies: Vec<WatchedKey>) {
        for key in policies {
            self.selection.touch(key.clone());
            self.changes.statuses.insert(key);
        }
    }

    /// Marks the Secrets and ConfigMaps of a policy, which decides what entries they have.
    pub(super) fn mark_data_changed(&mut self, policy: &WatchedKey) {
        if policy.kind.is_edge() {
            let data = self
                .selection
                .needs(policy)
                .filter(|key| key.kind >= WatchedKind::OpaqueSecret);
            self.changes.resources.extend(data.cloned());
        }
    }

    /// Returns the entries of a Secret or ConfigMap that policies read, or `None` if one reads all.
    pub(in crate::gateway_api) fn used_entries(
        &self,
        data: &WatchedKey,
    ) -> Option<BTreeSet<String>> {
        let policies = self
            .selection
            .users(data)
            .filter_map(|key| self.api_object(key));
        policies
            .flat_map(|policy| edge::references(&policy.spec()))
            .filter(|used| used.kind == data.kind.resource_type() && used.name == *data.name)
            .map(|used| used.key)
            .collect()
    }

    /// Returns whether this controller writes the conditions that a policy has beside its ancestors.
    pub(in crate::gateway_api) fn writes_conditions(&self, policy: &WatchedKey) -> bool {
        let is_in_zone = || belongs_to(SyncTarget::Zone, policy, &self.objects, &self.selection);
        !self.is_shared || is_in_zone() == (self.target == SyncTarget::Zone)
    }

    /// Returns who writes the status of a policy for one ancestor.
    pub(in crate::gateway_api) fn ancestor_owner(
        &self,
        policy: &WatchedKey,
        ancestor: &Value,
    ) -> EntryOwner {
        let is_own = if !self.is_shared || is_certificate(policy) {
            self.writes_conditions(policy)
        } else {
            let namespace = ancestor["namespace"].as_str().unwrap_or(&policy.namespace);
            let is_global = ancestor["group"] == MESH_GROUP
                || target_key(ancestor, namespace)
                    .is_some_and(|target| is_global(&target, &self.selection));
            is_global == (self.target == SyncTarget::Global)
        };
        match (is_own, self.selection.contains(policy)) {
            (false, _) => EntryOwner::Other,
            (true, true) => EntryOwner::This,
            (true, false) => EntryOwner::Orphaned,
        }
    }

    pub(super) fn set_port_targets(&mut self, policy: &WatchedKey, mut targets: Vec<PortTarget>) {
        targets.retain(|target| target.reference.kind == "Gateway");
        let old = self.port_targets.remove(policy).unwrap_or_default();
        let gateways = old.iter().chain(&targets).map(gateway_of);
        self.changes.definitions.extend(gateways);
        if !targets.is_empty() {
            self.port_targets.insert(policy.clone(), targets);
        }
    }

    fn port_targets_of<'a>(
        &'a self,
        key: &'a WatchedKey,
        gateway: &'a ApiObject,
    ) -> impl Iterator<Item = &'a PortTarget> {
        let targets = self.port_targets.values().flatten();
        targets.filter(|target| target.is_global == gateway.is_copy() && gateway_of(target) == *key)
    }

    /// Returns the failover port of each GlobalTrafficPolicy of a Gateway.
    pub(super) fn failover_ports(&self, key: &WatchedKey, gateway: &ApiObject) -> BTreeSet<u16> {
        let targets = self.port_targets_of(key, gateway);
        targets.filter_map(|target| target.failover_port).collect()
    }

    /// Returns the UDP ports of the HTTPS listeners that serve HTTP/3.
    pub(super) fn http3_ports(&self, key: &WatchedKey, gateway: &ApiObject) -> Vec<GatewayPort> {
        let targets = self.port_targets_of(key, gateway);
        let mut ports: Vec<GatewayPort> = Vec::new();
        for target in targets.filter(|target| target.failover_port.is_none()) {
            let section = target.reference.section_name.as_deref();
            ports.extend(https_ports(gateway, section));
            if section.is_none() {
                ports.extend(
                    self.ports_of_sets(key)
                        .filter_map(|(port, is_https)| is_https.then_some(*port)),
                );
            }
        }
        for port in &mut ports {
            port.is_udp = true;
        }
        ports
    }
}

/// Returns the ports of an object's HTTPS listeners, or of the one with the name `section`.
pub(super) fn https_ports(owner: &ApiObject, section: Option<&str>) -> Vec<GatewayPort> {
    let spec: Value = owner.spec();
    let mut ports = owner.ports.clone();
    ports.retain(|port| {
        items(&spec["listeners"]).any(|listener| {
            listener["protocol"] == "HTTPS"
                && listener["port"] == port.number
                && section.is_none_or(|name| listener["name"] == name)
        })
    });
    ports
}

fn gateway_of(target: &PortTarget) -> WatchedKey {
    WatchedKind::Gateway.key(&target.namespace, &target.reference.name)
}

fn is_certificate(key: &WatchedKey) -> bool {
    key.kind.resource_type() == ACMECertificate::DESCRIPTOR.name
}

/// Returns whether a Gateway, ListenerSet or route leads to the class of the global control plane.
fn is_global(key: &WatchedKey, selection: &Selection) -> bool {
    match key.kind {
        WatchedKind::GatewayClass => SyncTarget::of_class(&key.name) == SyncTarget::Global,
        _ => selection
            .parents(key)
            .iter()
            .any(|parent| is_global(parent, selection)),
    }
}

/// Returns whether one of a cluster's two control planes gets a policy or ACMECertificate even if it
/// serves no Gateway API object that uses it. The global has Kuma's kinds, and the zone gets the rest.
pub(super) fn belongs_to(
    target: SyncTarget,
    policy: &WatchedKey,
    objects: &BTreeMap<WatchedKey, CachedObject>,
    selection: &Selection,
) -> bool {
    let Some(CachedObject::Api(object)) = objects.get(policy) else {
        return false;
    };
    let spec: Value = object.spec();
    let is_for_kuma =
        kuma_targets(&spec).next().is_some() || is_certificate(policy) && spec["mesh"].is_string();
    match (target, selection.parents(policy)) {
        (SyncTarget::Global, _) => is_for_kuma,
        (SyncTarget::Zone, []) => !is_for_kuma,
        (SyncTarget::Zone, targets) => !targets.iter().all(|key| is_global(key, selection)),
    }
}
