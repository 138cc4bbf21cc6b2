//! Decides whether one reference matches anything.

use std::sync::Arc;

use imbl::OrdMap;

use torii_gateway_api::{BackendUse, ResolvedRoute, RouteKind, ServicePortUse};
use torii_ir::ResourceRef;
use torii_resource::gateway_api::{NamespacedName, copy_name};
use torii_resource::kinds::MeshHTTPRoute;
use torii_resource::tags::{MESH, Tags, ZONE, match_rank, service_namespace};
use torii_resource::targetref::{PolicyRole, TargetKind, TargetRef, TargetRefPolicy};

use super::{
    Mismatch, Targets, Viewer, format_pairs, is_gateway_route, named_service, required_tags,
};
use crate::index::tables::Tables;
use crate::model::RemoteService;

impl Targets<'_> {
    /// Checks `spec.targetRef`.
    pub(super) fn top_level(&self, policy: &TargetRefPolicy) -> Option<Mismatch> {
        let target = &policy.target;
        let tables = self.tables;
        let is_visible = Viewer::of(policy).sees(Some(&target.namespace));
        match target.kind {
            TargetKind::Mesh => None,
            TargetKind::Gateway => self.missing_gateway(policy, is_visible),
            TargetKind::HTTPRoute => missing_route(tables, RouteKind::Http, target, is_visible),
            TargetKind::GRPCRoute => missing_route(tables, RouteKind::Grpc, target, is_visible),
            TargetKind::MeshHTTPRoute => {
                let first = tables.target_refs.http_routes_named(&target.name).next();
                first.is_none().then(|| not_found(target))
            }
            TargetKind::Service
            | TargetKind::MeshExternalService
            | TargetKind::MeshMultiZoneService => self.destination(policy, target),
            _ if self.selects_proxy(policy) => None,
            TargetKind::MeshGateway => self.missing_mesh_gateway(policy),
            TargetKind::Dataplane => Some(not_found(target)),
            TargetKind::MeshSubset | TargetKind::MeshService | TargetKind::MeshServiceSubset => {
                required_tags(target)
                    .filter(|tags| !tables.externals.has_match(tags))
                    .map(Mismatch::Tags)
            }
        }
    }

    /// Checks the reference of a `to` item.
    pub(super) fn destination(
        &self,
        policy: &TargetRefPolicy,
        target: &TargetRef,
    ) -> Option<Mismatch> {
        match target.kind {
            TargetKind::Service => self.missing_service(policy, target),
            TargetKind::MeshHTTPRoute => self.missing_sidecar_route(policy, target),
            TargetKind::MeshService
            | TargetKind::MeshExternalService
            | TargetKind::MeshMultiZoneService => self.missing_mesh_service(policy, target),
            _ => None,
        }
    }

    /// Checks the reference of a `from` item.
    pub(super) fn client(&self, policy: &TargetRefPolicy, target: &TargetRef) -> Option<Mismatch> {
        let tags = required_tags(target)?;
        // The other zone does not receive the policy, so it cannot confirm that the client exists.
        let zones = policy.identity.zone().zip(tags.get(ZONE));
        let may_exist = zones.is_some_and(|(local, named)| local != named) || self.has_tags(&tags);
        (!may_exist).then_some(Mismatch::Tags(tags))
    }

    /// Returns whether a client or a destination matches `selector`. One for another mesh may.
    pub(super) fn has_tags(&self, selector: &Tags) -> bool {
        let tables = self.tables;
        let service = named_service(selector);
        let matches = |tags: &Tags| match_rank(selector, tags).is_some();
        let is_remote = |remote: &Arc<RemoteService>| {
            remote
                .remotes
                .iter()
                .any(|one| match_rank(selector, &one.tags).is_some())
        };
        selector.contains_key(MESH)
            || tables.services.has_inbound(service, selector)
            || self.remotes().is_some_and(|remotes| match service {
                Some(service) => remotes.get(service).is_some_and(is_remote),
                None => remotes.values().any(is_remote),
            })
            || service.is_some_and(|service| self.is_gateway_backend(service))
            || tables.externals.has_match(selector)
            || self
                .mesh
                .groups()
                .any(|group| matches(group.tags()) || group.listener_tags().any(matches))
            || tables
                .gateways
                .iter()
                .any(|gateway| gateway.selectors.iter().any(matches))
            || self.delegated_gateways().iter().any(matches)
    }

    pub(super) fn remotes(&self) -> Option<&OrdMap<Arc<str>, Arc<RemoteService>>> {
        self.index
            .context
            .ingress_routes
            .remotes
            .get(&*self.tables.mesh)
    }

    pub(super) fn delegated_gateways(&self) -> &[Tags] {
        self.delegated_gateways.get_or_init(|| {
            let proxies = self
                .tables
                .dataplanes
                .iter()
                .filter(|one| one.inbounds.is_empty());
            proxies
                .filter_map(|one| {
                    Some(
                        self.mesh
                            .dataplane(&one.name)?
                            .spec
                            .networking?
                            .gateway?
                            .tags,
                    )
                })
                .collect()
        })
    }

    fn selects_proxy(&self, policy: &TargetRefPolicy) -> bool {
        self.mesh.selects_sidecar(&policy.key)
            || self.mesh.groups().any(|group| {
                group
                    .listener_tags()
                    .any(|tags| policy.selects(&group.attachment(tags, self.tables)))
            })
    }

    fn is_gateway_backend(&self, service: &str) -> bool {
        let parts = service.split_once('_').zip(service_namespace(service));
        self.mesh.groups().any(|group| group.uses(service))
            || parts.is_some_and(|((name, _), namespace)| {
                let ports = self.backend_ports(&NamespacedName::new(namespace, name));
                ports.iter().any(|port| *port.mesh_name() == *service)
            })
    }

    /// Returns the ports of a Service that the routes of Gateways use.
    fn backend_ports(&self, name: &NamespacedName) -> Vec<&ServicePortUse> {
        let mut ports = Vec::new();
        for gateway in self.tables.api_gateways.values() {
            let first = ServicePortUse::new(name.clone(), 0, BackendUse::Http);
            let following = gateway.services.range(first..).map(|(port, _)| port);
            ports.extend(following.take_while(|port| port.service == *name));
        }
        ports
    }

    /// Checks a reference to a MeshGateway that selects no proxy.
    fn missing_mesh_gateway(&self, policy: &TargetRefPolicy) -> Option<Mismatch> {
        let target = &policy.target;
        let name = &policy.target.name;
        let api_gateway = name.rsplit_once('.').and_then(|(name, namespace)| {
            self.tables
                .api_gateways
                .get(&NamespacedName::new(namespace, name))
        });
        let mut gateways = self.tables.gateways.iter();
        if api_gateway.is_none() && !gateways.any(|gateway| gateway.display_name == *name) {
            let fix = self.gateway_suggestion(target, Viewer::of(policy));
            return Some(Mismatch::Explained(format!(
                "MeshGateway {name} not found. {fix}"
            )));
        }
        // The status reports the gateways that have no proxies.
        (!target.tags.is_empty()).then(|| Mismatch::Tags(target.tags.clone()))
    }

    fn missing_gateway(&self, policy: &TargetRefPolicy, is_visible: bool) -> Option<Mismatch> {
        let target = &policy.target;
        let name = target.object_name();
        let section = &*target.section_name;
        if !is_visible && policy.role != PolicyRole::Producer {
            return Some(Mismatch::Explained(format!(
                "Gateway {name} is not in the policy's namespace. Name a route of this namespace instead"
            )));
        }
        let gateway = self.index.api_gateway(&name);
        let Some(gateway) = gateway.filter(|one| is_visible || one.mesh == self.tables.mesh) else {
            let fix = self.gateway_suggestion(target, Viewer::of(policy));
            return Some(Mismatch::Explained(format!(
                "Gateway {name} not found, or not accepted. {fix}"
            )));
        };
        if gateway.mesh != self.tables.mesh {
            let mesh = &gateway.mesh;
            return Some(Mismatch::Explained(format!(
                "Gateway {name} is in mesh {mesh}. Write the policy in that mesh"
            )));
        }
        let listeners = gateway.listeners.of_gateway();
        let names: Vec<&str> = listeners.map(|listener| &*listener.name).collect();
        (!section.is_empty() && !names.contains(&section)).then(|| {
            let visible = if is_visible {
                names.into_iter().map(str::to_owned).collect()
            } else {
                Vec::new()
            };
            Mismatch::Section(
                format!("Gateway {name} serves no listener {section}"),
                visible,
            )
        })
    }

    fn missing_service(&self, policy: &TargetRefPolicy, target: &TargetRef) -> Option<Mismatch> {
        let name = target.object_name();
        let tables = self.tables;
        let prefix = format!("{}_{}_svc", name.name, name.namespace);
        let ports = self.backend_ports(&name);
        if has_tag(tables.services.snapshot(), &prefix, target)
            || self
                .remotes()
                .is_some_and(|remotes| has_tag(remotes, &prefix, target))
            || ports
                .iter()
                .any(|port| target.selects_service_tag(&port.mesh_name()))
            || tables.catalog.has_service(target, &tables.zone)
        {
            return None;
        }
        let port = match &*target.section_name {
            "" => String::new(),
            port => format!(" port {port}"),
        };
        let cause = format!(
            "no route of a Gateway and no sidecar in this mesh serves Service {name}{port}"
        );
        Some(
            if !ports.is_empty() && Viewer::of(policy).sees(Some(&target.namespace)) {
                Mismatch::Section(
                    cause,
                    ports.iter().map(|one| one.port.to_string()).collect(),
                )
            } else {
                Mismatch::Name(cause)
            },
        )
    }

    fn missing_mesh_service(
        &self,
        policy: &TargetRefPolicy,
        target: &TargetRef,
    ) -> Option<Mismatch> {
        let catalog = &self.tables.catalog;
        let zone = &*self.tables.zone;
        let ports = catalog.matching(target, &policy.identity, zone);
        // A service tag from Kubernetes also selects the MeshService that its first part names.
        let by_tag = catalog.named(target.name.split('_').next().unwrap_or_default());
        let is_stored = ports.iter().copied().chain(by_tag).any(|port| {
            catalog
                .destination(&port.service, zone)
                .is_selected(target, &policy.identity)
        });
        if is_stored {
            return None;
        }
        if ports.is_empty() {
            let is_tag = required_tags(target).is_some_and(|tags| self.has_tags(&tags));
            return (!is_tag).then(|| not_found(target));
        }
        let visible = ports
            .iter()
            .filter(|port| Viewer::of(policy).sees(port.identity.namespace()));
        Some(Mismatch::Section(
            format!("the {} has no port {}", target.kind, target.section_name),
            visible.map(|port| port.port_name.clone()).collect(),
        ))
    }

    fn missing_sidecar_route(
        &self,
        policy: &TargetRefPolicy,
        target: &TargetRef,
    ) -> Option<Mismatch> {
        let table = &self.tables.target_refs;
        let mut routes: Vec<&Arc<TargetRefPolicy>> = if target.labels.is_empty() {
            table.http_routes_named(&target.name).collect()
        } else {
            table
                .effective()
                .of_kind::<MeshHTTPRoute>()
                .iter()
                .collect()
        };
        routes.retain(|route| {
            route
                .identity
                .is_referenced(target, &policy.identity, &self.tables.zone)
        });
        if routes.is_empty() {
            return Some(not_found(target));
        }
        let reason = "the MeshHTTPRoute is a gateway's route, which spec.to cannot select. Name it in spec.targetRef of a MeshTimeout or MeshRetry, and use kind Mesh here";
        routes
            .iter()
            .all(|route| is_gateway_route(route))
            .then(|| Mismatch::Explained(reason.to_owned()))
    }
}

