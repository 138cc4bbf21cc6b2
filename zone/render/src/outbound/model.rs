//! Outbounds as they are served. What cannot be served is reported and left out.

use std::collections::BTreeSet;
use std::net::IpAddr;

use torii_mesh::SidecarProxy;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Outbound as Spec;
use torii_resource::ResourceKey;
use torii_resource::tags::{SERVICE, Tags};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::inbound::model::has_listener;

/// Address of an outbound that names none.
const LOOPBACK: &str = "127.0.0.1";

/// An outbound that can be listened on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServedOutbound<'a> {
    /// Position in the document; none: applications reach it by a name of the mesh.
    pub(crate) index: Option<usize>,
    pub(crate) address: &'a str,
    pub(crate) port: u32,
    /// Connections are redirected to the proxy by the kernel.
    pub(crate) transparent: bool,
    pub(crate) service: &'a str,
    pub(crate) tags: &'a Tags,
}

impl<'a> ServedOutbound<'a> {
    /// Outbound of this position in a Dataplane, as it is written there.
    pub(crate) fn written(proxy: &'a SidecarProxy, index: usize) -> Option<Self> {
        let spec = proxy.outbounds().get(index)?;
        let redirection = proxy.redirection();
        let redirected = redirection.is_some_and(|one| one.redirect_port_outbound != 0);
        let address = or(&spec.address, LOOPBACK);
        let own_machine = address.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
        Some(Self {
            index: Some(index),
            address,
            port: spec.port,
            // What applications send to their own machine is never redirected (names §5.2).
            transparent: redirected && !own_machine,
            service: spec.tags.get(SERVICE).map_or("", String::as_str),
            tags: &spec.tags,
        })
    }

    /// Outbound of a port of a name, whose virtual address this is.
    pub(crate) fn named(address: &'a str, port: u16, tags: &'a Tags) -> Self {
        Self {
            index: None,
            address,
            port: u32::from(port),
            transparent: true,
            service: tags.get(SERVICE).map_or("", String::as_str),
            tags,
        }
    }

    /// Name of the Envoy listener.
    pub(crate) fn listener(&self) -> String {
        let Self { address, port, .. } = self;
        if address.contains(':') {
            format!("outbound:[{address}]:{port}")
        } else {
            format!("outbound:{address}:{port}")
        }
    }
}

/// The outbounds of a Dataplane in order of the document.
pub(crate) fn outbounds<'a>(
    proxy: &'a SidecarProxy,
    dataplane: &ResourceKey,
    report: &mut RenderDiagnostics,
) -> Vec<ServedOutbound<'a>> {
    let networking = proxy.spec.networking.as_ref();
    let mut taken: BTreeSet<_> = networking.into_iter().flat_map(inbounds).collect();
    let mut all = Vec::new();
    for (index, spec) in proxy.outbounds().iter().enumerate() {
        let Some(outbound) = ServedOutbound::written(proxy, index) else {
            continue;
        };
        let fault = check(spec, &outbound).or_else(|| {
            let again = !taken.insert((outbound.address, outbound.port));
            let reason = "something before it listens on the same address and port: leave one";
            again.then(|| ("port", reason.to_owned()))
        });
        if let Some((field, reason)) = fault {
            let place = DiagnosticLocation {
                part: &outbound.listener(),
                resource: dataplane,
            };
            let field = format!("networking.outbound[{index}].{field}");
            report.error(place, field, reason);
        } else {
            all.push(outbound);
        }
    }
    all
}

/// Address and port of each inbound that has a listener: Envoy takes one for both.
fn inbounds(networking: &Networking) -> impl Iterator<Item = (&str, u32)> {
    let inbounds = networking.inbound.iter().filter(|one| has_listener(one));
    inbounds.map(|inbound| (or(&inbound.address, &networking.address), inbound.port))
}

fn or<'a>(given: &'a str, other: &'a str) -> &'a str {
    if given.is_empty() { other } else { given }
}

fn check(spec: &Spec, outbound: &ServedOutbound<'_>) -> Option<(&'static str, String)> {
    if outbound.service.is_empty() {
        let reason = if spec.backend_ref.is_some() {
            format!("a backendRef is not supported: name the service by the tag {SERVICE}")
        } else {
            format!("the tag {SERVICE} is missing: add it")
        };
        return Some(("tags", reason));
    }
    if outbound.address.parse::<IpAddr>().is_err() {
        let reason = format!(
            "'{}' cannot be listened on: give an IP address",
            outbound.address
        );
        return Some(("address", reason));
    }
    (!(1..=65_535).contains(&outbound.port)).then(|| {
        let reason = format!("{} is not a port: use one from 1 to 65535", outbound.port);
        ("port", reason)
    })
}

#[cfg(test)]
mod tests {
    use torii_mesh::ProxyId;
    use torii_resource::kinds;

    use super::*;
    use crate::explain::tests::resource;

    #[test]
    fn an_outbound_may_have_the_place_of_an_inbound_without_a_listener() {
        let served = |state: &str| {
            let text = format!(
                "{{type: Dataplane, name: a, networking: {{address: 10.0.0.1, \
                 inbound: [{{port: 80, state: {state}, tags: {{kuma.io/service: a}}}}], \
                 outbound: [{{address: 10.0.0.1, port: 80, tags: {{kuma.io/service: b}}}}]}}}}"
            );
            let resource = resource(&text);
            let proxy = SidecarProxy {
                id: ProxyId::of(&resource.key).unwrap(),
                spec: resource.decode::<kinds::Dataplane>().unwrap(),
            };
            outbounds(&proxy, &resource.key, &mut RenderDiagnostics::default()).len()
        };
        assert_eq!((served("NotReady"), served("Ignored")), (0, 1));
    }
}
