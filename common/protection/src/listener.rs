//! The listeners of Gateways, ListenerSets and MeshGateways, in one form.

use std::sync::Arc;

use torii_gateway_api::{ListenerProtocol, OwnedListeners};
use torii_resource::edge::{GatewayPort, TargetReference};
use torii_resource::gateway_api::SourceMeta;
use torii_resource::kinds::MeshGateway;
use torii_resource::tags::Tags;
use torii_resource::{Resource, ResourceKey, hostname};

/// The kinds that routes attach to.
pub const PARENT_KINDS: [&str; 3] = ["Gateway", "ListenerSet", "MeshGateway"];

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
    /// Whether `spec.tls.frontend` of its Gateway requires a client certificate.
    pub(crate) requires_certificate: bool,
    pub(crate) selection: Selection,
}

/// How routes and policies select a listener.
#[derive(Debug, PartialEq)]
pub(crate) enum Selection {
    GatewayApi {
        name: Arc<str>,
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
            Selection::GatewayApi { name } => target
                .section_name
                .as_deref()
                .is_none_or(|section| *section == **name),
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

/// A Gateway, ListenerSet or MeshGateway.
#[derive(Debug)]
pub(crate) struct Parent {
    pub(crate) is_global: bool,
    /// Empty if it is invalid, or is a ListenerSet that no Gateway allows.
    pub(crate) listeners: Vec<Arc<Listener>>,
}

impl Parent {
    pub(crate) fn of_gateway_api(resolved: &OwnedListeners<'_>) -> Self {
        let mut parent = Self {
            is_global: resolved.owner.is_global,
            listeners: Vec::new(),
        };
        let Some(gateway) = resolved.gateway else {
            return parent;
        };
        for (listener, is_accepted) in &resolved.listeners {
            let protocol = match listener.protocol {
                ListenerProtocol::Http => "HTTP",
                ListenerProtocol::Https => "HTTPS",
                ListenerProtocol::TlsPassthrough
                | ListenerProtocol::TlsTerminate
                | ListenerProtocol::TlsClosed => "TLS",
                ListenerProtocol::Tcp => "TCP",
                ListenerProtocol::Udp => "UDP",
            };
            parent.listeners.push(Arc::new(Listener {
                port: Arc::new(GatewayPort {
                    gateway: gateway.clone(),
                    number: listener.port,
                    protocol: protocol.to_owned(),
                }),
                hostname: listener.hostname.to_string(),
                owner: resolved.owner.key.clone(),
                gateway: gateway.clone(),
                is_global: parent.is_global,
                precedence: i64::from(!is_accepted),
                requires_certificate: listener
                    .client_validation
                    .as_ref()
                    .is_some_and(|validation| !validation.allows_insecure),
                selection: Selection::GatewayApi {
                    name: Arc::clone(&listener.name),
                },
            }));
        }
        parent
    }

    pub(crate) fn of_mesh_gateway(resource: &Resource, meta: &SourceMeta) -> Self {
        Self {
            is_global: meta.is_global,
            listeners: kuma_listeners(resource, meta).unwrap_or_default(),
        }
    }

    /// Returns the listener of a Gateway or ListenerSet that has this name.
    pub(crate) fn listener(&self, wanted: &str) -> Option<&Arc<Listener>> {
        self.listeners.iter().find(
            |listener| matches!(&listener.selection, Selection::GatewayApi { name } if **name == *wanted),
        )
    }
}

fn kuma_listeners(resource: &Resource, meta: &SourceMeta) -> Option<Vec<Arc<Listener>>> {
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
            requires_certificate: false,
            selection: Selection::Kuma {
                gateway: resource.display_name().to_owned(),
                tags,
                selectors: selectors.clone(),
            },
        }))
    });
    Some(listeners.collect())
}
