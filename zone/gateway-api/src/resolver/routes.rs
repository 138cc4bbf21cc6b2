//! Resolves the changed routes, and moves them between listeners.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ObjectStatus, PARTIALLY_INVALID, ParentStatus,
};

use super::{GatewayResolver, set_status};
use crate::backend::{MeshServiceLookup, RouteBackends};
use crate::dependencies::remove_member;
use crate::model::{BackendTarget, BackendUse, ResolvedRoute, RouteKind};
use crate::objects::ApiObject;
use crate::reference::{ApiFailure, ObjectReader, resolved_refs};
use crate::route::{ListenerKey, ParentAttachment, RouteSpec, attach};
use crate::rule::CheckedRules;

/// A route and everything that it adds to Gateways.
#[derive(Debug, PartialEq)]
pub(super) struct AttachedRoute {
    route: Arc<ResolvedRoute>,
    is_accepted: bool,
    listeners: Vec<ListenerKey>,
    gateways: Vec<NamespacedName>,
    backends: Vec<BackendTarget>,
}

/// Returns the keys under which an HTTPRoute or GRPCRoute is indexed, or those of its rivals of the
/// other kind. Routes conflict only if they list the same hostname.
fn hostname_keys(
    kind: RouteKind,
    hostnames: &[Arc<str>],
    of_rivals: bool,
) -> impl Iterator<Item = (bool, Arc<str>)> {
    let is_http = matches!(kind, RouteKind::Http | RouteKind::Grpc);
    let listed = hostnames
        .iter()
        .filter(move |name| is_http && &***name != "*");
    listed.map(move |name| ((kind == RouteKind::Grpc) != of_rivals, name.clone()))
}

impl GatewayResolver {
    pub(super) fn update_routes(&mut self, mesh: MeshServiceLookup<'_>) {
        let mut dirty = std::mem::take(&mut self.route_inputs.dirty);
        let mut rivals = BTreeSet::new();
        for key in &dirty {
            if let Some(AttachedRoute { route, .. }) = self.routes.get(key) {
                for hostname in hostname_keys(route.kind, &route.hostnames, false) {
                    remove_member(&mut self.by_hostname, &hostname, key);
                }
                rivals.extend(hostname_keys(route.kind, &route.hostnames, true));
            }
            if let Some(ApiObject { spec, .. }) = self.objects.routes.get(key).map(|route| &**route)
            {
                for hostname in hostname_keys(spec.kind, &spec.hostnames, false) {
                    self.by_hostname
                        .entry(hostname)
                        .or_default()
                        .insert(key.clone());
                }
                rivals.extend(hostname_keys(spec.kind, &spec.hostnames, true));
            }
        }
        let rivals = rivals
            .iter()
            .filter_map(|hostname| self.by_hostname.get(hostname));
        dirty.extend(rivals.flatten().cloned());
        for key in dirty {
            let (new, status) = self.resolve_route(&key, mesh).unzip();
            set_status(&mut self.statuses, &key, status);
            if self.routes.get(&key) == new.as_ref() {
                continue;
            }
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
        key: &ResourceKey,
        mesh: MeshServiceLookup<'_>,
    ) -> Option<(AttachedRoute, ObjectStatus)> {
        let Some(route) = self.objects.routes.get(key) else {
            self.route_inputs.set(key, BTreeSet::new());
            return None;
        };
        let mut reader = ObjectReader::new(&self.objects);
        let mut attachments = attach(route, &self.parents, &mut reader);
        for rival in self.older_rivals(route) {
            let theirs = attach(rival, &self.parents, &mut ObjectReader::new(&self.objects));
            yield_to(&mut attachments, rival, &theirs);
        }
        let parents: Vec<_> = attachments
            .iter()
            .map(|attachment| attachment.parent)
            .collect();
        let mut backends = RouteBackends {
            reader: &mut reader,
            policies: &self.policies,
            mesh: (mesh, &mut self.mesh_lookups),
            route: &route.meta,
            parents: &parents,
            usage: match route.spec.kind {
                RouteKind::Http => BackendUse::Http,
                RouteKind::Grpc => BackendUse::Grpc,
                RouteKind::Tls if attachments.iter().all(ParentAttachment::is_terminated) => {
                    BackendUse::Tcp
                }
                RouteKind::Tls => BackendUse::TlsPassthrough,
                RouteKind::Tcp => BackendUse::Tcp,
                RouteKind::Udp => BackendUse::Udp,
            },
            used: BTreeSet::new(),
            failures: Vec::new(),
        };
        let rules = CheckedRules::new(&route.spec.rules, &mut backends);
        let RouteBackends { used, failures, .. } = backends;
        self.route_inputs.set(key, reader.inputs);

        let is_accepted = !rules.is_invalid(&route.spec.rules);
        let status = ObjectStatus {
            observed_generation: route.meta.generation,
            parents: (attachments.iter())
                .map(|attachment| {
                    parent_status(attachment, (&rules.errors, is_accepted), &failures)
                })
                .collect(),
            ..ObjectStatus::default()
        };
        let (mut listeners, mut gateways) = (BTreeSet::new(), BTreeSet::new());
        for attachment in attachments {
            if let Ok(attached) = attachment.listeners {
                listeners.extend(attached);
                gateways.insert(attachment.parent.gateway.clone());
            }
        }
        let attached = AttachedRoute {
            route: Arc::new(ResolvedRoute {
                resource: route.resource.clone(),
                name: route.meta.name.clone(),
                created: route.meta.created,
                kind: route.spec.kind,
                hostnames: route.spec.hostnames.clone(),
                rules: rules.rules,
            }),
            is_accepted,
            listeners: Vec::from_iter(listeners),
            gateways: Vec::from_iter(gateways),
            backends: Vec::from_iter(used),
        };
        Some((attached, status))
    }

    /// Returns the older routes of the other HTTP kind that list one of the route's hostnames.
    fn older_rivals(&self, route: &ApiObject<RouteSpec>) -> Vec<&ApiObject<RouteSpec>> {
        let hostnames = hostname_keys(route.spec.kind, &route.spec.hostnames, true);
        let keys = hostnames
            .filter_map(|hostname| self.by_hostname.get(&hostname))
            .flatten();
        let rivals = keys
            .filter_map(|key| self.objects.routes.get(key))
            .map(|rival| &**rival);
        let age = |route: &'_ ApiObject<RouteSpec>| {
            (route.meta.created, route.meta.name.clone(), route.spec.kind)
        };
        rivals.filter(|rival| age(rival) < age(route)).collect()
    }

