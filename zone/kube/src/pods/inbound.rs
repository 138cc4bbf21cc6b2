//! Derives a pod's Dataplane inbounds from the Services that select it (kubernetes §2.4).

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use serde_json::{Value, json};
use torii_resource::kinds::Dataplane;
use torii_resource::tags::{PROTOCOL, SERVICE, Tags};

use super::observed::{SIDECAR, SlimContainer, SlimPod, SlimService, SlimServicePort, is_tcp};
use super::workload::workload_name;

const INSTANCE: &str = "kuma.io/instance";
const NAMESPACE: &str = "k8s.kuma.io/namespace";
/// Protocols that Kuma supports, and the default protocol.
const PROTOCOLS: [&str; 5] = ["http", "http2", "grpc", "kafka", TCP];
const TCP: &str = "tcp";

/// An inbound of a pod: a port and the tags of its service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PodInbound {
    port: u32,
    pub(super) tags: Tags,
    /// `None` if readiness is not known yet.
    ready: Option<bool>,
}

impl PodInbound {
    /// Returns the inbound in Dataplane format.
    pub(super) fn to_document(&self) -> Value {
        let mut document = json!({ "port": self.port, "tags": self.tags });
        if let Some(ready) = self.ready {
            document["health"] = json!({ "ready": ready });
        }
        document
    }
}

/// Returns the pod's inbounds, at least one, and an optional warning about its Services. `services`
/// are the Services in its namespace, sorted by name.
///
/// # Errors
/// Fails if a Service's ignore annotation has an invalid value.
pub(super) fn build_inbounds<'a>(
    pod: &SlimPod,
    services: impl Iterator<Item = &'a SlimService>,
) -> Result<(Vec<PodInbound>, Option<String>), String> {
    let (mut inbounds, mut matching, mut protocol_warning) = (Vec::new(), Vec::new(), None);
    for service in services {
        if service.is_external_name()
            || !service.selects(pod.labels())
            || service
                .is_ignored()
                .map_err(|reason| format!("Service {}: {reason}", service.name_any()))?
        {
            continue;
        }
        matching.push(service.name_any());
        let ports = service.spec.ports.iter();
        for port in ports.filter(|port| is_tcp(&port.protocol)) {
            if let Some((number, container)) = target_port(pod, port) {
                let protocol = resolve_protocol(service, port).unwrap_or_else(|reason| {
                    protocol_warning.get_or_insert(reason);
                    TCP.to_owned()
                });
                inbounds.push(PodInbound {
                    port: number,
                    tags: inbound_tags(pod, service, (port.port, protocol)),
                    ready: readiness(pod, container),
                });
            }
        }
    }
    if !inbounds.is_empty() {
        return Ok((inbounds, protocol_warning));
    }
    let port_warning = (!matching.is_empty()).then(|| {
        format!(
            "no Service that selects this pod ({}) targets one of its TCP ports: targetPort must be a number or the name of a container port",
            matching.join(", ")
        )
    });
    let mut tags = pod_tags(pod);
    let service = format!("{}_{}_svc", workload_name(pod), pod.namespace_name());
    tags.insert(SERVICE.to_owned(), service);
    tags.insert(PROTOCOL.to_owned(), TCP.to_owned());
    tags.insert(INSTANCE.to_owned(), pod.name_any());
    let serviceless = PodInbound {
        port: Dataplane::SERVICELESS_PORT,
        tags,
        ready: readiness(pod, None),
    };
    Ok((vec![serviceless], port_warning))
}

/// Returns the pod port that a Service port targets, and the container that declares it, if any.
fn target_port<'a>(
    pod: &'a SlimPod,
    port: &SlimServicePort,
) -> Option<(u32, Option<&'a SlimContainer>)> {
    let mut declared = pod.long_running_containers().flat_map(|container| {
        let ports = container.ports.iter().filter(|port| is_tcp(&port.protocol));
        ports.map(move |port| (container, port))
    });
    let number = match &port.target_port {
        Some(IntOrString::String(name)) => {
            let (container, port) = declared.find(|(_, port)| port.name == *name)?;
            return Some((port.container_port, Some(container)));
        }
        Some(IntOrString::Int(number)) => u32::try_from(*number).ok()?,
        None => port.port,
    };
    let container = declared.find(|(_, port)| port.container_port == number);
    Some((number, container.map(|(container, _)| container)))
}

/// Returns whether an inbound is ready, which requires its container and the sidecar to be ready.
/// If no container declares the port, all containers must be ready.
fn readiness(pod: &SlimPod, container: Option<&SlimContainer>) -> Option<bool> {
    if pod.is_terminating() || pod.is_marked_unready() {
        return Some(false);
    }
    let relevant = pod.long_running_containers().filter(|other| {
        other.name == SIDECAR || container.is_none_or(|container| container.name == other.name)
    });
    let states = relevant.filter_map(|container| pod.is_ready(&container.name));
    states.reduce(|all_ready, ready| all_ready && ready)
}

/// Returns the tags from the pod's labels and namespace. Labels cannot set the reserved `kuma.io/`
/// tags.
fn pod_tags(pod: &SlimPod) -> Tags {
    let labels = pod.labels().iter();
    let mut tags: Tags = labels
        .filter(|(key, value)| !value.is_empty() && !key.contains("kuma.io/"))
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    tags.insert(NAMESPACE.to_owned(), pod.namespace_name().to_owned());
    tags
}

fn inbound_tags(pod: &SlimPod, service: &SlimService, (number, protocol): (u32, String)) -> Tags {
    let name = &service.name_any();
    let mut tags = pod_tags(pod);
    let service_tags = [
        ("k8s.kuma.io/service-name", name.clone()),
        ("k8s.kuma.io/service-port", number.to_string()),
        (
            SERVICE,
            format!("{name}_{}_svc_{number}", pod.namespace_name()),
        ),
        (PROTOCOL, protocol),
    ];
    tags.extend(service_tags.map(|(key, value)| (key.to_owned(), value)));
    if service.is_headless() {
        tags.insert(INSTANCE.to_owned(), pod.name_any());
    }
    tags
}

/// Returns the port's `appProtocol`, or else the protocol from the Service's annotation, or else
/// `tcp`.
///
/// # Errors
/// Fails if the annotation names an unknown protocol, which would make the control plane reject the
/// whole Dataplane.
fn resolve_protocol(service: &SlimService, port: &SlimServicePort) -> Result<String, String> {
    let supported = |name: &str| {
        let name = name.to_lowercase();
        PROTOCOLS.contains(&name.as_str()).then_some(name)
    };
    if let Some(name) = supported(&port.app_protocol) {
        return Ok(name);
    }
    let key = format!("{}.service.kuma.io/protocol", port.port);
    let Some(annotated) = service.annotations().get(&key) else {
        return Ok(TCP.to_owned());
    };
    supported(annotated).ok_or_else(|| {
        format!(
            "Service {}: invalid {key} value {annotated:?}, using {TCP} instead. Valid values: {}",
            service.name_any(),
            PROTOCOLS.join(", ")
        )
    })
}
