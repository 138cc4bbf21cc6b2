//! Resolves the inbounds of a Dataplane to addresses, names and protocols. Invalid inbounds are
//! reported and omitted.

use std::collections::BTreeMap;
use std::net::IpAddr;

use torii_index::Protocol;
use torii_ir::{DiagnosticLocation, Diagnostics, MtlsMode};
use torii_proto::kuma::mesh::v1alpha1::Mesh;
use torii_proto::kuma::mesh::v1alpha1::certificate_authority_backend::Mode;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound as Spec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::ServiceProbe;
use torii_resource::ResourceKey;
use torii_resource::kinds::mesh_tls::MeshTlsMode;
use torii_resource::tags::{PROTOCOL, SERVICE, Tags};
use torii_resource::targetref::MatchedPolicies;

use crate::outbound::inbound_has_listener;
use crate::policy::tls;

/// Returns the mTLS mode of an inbound that the `matched` policies select.
pub fn mtls_mode(mesh: &Mesh, matched: &MatchedPolicies) -> MtlsMode {
    let enabled = mesh.mtls.as_ref().and_then(|mtls| {
        mtls.backends
            .iter()
            .find(|backend| !backend.name.is_empty() && backend.name == mtls.enabled_backend)
    });
    match (enabled.map(|backend| backend.mode()), tls::mode(matched)) {
        (None, _) => MtlsMode::Off,
        (_, Some(MeshTlsMode::Strict)) | (Some(Mode::Strict), None) => MtlsMode::Strict,
        (_, Some(MeshTlsMode::Permissive)) | (Some(Mode::Permissive), None) => MtlsMode::Permissive,
    }
}

/// A validated inbound.
#[derive(Debug)]
pub struct ServedInbound<'a> {
    /// Name of the Envoy listener.
    pub listener: String,
    /// Index in the Dataplane's inbounds.
    pub(crate) index: usize,
    /// Address that the listener binds.
    pub address: &'a str,
    /// Port that the listener binds.
    pub port: u32,
    /// Whether connections reach the listener through transparent proxy redirection.
    pub(crate) transparent: bool,
    /// Name of the Envoy cluster.
    pub(crate) cluster: String,
    /// Where the traffic goes.
    pub workload: InboundWorkload<'a>,
    pub(crate) service: &'a str,
    pub(crate) tags: &'a Tags,
    /// Health probe of the application, if configured.
    pub probe: Option<&'a ServiceProbe>,
}

impl ServedInbound<'_> {
    /// Returns the application's address if connections to it would be redirected back to the sidecar.
    /// `host` has the addresses of the sidecar's host, or none if they are unknown.
    pub fn redirected_ip(&self, host: &[IpAddr]) -> Option<IpAddr> {
        let ip: IpAddr = self.workload.address.parse().ok()?;
        // A packet with a loopback source cannot leave the host, for example to a container on a bridge.
        let is_local =
            host.is_empty() || host.contains(&ip) || self.workload.address == self.address;
        (self.transparent && !ip.is_loopback() && is_local).then_some(ip)
    }
}

/// The application that an inbound forwards to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InboundWorkload<'a> {
    /// An IP address or a DNS name.
    pub address: &'a str,
    /// From 1 to 65535.
    pub port: u32,
    /// Unknown protocols are treated as TCP.
    pub(crate) protocol: Protocol,
}

impl InboundWorkload<'_> {
    /// Returns whether one listener can serve both. TCP is the default, so it contradicts no other
    /// protocol: a headless Service often declares none for the port of an HTTP Service.
    fn is_compatible_with(self, other: Self) -> bool {
        let protocols = [self.protocol, other.protocol];
        (self.address, self.port) == (other.address, other.port)
            && (self.protocol == other.protocol || protocols.contains(&Protocol::Tcp))
    }
}

