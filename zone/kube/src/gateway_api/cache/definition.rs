//! Derives the definition of a Gateway, with the ports of its ListenerSets.

use std::collections::BTreeMap;

use torii_resource::gateway_api::{Gateway, GatewayClass, ObjectRef};

use super::{ClusterCache, SetPort, policies};
use crate::gateway_api::GatewayDefinition;
use crate::gateway_api::key::{WatchedKey, WatchedKind};
use crate::gateway_api::object::CachedObject;

impl ClusterCache {
    /// Returns the definition of a Gateway, or `None` if it is not selected.
    pub(in crate::gateway_api) fn definition(&self, key: &WatchedKey) -> Option<GatewayDefinition> {
        if !self.selection.contains(key) {
            return None;
        }
        let gateway = self.api_object(key)?;
        let listening = self
            .ports_of_sets(key)
            .map(|(port, _)| port)
            .chain(&gateway.ports);
        let http3 = self.http3_ports(key, gateway);
        let spec: Gateway = gateway.spec();
        // Without the parameters of its class, the Deployment and the Service must stay as they are.
        if self.is_lost_class(&WatchedKind::GatewayClass.key("", &spec.gateway_class_name)) {
            return None;
        }
        Some(GatewayDefinition {
            metadata: gateway.metadata.as_deref()?.clone(),
            class_reference: self.class_reference(&spec.gateway_class_name),
            spec,
            ports: listening.copied().chain(http3).collect(),
            failover_ports: self.failover_ports(key, gateway),
        })
    }

    /// Returns the `parametersRef` of a selected class.
    pub(in crate::gateway_api) fn class_reference(&self, name: &str) -> Option<ObjectRef> {
        let key = WatchedKind::GatewayClass.key("", name);
        if !self.selection.contains(&key) {
            return None;
        }
        self.api_object(&key)?.spec::<GatewayClass>().parameters_ref
    }

    /// Adds the ports of a ListenerSet to its Gateway, or removes them.
    pub(super) fn count_ports(
        &mut self,
        gateways: &[WatchedKey],
        set: Option<&CachedObject>,
        is_added: bool,
    ) {
        let Some(CachedObject::Api(set)) = set else {
            return;
        };
        let https = policies::https_ports(set, None);
        for gateway in gateways {
            let mut counts = self.set_ports.remove(gateway).unwrap_or_default();
            for port in &set.ports {
                let entry = (*port, https.contains(port));
                let before = counts.remove(&entry).unwrap_or_default();
                let after = if is_added {
                    before + 1
                } else {
                    before.saturating_sub(1)
                };
                if after > 0 {
                    counts.insert(entry, after);
                }
            }
            if !counts.is_empty() {
                self.set_ports.insert(gateway.clone(), counts);
            }
            self.changes.definitions.insert(gateway.clone());
        }
    }

    pub(super) fn ports_of_sets(&self, gateway: &WatchedKey) -> impl Iterator<Item = &SetPort> {
        self.set_ports
            .get(gateway)
            .into_iter()
            .flat_map(BTreeMap::keys)
    }
}
