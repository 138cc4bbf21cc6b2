//! Inbounds as they are served: addresses, names, protocol. What cannot be served is reported and left out.

use std::collections::BTreeMap;
use std::net::IpAddr;

use torii_mesh::Protocol;
use torii_proto::kuma::mesh::v1alpha1::Mesh;
use torii_proto::kuma::mesh::v1alpha1::certificate_authority_backend::Mode;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound as Spec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::{ServiceProbe, State};
use torii_resource::ResourceKey;
use torii_resource::kinds::Dataplane;
use torii_resource::tags::{PROTOCOL, SERVICE, Tags};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};

/// Security of connections, and how they are told apart (mesh-traffic §1.9).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Security {
    /// The mesh has no mTLS.
    Off,
    /// Proxies of the mesh alone.
    Strict,
    /// Proxies of the mesh, and anybody in plain text.
    Permissive,
}

impl Security {
    pub(crate) fn of(mesh: &Mesh) -> Self {
        let enabled = mesh.mtls.as_ref().and_then(|mtls| {
            mtls.backends
                .iter()
                .find(|backend| !backend.name.is_empty() && backend.name == mtls.enabled_backend)
        });
        match enabled.map(|backend| backend.mode()) {
            None => Self::Off,
            Some(Mode::Strict) => Self::Strict,
            Some(Mode::Permissive) => Self::Permissive,
        }
    }
}

/// An inbound that can be served.
#[derive(Debug)]
pub(crate) struct ServedInbound<'a> {
    /// Name of the Envoy listener.
    pub(crate) listener: String,
    /// Address that it listens on.
    pub(crate) address: &'a str,
    pub(crate) port: u32,
    /// Connections are redirected to the proxy by the kernel.
    pub(crate) transparent: bool,
    /// Name of the Envoy cluster.
    pub(crate) cluster: String,
    pub(crate) workload: Workload<'a>,
    /// The workload is outside of the mesh: it wants to be asked by its own name, and is not told who asks.
    pub(crate) outside: bool,
    pub(crate) service: &'a str,
    pub(crate) tags: &'a Tags,
    /// Probe that finds out whether the workload takes connections; none: nobody wants to know.
    pub(crate) probe: Option<&'a ServiceProbe>,
}

/// Application that the inbound sends to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Workload<'a> {
    pub(crate) address: &'a str,
    pub(crate) port: u32,
    /// Protocol; one that is not known is treated as bytes.
    pub(crate) protocol: Protocol,
}

/// Whether an inbound is served at all, ready or not.
pub(crate) fn has_listener(spec: &Spec) -> bool {
    spec.port != Dataplane::NO_PORT && spec.state() != State::Ignored
}

/// The inbounds of a Dataplane in order of the document.
pub(crate) fn inbounds<'a>(
    networking: &'a Networking,
    dataplane: &ResourceKey,
    report: &mut RenderDiagnostics,
) -> Vec<ServedInbound<'a>> {
    let transparent = networking
        .transparent_proxying
        .as_ref()
        .is_some_and(|one| one.redirect_port_inbound != 0 && one.redirect_port_outbound != 0);
    let mut listeners: BTreeMap<String, (Workload<'a>, &'a str)> = BTreeMap::new();
    let mut clusters: BTreeMap<String, Workload<'a>> = BTreeMap::new();
    let mut all = Vec::new();
    for (index, spec) in networking.inbound.iter().enumerate() {
        if !has_listener(spec) {
            continue;
        }
        let mut inbound = inbound(spec, networking, transparent);
        let first = listeners.get(&inbound.listener).copied();
        let fault = check(&inbound).or_else(|| {
            let reason = "an inbound before it has the same address and port: leave one";
            let (workload, _) = first?;
            (workload != inbound.workload).then(|| ("port", reason.to_owned()))
        });
        let place = DiagnosticLocation {
            part: &inbound.listener,
            resource: dataplane,
        };
        if let Some((field, reason)) = fault {
            report.error(
                place,
                format!("networking.inbound[{index}].{field}"),
                reason,
            );
            continue;
        }
        if let Some((_, service)) = first {
            // As when two Services of Kubernetes lead to one port of a pod.
            let reason = format!(
                "an inbound before it serves the same: what comes here has the policies of service '{service}'"
            );
            report.note(place, format!("networking.inbound[{index}].port"), reason);
            continue;
        }
        listeners.insert(
            inbound.listener.clone(),
            (inbound.workload, inbound.service),
        );
        let known = clusters
            .entry(inbound.cluster.clone())
            .or_insert(inbound.workload);
        if *known != inbound.workload {
            // The same port at another address or of another protocol: Kuma sends to one of them only.
            inbound.cluster = format!("{}-{index}", inbound.cluster);
        }
        all.push(inbound);
    }
    all
}

fn inbound<'a>(spec: &'a Spec, networking: &'a Networking, transparent: bool) -> ServedInbound<'a> {
    let or = |given: &'a str, other: &'a str| if given.is_empty() { other } else { given };
    let address = or(&spec.address, &networking.address);
    let port = match spec.service_port {
        0 => spec.port,
        port => port,
    };
    let protocol = spec.tags.get(PROTOCOL).unwrap_or(&spec.protocol);
    ServedInbound {
        listener: listener_name(address, spec.port),
        address,
        port: spec.port,
        transparent,
        cluster: format!("localhost:{port}"),
        workload: Workload {
            address: or(&spec.service_address, address),
            port,
            protocol: Protocol::parse(protocol).unwrap_or(Protocol::Tcp),
        },
        outside: false,
        service: spec.tags.get(SERVICE).map_or("", String::as_str),
        tags: &spec.tags,
        probe: spec.service_probe.as_ref(),
    }
}

fn listener_name(address: &str, port: u32) -> String {
    if address.contains(':') {
        format!("inbound:[{address}]:{port}")
    } else {
        format!("inbound:{address}:{port}")
    }
}

/// Fault for which Envoy would refuse the inbound.
fn check(inbound: &ServedInbound<'_>) -> Option<(&'static str, String)> {
    let port = |field, port: u32| {
        let good = (1..=65_535).contains(&port);
        (!good).then(|| {
            (
                field,
                format!("{port} is not a port: use one from 1 to 65535"),
            )
        })
    };
    if inbound.service.is_empty() {
        let reason = format!("the tag {SERVICE} is missing: add it");
        return Some(("tags", reason));
    }
    if inbound.address.parse::<IpAddr>().is_err() {
        let reason = format!(
            "'{}' cannot be listened on: give an IP address",
            inbound.address
        );
        return Some(("address", reason));
    }
    port("port", inbound.port).or_else(|| port("servicePort", inbound.workload.port))
}