/// Returns the valid inbounds of a Dataplane in document order.
pub fn inbounds<'a>(
    networking: &'a Networking,
    dataplane: &ResourceKey,
    report: &mut Diagnostics,
) -> Vec<ServedInbound<'a>> {
    let transparent = networking
        .transparent_proxying
        .as_ref()
        .is_some_and(|proxying| {
            proxying.redirect_port_inbound != 0 && proxying.redirect_port_outbound != 0
        });
    let mut listeners: BTreeMap<String, (InboundWorkload<'a>, &'a str)> = BTreeMap::new();
    let mut clusters: BTreeMap<String, InboundWorkload<'a>> = BTreeMap::new();
    let mut served = Vec::new();
    for (index, spec) in networking.inbound.iter().enumerate() {
        if !inbound_has_listener(spec) {
            continue;
        }
        let mut inbound = resolve_inbound(index, spec, networking, transparent);
        let first = listeners.get(&inbound.listener).copied();
        let error = validate(&inbound).or_else(|| {
            let reason = "an earlier inbound has the same address and port: remove one of them";
            let (workload, _) = first?;
            (!workload.is_compatible_with(inbound.workload)).then(|| ("port", reason.to_owned()))
        });
        let location = DiagnosticLocation {
            xds_name: &inbound.listener,
            resource: dataplane,
        };
        if let Some((field, reason)) = error {
            report.error(
                location,
                format!("networking.inbound[{index}].{field}"),
                reason,
            );
            continue;
        }
        if let Some((_, service)) = first {
            // This happens when two Kubernetes Services target the same port of a pod.
            let reason = format!(
                "an earlier inbound has the same address, port and application, so the policies of service '{service}' apply to this traffic"
            );
            report.note(
                location,
                format!("networking.inbound[{index}].port"),
                reason,
            );
            continue;
        }
        listeners.insert(
            inbound.listener.clone(),
            (inbound.workload, inbound.service),
        );
        let existing = clusters
            .entry(inbound.cluster.clone())
            .or_insert(inbound.workload);
        if *existing != inbound.workload {
            // Same port with a different address or protocol. Kuma would route to only one of them.
            inbound.cluster = format!("{}-{index}", inbound.cluster);
        }
        served.push(inbound);
    }
    served
}

fn resolve_inbound<'a>(
    index: usize,
    spec: &'a Spec,
    networking: &'a Networking,
    transparent: bool,
) -> ServedInbound<'a> {
    let or_default =
        |value: &'a str, fallback: &'a str| if value.is_empty() { fallback } else { value };
    let address = or_default(&spec.address, &networking.address);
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
        workload: InboundWorkload {
            address: or_default(&spec.service_address, address),
            port,
            protocol: Protocol::parse(protocol).unwrap_or(Protocol::Tcp),
        },
        index,
        service: spec.tags.get(SERVICE).map_or("", String::as_str),
        tags: &spec.tags,
        probe: spec.service_probe.as_ref(),
    }
}

/// Returns the name of the Envoy listener for inbound connections to this address.
pub fn listener_name(address: &str, port: u32) -> String {
    if address.contains(':') {
        format!("inbound:[{address}]:{port}")
    } else {
        format!("inbound:{address}:{port}")
    }
}

/// Returns the field and reason if Envoy would reject the inbound.
fn validate(inbound: &ServedInbound<'_>) -> Option<(&'static str, String)> {
    let port = |field, port: u32| {
        let is_valid = (1..=65_535).contains(&port);
        (!is_valid).then(|| (field, format!("{port} is not a valid port: use 1 to 65535")))
    };
    if inbound.service.is_empty() {
        let reason = format!("missing required tag {SERVICE}");
        return Some(("tags", reason));
    }
    if inbound.address.parse::<IpAddr>().is_err() {
        let reason = format!("cannot listen on '{}': use an IP address", inbound.address);
        return Some(("address", reason));
    }
    port("port", inbound.port).or_else(|| port("servicePort", inbound.workload.port))
}
