//! Applies the decisions of `crate::budget`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::gateway_api::NamespacedName;

use super::GatewayResolver;
use crate::budget::BudgetIndex;
use crate::dependencies::ResolverInput;
use crate::model::{ResolvedRoute, ResolvedRule, RouteKind};
use crate::reference::ApiFailure;
use crate::route::{ListenerKey, ParentAttachment, not_accepted};
use crate::rule::widen;

/// Listeners, each with its Gateway.
type Listeners = BTreeMap<ListenerKey, NamespacedName>;

/// A route where it is over budget, and where no other route may get its requests.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ClosedRoute {
    route: Arc<ResolvedRoute>,
    pub(super) listeners: Listeners,
}

impl ClosedRoute {
    /// Returns `None` without listeners.
    pub(super) fn new(route: &ResolvedRoute, listeners: Listeners) -> Option<Self> {
        if listeners.is_empty() {
            return None;
        }
        let mut closed = route.clone();
        for rule in &mut closed.rules {
            for found in &mut rule.matches {
                widen::large_expressions(&mut found.matcher);
            }
            *rule = ResolvedRule {
                name: rule.name.take(),
                matches: std::mem::take(&mut rule.matches),
                is_invalid: true,
                is_closed: true,
                ..ResolvedRule::default()
            };
        }
        Some(Self {
            route: Arc::new(closed),
            listeners,
        })
    }
}

/// Detaches a route from the Gateways on which it or its ListenerSet is over budget. Returns where it must stay closed.
pub(super) fn detach(
    route: &ResourceKey,
    attachments: &mut [ParentAttachment<'_>],
    budgets: &BudgetIndex,
) -> Listeners {
    let mut closed = Listeners::new();
    for attachment in attachments {
        let parent = attachment.parent;
        if budgets.rejection(&parent.gateway, &parent.key).is_some() {
            attachment.listeners = Err(not_accepted(parent));
        }
        let Ok(listeners) = &attachment.listeners else {
            continue;
        };
        let Some(cause) = budgets.rejection(&parent.gateway, route) else {
            continue;
        };
        if cause.is_closed() {
            for listener in listeners {
                closed.insert(
                    (parent.key.clone(), listener.name.clone()),
                    parent.gateway.clone(),
                );
            }
        }
        attachment.listeners = Err(ApiFailure::over_budget(&cause));
    }
    closed
}

impl GatewayResolver {
    /// Gives the changed objects and `parents` to the budgets, and marks those whose acceptance or usage changes.
    pub(super) fn update_budgets(&mut self, parents: BTreeSet<ResourceKey>) {
        let objects: Vec<_> = std::mem::take(&mut self.budget_changes)
            .into_iter()
            .collect();
        let mut budgets = std::mem::take(&mut self.objects.budgets);
        let changes = budgets.update(&objects, parents, &self.objects);
        self.objects.budgets = budgets;
        let gateways = &self.objects.gateways;
        let name_of =
            |key: &ResourceKey| gateways.get(key).map(|gateway| gateway.meta.name.clone());
        for (_, key) in changes.objects {
            if RouteKind::of(&key).is_some() {
                self.route_inputs.dirty.insert(key);
            } else if key.kind.as_str() == "ListenerSet" {
                if let Some(set) = self.objects.parents.get(&key) {
                    let input = ResolverInput::Parent(set.kind, set.name.clone());
                    self.route_inputs.invalidate(&input);
                }
                self.owner_inputs.dirty.insert(key);
            } else if key.kind.as_str() == "ACMECertificate" {
                self.owner_inputs
                    .invalidate(&ResolverInput::Policy(key.clone()));
                self.dirty_statuses.insert(key);
            } else {
                self.edge_inputs.dirty.insert(key);
            }
        }
        self.dirty_outputs
            .extend(changes.gateways.iter().filter_map(name_of));
        self.dirty_owners.extend(changes.gateways);
    }

    /// Adds a closed route to its listeners, or removes it.
    pub(super) fn count_closed(&mut self, closed: &ClosedRoute, is_added: bool) {
        let route = &closed.route;
        for (listener, gateway) in &closed.listeners {
            let routes = self.listener_routes.entry(listener.clone()).or_default();
            if is_added {
                routes
                    .served
                    .insert(route.resource.clone(), Arc::clone(route));
            } else {
                routes.served.remove(&route.resource);
            }
            if routes.served.is_empty() {
                self.listener_routes.remove(listener);
            }
            self.dirty_owners.insert(listener.0.clone());
            self.dirty_outputs.insert(gateway.clone());
        }
    }
}
