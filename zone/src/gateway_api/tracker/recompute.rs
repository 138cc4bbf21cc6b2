//! Adds what the proxies report to an object's resolved status.

use std::sync::Arc;

use torii_api_types::gateway_api::{ApiObjectId, CONFIGURED, reason, unknown};
use torii_gateway_api::ResolvedGateway;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::gateway_api::status::{
    ApiCondition, ObjectStatus, PROGRAMMED, ParentStatus, RESOLVED_REFS,
};

use super::listeners::{route_ref, uses, withheld_listener};
use super::{
    GATEWAY, ResolvedGateways, RouteStatuses, StatusTracker, TrackedObject, accepting_gateway,
    add_if_missing, append_message, edge, remove_key,
};
use crate::gateway_api::conditions::GatewayProxies;

impl StatusTracker {
    pub(super) fn recompute(
        &mut self,
        key: &Arc<ResourceKey>,
        gateways: &ResolvedGateways,
        routes: &mut RouteStatuses,
    ) {
        let (Some(object), Some(resolved)) = (self.objects.get(key), self.resolved.get(&**key))
        else {
            return;
        };
        let none = GatewayProxies::default();
        let proxies_of = |gateway: &NamespacedName| self.proxies.get(gateway).unwrap_or(&none);
        let needs_logs = key.kind.as_str() == "ClientTrafficPolicy";
        let delivery = |name: &NamespacedName, listener: Option<&str>| {
            proxies_of(name).delivery(needs_logs, |resource| {
                let gateway = gateways.get(name);
                gateway.is_none_or(|gateway| uses(gateway, key, object, listener, resource))
            })
        };
        let id = &object.id;
        let since = object.since;
        let status = if id.is_route() {
            let configured = resolved.parents.iter().map(|parent| {
                let gateway = accepting_gateway(parent)?;
                let section = parent.parent_ref.section_name.as_deref();
                let resolved = gateways.get(&gateway).map(Arc::as_ref);
                self.unusable_listener(key, object, parent, resolved)
                    .or_else(|| proxies_of(&gateway).withheld(CONFIGURED, key, ""))
                    .or_else(|| {
                        let delivery = delivery(&gateway, section);
                        let closed = if delivery.closing_rejection.is_some()
                            && let Some(gateway) = resolved
                            && let Some(route) = route_ref(key)
                            && edge::has_policy(&object.parent_listeners(gateway), &route)
                        {
                            delivery.closing_rejection
                        } else {
                            None
                        };
                        Some(closed.map_or_else(
                            || delivery.configured(&gateway, since),
                            |cause| ApiCondition::new(CONFIGURED, false, reason::REJECTED, cause),
                        ))
                    })
            });
            let known = routes.entry((Arc::as_ptr(resolved), configured.collect()));
            Arc::clone(known.or_insert_with_key(|(_, configured)| {
                let mut status = ObjectStatus::clone(resolved);
                for (parent, condition) in status.parents.iter_mut().zip(configured) {
                    parent.conditions.extend(condition.clone());
                    parent.conditions.shrink_to_fit();
                }
                self.shared_statuses.intern(status)
            }))
        } else {
            let mut status = ObjectStatus::clone(resolved);
            if id.is_edge() {
                for ancestor in &mut status.parents {
                    let programmed = match accepting_gateway(ancestor) {
                        Some(gateway) => {
                            let enforced = proxies_of(&gateway)
                                .withheld(PROGRAMMED, key, "")
                                .unwrap_or_else(|| {
                                    delivery(&gateway, None).enforced(&gateway, since)
                                });
                            let unapplied = proxies_of(&gateway).health.unapplied.get(&**key);
                            match unapplied {
                                Some(cause) if enforced.holds() => {
                                    edge::not_applied(object.can_be_overridden, cause)
                                }
                                _ => enforced,
                            }
                        }
                        None => edge::not_accepted(ancestor),
                    };
                    ancestor.conditions.push(programmed);
                }
            } else if let Some((_, gateway)) = object.parents.first() {
                let warnings = self.listener_warnings.get(&**key);
                for listener in &mut status.listeners {
                    if let Some(warning) = warnings.and_then(|all| all.get(&*listener.name)) {
                        append_message(&mut listener.conditions, RESOLVED_REFS, &warning.message);
                        // Translation reports a certificate for another hostname.
                        let outdated = warning.is_outdated.then(|| {
                            ApiCondition::new(CONFIGURED, false, reason::INVALID, &warning.message)
                        });
                        listener.conditions.extend(outdated);
                    }
                    let programmed = withheld_listener(
                        proxies_of(gateway),
                        gateways.get(gateway),
                        key,
                        &listener.name,
                    )
                    .unwrap_or_else(|| {
                        delivery(gateway, Some(&listener.name)).programmed(gateway, since)
                    });
                    add_if_missing(&mut listener.conditions, programmed);
                }
                let proxies = delivery(gateway, None);
                let programmed = proxies.programmed(gateway, since);
                if &*id.kind == GATEWAY {
                    status.addresses = proxies_of(gateway).addresses();
                    // Deployments are reported only for global Gateways, which a local one can hide.
                    let programmed = if id.global {
                        proxies.gateway_programmed(gateway, since)
                    } else {
                        programmed
                    };
                    add_if_missing(&mut status.conditions, programmed);
                } else {
                    add_if_missing(&mut status.conditions, programmed);
                }
            }
            self.shared_statuses.intern(status)
        };
        for parent in object.parents.iter().filter(|(kind, _)| *kind == GATEWAY) {
            if &*id.kind != GATEWAY && delivery(&parent.1, None).all_have(since) {
                remove_key(&mut self.waiting, parent, key);
            } else {
                let waiting = self.waiting.entry(parent.clone()).or_default();
                waiting.insert(Arc::clone(key));
            }
        }
        if self
            .statuses
            .get(id)
            .is_none_or(|old| !Arc::ptr_eq(old, &status))
        {
            self.statuses.insert(id.clone(), status);
        }
    }

