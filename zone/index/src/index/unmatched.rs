//! Finds the references of targetRef policies that name a gateway, route or Service that this zone
//! does not have. Such a policy is acknowledged by all proxies, and has no effect.

use std::sync::Arc;

use imbl::OrdMap;

use torii_gateway_api::{BackendUse, ResolvedGateway, ResolvedRoute, RouteKind, ServicePortUse};
use torii_ir::ResourceRef;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::{NamespacedName, copy_name};
use torii_resource::targetref::{TargetKind, TargetRef};

use crate::index::Index;
use crate::index::tables::Tables;

/// A reference of a policy that matches nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnmatchedReference {
    /// The policy.
    pub policy: ResourceKey,
    /// The path of the reference, which ends with `targetRef`.
    pub field: String,
    /// The cause and the fix.
    pub reason: String,
}

impl Index {
    /// Returns the references that match nothing, sorted by mesh and policy. The policies of other
    /// zones are left to those.
    pub fn unmatched_references(&self) -> Vec<UnmatchedReference> {
        let mut found = Vec::new();
        for tables in self.meshes.values().map(|mesh| mesh.tables()) {
            let policies = tables.target_refs.iter().filter(|policy| {
                let zone = policy.identity.zone();
                !policy.is_shadow() && zone.is_none_or(|zone| *zone == *tables.zone)
            });
            for policy in policies {
                found.extend(policy.references().filter_map(|(parent, target)| {
                    let cause = match target.kind {
                        // The status reports the routes that no gateway serves.
                        TargetKind::MeshGateway if policy.is_route() => None,
                        TargetKind::MeshGateway => self.missing_mesh_gateway(tables, target),
                        TargetKind::Gateway => self.missing_gateway(tables, target),
                        TargetKind::HTTPRoute => missing_route(tables, RouteKind::Http, target),
                        TargetKind::GRPCRoute => missing_route(tables, RouteKind::Grpc, target),
                        TargetKind::Service => self.missing_service(tables, target),
                        _ => None,
                    }?;
                    Some(UnmatchedReference {
                        policy: policy.key.clone(),
                        field: format!("{parent}.targetRef"),
                        reason: format!("matches nothing: {cause}"),
                    })
                }));
            }
        }
        found
    }

    fn missing_mesh_gateway(&self, tables: &Tables, target: &TargetRef) -> Option<String> {
        let name = &target.name;
        let is_api_gateway = name.rsplit_once('.').is_some_and(|(name, namespace)| {
            let name = NamespacedName::new(namespace, name);
            tables.api_gateways.contains_key(&name)
        });
        let mut gateways = tables.gateways.iter();
        if is_api_gateway || gateways.any(|gateway| gateway.display_name == *name) {
            return None;
        }
        let fix = self.gateway_suggestion(name);
        Some(format!("MeshGateway {name} not found. {fix}"))
    }

    fn missing_gateway(&self, tables: &Tables, target: &TargetRef) -> Option<String> {
        let (name, section) = (target.object_name(), &*target.section_name);
        let Some(gateway) = self.api_gateway(&name) else {
            let fix = self.gateway_suggestion(&target.name);
            return Some(format!("Gateway {name} not found, or not accepted. {fix}"));
        };
        if gateway.mesh != tables.mesh {
            let mesh = &gateway.mesh;
            return Some(format!(
                "Gateway {name} is in mesh {mesh}. Write the policy in that mesh"
            ));
        }
        let own = gateway.listeners.iter().filter(|one| one.is_of_gateway());
        let names: Vec<_> = own.map(|listener| &*listener.name).collect();
        (!section.is_empty() && !names.contains(&section)).then(|| {
            let names = names.join(", ");
            format!(
                "Gateway {name} serves no listener {section}. Set sectionName to one of: {names}"
            )
        })
    }

    /// Returns the fix for a reference that may have been meant for a Gateway with this name.
    fn gateway_suggestion(&self, written: &str) -> String {
        let mut names = self.api_gateways().keys();
        match names.find(|name| *name.name == *written || name.resource_name() == written) {
            Some(NamespacedName { namespace, name }) => {
                format!("Did you mean {{kind: Gateway, name: {name}, namespace: {namespace}}}?")
            }
            None => "Create it, or correct the reference".to_owned(),
        }
    }

    fn missing_service(&self, tables: &Tables, target: &TargetRef) -> Option<String> {
        let name = target.object_name();
        let prefix = format!("{}_{}_svc", name.name, name.namespace);
        let remotes = self.context.ingress_routes.remotes.get(&*tables.mesh);
        let mut gateways = tables.api_gateways.values();
        let exists = has_tag(tables.services.snapshot(), &prefix, target)
            || remotes.is_some_and(|remotes| has_tag(remotes, &prefix, target))
            || gateways.any(|gateway| has_backend(gateway, &name, target))
            || tables.catalog.has_service(target, &tables.zone);
        (!exists).then(|| {
            let port = match &*target.section_name {
                "" => String::new(),
                port => format!(" port {port}"),
            };
            format!(
                "no route of a Gateway and no sidecar in this mesh serves Service {name}{port}. Add a route to it, or correct the reference"
            )
        })
    }
}

/// Returns whether `target` selects a key of `services`. All such keys start with `prefix`.
fn has_tag<V>(services: &OrdMap<Arc<str>, V>, prefix: &str, target: &TargetRef) -> bool {
    let following = services
        .range(Arc::<str>::from(prefix)..)
        .map(|(tag, _)| tag);
    let mut tags = following.take_while(|tag| tag.starts_with(prefix));
    tags.any(|tag| target.selects_service_tag(tag))
}

/// Returns whether a route of `gateway` uses a port of the Service `name` that `target` selects.
fn has_backend(gateway: &ResolvedGateway, name: &NamespacedName, target: &TargetRef) -> bool {
    let first = ServicePortUse {
        service: name.clone(),
        port: 0,
        usage: BackendUse::Http,
    };
    let following = gateway.services.range(first..).map(|(port, _)| port);
    let mut ports = following.take_while(|port| port.service == *name);
    ports.any(|port| target.selects_service_tag(&port.mesh_name()))
}

fn missing_route(tables: &Tables, kind: RouteKind, target: &TargetRef) -> Option<String> {
    let (kind, name, section) = (kind.name(), target.object_name(), &*target.section_name);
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
        None => Some(format!(
            "{kind} {name} not found, or not accepted by a Gateway of this mesh. Check the status of the route, or correct the reference"
        )),
        Some(first) if has_rule(first) || routes.any(has_rule) => None,
        Some(_) => Some(format!(
            "{kind} {name} has no valid rule named {section}. Set the rule's name, or correct sectionName"
        )),
    }
}
