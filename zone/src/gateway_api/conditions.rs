//! Derives `Programmed` and `torii.io/Configured` from the state of a Gateway's proxies. Pure: no I/O,
//! clock or randomness.

use std::collections::{BTreeMap, BTreeSet};

use torii_ads::ProxyStatus;
use torii_api_types::gateway_api::{CONFIGURED, GatewayDeployment, reason, unknown};
use torii_index::ProxyId;
use torii_ir::Diagnostic;
use torii_ir::name::{CERTIFICATE_PREFIX, SLOT_PREFIX};
use torii_render::TypeUrl;
use torii_resource::gateway_api::status::{ApiCondition, PROGRAMMED};
use torii_resource::gateway_api::{GATEWAY_TAG, GatewayAddress, MESH_GROUP, NamespacedName};
use torii_resource::{ResourceKey, Revision};

use crate::engine::problems::Unapplied;

/// Kubernetes rejects the status of a Gateway with more addresses.
const MAX_ADDRESSES: usize = 16;
/// Longest text that a condition takes from Envoy or from diagnostics, in characters.
pub(super) const MAX_MESSAGE_CHARS: usize = 2_048;

/// The proxies of one Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GatewayProxies {
    /// Everything but the progress. A change can affect every object of the Gateway.
    pub(super) health: ProxyHealth,
    /// Counts only configurations that Envoy accepted as a whole.
    applied: GatewayProgress,
    /// Also counts those of which Envoy rejected a part.
    answered: GatewayProgress,
    addresses: BTreeSet<(Option<String>, String)>,
    /// Whether its Kubernetes Service has yet to get an address.
    lacks_address: bool,
}

/// The local revisions that the proxies of a Gateway have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct GatewayProgress {
    by_any: Option<Revision>,
    /// A proxy that is still starting gets no traffic and does not count.
    by_all: Option<Revision>,
}

impl GatewayProgress {
    fn add(&mut self, revision: Option<Revision>, has_responded: bool) {
        self.by_any = self.by_any.max(revision);
        let counted = revision.or_else(|| has_responded.then_some(Revision::ZERO));
        self.by_all = self.by_all.into_iter().chain(counted).min();
    }
}

/// Whether the proxies of a Gateway can take changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ProxyHealth {
    /// Whether a proxy is connected, or is expected to reconnect after a restart of the zone.
    has_proxy: bool,
    /// Whether a connected proxy has acknowledged a configuration.
    has_synced: bool,
    /// The message about each resource that an Envoy rejects.
    rejections: BTreeMap<(TypeUrl, String), String>,
    /// The resources that an Envoy rejected in the last configuration that it responded to. One that
    /// is not in `rejections` has changed since, and has no response yet.
    missing: BTreeSet<(TypeUrl, String)>,
    /// Those in `rejections` or `missing` of which an Envoy lacks more than the logs and tracing.
    unserved: BTreeSet<(TypeUrl, String)>,
    /// The errors about the parts that are replaced because Envoy rejects them, by object and field.
    withheld: BTreeMap<ResourceKey, BTreeMap<String, String>>,
    /// Why the Kubernetes cluster runs no proxy.
    deployment_problem: String,
    /// Why edge policies are not applied to some listener or route.
    pub(super) unapplied: BTreeMap<ResourceKey, Unapplied>,
}

/// The proxies of a Gateway, as far as they concern one of its objects.
#[derive(Clone, Copy, Debug)]
pub(super) struct ObjectDelivery<'a> {
    proxies: &'a GatewayProxies,
    progress: GatewayProgress,
    /// The first rejection of a resource that the object uses.
    rejection: Option<&'a str>,
    /// The first of a route table or slot. Its protected routes answer 500, even those that Envoy had
    /// accepted before.
    pub(super) closing_rejection: Option<&'a str>,
}