    /// Returns why clients cannot reach a route through a parent: all its listeners are invalid or
    /// wait for a certificate, or they reject the certificate of one.
    fn unusable_listener(
        &self,
        key: &ResourceKey,
        route: &TrackedObject,
        parent: &ParentStatus,
        gateway: Option<&ResolvedGateway>,
    ) -> Option<ApiCondition> {
        if self.invalid_listeners.is_empty() && self.listener_warnings.is_empty() {
            return None;
        }
        let (kind, name) = parent.parent_ref.target(&route.id.name.namespace)?;
        let section = parent.parent_ref.section_name.as_ref();
        let reference = route_ref(key)?;
        let invalid = [false, true].into_iter().find_map(|global| {
            let kind = kind.into();
            let name = name.clone();
            self.invalid_listeners
                .get(&ApiObjectId { kind, name, global })
        });
        let is_invalid = |name: &str| invalid.is_some_and(|invalid| invalid.contains_key(name));
        let listeners = gateway
            .map(|gateway| route.parent_listeners(gateway))
            .unwrap_or_default();
        let mut usable = listeners.iter().filter(|listener| {
            section.is_none_or(|section| **section == *listener.name)
                && listener.routes.contains_key(&reference)
                && !is_invalid(&listener.name)
        });
        let unusable = |cause: &str| {
            let message = format!("{cause}; see the status of {kind} {name}");
            ApiCondition::new(CONFIGURED, false, reason::INVALID, message)
        };
        if let Some(invalid) = invalid
            && usable.clone().next().is_none()
        {
            let mut selected = invalid
                .iter()
                .filter(|(name, _)| section.is_none_or(|section| section == *name));
            return Some(if selected.any(|(_, is_pending)| *is_pending) {
                unknown(
                    CONFIGURED,
                    reason::PENDING,
                    "its listener waits for its certificate",
                )
            } else {
                unusable("its listener is invalid")
            });
        }
        let rejected = usable.find(|listener| {
            let warnings = self.listener_warnings.get(&listener.source.resource.key());
            warnings
                .and_then(|all| all.get(&listener.name))
                .is_some_and(|warning| warning.is_rejected)
        })?;
        Some(unusable(&format!(
            "clients reject the certificate of listener {}",
            rejected.name
        )))
    }
}
