//! Translates zone ingresses and zone egresses (mesh-traffic §4.3, §4.4, names §8).

mod egress;
mod sni_route;

use std::net::IpAddr;

use torii_index::{IngressTunnels, IngressView, ZoneProxy};
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, ResourceRef};
use torii_resource::Kind;
use torii_resource::kinds::ZoneIngress;
use torii_status_proto::status::v1::Severity;

use crate::inbound::listener_name;
use crate::policy::circuit_breaker;

pub use egress::egress;

/// Translates an ingress, which routes connections from other zones without terminating TLS. Reports
/// an error and returns `None` if it cannot listen.
pub fn ingress(view: &IngressView, report: &mut Diagnostics) -> Option<ir::ZoneProxy> {
    let mut proxy = without_routes::<ZoneIngress>(&view.proxy);
    if matches!(view.tunnels, Some(IngressTunnels::Initiator { .. })) {
        (proxy.name, proxy.address) = ("inbound:tunnels".to_owned(), None);
    } else if !view.advertised {
        let location = DiagnosticLocation {
            xds_name: &proxy.name,
            resource: &view.proxy.id.key(),
        };
        let reason =
            "ZoneIngress is unreachable from other zones: set advertisedAddress and advertisedPort";
        report.note_as(
            Severity::Error,
            location,
            "networking.advertisedAddress",
            reason,
        );
    }
    proxy.routes = sni_route::sni_routes(view, &proxy.name, report);
    check_address(proxy, report)
}

fn without_routes<K: Kind>(proxy: &ZoneProxy) -> ir::ZoneProxy {
    ir::ZoneProxy {
        source: ResourceRef::from_key::<K>(&proxy.id.key()).field("networking"),
        name: listener_name(&proxy.address, proxy.port),
        address: Some(proxy.address.clone()),
        port: proxy.port,
        routes: Vec::new(),
        circuit_breaker: circuit_breaker::legacy::translate(&[]),
    }
}

/// Returns the proxy, or reports that its address is not an IP address.
fn check_address(proxy: ir::ZoneProxy, report: &mut Diagnostics) -> Option<ir::ZoneProxy> {
    let address = proxy.address.as_ref();
    let Some(invalid) = address.filter(|address| address.parse::<IpAddr>().is_err()) else {
        return Some(proxy);
    };
    let location = DiagnosticLocation {
        xds_name: &proxy.name,
        resource: &proxy.source.resource.key(),
    };
    let reason = format!(
        "cannot listen on '{invalid}': use a local IP address; for an ingress, put the public address in advertisedAddress"
    );
    report.error(location, "networking.address", reason);
    None
}
