//! Resolves one Gateway or ListenerSet, without its routes.

use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::gateway_api::budget::INVALID_LIMIT;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, BUDGET_VALID, ListenerStatus, ObjectStatus, PROGRAMMED,
};
use torii_resource::gateway_api::{self as api, NamespacedName, SourceMeta};

use crate::claims::PortClaims;
use crate::listener::{AttachmentRules, CheckedListener};
use crate::model::ResolvedCertificate;
use crate::objects::{ApiObject, ApiObjects, MeshedGateway};
use crate::parent::RouteParent;
use crate::reference::{ApiFailure, CertificateRole, ObjectReader, resolved_refs};

/// What an object with listeners is to its Gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OwnerRole {
    Gateway,
    ListenerSet,
    /// A global Gateway whose name the zone's own one has.
    Shadowed,
}

/// Identifies a Gateway or ListenerSet. Those of one Gateway sort in order of precedence.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OwnerId {
    pub(crate) role: OwnerRole,
    precedence: (i64, String, bool),
    pub(crate) key: ResourceKey,
    pub(crate) gateway: NamespacedName,
}

impl OwnerId {
    /// Returns `None` unless the object and its Gateway exist.
    pub(crate) fn of(key: &ResourceKey, objects: &ApiObjects) -> Option<Self> {
        let id = |role, meta: &SourceMeta, gateway| Self {
            role,
            precedence: meta.precedence(),
            key: key.clone(),
            gateway,
        };
        if let Some(gateway) = objects.gateways.get(key) {
            let name = &gateway.meta.name;
            let role = if objects.gateways.find(name, true)?.meta.key == *key {
                OwnerRole::Gateway
            } else {
                OwnerRole::Shadowed
            };
            return Some(id(role, &gateway.meta, name.clone()));
        }
        let set = objects.listener_sets.get(key)?;
        let ("Gateway", name) = set.spec.parent_ref.target(&set.meta.name.namespace)? else {
            return None;
        };
        let gateway = objects.gateways.find(&name, true)?;
        Some(id(
            OwnerRole::ListenerSet,
            &set.meta,
            gateway.meta.name.clone(),
        ))
    }
}

/// A Gateway or ListenerSet with its listeners.
#[derive(Debug)]
pub(crate) struct ListenerOwner {
    pub(crate) id: Arc<OwnerId>,
    pub(crate) meta: SourceMeta,
    pub(crate) parent: Arc<RouteParent>,
    /// Empty if the object is rejected as a whole, unless its hostnames must stay closed.
    pub(crate) listeners: Vec<CheckedListener>,
    /// Only a Gateway has one.
    pub(crate) client_certificate: Option<Arc<ResolvedCertificate>>,
    is_rejected: bool,
    is_accepted: bool,
    conditions: Vec<ApiCondition>,
}

impl ListenerOwner {
    /// Returns `None` unless the object and its Gateway exist. See [`PortClaims::mark_conflicts`] for `claims`.
    pub(crate) fn resolve(
        id: &Arc<OwnerId>,
        claims: &PortClaims,
        reader: &mut ObjectReader<'_>,
    ) -> Option<Self> {
        let objects = reader.objects;
        let parent = objects.parents.get(&id.key)?;
        let gateway = &**objects.gateways.get(&parent.gateway_key)?;
        let set = objects.listener_sets.get(&id.key);
        let meta = match set {
            Some(set) => &set.meta,
            None => &objects.gateways.get(&id.key)?.meta,
        };
        let mut owner = Self {
            id: Arc::clone(id),
            meta: meta.clone(),
            parent: Arc::clone(parent),
            listeners: Vec::new(),
            client_certificate: None,
            is_rejected: false,
            is_accepted: false,
            conditions: Vec::new(),
        };
        match (&parent.listeners, set) {
            (Err(why), _) => owner.reject(why),
            (Ok(_), Some(set)) => owner.resolve_set(set, gateway, claims, reader),
            (Ok(_), None) => owner.resolve_gateway(gateway, claims, reader),
        }
        Some(owner)
    }

    fn reject(&mut self, why: &ApiFailure) {
        self.is_rejected = true;
        self.conditions = vec![why.condition(ACCEPTED), why.condition(PROGRAMMED)];
    }

    /// Accepts the object if any of its listeners is valid.
    fn accept(&mut self, is_valid: fn(&CheckedListener) -> bool) {
        let listeners = &self.listeners;
        let invalid: Vec<_> = listeners
            .iter()
            .filter(|listener| !is_valid(listener))
            .map(|listener| &*listener.rules.name)
            .collect();
        let is_accepted = invalid.len() < listeners.len();
        let message = format!(
            "invalid listeners: {}; see their conditions",
            invalid.join(", ")
        );
        let mut conditions = vec![if is_accepted && invalid.is_empty() {
            ApiCondition::ok(ACCEPTED)
        } else {
            ApiCondition::new(ACCEPTED, is_accepted, "ListenersNotValid", &message)
        }];
        if !is_accepted {
            let reason = match self.parent.kind {
                "Gateway" => "Invalid",
                _ => "ListenersNotValid",
            };
            conditions.push(ApiCondition::new(PROGRAMMED, false, reason, message));
        }
        self.is_accepted = is_accepted;
        self.conditions = conditions;
    }

