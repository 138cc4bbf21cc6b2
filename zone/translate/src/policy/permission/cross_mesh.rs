//! Translates the TrafficPermission of a cross-mesh listener.

use torii_index::{GatewayGroupView, ListenerView};
use torii_ir::{AllowedClients, ClientMatch, ResourceRef};
use torii_resource::kinds::TrafficPermission;
use torii_resource::policy::Policy;
use torii_resource::tags::{ANY, MESH};

/// Returns the clients that may use a listener, or `None` if it is not restricted.
pub(crate) fn allowed_clients(
    view: &GatewayGroupView,
    listener: &ListenerView,
) -> Option<AllowedClients> {
    if !listener.spec.cross_mesh {
        return None;
    }
    TrafficPermission::for_cross_mesh_listener(view.permissions(), &listener.tags).map(allowed_by)
}

/// Translates the permission of a cross-mesh listener. A source without `kuma.io/mesh` refers to the
/// permission's own mesh.
pub fn allowed_by(permission: &Policy<TrafficPermission>) -> AllowedClients {
    let clients = permission.spec.sources.iter().map(|selector| {
        let mesh = selector.r#match.get(MESH).unwrap_or(&permission.key.mesh);
        let tags = selector.r#match.iter();
        ClientMatch {
            mesh: (mesh != ANY).then(|| mesh.clone()),
            tags: tags
                .filter(|(key, value)| *key != MESH && *value != ANY)
                .collect(),
        }
    });
    AllowedClients {
        source: ResourceRef::from_key::<TrafficPermission>(&permission.key).field("sources"),
        clients: clients.collect(),
    }
}
