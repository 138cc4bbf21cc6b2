//! The HTTP settings in which a MeshGateway and a Gateway of the Gateway API differ
//! (`docs/reference/defaults.md`).

use torii_index::GatewayGroupView;
use torii_ir::HttpSettings;

/// As in Kuma (gateway-xds §2.2).
const MESH_GATEWAY: HttpSettings = HttpSettings {
    server_header: Some("Kuma Gateway"),
    compression: true,
    is_transparent: false,
};

/// Responses change only as routes specify, which includes their Server header.
const GATEWAY_API: HttpSettings = HttpSettings {
    server_header: None,
    compression: false,
    is_transparent: true,
};

pub(crate) fn translate(view: &GatewayGroupView) -> HttpSettings {
    if view.api.is_some() {
        GATEWAY_API
    } else {
        MESH_GATEWAY
    }
}