    fn resolve_set(
        &mut self,
        set: &ApiObject<api::ListenerSet>,
        gateway: &ApiObject<MeshedGateway>,
        claims: &PortClaims,
        reader: &mut ObjectReader<'_>,
    ) {
        let name = &gateway.meta.name;
        let over_budget = reader.objects.budgets.rejection(name, &set.meta.key);
        if over_budget.as_ref().is_none_or(|cause| cause.is_closed()) {
            self.listeners = check(&set.spec.listeners, set, gateway, reader);
            for (index, why) in forbidden_ports(set, gateway, reader.objects) {
                // It must not hold the port against another listener either.
                self.listeners[index].resolved = None;
                self.listeners[index].reject(why);
            }
            claims.mark_conflicts(&self.id, &mut self.listeners);
        }
        if let Some(cause) = over_budget {
            let why = ApiFailure::over_budget(&cause);
            self.reject(&why);
            for listener in &mut self.listeners {
                listener.reject(why.clone());
            }
        } else {
            self.accept(|listener| listener.served().is_some() || listener.pending().is_some());
        }
    }

    fn resolve_gateway(
        &mut self,
        gateway: &ApiObject<MeshedGateway>,
        claims: &PortClaims,
        reader: &mut ObjectReader<'_>,
    ) {
        let tls = gateway.spec.spec.tls.as_ref();
        self.listeners = check(&gateway.spec.spec.listeners, gateway, gateway, reader);
        claims.mark_conflicts(&self.id, &mut self.listeners);
        // A listener that waits for its certificate is accepted, so that the Gateway gets an address.
        self.accept(CheckedListener::is_accepted);

        let mut unresolved = Vec::new();
        let backend = tls.and_then(|tls| tls.backend.as_ref());
        if let Some(reference) = backend.and_then(|tls| tls.client_certificate_ref.as_ref()) {
            let (found, failure) =
                reader.certificate(&gateway.meta, reference, CertificateRole::Client);
            self.client_certificate = found;
            unresolved.extend(failure.map(|why| why.at("spec.tls.backend.clientCertificateRef")));
        }
        for listener in self
            .listeners
            .iter()
            .filter(|listener| listener.has_unresolved_refs())
        {
            let message = format!("listener {} has invalid references", listener.rules.name);
            unresolved.push(
                listener
                    .pending()
                    .cloned()
                    .unwrap_or_else(|| ApiFailure::new("ListenersNotResolved", message)),
            );
        }
        self.conditions.push(resolved_refs(&unresolved));
        if let Some(resource) = gateway.spec.invalid_budget {
            let label = resource.label();
            let message = format!("annotation {label} {INVALID_LIMIT}; the default applies");
            self.conditions
                .push(ApiCondition::new(BUDGET_VALID, false, "Invalid", message));
        }

        let configs = tls
            .and_then(|tls| tls.frontend.as_ref())
            .into_iter()
            .flat_map(|tls| {
                tls.per_port
                    .iter()
                    .map(|port| &port.tls)
                    .chain([&tls.default])
            });
        let mut modes = configs.filter_map(|config| config.validation.as_ref()?.mode.as_deref());
        if modes.any(|mode| mode == "AllowInsecureFallback") {
            self.conditions.push(ApiCondition::new(
                "InsecureFrontendValidationMode",
                true,
                "ConfigurationChanged",
                "clients without a valid certificate are accepted",
            ));
        }
    }

    /// Returns whether the object is rejected as a whole.
    pub(crate) const fn is_rejected(&self) -> bool {
        self.is_rejected
    }

    /// Returns the listeners that routes and policies can select, unless the object is rejected as a whole.
    pub(crate) fn selectable(&self) -> Option<&[AttachmentRules]> {
        if self.is_rejected {
            return None;
        }
        self.parent.listeners.as_deref().ok()
    }

    pub(crate) fn is_accepted_set(&self) -> bool {
        self.is_accepted && self.id.role == OwnerRole::ListenerSet
    }

    pub(crate) fn status(&self, listeners: Vec<ListenerStatus>) -> ObjectStatus {
        ObjectStatus {
            observed_generation: self.meta.generation,
            conditions: self.conditions.clone(),
            listeners,
            ..ObjectStatus::default()
        }
    }
}

/// Returns the indexes of the listeners whose port the author of a ListenerSet may not use, each with the reason.
/// Another Gateway or program of the host may need that port, or the Gateway itself for failover.
pub(crate) fn forbidden_ports(
    set: &ApiObject<api::ListenerSet>,
    gateway: &ApiObject<MeshedGateway>,
    objects: &ApiObjects,
) -> Vec<(usize, ApiFailure)> {
    let mut found = Vec::new();
    let name = &gateway.meta.name;
    if set.meta.name.namespace == name.namespace {
        return found;
    }
    let shares_host = objects.sets_of_tenants.contains(&set.meta.key);
    let failover_port = objects
        .failover
        .gateways
        .get(name)
        .map(|failover| failover.port);
    for (index, api::Listener { port, .. }) in set.spec.listeners.iter().enumerate() {
        let is_open = gateway
            .spec
            .spec
            .listeners
            .iter()
            .any(|other| other.port == *port);
        if !is_open && failover_port == Some(*port) {
            let message = format!(
                "spec.listeners[{index}].port: {port} is the failover port of Gateway {name}: use another"
            );
            found.push((index, ApiFailure::new("PortUnavailable", message)));
        } else if shares_host
            && !is_open
            && !gateway
                .spec
                .tenant_ports
                .iter()
                .any(|ports| ports.contains(port))
        {
            let message = format!(
                "spec.listeners[{index}].port: a tenant may use only the ports of Gateway {name}: use one of them, or ask its owner to add {port} to its label {}",
                api::label::LISTENER_SET_PORTS
            );
            found.push((index, ApiFailure::new("PortUnavailable", message)));
        }
    }
    found
}

fn check<T>(
    specs: &[api::Listener],
    owner: &ApiObject<T>,
    gateway: &ApiObject<MeshedGateway>,
    reader: &mut ObjectReader<'_>,
) -> Vec<CheckedListener> {
    specs
        .iter()
        .enumerate()
        .map(|(index, spec)| CheckedListener::new(index, spec, owner, gateway, reader))
        .collect()
}
