//! Renders a builtin gateway from scratch, without cached state.

use torii_mesh::GatewayView;

use crate::proxy::renderer::Renderer;
use crate::resource::Rendered;

/// Renders the complete configuration of a builtin gateway: a listener and route configurations per
/// port, a cluster and endpoints per destination, the secrets that they reference, and one runtime
/// layer. The runtime layer exists even without a MeshGateway.
///
/// Configuration that cannot be served is reported in [`Rendered::errors`]. The rest is still
/// served.
pub fn render_gateway(view: &GatewayView) -> Rendered {
    Renderer::default().render(view)
}
