//! The hostnames of cross-mesh gateways.

use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_resource::meta::label;
use torii_resource::tags::{MESH, SERVICE, Tags};
use torii_resource::{Resource, name};

use super::HostnameSources;
use crate::hostname_table::{HostnameClaim, HostnameProvider};
use crate::validation::SUFFIX;

/// A listener of a cross-mesh gateway.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CrossMeshListener {
    mesh: Arc<str>,
    gateway: Arc<str>,
    index: usize,
    name: String,
    alias: Option<String>,
    port: u16,
    tags: Tags,
}

/// Returns the hostname and the alias of a MeshGateway's cross-mesh listeners that have no hostname.
///
/// They contain the name that the user wrote, and the name with the hash suffix that a Kuma zone
/// stores (kds §4.7). Both therefore work in a Torii zone under any global control plane.
pub fn generated_gateway_names(gateway: &Resource) -> [String; 2] {
    let mesh = &gateway.key.mesh;
    let stored = &gateway.key.name;
    let other = if gateway.display_name() == stored {
        let extra: Vec<_> = [label::ZONE, label::NAMESPACE]
            .into_iter()
            .filter_map(|key| gateway.label(key))
            .collect();
        name::hashed(mesh, stored, &extra)
    } else {
        gateway.display_name().to_owned()
    };
    [stored, &other].map(|name| format!("internal.{name}.{mesh}.{SUFFIX}"))
}

impl HostnameSources {
    /// Adds the cross-mesh listeners of a MeshGateway, given its name and its
    /// [`generated_gateway_names`]. `tags` are common to all its listeners, and `selector` is its
    /// only selector. Does nothing if the selector has no service tag.
    pub fn add_gateway<'a>(
        &mut self,
        mesh: &str,
        name: &str,
        [generated, alias]: &[String; 2],
        tags: &Tags,
        selector: Option<&Tags>,
        listeners: impl IntoIterator<Item = &'a Listener>,
    ) {
        let Some(selector) = selector.filter(|selector| selector.contains_key(SERVICE)) else {
            return;
        };
        for (index, listener) in listeners.into_iter().enumerate() {
            if !listener.cross_mesh {
                continue;
            }
            let Ok(port) = u16::try_from(listener.port) else {
                continue;
            };
            // Merge the tags in the same way as gateways and ingresses do (mesh-traffic §5.1).
            let mesh_tag = Tags::from([(MESH.to_owned(), mesh.to_owned())]);
            let merged = [tags, &listener.tags, &mesh_tag, selector]
                .into_iter()
                .flatten();
            let host =
                Some(&listener.hostname).filter(|host| !host.is_empty() && !host.contains('*'));
            self.cross_mesh_listeners.insert(CrossMeshListener {
                mesh: Arc::from(mesh),
                gateway: Arc::from(name),
                index,
                name: host.unwrap_or(generated).clone(),
                alias: host.is_none().then(|| alias.clone()),
                port,
                tags: merged
                    .map(|(key, value)| (key.clone(), value.clone()))
                    .collect(),
            });
        }
    }
}

impl CrossMeshListener {
    pub(super) fn claim(&self) -> HostnameClaim {
        let provider = HostnameProvider::Gateway {
            mesh: self.mesh.clone(),
            name: self.gateway.clone(),
        };
        HostnameClaim {
            alias: self.alias.clone(),
            ..HostnameClaim::new(self.name.clone(), self.port, self.tags.clone(), provider)
        }
    }
}
