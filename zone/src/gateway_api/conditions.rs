//! Derives `Programmed` and `torii.io/Served` from the state of a Gateway's proxies. Pure: no I/O,
//! clock or randomness.

use std::collections::BTreeSet;

use torii_ads::Rejection;
use torii_api_types::gateway_api::{GatewayDeployment, reason, unknown};
use torii_mesh::ProxyId;
use torii_resource::Revision;
use torii_resource::gateway_api::status::{ApiCondition, PROGRAMMED, SERVED};
use torii_resource::gateway_api::{GATEWAY_TAG, GatewayAddress, NamespacedName};

/// Kubernetes rejects the status of a Gateway with more addresses.
const MAX_ADDRESSES: usize = 16;
/// Longest text that a condition takes from Envoy or from diagnostics, in characters.
pub(super) const MAX_MESSAGE_CHARS: usize = 2_048;

/// The proxies of one Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GatewayProxies {
    /// Everything but the progress. A change can affect every object of the Gateway.
    pub(super) health: ProxyHealth,
    /// The local revision that at least one proxy has acknowledged.
    by_any: Option<Revision>,
    /// The local revision that every proxy has acknowledged. A proxy that is still starting gets no
    /// traffic and does not count.
    by_all: Option<Revision>,
    addresses: BTreeSet<(Option<String>, String)>,
    /// Whether its Kubernetes Service has yet to get an address.
    lacks_address: bool,
}

/// Whether the proxies of a Gateway can take changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ProxyHealth {
    /// Whether a proxy is connected, or is expected to reconnect after a restart of the zone.
    has_proxy: bool,
    /// Whether a connected proxy has acknowledged a configuration.
    has_synced: bool,
    /// The first rejection by Envoy.
    rejection: Option<String>,
    /// Why the Kubernetes cluster runs no proxy.
    deployment_problem: String,
}

impl GatewayProxies {
    /// Adds a connected proxy, which was last in sync at the local revision `applied`.
    pub(super) fn add_connected(
        &mut self,
        id: &ProxyId,
        applied: Option<Revision>,
        rejection: Option<&Rejection>,
    ) {
        self.health.has_proxy = true;
        self.health.has_synced |= applied.is_some();
        self.by_any = self.by_any.max(applied);
        let counted = applied.or_else(|| rejection.map(|_| Revision::ZERO));
        self.by_all = self.by_all.into_iter().chain(counted).min();
        if let (None, Some(rejection)) = (&self.health.rejection, rejection) {
            let detail: String = rejection.message.chars().take(MAX_MESSAGE_CHARS).collect();
            let resource = &rejection.resource;
            let message = format!("Envoy of {id} rejected {resource}: {}", detail.trim());
            self.health.rejection = Some(message);
        }
    }

    /// Adds a proxy that has not connected since the zone started, and may yet do so.
    pub(super) fn add_reconnecting(&mut self) {
        self.health.has_proxy = true;
    }

    /// Adds the address of a proxy's host.
    pub(super) fn add_address(&mut self, address: &str) {
        let is_ip = address.parse::<std::net::IpAddr>().is_ok();
        let r#type = if is_ip { "IPAddress" } else { "Hostname" };
        self.addresses
            .insert((Some(r#type.to_owned()), address.to_owned()));
    }

    /// Adds what the Kubernetes cluster reports about the Gateway.
    pub(super) fn deploy(&mut self, deployment: &GatewayDeployment) {
        let addresses = deployment.addresses.iter().cloned();
        self.addresses
            .extend(addresses.map(|address| (address.r#type, address.value)));
        self.lacks_address = deployment.addresses.is_empty();
        self.health
            .deployment_problem
            .clone_from(&deployment.problem);
    }

    pub(super) fn addresses(&self) -> Vec<GatewayAddress> {
        let addresses = self.addresses.iter().take(MAX_ADDRESSES).cloned();
        let addresses = addresses.map(|(r#type, value)| GatewayAddress { r#type, value });
        addresses.collect()
    }

    /// Returns whether every proxy has what changed at the local revision `since`.
    pub(super) fn all_have(&self, since: Revision) -> bool {
        self.by_all >= Some(since)
    }

    /// Returns `Programmed` for a listener or ListenerSet that changed at `since`.
    pub(super) fn programmed(&self, gateway: &NamespacedName, since: Revision) -> ApiCondition {
        match self.by_any >= Some(since) {
            true => ApiCondition::ok(PROGRAMMED),
            false => self.unconfirmed(PROGRAMMED, reason::PENDING, gateway),
        }
    }

    /// Like [`Self::programmed`], for the Gateway itself, which also needs an address.
    pub(super) fn gateway_programmed(
        &self,
        name: &NamespacedName,
        since: Revision,
    ) -> ApiCondition {
        if !self.lacks_address || !self.health.has_proxy {
            return self.programmed(name, since);
        }
        let message = match self.health.deployment_problem.as_str() {
            "" => "the Gateway's Service has no address yet",
            problem => problem,
        };
        ApiCondition::new(PROGRAMMED, false, reason::ADDRESS_NOT_ASSIGNED, message)
    }

    /// Returns `torii.io/Served` for a route that changed at `since`.
    pub(super) fn served(&self, gateway: &NamespacedName, since: Revision) -> ApiCondition {
        match self.all_have(since) {
            true => ApiCondition::new(SERVED, true, "Served", ""),
            false => self.unconfirmed(SERVED, reason::NO_PROXY, gateway),
        }
    }

    fn unconfirmed(&self, r#type: &str, no_proxy: &str, gateway: &NamespacedName) -> ApiCondition {
        let health = &self.health;
        if let Some(rejection) = &health.rejection {
            return ApiCondition::new(r#type, false, reason::INVALID, rejection);
        }
        if health.has_proxy {
            let message = "waiting for Envoy to acknowledge the configuration";
            return unknown(r#type, reason::PENDING, message);
        }
        let message = match health.deployment_problem.as_str() {
            "" => format!(
                "no proxy of Gateway {gateway} is connected. Check its pods or, on a VM, start a builtin gateway with the tags {GATEWAY_TAG}: {gateway} and kuma.io/service: {}",
                torii_resource::gateway_api::service_name(gateway)
            ),
            problem => problem.to_owned(),
        };
        ApiCondition::new(r#type, false, no_proxy, message)
    }
}
