//! Derives a pod's Dataplane inbounds from the Services that select it (kubernetes §2.4).

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use serde_json::{Value, json};
use torii_resource::kinds::{Dataplane, PodInboundRole};
use torii_resource::tags::{PROTOCOL, SERVICE, Tags};
use torii_transparent_proxy::parse_port_ranges;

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
    /// Name of the container port, or empty.
    name: String,
    /// Set if the inbound is not at the Dataplane's address.
    address: Option<String>,
    pub(super) tags: Tags,
    /// `None` if readiness is not known yet.
    ready: Option<bool>,
}

impl PodInbound {
    /// Returns the inbound in Dataplane format.
    pub(super) fn to_document(&self) -> Value {
        let mut document = json!({ "port": self.port, "tags": self.tags });
        if !self.name.is_empty() {
            document["name"] = self.name.as_str().into();
        }
        if let Some(address) = &self.address {
            document["address"] = address.as_str().into();
        }
        if let Some(ready) = self.ready {
            document["health"] = json!({ "ready": ready });
        }
        document
    }

    fn with_role(mut self, role: PodInboundRole) -> Self {
        let tag = role.tag_value().map(str::to_owned);
        self.tags
            .extend(tag.map(|value| (PodInboundRole::TAG.to_owned(), value)));
        self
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
    let mut inbounds = Vec::new();
    let mut matching = Vec::new();
    let mut warning = None;
    let mut targeted = BTreeSet::new();
    for service in services {
        if service.is_external_name() || !(service.lists_pod || service.selects(pod.labels())) {
            continue;
        }
        let ports = service
            .spec
            .ports
            .iter()
            .filter(|port| is_tcp(&port.protocol))
            .filter_map(|port| Some((port, target_port(pod, port)?)));
        targeted.extend(ports.clone().map(|(_, (number, _))| number));
        let is_ignored = service.is_ignored();
        if is_ignored.map_err(|reason| format!("Service {}: {reason}", service.name_any()))? {
            continue;
        }
        matching.push(service.name_any());
        warning = warning.or_else(|| kube_proxy_warning(service));
        for (port, (number, container)) in ports {
            let protocol = resolve_protocol(service, port).unwrap_or_else(|reason| {
                warning.get_or_insert(reason);
                TCP.to_owned()
            });
            // Such a Service sends to the application whatever its state, so only the sidecar counts.
            let ignores_readiness = service.spec.publish_not_ready_addresses;
            let inbound = PodInbound {
                port: number,
                name: port_name(container, number),
                address: None,
                tags: inbound_tags(pod, service, port.port, protocol),
                ready: if ignores_readiness && !pod.is_terminating() && !pod.is_marked_unready() {
                    pod.is_ready(SIDECAR)
                } else {
                    readiness(pod, container)
                },
            };
            if is_excluded(pod, number) {
                inbounds.push(inbound.with_role(PodInboundRole::Excluded));
                continue;
            }
            let second_ip = pod.second_ip().filter(|ip| service.has_family_of(ip));
            let second = second_ip.map(|ip| PodInbound {
                address: Some(ip.to_owned()),
                ..inbound.clone().with_role(PodInboundRole::SecondAddress)
            });
            inbounds.extend([inbound].into_iter().chain(second));
        }
    }
    if inbounds.is_empty() {
        inbounds.push(serviceless_inbound(pod));
        warning = (!matching.is_empty()).then(|| {
            format!(
                "no Service that selects this pod ({}) targets one of its TCP ports: targetPort must be a number or the name of a container port",
                matching.join(", ")
            )
        });
    }
    inbounds.extend(container_ports(pod, &inbounds[0], targeted));
    Ok((inbounds, warning))
}

/// Returns the inbound that gives a pod without a Service its identity.
fn serviceless_inbound(pod: &SlimPod) -> PodInbound {
    let mut tags = pod_tags(pod);
    let service = format!("{}_{}_svc", workload_name(pod), pod.namespace_name());
    tags.insert(SERVICE.to_owned(), service);
    tags.insert(PROTOCOL.to_owned(), TCP.to_owned());
    tags.insert(INSTANCE.to_owned(), pod.name_any());
    PodInbound {
        port: Dataplane::SERVICELESS_PORT,
        name: String::new(),
        address: None,
        tags,
        ready: readiness(pod, None),
    }
}

/// Returns an inbound for each declared TCP port of the application that is not in `targeted`, so
/// that other sidecars can reach it at the pod's address. It has the tags of the pod's `first` inbound.
fn container_ports(
    pod: &SlimPod,
    first: &PodInbound,
    mut targeted: BTreeSet<u32>,
) -> Vec<PodInbound> {
    let mut inbounds = Vec::new();
    for container in pod
        .long_running_containers()
        .filter(|container| container.name != SIDECAR)
    {
        let ports = container.ports.iter().filter(|port| is_tcp(&port.protocol));
        for port in ports.map(|port| port.container_port) {
            if port == Dataplane::SERVICELESS_PORT
                || is_excluded(pod, port)
                || !targeted.insert(port)
            {
                continue;
            }
            let mut inbound = PodInbound {
                port,
                name: port_name(Some(container), port),
                ready: readiness(pod, Some(container)),
                ..first.clone()
            };
            inbound.tags.insert(PROTOCOL.to_owned(), TCP.to_owned());
            inbounds.push(inbound.with_role(PodInboundRole::ContainerPort));
        }
    }
    inbounds
}

/// Returns the name that `container` declares for a TCP port, or an empty string.
fn port_name(container: Option<&SlimContainer>, number: u32) -> String {
    let mut ports = container.into_iter().flat_map(|container| &container.ports);
    let port = ports.find(|port| port.container_port == number && is_tcp(&port.protocol));
    port.map(|port| port.name.clone()).unwrap_or_default()
}

/// Returns whether connections to `port` bypass the pod's sidecar.
pub(super) fn is_excluded(pod: &SlimPod, port: u32) -> bool {
    let list: Option<String> = pod
        .annotations()
        .get("traffic.kuma.io/exclude-inbound-ports")
        .map(|list| list.split_whitespace().collect());
    let mut ranges = list
        .and_then(|list| parse_port_ranges(&list).ok())
        .into_iter()
        .flatten();
    ranges.any(|range| u16::try_from(port).is_ok_and(|port| range.contains(port)))
}

/// Returns a warning if the Service relies on how kube-proxy chooses an endpoint.
fn kube_proxy_warning(service: &SlimService) -> Option<String> {
    let (field, alternative) = if service.spec.session_affinity == "ClientIP" {
        ("sessionAffinity", "Remove it")
    } else if service.spec.internal_traffic_policy == "Local" {
        ("internalTrafficPolicy", "Set it to Cluster")
    } else {
        return None;
    };
    Some(format!(
        "Service {}: spec.{field} has no effect on clients with a sidecar, which choose among all ready pods. \
{alternative}, or annotate the Service with kuma.io/ignore to keep it out of the mesh",
        service.name_any()
    ))
}

/// Returns the pod port that a Service port targets, and the container that declares it, if any.
pub(super) fn target_port<'a>(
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
    let mut tags: Tags = pod
        .labels()
        .iter()
        .filter(|(key, value)| !value.is_empty() && !key.contains("kuma.io/"))
        .filter(|(key, _)| *key != PodInboundRole::TAG)
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    tags.insert(NAMESPACE.to_owned(), pod.namespace_name().to_owned());
    tags
}

fn inbound_tags(pod: &SlimPod, service: &SlimService, number: u32, protocol: String) -> Tags {
    let name = &service.name_any();
    let mut tags = pod_tags(pod);
    let service_tags = [
        (PodInboundRole::SERVICE_NAME_TAG, name.clone()),
        ("k8s.kuma.io/service-port", number.to_string()),
        (SERVICE, service.service_tag(number)),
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
pub(super) fn resolve_protocol(
    service: &SlimService,
    port: &SlimServicePort,
) -> Result<String, String> {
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
