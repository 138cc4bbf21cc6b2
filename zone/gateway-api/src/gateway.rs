//! Resolves a Gateway and its ListenerSets, without their routes.

use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::gateway_api::budget::INVALID_LIMIT;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, BUDGET_VALID, ListenerStatus, ObjectStatus, PROGRAMMED,
};
use torii_resource::gateway_api::{self as api, NamespacedName, SourceMeta};

use crate::dependencies::ResolverInput;
use crate::listener::{AttachmentRules, CheckedListener, PortClaims, mark_overlaps};
use crate::model::ResolvedCertificate;
use crate::objects::{ApiObject, ConfiguredClass, MeshedGateway};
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

/// A Gateway or ListenerSet with its listeners.
#[derive(Clone, Debug)]
pub(crate) struct ListenerOwner {
    pub(crate) kind: &'static str,
    pub(crate) meta: SourceMeta,
    /// Empty if the object is rejected as a whole, unless its hostnames must stay closed.
    pub(crate) listeners: Vec<CheckedListener>,
    pub(crate) is_rejected: bool,
    is_accepted: bool,
    conditions: Vec<ApiCondition>,
}

impl ListenerOwner {
    fn rejected<T>(object: &ApiObject<T>, why: &ApiFailure) -> Self {
        Self {
            kind: object.resource.kind,
            meta: object.meta.clone(),
            listeners: Vec::new(),
            is_rejected: true,
            is_accepted: false,
            conditions: vec![why.condition(ACCEPTED), why.condition(PROGRAMMED)],
        }
    }

    /// Accepts an object if any of its listeners is valid.
    fn new<T>(
        object: &ApiObject<T>,
        listeners: Vec<CheckedListener>,
        is_valid: fn(&CheckedListener) -> bool,
    ) -> Self {
        let invalid = listeners.iter().filter(|listener| !is_valid(listener));
        let invalid: Vec<_> = invalid.map(|listener| &*listener.rules.name).collect();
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
            let reason = match object.resource.kind {
                "Gateway" => "Invalid",
                _ => "ListenersNotValid",
            };
            conditions.push(ApiCondition::new(PROGRAMMED, false, reason, message));
        }
        Self {
            kind: object.resource.kind,
            meta: object.meta.clone(),
            listeners,
            is_rejected: false,
            is_accepted,
            conditions,
        }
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

/// All Gateways with one name, and the ListenerSets that refer to it.
#[derive(Clone, Debug)]
pub(crate) struct GatewayListeners {
    pub(crate) gateway: Arc<ApiObject<MeshedGateway>>,
    /// The Gateway that is served, then the ListenerSets in order of precedence, then other
    /// Gateways with the name.
    pub(crate) owners: Vec<ListenerOwner>,
    pub(crate) client_certificate: Option<Arc<ResolvedCertificate>>,
    pub(crate) allows_external_name: bool,
}

impl GatewayListeners {
    /// Returns `None` if no Gateway has this name.
    pub(crate) fn resolve(name: &NamespacedName, reader: &mut ObjectReader<'_>) -> Option<Self> {
        let objects = reader.objects;
        let gateway = objects.gateways.find(name, true)?;
        let mut claims = PortClaims::default();
        let class = find_class(gateway, reader);
        let mut resolved = Self {
            allows_external_name: matches!(class, Ok(Some(class)) if class.allows_external_name),
            gateway: gateway.clone(),
            owners: Vec::new(),
            client_certificate: None,
        };
        let own = match (class, gateway.unknown.in_object()) {
            (Err(why), _) => ListenerOwner::rejected(gateway, &why),
            (Ok(_), Some(cause)) => {
                ListenerOwner::rejected(gateway, &ApiFailure::new("Invalid", cause))
            }
            (Ok(_), None) => resolved.resolve_own(&mut claims, reader),
        };
        let is_rejected = own.is_rejected;
        resolved.owners.push(own);

        reader
            .inputs
            .insert(ResolverInput::ListenerSets(name.clone()));
        let keys = objects.sets_by_gateway.get(name);
        let mut sets: Vec<_> = keys
            .filter_map(|key| objects.listener_sets.get(key))
            .collect();
        sets.sort_by_cached_key(|set| set.meta.precedence());
        let allowed = gateway
            .spec
            .spec
            .allowed_listeners
            .as_ref()
            .and_then(|allowed| allowed.namespaces.as_ref());
        for set in sets {
            let owner = if is_rejected || set.meta.is_global && !gateway.meta.is_global {
                let message = format!("Gateway {name} is not accepted");
                ListenerOwner::rejected(set, &ApiFailure::new("ParentNotAccepted", message))
            } else if !reader.selects(allowed, "None", &name.namespace, &set.meta) {
                let message = format!(
                    "spec.allowedListeners of Gateway {name} does not include this namespace"
                );
                ListenerOwner::rejected(set, &ApiFailure::new("NotAllowed", message))
            } else if let Some(cause) = objects.budgets.rejection(name, &set.meta.key) {
                let why = ApiFailure::over_budget(&cause);
                let mut owner = ListenerOwner::rejected(set, &why);
                if cause.is_closed() {
                    owner.listeners = check(&set.spec.listeners, set, gateway, &mut claims, reader);
                    for listener in &mut owner.listeners {
                        listener.reject(why.clone());
                    }
                }
                owner
            } else {
                let listeners = check(&set.spec.listeners, set, gateway, &mut claims, reader);
                ListenerOwner::new(set, listeners, |listener| {
                    listener.served().is_some() || listener.pending().is_some()
                })
            };
            resolved.owners.push(owner);
        }
        let listeners = resolved
            .owners
            .iter_mut()
            .flat_map(|owner| &mut owner.listeners);
        mark_overlaps(listeners.collect());

        let taken = ApiFailure::new(
            "NameTaken",
            format!("the zone has its own Gateway {name}: rename or delete one of the two"),
        );
        let others = objects
            .gateways
            .named(name)
            .filter(|other| !Arc::ptr_eq(other, gateway));
        resolved
            .owners
            .extend(others.map(|other| ListenerOwner::rejected(other, &taken)));
        Some(resolved)
    }

