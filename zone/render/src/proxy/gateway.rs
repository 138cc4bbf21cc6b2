//! The builtin gateway, from nothing.

use torii_mesh::GatewayView;

use crate::proxy::renderer::Renderer;
use crate::resource::Rendered;

/// Renders everything that a builtin gateway's Envoy gets: for each port a listener and its route configurations, for each
/// destination a cluster and its endpoints, the secrets that they name, and one runtime layer, which is there even without a
/// MeshGateway.
///
/// What cannot be served is in [`Rendered::errors`], and the rest is served.
pub fn render_gateway(view: &GatewayView) -> Rendered {
    Renderer::default().render(view)
}