    /// Adds a route to its listeners and its backends to their Gateways, or removes them.
    fn count_route(&mut self, attached: &AttachedRoute, is_added: bool) {
        let step = |count: usize| if is_added { count + 1 } else { count - 1 };
        let route = &attached.route;
        for listener in &attached.listeners {
            let routes = self.listener_routes.entry(listener.clone()).or_default();
            match is_added {
                true => routes.served.insert(route.resource.clone(), route.clone()),
                false => routes.served.remove(&route.resource),
            };
            if attached.is_accepted {
                routes.accepted = step(routes.accepted);
            }
            if routes.served.is_empty() {
                self.listener_routes.remove(listener);
            }
        }
        for gateway in &attached.gateways {
            self.dirty_outputs.insert(gateway.clone());
            for backend in &attached.backends {
                match backend {
                    BackendTarget::Service(used) => {
                        let users = self.service_users.entry(used.service.clone()).or_default();
                        let count = users.entry((used.clone(), gateway.clone())).or_default();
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
}

/// Detaches a route from the listeners that an older route of the other HTTP kind attaches to.
fn yield_to(
    own: &mut [ParentAttachment<'_>],
    rival: &ApiObject<RouteSpec>,
    theirs: &[ParentAttachment<'_>],
) {
    let taken: BTreeSet<_> = theirs
        .iter()
        .flat_map(|each| each.listeners.iter().flatten())
        .collect();
    for attachment in own {
        let Ok(listeners) = &mut attachment.listeners else {
            continue;
        };
        listeners.retain(|listener| !taken.contains(listener));
        if listeners.is_empty() {
            let message = format!(
                "the older {} {} has the same hostname on this listener: use another hostname, or one route kind",
                rival.spec.kind.name(),
                rival.meta.name
            );
            attachment.listeners = Err(ApiFailure::new("HostnameConflict", message));
        }
    }
}

fn parent_status(
    attachment: &ParentAttachment<'_>,
    (errors, is_accepted): (&[String], bool),
    unresolved: &[ApiFailure],
) -> ParentStatus {
    let dropped = || format!("Dropped Rule(s): {}", errors.join(". "));
    let accepted = match &attachment.listeners {
        Err(why) => why.condition(ACCEPTED),
        Ok(_) if is_accepted => ApiCondition::ok(ACCEPTED),
        Ok(_) => ApiCondition::new(ACCEPTED, false, "UnsupportedValue", dropped()),
    };
    let is_partial = accepted.holds() && !errors.is_empty();
    let mut conditions = vec![accepted, resolved_refs(unresolved)];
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
