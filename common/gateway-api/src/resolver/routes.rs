//! Resolves the changed routes, and moves them between listeners.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::ResourceRef;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ObjectStatus, PARTIALLY_INVALID, ParentStatus, RESOLVED_REFS,
};
use torii_resource::{Interner, Resource, ResourceKey};

use super::budget::{self, ClosedRoute};
use super::{GatewayResolver, ResolverChanges, set_shared_status};
use crate::backend::{MeshServiceLookup, RouteBackends};
use crate::edge::PolicyLevel;
use crate::failover::FailoverScope;
use crate::model::{BackendTarget, BackendUse, ResolvedRoute, RouteKind};
use crate::objects::ApiObject;
use crate::reference::{ApiFailure, ObjectReader, resolved_refs};
use crate::route::{ListenerKey, ParentAttachment, RouteSpec, attach};
use crate::rule::CheckedRules;

/// A route and everything that it adds to Gateways.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct AttachedRoute {
    pub(super) route: Arc<ResolvedRoute>,
    /// The form for the listeners that terminate TLS, if others pass it through.
    terminated: Option<Arc<ResolvedRoute>>,
    pub(super) closed: Option<Box<ClosedRoute>>,
    pub(super) attachment: Arc<RouteAttachment>,
    backends: Box<[BackendTarget]>,
}

/// Where a route is attached.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct RouteAttachment {
    is_accepted: bool,
    /// Each with whether it passes TLS through.
    pub(super) listeners: Box<[(ListenerKey, bool)]>,
    pub(super) gateways: Box<[NamespacedName]>,
}

/// The values that many routes have in common.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedValues {
    names: Interner<str>,
    attachments: Interner<RouteAttachment>,
    statuses: Interner<ObjectStatus>,
}

impl SharedValues {
    fn route(&mut self, route: &ApiObject<RouteSpec>, rules: &CheckedRules) -> Arc<ResolvedRoute> {
        let mut share = |name: &Arc<str>| self.names.intern(Arc::clone(name));
        Arc::new(ResolvedRoute {
            resource: ResourceRef {
                mesh: share(&route.resource.mesh),
                ..route.resource.clone()
            },
            name: NamespacedName {
                namespace: share(&route.meta.name.namespace),
                name: route.meta.name.name.clone(),
            },
            created: route.meta.created,
            kind: route.spec.kind,
            hostnames: route.spec.hostnames.iter().map(share).collect(),
            // The copy has no spare capacity, which is most of a small route's size.
            rules: rules.rules.clone(),
        })
    }
}

impl GatewayResolver {
    pub(super) fn put_route(&mut self, key: &ResourceKey, resource: Option<&Arc<Resource>>) {
        let routes = &mut self.objects.routes;
        match resource {
            Some(route) => routes.insert(Arc::new(key.clone()), Arc::clone(route)),
            None => routes.remove(key),
        };
        self.route_inputs.dirty.insert(key.clone());
    }

    /// Resolves the routes whose inputs have changed, and adds them to `changes`.
    pub(super) fn update_routes(
        &mut self,
        mesh: MeshServiceLookup<'_>,
        changes: &mut ResolverChanges,
    ) {
        for key in std::mem::take(&mut self.route_inputs.dirty) {
            let stored = self.objects.routes.get_key_value(&key);
            let decoded = RouteKind::of(&key)
                .zip(stored)
                .map(|(kind, (_, route))| ApiObject::route(kind, route));
            let key = stored.map_or_else(|| Arc::new(key), |(shared, _)| Arc::clone(shared));
            let route = decoded.transpose().unwrap_or_else(|reason| {
                self.objects.routes.remove(&key);
                changes.undecodable.push((ResourceKey::clone(&key), reason));
                None
            });
            let (new, status) = route
                .map(|route| self.resolve_route(&key, &route, mesh))
                .unzip();
            if new.is_none() {
                self.route_inputs.set_shared(&key, BTreeSet::new());
            }
            set_shared_status(&mut self.statuses, Arc::clone(&key), status);
            if self.routes.get(&key) == new.as_ref() {
                continue;
            }
            changes.routes.push(Arc::clone(&key));
            self.dirty_statuses.extend(self.edge.keys_for(&key));
            if let Some(old) = self.routes.remove(&key) {
                self.count_route(&old, false);
            }
            if let Some(new) = new {
                self.count_route(&new, true);
                self.routes.insert(key, new);
            }
        }
    }

