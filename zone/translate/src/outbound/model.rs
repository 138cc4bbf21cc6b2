//! Resolves the outbounds of a Dataplane. Invalid outbounds are reported and omitted.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use torii_index::{PodPort, SidecarProxy};
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::State;
use torii_resource::ResourceKey;
use torii_resource::kinds::Dataplane;
use torii_resource::tags::{SERVICE, Tags};

/// Default address of an outbound.
const LOOPBACK: &str = "127.0.0.1";

/// An outbound that gets a listener.
#[derive(Clone, Copy, Debug)]
pub struct ServedOutbound<'a> {
    /// Index in the Dataplane's outbounds. `None` for an outbound that is generated for a mesh
    /// hostname or address.
    pub index: Option<usize>,
    /// IP address that the application connects to.
    pub address: &'a str,
    /// Port that the application connects to.
    pub port: u32,
    /// Whether connections reach the listener through transparent proxy redirection.
    pub transparent: bool,
    /// Name of the destination service.
    pub service: &'a str,
    /// Tags of the destination, including the service.
    pub tags: &'a Tags,
    /// Set if `address` is that of a pod.
    pub pod: Option<PodPort>,
}

impl<'a> ServedOutbound<'a> {
    /// Returns the outbound at `index` in the Dataplane, without validating it.
    pub fn from_dataplane(proxy: &'a SidecarProxy, index: usize) -> Option<Self> {
        let spec = proxy.outbounds().get(index)?;
        let redirection = proxy.transparent_proxying();
        let redirected = redirection.is_some_and(|item| item.redirect_port_outbound != 0);
        let address = or_default(&spec.address, LOOPBACK);
        let is_loopback = address.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
        Some(Self {
            index: Some(index),
            address,
            port: spec.port,
            // Connections to loopback addresses are never redirected (names §5.2).
            transparent: redirected && !is_loopback,
            service: spec.tags.get(SERVICE).map_or("", String::as_str),
            tags: &spec.tags,
            pod: None,
        })
    }

    /// Creates the outbound for one port of a mesh hostname whose VIP is `address`.
    pub fn for_vip(address: &'a str, port: u16, tags: &'a Tags) -> Self {
        Self {
            index: None,
            address,
            port: u32::from(port),
            transparent: true,
            service: tags.get(SERVICE).map_or("", String::as_str),
            tags,
            pod: None,
        }
    }

    /// Returns the name of the routes of a pod's address. It contains all that they depend on.
    pub(super) fn pod_routes_name(&self) -> Option<Arc<str>> {
        let PodPort {
            protocol,
            has_service,
        } = self.pod?;
        let kind = if has_service { "routed" } else { "direct" };
        let protocol = protocol.as_str();
        let service = self.service;
        Some(format!("outbound:pods:{kind}:{protocol}:{service}").into())
    }

    /// Returns the name of the Envoy listener.
    pub fn listener_name(&self) -> String {
        let Self { address, port, .. } = self;
        if address.contains(':') {
            format!("outbound:[{address}]:{port}")
        } else {
            format!("outbound:{address}:{port}")
        }
    }
}

/// Returns the valid outbounds of a Dataplane in document order.
pub fn outbounds<'a>(
    proxy: &'a SidecarProxy,
    dataplane: &ResourceKey,
    report: &mut Diagnostics,
) -> Vec<ServedOutbound<'a>> {
    let networking = proxy.spec.networking.as_ref();
    let mut in_use: BTreeSet<_> = networking.into_iter().flat_map(inbound_addresses).collect();
    let mut served = Vec::new();
    for (index, spec) in proxy.outbounds().iter().enumerate() {
        let Some(outbound) = ServedOutbound::from_dataplane(proxy, index) else {
            continue;
        };
        if let Some(reference) = spec.backend_ref.as_ref()
            && spec.tags.is_empty()
        {
            // The service may be created later, so this is not an error of the Dataplane.
            let location = DiagnosticLocation {
                xds_name: &outbound.listener_name(),
                resource: dataplane,
            };
            let reason = format!(
                "no {} matches, or it does not have this port, so the outbound has no listener: create the service or correct the reference",
                reference.kind
            );
            let field = format!("networking.outbound[{index}].backendRef");
            report.note(location, field, reason);
            continue;
        }
        let error = validate(&outbound).or_else(|| {
            let is_duplicate = !in_use.insert((outbound.address, outbound.port));
            let reason = "an inbound or an earlier outbound has the same address and port: remove one of them";
            is_duplicate.then(|| ("port", reason.to_owned()))
        });
        if let Some((field, reason)) = error {
            let location = DiagnosticLocation {
                xds_name: &outbound.listener_name(),
                resource: dataplane,
            };
            let field = format!("networking.outbound[{index}].{field}");
            report.error(location, field, reason);
        } else {
            served.push(outbound);
        }
    }
    served
}

/// Returns whether an inbound gets a listener, regardless of its readiness.
pub fn inbound_has_listener(spec: &Inbound) -> bool {
    spec.port != Dataplane::SERVICELESS_PORT && spec.state() != State::Ignored
}

/// Returns the address and port of each inbound that has a listener. Envoy allows only one listener
/// per address and port.
fn inbound_addresses(networking: &Networking) -> impl Iterator<Item = (&str, u32)> {
    let inbounds = networking
        .inbound
        .iter()
        .filter(|item| inbound_has_listener(item));
    inbounds.map(|inbound| {
        (
            or_default(&inbound.address, &networking.address),
            inbound.port,
        )
    })
}

fn or_default<'a>(value: &'a str, fallback: &'a str) -> &'a str {
    if value.is_empty() { fallback } else { value }
}

fn validate(outbound: &ServedOutbound<'_>) -> Option<(&'static str, String)> {
    if outbound.service.is_empty() {
        return Some(("tags", format!("missing required tag {SERVICE}")));
    }
    if outbound.address.parse::<IpAddr>().is_err() {
        let reason = format!("cannot listen on '{}': use an IP address", outbound.address);
        return Some(("address", reason));
    }
    (!(1..=65_535).contains(&outbound.port)).then(|| {
        let reason = format!("{} is not a valid port: use 1 to 65535", outbound.port);
        ("port", reason)
    })
}

#[cfg(test)]
mod tests {
    use torii_index::ProxyId;

    use super::*;
    use crate::testing::resource;

    #[test]
    fn outbound_may_reuse_port_of_ignored_inbound() {
        let served = |state: &str| {
            let text = format!(
                "{{type: Dataplane, name: a, networking: {{address: 10.0.0.1, \
                 inbound: [{{port: 80, state: {state}, tags: {{kuma.io/service: a}}}}], \
                 outbound: [{{address: 10.0.0.1, port: 80, tags: {{kuma.io/service: b}}}}]}}}}"
            );
            let resource = resource(&text);
            let proxy = SidecarProxy {
                id: ProxyId::from_key(&resource.key).unwrap(),
                identity: torii_resource::targetref::ResourceIdentity::default(),
                spec: resource.decode::<Dataplane>().unwrap(),
            };
            outbounds(&proxy, &resource.key, &mut Diagnostics::default()).len()
        };
        assert_eq!((served("NotReady"), served("Ignored")), (0, 1));
    }
}