    fn resolve_own(
        &mut self,
        claims: &mut PortClaims,
        reader: &mut ObjectReader<'_>,
    ) -> ListenerOwner {
        let gateway = &*self.gateway;
        let (spec, tls) = (&gateway.spec.spec, gateway.spec.spec.tls.as_ref());
        let listeners = check(&spec.listeners, gateway, gateway, claims, reader);
        // A listener that waits for its certificate is accepted, so that the Gateway gets an address.
        let mut owner = ListenerOwner::new(gateway, listeners, CheckedListener::is_accepted);

        let mut unresolved = Vec::new();
        let backend = tls.and_then(|tls| tls.backend.as_ref());
        if let Some(reference) = backend.and_then(|tls| tls.client_certificate_ref.as_ref()) {
            let (found, failure) =
                reader.certificate(&gateway.meta, reference, CertificateRole::Client);
            self.client_certificate = found;
            unresolved.extend(failure.map(|why| why.at("spec.tls.backend.clientCertificateRef")));
        }
        for listener in owner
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
        owner.conditions.push(resolved_refs(&unresolved));
        if let Some(resource) = gateway.spec.invalid_budget {
            let label = resource.label();
            let message = format!("annotation {label} {INVALID_LIMIT}; the default applies");
            owner
                .conditions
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
            owner.conditions.push(ApiCondition::new(
                "InsecureFrontendValidationMode",
                true,
                "ConfigurationChanged",
                "clients without a valid certificate are accepted",
            ));
        }
        owner
    }

    /// Returns whether proxies may serve the Gateway.
    pub(crate) fn is_served(&self) -> bool {
        self.owners.first().is_some_and(|own| !own.is_rejected)
    }

    pub(crate) fn accepted_listener_sets(&self) -> u32 {
        let accepted = self.owners.iter().skip(1).filter(|set| set.is_accepted);
        u32::try_from(accepted.count()).unwrap_or(u32::MAX)
    }

    /// Returns an owner as routes see it.
    pub(crate) fn parent(&self, owner: &ListenerOwner) -> RouteParent {
        let rules = owner
            .listeners
            .iter()
            .map(|listener| listener.rules.clone());
        RouteParent {
            key: owner.meta.key.clone(),
            is_global: owner.meta.is_global,
            gateway: self.gateway.meta.name.clone(),
            mesh: self.gateway.spec.mesh.clone(),
            allows_external_name: self.allows_external_name,
            listeners: (!owner.is_rejected).then(|| rules.collect()),
        }
    }
}

fn check<T>(
    specs: &[api::Listener],
    owner: &ApiObject<T>,
    gateway: &ApiObject<MeshedGateway>,
    claims: &mut PortClaims,
    reader: &mut ObjectReader<'_>,
) -> Vec<CheckedListener> {
    let mut listeners: Vec<_> = specs
        .iter()
        .enumerate()
        .map(|(index, spec)| CheckedListener::new(index, spec, owner, gateway, reader))
        .collect();
    claims.claim(&mut listeners);
    listeners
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