    fn resolve_route(
        &mut self,
        key: &Arc<ResourceKey>,
        route: &ApiObject<RouteSpec>,
        mesh: MeshServiceLookup<'_>,
    ) -> (AttachedRoute, Arc<ObjectStatus>) {
        let mut reader = ObjectReader::new(&self.objects);
        let mut attachments = attach(route, &mut reader);
        let closed = budget::detach(key, &mut attachments, &self.objects.budgets);
        let mut passes_through = BTreeMap::new();
        let mut gateways = BTreeSet::new();
        for attachment in &attachments {
            for listener in attachment.listeners.iter().flatten() {
                let key = (attachment.parent.key.clone(), listener.name.clone());
                passes_through.insert(key, listener.is_passthrough);
                gateways.insert(attachment.parent.gateway.clone());
            }
        }
        let has_mode = |is_passthrough| passes_through.values().any(|mode| *mode == is_passthrough);
        let parents: Vec<_> = attachments
            .iter()
            .map(|attachment| attachment.parent)
            .collect();
        let mut backends = RouteBackends {
            reader: &mut reader,
            policies: &self.policies,
            edge: &self.edge,
            mesh: (mesh, &mut self.mesh_lookups),
            route: &route.meta,
            parents: &parents,
            usage: match route.spec.kind {
                RouteKind::Http => BackendUse::Http,
                RouteKind::Grpc => BackendUse::Grpc,
                RouteKind::Tls if has_mode(true) => BackendUse::TlsPassthrough,
                RouteKind::Tls | RouteKind::Tcp => BackendUse::Tcp,
                RouteKind::Udp => BackendUse::Udp,
            },
            scope: FailoverScope::Gateway,
            remote: BTreeSet::new(),
            used: BTreeSet::new(),
            failures: Vec::new(),
        };
        backends.scope = backends.route_scope();
        let mut rules = CheckedRules::new(route, &mut backends);
        let failures = std::mem::take(&mut backends.failures);
        // A BackendTLSPolicy applies to the route only on the listeners that terminate TLS.
        let terminated = (has_mode(true) && has_mode(false)).then(|| {
            backends.usage = BackendUse::Tcp;
            CheckedRules::new(route, &mut backends)
        });
        let used = backends.used;
        let references = references(&failures, &backends.remote);
        self.route_inputs.set_shared(key, reader.inputs);

        let is_accepted = !rules.is_invalid(&route.spec.rules);
        let invalid = route.spec.invalid_hostnames.iter();
        rules.errors.extend(invalid.map(|index| {
            format!("spec.hostnames[{index}]: must be a DNS name with labels of at most 63 characters; it matches no request")
        }));
        let status = ObjectStatus {
            observed_generation: route.meta.generation,
            parents: attachments
                .iter()
                .map(|attachment| {
                    let mut status =
                        parent_status(attachment, &rules.errors, is_accepted, &references);
                    status.conditions.extend(self.edge.affected(key));
                    status
                })
                .collect(),
            ..ObjectStatus::default()
        };
        let attachment = RouteAttachment {
            is_accepted,
            listeners: Box::from_iter(passes_through),
            gateways: Box::from_iter(gateways),
        };
        let shared = &mut self.shared;
        let resolved = shared.route(route, &rules);
        let attached = AttachedRoute {
            closed: ClosedRoute::new(&resolved, closed).map(Box::new),
            route: resolved,
            terminated: terminated.map(|rules| shared.route(route, &rules)),
            attachment: shared.attachments.intern(attachment),
            backends: Box::from_iter(used),
        };
        (attached, shared.statuses.intern(status))
    }

