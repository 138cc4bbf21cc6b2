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
use crate::objects::{ApiObject, ApiObjects, ConfiguredClass, MeshedGateway};
use crate::reference::{ApiFailure, CertificateRole, ObjectReader, resolved_refs};

/// A Gateway or ListenerSet as routes see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RouteParent {
    pub(crate) key: ResourceKey,
    pub(crate) is_global: bool,
    pub(crate) gateway: NamespacedName,
    pub(crate) mesh: Arc<str>,
    pub(crate) allows_external_name: bool,
    /// `None` if the parent is rejected as a whole.
    pub(crate) listeners: Option<Vec<AttachmentRules>>,
}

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
    pub(crate) kind: &'static str,
    pub(crate) meta: SourceMeta,
    pub(crate) parent: Arc<RouteParent>,
    /// Empty if the object is rejected as a whole, unless its hostnames must stay closed.
    pub(crate) listeners: Vec<CheckedListener>,
    /// Only a Gateway has one.
    pub(crate) client_certificate: Option<Arc<ResolvedCertificate>>,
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
        let name = &id.gateway;
        let gateway = &**objects.gateways.find(name, true)?;
        let class = find_class(gateway, reader);
        let set = objects.listener_sets.get(&id.key);
        let meta = match set {
            Some(set) => &set.meta,
            None => &objects.gateways.get(&id.key)?.meta,
        };
        let mut owner = Self {
            id: Arc::clone(id),
            kind: set.map_or(gateway.resource.kind, |set| set.resource.kind),
            meta: meta.clone(),
            parent: Arc::new(RouteParent {
                key: meta.key.clone(),
                is_global: meta.is_global,
                gateway: name.clone(),
                mesh: gateway.spec.mesh.clone(),
                allows_external_name: matches!(class, Ok(Some(class)) if class.allows_external_name),
                listeners: None,
            }),
            listeners: Vec::new(),
            client_certificate: None,
            is_accepted: false,
            conditions: Vec::new(),
        };
        let rejection = class
            .err()
            .or_else(|| Some(ApiFailure::new("Invalid", gateway.unknown.in_object()?)));
        if let Some(set) = set {
            if rejection.is_some() || meta.is_global && !gateway.meta.is_global {
                let message = format!("Gateway {name} is not accepted");
                owner.reject(&ApiFailure::new("ParentNotAccepted", message));
            } else {
                owner.resolve_set(set, gateway, claims, reader);
            }
        } else if id.role == OwnerRole::Shadowed {
            let message =
                format!("the zone has its own Gateway {name}: rename or delete one of the two");
            owner.reject(&ApiFailure::new("NameTaken", message));
        } else if let Some(why) = rejection {
            owner.reject(&why);
        } else {
            owner.resolve_gateway(gateway, claims, reader);
        }
        Some(owner)
    }

    fn reject(&mut self, why: &ApiFailure) {
        self.conditions = vec![why.condition(ACCEPTED), why.condition(PROGRAMMED)];
    }

    /// Lets routes attach, and accepts the object if any of its listeners is valid.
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
            let reason = match self.kind {
                "Gateway" => "Invalid",
                _ => "ListenersNotValid",
            };
            conditions.push(ApiCondition::new(PROGRAMMED, false, reason, message));
        }
        let rules = listeners.iter().map(|listener| listener.rules.clone());
        Arc::make_mut(&mut self.parent).listeners = Some(rules.collect());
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
        let allowed = gateway
            .spec
            .spec
            .allowed_listeners
            .as_ref()
            .and_then(|allowed| allowed.namespaces.as_ref());
        if !reader.selects(allowed, "None", &name.namespace, &set.meta) {
            let message =
                format!("spec.allowedListeners of Gateway {name} does not include this namespace");
            return self.reject(&ApiFailure::new("NotAllowed", message));
        }
        let over_budget = reader.objects.budgets.rejection(name, &set.meta.key);
        if over_budget.as_ref().is_none_or(|cause| cause.is_closed()) {
            self.listeners = check(&set.spec.listeners, set, gateway, reader);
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
    pub(crate) fn is_rejected(&self) -> bool {
        self.parent.listeners.is_none()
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

/// A stored Gateway is Torii's unless its class is stored too and names another controller.
fn find_class<'a>(
    gateway: &ApiObject<MeshedGateway>,
    reader: &mut ObjectReader<'a>,
) -> Result<Option<&'a ConfiguredClass>, ApiFailure> {
    let name = NamespacedName::new("", &gateway.spec.spec.gateway_class_name);
    reader.depend_on("GatewayClass", &name);
    let Some(class) = reader.objects.classes.find(&name, gateway.meta.is_global) else {
        return Ok(None);
    };
    let cause = if !class.spec.is_own {
        format!(
            "belongs to another controller: use a class of {}",
            api::CONTROLLER
        )
    } else if let Some(cause) = class.unknown.in_object() {
        format!("is not accepted: {cause}")
    } else {
        return Ok(Some(&class.spec));
    };
    let message = format!("spec.gatewayClassName: GatewayClass {name} {cause}");
    Err(ApiFailure::new("Invalid", message))
}