fn not_found(target: &TargetRef) -> Mismatch {
    let labels = (!target.labels.is_empty()).then(|| format_pairs(&target.labels));
    let parts = [
        (" ", target.name.as_str()),
        (" in namespace ", target.namespace.as_str()),
        (" with the labels ", labels.as_deref().unwrap_or_default()),
        (" with sectionName ", target.section_name.as_str()),
    ]
    .into_iter()
    .filter(|(_, value)| !value.is_empty());
    let details: String = parts.flat_map(|(text, value)| [text, value]).collect();
    let scope = match target.kind {
        TargetKind::Dataplane => " among the sidecars that the policy can select",
        _ => "",
    };
    Mismatch::Name(format!("{}{details} not found{scope}", target.kind))
}

/// Returns whether `target` selects a key of `services`. All such keys start with `prefix`.
fn has_tag<V>(services: &OrdMap<Arc<str>, V>, prefix: &str, target: &TargetRef) -> bool {
    let following = services
        .range(Arc::<str>::from(prefix)..)
        .map(|(tag, _)| tag);
    let mut tags = following.take_while(|tag| tag.starts_with(prefix));
    tags.any(|tag| target.selects_service_tag(tag))
}

fn missing_route(
    tables: &Tables,
    kind: RouteKind,
    target: &TargetRef,
    is_visible: bool,
) -> Option<Mismatch> {
    let kind = kind.name();
    let name = target.object_name();
    let section = &*target.section_name;
    let stored = name.resource_name();
    let keys = [copy_name(&stored), stored].map(|name| ResourceRef {
        kind,
        mesh: Arc::default(),
        name: name.into(),
    });
    let gateways = tables.api_gateways.values();
    let listeners = gateways.flat_map(|gateway| &gateway.listeners);
    let mut routes = listeners.flat_map(|one| keys.iter().filter_map(|key| one.routes.get(key)));
    let has_rule = |route: &Arc<ResolvedRoute>| {
        let mut names = route.rules.iter().map(|rule| rule.name.as_deref());
        section.is_empty() || names.any(|name| name == Some(section))
    };
    match routes.next() {
        None => Some(Mismatch::Name(format!(
            "{kind} {name} not found, or not accepted by a Gateway of this mesh"
        ))),
        Some(first) if has_rule(first) || routes.any(has_rule) => None,
        Some(first) => {
            let visible = if is_visible {
                first
                    .rules
                    .iter()
                    .filter_map(|rule| rule.name.as_deref())
                    .map(str::to_owned)
                    .collect()
            } else {
                Vec::new()
            };
            Some(Mismatch::Section(
                format!("{kind} {name} has no valid rule named {section}"),
                visible,
            ))
        }
    }
}