impl GatewayProxies {
    /// Adds a connected proxy.
    pub(super) fn add_connected(&mut self, id: &ProxyId, status: ProxyStatus) {
        let applied = status.applied;
        let rejections = &status.rejections;
        let answered = status
            .answered
            .as_ref()
            .map(|answered| answered.local_revision);
        let mut unserved: BTreeSet<_> = status
            .answered
            .into_iter()
            .flat_map(|answered| answered.rejected)
            .collect();
        self.health.missing.extend(unserved.iter().cloned());
        self.health.has_proxy = true;
        self.health.has_synced |= answered.is_some();
        self.applied
            .add(applied, answered.is_some() || !rejections.is_empty());
        self.answered.add(answered, !rejections.is_empty());
        for rejection in rejections {
            let resource = &rejection.resource;
            let key = (rejection.type_url, resource.clone());
            if rejection.is_served_without_logs {
                unserved.remove(&key);
            } else {
                unserved.insert(key.clone());
            }
            let entry = self.health.rejections.entry(key);
            entry.or_insert_with(|| {
                // A table, and the error about it, can be of another team than the reader of a condition.
                if matches!(rejection.type_url, TypeUrl::Route | TypeUrl::Secret) {
                    return format!(
                        "Envoy of {id} rejected configuration that this object may share with others; the Gateway's owner sees why in `torii status`"
                    );
                }
                let detail: String = rejection.message.chars().take(MAX_MESSAGE_CHARS).collect();
                format!("Envoy of {id} rejected {resource}: {}", detail.trim())
            });
        }
        self.health.unserved.extend(unserved);
    }

    /// Adds the error about a part that an Envoy rejects.
    pub(super) fn add_withheld(&mut self, error: &Diagnostic) {
        let fields = self
            .health
            .withheld
            .entry(error.resource.clone())
            .or_default();
        fields.insert(error.field.clone(), error.reason.clone());
    }

