//! The listeners of Gateways, ListenerSets and MeshGateways, in one form.

use std::sync::Arc;

use torii_resource::edge::{GatewayPort, TargetReference};
use torii_resource::gateway_api::{self as api, SourceMeta};
use torii_resource::kinds::MeshGateway;
use torii_resource::tags::Tags;
use torii_resource::{JsonKind as _, Resource, ResourceKey, hostname};

use crate::index::ProtectionIndex;

pub(crate) const PARENT_KINDS: [&str; 3] = ["Gateway", "ListenerSet", "MeshGateway"];

#[derive(Debug, PartialEq)]
pub(crate) struct Listener {
    pub(crate) port: Arc<GatewayPort>,
    pub(crate) hostname: String,
    /// The resource that lists it, and its Gateway or MeshGateway.
    pub(crate) owner: ResourceKey,
    pub(crate) gateway: ResourceKey,
    pub(crate) is_global: bool,
    /// Of the listeners with one port and hostname, the smallest is served.
    pub(crate) precedence: i64,
    pub(crate) selection: Selection,
}

/// How routes and policies select a listener.
#[derive(Debug, PartialEq)]
pub(crate) enum Selection {
    GatewayApi {
        name: String,
        namespace: Arc<str>,
        allowed: api::AllowedRoutes,
    },
    Kuma {
        /// The display name of the MeshGateway.
        gateway: String,
        /// Those of the MeshGateway and the listener.
        tags: Tags,
        /// The selectors of the MeshGateway, which are all that is known about the tags of its proxies.
        selectors: Vec<Tags>,
    },
}

impl Listener {
    /// Returns whether a reference to the owner includes this listener.
    pub(crate) fn is_selected_by(&self, target: &TargetReference) -> bool {
        match &self.selection {
            Selection::GatewayApi { name, .. } => target
                .section_name
                .as_ref()
                .is_none_or(|section| section == name),
            Selection::Kuma { tags, .. } => target
                .tags
                .iter()
                .all(|(key, value)| tags.get(key) == Some(value)),
        }
    }

    pub(crate) fn is_http(&self) -> bool {
        matches!(&*self.port.protocol, "HTTP" | "HTTPS")
    }
}

impl ProtectionIndex {
    /// Returns `None` if the resource is invalid, or is a ListenerSet that no Gateway allows.
    pub(crate) fn read_listeners(&self, resource: &Resource) -> Option<Vec<Arc<Listener>>> {
        let meta = self.meta(resource);
        let (specs, gateway, precedence) = match resource.key.kind.as_str() {
            "MeshGateway" => return of_mesh_gateway(resource, &meta),
            "Gateway" => (
                api::Gateway::decode(&resource.spec).ok()?.listeners,
                &resource.key,
                i64::MIN,
            ),
            _ => {
                let set = api::ListenerSet::decode(&resource.spec).ok()?;
                let gateway = &self.parent(&set.parent_ref, &meta)?.resource;
                let allowed = api::Gateway::decode(&gateway.spec)
                    .ok()?
                    .allowed_listeners?;
                let namespace = self.meta(gateway).name.namespace;
                if !self.selects(allowed.namespaces.as_ref(), "None", &namespace, &meta) {
                    return None;
                }
                (set.listeners, &gateway.key, meta.created)
            }
        };
        let listeners = specs.into_iter().filter_map(|spec| {
            Some(Arc::new(Listener {
                port: Arc::new(GatewayPort {
                    gateway: gateway.clone(),
                    number: spec.port,
                    protocol: spec.protocol,
                }),
                hostname: hostname::normalize(&spec.hostname.unwrap_or_default())?,
                owner: resource.key.clone(),
                gateway: gateway.clone(),
                is_global: meta.is_global,
                precedence,
                selection: Selection::GatewayApi {
                    name: spec.name,
                    namespace: meta.name.namespace.clone(),
                    allowed: spec.allowed_routes.unwrap_or_default(),
                },
            }))
        });
        Some(listeners.collect())
    }
}

fn of_mesh_gateway(resource: &Resource, meta: &SourceMeta) -> Option<Vec<Arc<Listener>>> {
    let spec = resource.decode::<MeshGateway>().ok()?;
    let selectors: Vec<_> = spec
        .selectors
        .into_iter()
        .map(|selector| selector.r#match)
        .collect();
    let proxies = ResourceKey {
        name: serde_json::to_string(&selectors).ok()?,
        ..resource.key.clone()
    };
    let listeners = spec.conf?.listeners.into_iter().filter_map(|listener| {
        let protocol = listener.protocol().as_str_name().to_owned();
        let mut tags = spec.tags.clone();
        tags.extend(listener.tags);
        Some(Arc::new(Listener {
            port: Arc::new(GatewayPort {
                gateway: proxies.clone(),
                number: listener.port,
                protocol,
            }),
            hostname: hostname::normalize(&listener.hostname)?,
            owner: resource.key.clone(),
            gateway: resource.key.clone(),
            is_global: meta.is_global,
            // The newest MeshGateway wins.
            precedence: -i64::try_from(resource.created.revision.0).ok()?,
            selection: Selection::Kuma {
                gateway: resource.display_name().to_owned(),
                tags,
                selectors: selectors.clone(),
            },
        }))
    });
    Some(listeners.collect())
}
