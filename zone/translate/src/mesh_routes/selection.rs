//! Finds the MeshHTTPRoutes and MeshTCPRoutes that apply to a gateway listener.

use std::sync::Arc;

use torii_index::ListenerView;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_resource::kinds::{MeshHTTPRoute, MeshTCPRoute};
use torii_resource::targetref::{TargetKind, TargetRefPolicy};

/// Returns whether the listener serves HTTP routes rather than TCP routes.
pub(crate) fn is_http(listener: &ListenerView) -> bool {
    matches!(listener.spec.protocol(), Protocol::Http | Protocol::Https)
}

/// Returns the MeshHTTPRoutes and the MeshTCPRoutes that select a listener, each from weakest to
/// strongest.
pub(crate) fn selecting(listener: &ListenerView) -> [&[Arc<TargetRefPolicy>]; 2] {
    let matched = &listener.target_ref_routes;
    [
        matched.of_kind::<MeshHTTPRoute>(),
        matched.of_kind::<MeshTCPRoute>(),
    ]
}

/// Returns the strongest route and item that take a listener over from MeshGatewayRoutes: one for
/// its protocol whose destination is Mesh.
pub(crate) fn strongest_item(listener: &ListenerView) -> Option<(&Arc<TargetRefPolicy>, usize)> {
    let [http, tcp] = selecting(listener);
    let policies = if is_http(listener) { http } else { tcp };
    policies.iter().rev().find_map(|policy| {
        let item = policy
            .to
            .iter()
            .rfind(|item| item.target_ref.kind == TargetKind::Mesh)?;
        Some((policy, item.index))
    })
}