    /// Returns a false condition of this type if Envoy rejects a part of an object whose path starts with
    /// `field`.
    pub(super) fn withheld(
        &self,
        r#type: &str,
        key: &ResourceKey,
        field: &str,
    ) -> Option<ApiCondition> {
        let fields = self.health.withheld.get(key)?;
        let (field, cause) = fields.iter().find(|(path, _)| path.starts_with(field))?;
        let message: String = format!("{field}: {cause}")
            .chars()
            .take(MAX_MESSAGE_CHARS)
            .collect();
        Some(ApiCondition::new(r#type, false, reason::REJECTED, message))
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
        let addresses = self
            .addresses
            .iter()
            .take(MAX_ADDRESSES)
            .cloned()
            .map(|(r#type, value)| GatewayAddress { r#type, value });
        addresses.collect()
    }

    /// Returns the state for an object that uses the listeners, route configurations, slots, certificates,
    /// clusters and endpoints whose names `uses` accepts. Every object counts as using all other resources.
    /// A resource that is served without its logs counts as rejected only with `needs_logs`.
    pub(super) fn delivery(
        &self,
        needs_logs: bool,
        uses: impl Fn(&str) -> bool,
    ) -> ObjectDelivery<'_> {
        let uses_resource = |(type_url, name): &(TypeUrl, String)| match type_url {
            TypeUrl::Listener | TypeUrl::Route | TypeUrl::Cluster | TypeUrl::Endpoint => uses(name),
            TypeUrl::ExtensionConfig if name.starts_with(SLOT_PREFIX) => uses(name),
            TypeUrl::Secret if name.starts_with(CERTIFICATE_PREFIX) => uses(name),
            _ => true,
        };
        let is_used = |resource: &(TypeUrl, String)| {
            (needs_logs || self.health.unserved.contains(resource)) && uses_resource(resource)
        };
        let rejection = self
            .health
            .rejections
            .iter()
            .find(|(resource, _)| is_used(resource));
        let closing = self.health.rejections.iter().find(|(resource, _)| {
            matches!(resource.0, TypeUrl::Route | TypeUrl::ExtensionConfig) && is_used(resource)
        });
        ObjectDelivery {
            proxies: self,
            closing_rejection: closing.map(|(_, message)| &**message),
            progress: if rejection.is_some() || self.health.missing.iter().any(is_used) {
                self.applied
            } else {
                self.answered
            },
            rejection: rejection.map(|(_, message)| &**message),
        }
    }
}

impl ObjectDelivery<'_> {
    /// Returns whether every proxy has what changed at the local revision `since`.
    pub(super) fn all_have(&self, since: Revision) -> bool {
        self.progress.by_all >= Some(since)
    }

    /// Returns `Programmed` for a listener or ListenerSet that changed at `since`.
    pub(super) fn programmed(&self, gateway: &NamespacedName, since: Revision) -> ApiCondition {
        if self.progress.by_any >= Some(since) {
            ApiCondition::ok(PROGRAMMED)
        } else {
            self.unconfirmed(PROGRAMMED, reason::PENDING, gateway)
        }
    }

    /// Like [`Self::programmed`], for the Gateway itself, which also needs an address.
    pub(super) fn gateway_programmed(
        &self,
        name: &NamespacedName,
        since: Revision,
    ) -> ApiCondition {
        if !self.proxies.lacks_address || !self.proxies.health.has_proxy {
            return self.programmed(name, since);
        }
        let message = match self.proxies.health.deployment_problem.as_str() {
            "" => "the Gateway's Service has no address yet",
            problem => problem,
        };
        ApiCondition::new(PROGRAMMED, false, reason::ADDRESS_NOT_ASSIGNED, message)
    }

    /// Returns `torii.io/Configured` for a route that changed at `since`.
    pub(super) fn configured(&self, gateway: &NamespacedName, since: Revision) -> ApiCondition {
        if self.all_have(since) {
            ApiCondition::new(CONFIGURED, true, "Configured", "")
        } else if let Some(rejection) = self.rejection {
            ApiCondition::new(CONFIGURED, false, reason::REJECTED, rejection)
        } else {
            self.unconfirmed(CONFIGURED, reason::NO_PROXY, gateway)
        }
    }

    /// Returns `Programmed` for an edge policy that changed at `since`. One proxy without it would let
    /// requests pass, so all must have it.
    pub(super) fn enforced(&self, gateway: &NamespacedName, since: Revision) -> ApiCondition {
        match (self.closing_rejection, self.rejection) {
            (None, _) if self.all_have(since) => ApiCondition::ok(PROGRAMMED),
            (Some(rejection), _) | (None, Some(rejection)) => {
                ApiCondition::new(PROGRAMMED, false, reason::REJECTED, rejection)
            }
            (None, None) => self.unconfirmed(PROGRAMMED, reason::NO_PROXY, gateway),
        }
    }

    fn unconfirmed(&self, r#type: &str, no_proxy: &str, gateway: &NamespacedName) -> ApiCondition {
        let health = &self.proxies.health;
        if let Some(rejection) = self.rejection {
            return ApiCondition::new(r#type, false, reason::INVALID, rejection);
        }
        if health.has_proxy {
            let message = "waiting for Envoy to acknowledge the configuration";
            return unknown(r#type, reason::PENDING, message);
        }
        let message = match health.deployment_problem.as_str() {
            "" if &*gateway.namespace == MESH_GROUP => {
                format!(
                    "no proxy of a MeshGateway in mesh {} is connected",
                    gateway.name
                )
            }
            "" => format!(
                "no proxy of Gateway {gateway} is connected. Check its pods or, on a VM, start a builtin gateway with the tags {GATEWAY_TAG}: {gateway} and kuma.io/service: {}",
                torii_resource::gateway_api::service_name(gateway)
            ),
            problem => problem.to_owned(),
        };
        ApiCondition::new(r#type, false, no_proxy, message)
    }
}
