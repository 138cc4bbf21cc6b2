//! Connects the stages of zone ingresses and zone egresses, and adds their tunnels and secrets.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_index::{EgressView, IngressView, ZoneProxy};
use torii_ir::Diagnostics;
use torii_render::mesh::zone_proxy::{render, reuse_port};
use torii_render::{ProxyIdentity, Rendered, XdsSnapshot};
use torii_translate::inbound::listener_name;
use torii_translate::zone_proxy::{egress, ingress};

use crate::sidecar::{add_secrets, referenced_secrets};
use crate::tunnel;

/// Renders the complete configuration of a zone ingress: its listener, a cluster with endpoints per
/// SNI, and its reverse tunnels. `identity` is the certificate that it presents to tunnel peers.
///
/// Configuration that cannot be served is reported in [`Rendered::errors`]. The rest is still
/// served.
pub fn render_ingress(view: &IngressView, identity: Option<&ProxyIdentity>) -> Rendered {
    let mut report = Diagnostics::default();
    let Some(proxy) = ingress(view, &mut report) else {
        return Rendered::new(XdsSnapshot::new(), report);
    };
    let mut snapshot = render(&proxy, "");
    if let Some(tunnels) = &view.tunnels {
        tunnel::add(
            &view.proxy,
            tunnels,
            identity,
            &proxy.name,
            &mut snapshot,
            &mut report,
        );
    }
    Rendered::new(snapshot, report)
}

/// Renders the complete configuration of a zone egress: its listener and one cluster per SNI. A
/// cluster contains either ExternalServices or the ingresses of other zones, to which connections
/// are passed through. `identities` holds the egress's certificate for each mesh,
/// and `system_ca` is the path of the trust store on its host.
///
/// Configuration that cannot be served is reported in [`Rendered::errors`]. The rest is still
/// served.
pub fn render_egress(
    view: &EgressView,
    identities: &BTreeMap<Arc<str>, Arc<ProxyIdentity>>,
    system_ca: Option<&str>,
) -> Rendered {
    let mut report = Diagnostics::default();
    let proxy = egress(
        view,
        |mesh| identities.contains_key(mesh),
        system_ca,
        &mut report,
    );
    let mut snapshot = proxy
        .map(|proxy| render(&proxy, system_ca.unwrap_or_default()))
        .unwrap_or_default();
    let secrets = referenced_secrets(&snapshot);
    for mesh in &view.meshes {
        let identity = identities.get(&mesh.sidecar.mesh.name);
        add_secrets(
            &mesh.sidecar,
            identity.map(|identity| &**identity),
            &secrets,
            &mut snapshot,
            &mut report,
        );
    }
    Rendered::new(snapshot, report)
}

/// Sets `SO_REUSEPORT` on the listener of an ingress or egress in its rendered resources.
pub fn reuse_zone_proxy_port(proxy: &ZoneProxy, snapshot: &mut XdsSnapshot) {
    reuse_port(&listener_name(&proxy.address, proxy.port), snapshot);
}
