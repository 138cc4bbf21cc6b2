//! Compares a response of the zone with what this Envoy or an earlier one has.

use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryResponse, Resource};
use torii_render::{TypeUrl, slot, trial};

use super::{AcceptedConfig, CLUSTER, LISTENER};
use crate::xds_cache::protection::has_same_effect;

impl AcceptedConfig {
    /// Returns whether a response of the zone has anything that the earlier Envoy did not have. The first
    /// version of a secret does not count, because a new Envoy gets a new identity.
    pub(in crate::xds_cache) fn differs_from_saved(
        &self,
        response: &DeltaDiscoveryResponse,
    ) -> bool {
        if response.type_url == TypeUrl::Secret.as_str() {
            let held = self.types.get(&response.type_url).map(|state| &state.held);
            let is_held =
                |secret: &Resource| held.is_some_and(|held| held.contains_key(&secret.name));
            return response.resources.iter().any(is_held);
        }
        let Some(state) = self.types.get(&response.type_url) else {
            return !response
                .resources
                .iter()
                .all(|resource| trial::is_trial(&resource.name));
        };
        let is_listener = response.type_url == LISTENER;
        let is_cluster = response.type_url == CLUSTER;
        // Versions differ where a resource names a socket of the agent.
        let is_same = |resource: &Resource| {
            // A slot does nothing by itself, and the earlier Envoy keeps one filled that is no longer needed.
            // No client can reach a trial.
            if slot::is_slot(&resource.name) || trial::is_trial(&resource.name) {
                return true;
            }
            // Envoy asks again for what a rejected listener had asked for. That version has been compared.
            if state.first_versions.get(&resource.name) == Some(&resource.version) {
                return true;
            }
            let held = state.held.get(&resource.name);
            match state.saved.get(&resource.name).or_else(|| held?.as_ref()) {
                Some(earlier) => {
                    earlier.resource.resource == resource.resource
                        || is_listener && has_same_effect(&earlier.resource, resource)
                }
                // A cluster that comes or goes, such as a collector's, matters only through what uses it.
                None => is_cluster && held.is_none(),
            }
        };
        // The zone also lists what Envoy asks for in vain, such as the filters of a trial.
        let was_there = |name| state.saved.contains_key(name) || state.held.contains_key(name);
        !is_cluster && response.removed_resources.iter().any(was_there)
            || !response.resources.iter().all(is_same)
    }

    /// Returns whether a response has new versions of a gateway's listeners, all with [the same
    /// effect](has_same_effect). A canary does not count, because its candidate is never saved for a successor.
    pub(in crate::xds_cache) fn changes_only_settings(
        &self,
        response: &DeltaDiscoveryResponse,
    ) -> bool {
        // Only a gateway has a runtime layer.
        let is_gateway = self.types.contains_key(TypeUrl::Runtime.as_str());
        let Some(listeners) = self.types.get(LISTENER) else {
            return false;
        };
        // What Envoy will have is unknown while it has responses to answer.
        if !is_gateway
            || self.holds_candidate
            || !listeners.offered.is_empty()
            || !response.removed_resources.is_empty()
        {
            return false;
        }
        let mut is_changed = false;
        for listener in &response.resources {
            match listeners.held.get(&listener.name) {
                Some(Some(held)) if held.resource.resource == listener.resource => {}
                // The zone repeats a rejected listener, and another Envoy would reject it too.
                Some(Some(held))
                    if self.last_rejected.get(&listener.name) != Some(&listener.version)
                        && has_same_effect(&held.resource, listener) =>
                {
                    is_changed = true
                }
                _ => return false,
            }
        }
        is_changed
    }
}