    /// Adds a route to its listeners and its backends to their Gateways, or removes them.
    fn count_route(&mut self, attached: &AttachedRoute, is_added: bool) {
        let step = |count: usize| if is_added { count + 1 } else { count - 1 };
        if let Some(closed) = &attached.closed {
            self.count_closed(closed, is_added);
        }
        for (listener, is_passthrough) in &attached.attachment.listeners {
            self.dirty_owners.insert(listener.0.clone());
            let route = match &attached.terminated {
                Some(terminated) if !is_passthrough => terminated,
                _ => &attached.route,
            };
            let routes = self.listener_routes.entry(listener.clone()).or_default();
            if is_added {
                routes.served.insert(route.resource.clone(), route.clone())
            } else {
                routes.served.remove(&route.resource)
            };
            if attached.attachment.is_accepted {
                routes.accepted = step(routes.accepted);
            }
            if routes.served.is_empty() {
                self.listener_routes.remove(listener);
            }
        }
        for gateway in &attached.attachment.gateways {
            self.dirty_outputs.insert(gateway.clone());
            self.count_backends(gateway, &attached.backends, is_added);
            let policies = attached.route.rules.iter().flat_map(|rule| &rule.policies);
            for filter in policies.filter(|filter| {
                filter.level == PolicyLevel::Filter
                    && filter.policy.source.resource != attached.route.resource
            }) {
                let user = (filter.policy.source.resource.key(), gateway.clone());
                self.dirty_statuses.insert(user.0.clone());
                match step(self.filter_users.get(&user).copied().unwrap_or_default()) {
                    0 => self.filter_users.remove(&user),
                    count => self.filter_users.insert(user, count),
                };
            }
        }
    }

    /// Adds one reference to each backend from a Gateway, or removes one.
    pub(super) fn count_backends(
        &mut self,
        gateway: &NamespacedName,
        backends: &[BackendTarget],
        is_added: bool,
    ) {
        let step = |count: usize| if is_added { count + 1 } else { count - 1 };
        for backend in backends {
            match backend {
                BackendTarget::Service(used) => {
                    let user = (used.clone(), gateway.clone());
                    let count = self.service_users.entry(user).or_default();
                    *count = step(*count);
                    self.dirty_services.insert(used.service.clone());
                }
                BackendTarget::Mesh(service, usage) => {
                    let counts = &mut self
                        .backends
                        .entry(gateway.clone())
                        .or_default()
                        .mesh_services;
                    let key = (service.clone(), *usage);
                    match step(counts.get(&key).copied().unwrap_or_default()) {
                        0 => counts.remove(&key),
                        count => counts.insert(key, count),
                    };
                }
                BackendTarget::Invalid => {}
            }
        }
    }
}

/// Returns ResolvedRefs. It holds for the `remote` Services, which only other zones have, but names them.
fn references(failures: &[ApiFailure], remote: &BTreeSet<NamespacedName>) -> ApiCondition {
    if remote.is_empty() || !failures.is_empty() {
        return resolved_refs(failures);
    }
    let messages = remote.iter().map(|service| {
        format!("Service {service} not found in this zone; its traffic fails over to another zone while one is ready")
    });
    let message = messages.collect::<Vec<_>>().join("; ");
    ApiCondition::new(RESOLVED_REFS, true, "FailingOver", message)
}

fn parent_status(
    attachment: &ParentAttachment<'_>,
    errors: &[String],
    is_accepted: bool,
    references: &ApiCondition,
) -> ParentStatus {
    let dropped = || format!("Dropped Rule(s): {}", errors.join(". "));
    let accepted = match &attachment.listeners {
        Err(why) => why.condition(ACCEPTED),
        Ok(_) if is_accepted => ApiCondition::ok(ACCEPTED),
        Ok(_) => ApiCondition::new(ACCEPTED, false, "UnsupportedValue", dropped()),
    };
    let is_partial = accepted.holds() && !errors.is_empty();
    let mut conditions = vec![accepted, references.clone()];
    conditions.extend(
        is_partial
            .then(|| ApiCondition::new(PARTIALLY_INVALID, true, "UnsupportedValue", dropped())),
    );
    ParentStatus {
        parent_ref: attachment.reference.clone(),
        gateway: attachment.parent.gateway.to_string(),
        conditions,
    }
}
