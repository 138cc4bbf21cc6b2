//! Inbounds of a pod: the services that it serves, by the Services that lead to it (kubernetes §2.4).

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};
use torii_resource::kinds::Dataplane;
use torii_resource::tags::{PROTOCOL, SERVICE, Tags};

use super::observed::{SIDECAR, SlimContainer, SlimPod, SlimService, SlimServicePort, is_tcp};
use super::workload::workload;

const INSTANCE: &str = "kuma.io/instance";
const NAMESPACE: &str = "k8s.kuma.io/namespace";
/// Protocols that Kuma knows, and the one of a port that names none.
const PROTOCOLS: [&str; 5] = ["http", "http2", "grpc", "kafka", TCP];
const TCP: &str = "tcp";

/// Inbound of a pod: a port, with the tags of its service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PodInbound {
    port: u32,
    pub(super) tags: Tags,
    /// `None`: nobody knows yet.
    ready: Option<bool>,
}

impl PodInbound {
    /// Returns the inbound as it stands in a Dataplane.
    pub(super) fn to_document(&self) -> Value {
        let mut document = json!({ "port": self.port, "tags": self.tags });
        if let Some(ready) = self.ready {
            document["health"] = json!({ "ready": ready });
        }
        document
    }
}

/// The services of a pod, one at least, and what is wrong with the Services that should lead to it. `services`: those of its
/// namespace, in order of their names.
///
/// # Errors
/// When an annotation of a Service has a word that is none.
pub(super) fn inbounds<'a>(
    pod: &SlimPod,
    services: impl Iterator<Item = &'a SlimService>,
) -> Result<(Vec<PodInbound>, Option<String>), String> {
    let (mut inbounds, mut matching, mut unknown) = (Vec::new(), Vec::new(), None);
    for service in services {
        if service.is_external_name()
            || !service.selects(&pod.metadata.labels)
            || service
                .is_ignored()
                .map_err(|reason| format!("Service {}: {reason}", service.metadata.name))?
        {
            continue;
        }
        matching.push(service.metadata.name.as_str());
        let ports = service.spec.ports.iter();
        for port in ports.filter(|port| is_tcp(&port.protocol)) {
            if let Some((number, container)) = target(pod, port) {
                let protocol = protocol(service, port).unwrap_or_else(|reason| {
                    unknown.get_or_insert(reason);
                    TCP.to_owned()
                });
                inbounds.push(PodInbound {
                    port: number,
                    tags: tags(pod, service, (port.port, protocol)),
                    ready: readiness(pod, container),
                });
            }
        }
    }
    if !inbounds.is_empty() {
        return Ok((inbounds, unknown));
    }
    let unreached = (!matching.is_empty()).then(|| {
        format!(
            "Services select it ({}), and none leads to a TCP port of it: targetPort must be a number, or the name of a port that a container has",
            matching.join(", ")
        )
    });
    let mut tags = own_tags(pod);
    let service = format!("{}_{}_svc", workload(&pod.metadata), pod.metadata.namespace);
    tags.insert(SERVICE.to_owned(), service);
    tags.insert(PROTOCOL.to_owned(), TCP.to_owned());
    tags.insert(INSTANCE.to_owned(), pod.metadata.name.clone());
    let alone = PodInbound {
        port: Dataplane::NO_PORT,
        tags,
        ready: readiness(pod, None),
    };
    Ok((vec![alone], unreached))
}

/// The port of the pod that a port of a Service leads to, and who says that he has it.
fn target<'a>(
    pod: &'a SlimPod,
    port: &SlimServicePort,
) -> Option<(u32, Option<&'a SlimContainer>)> {
    let mut declared = pod.lasting().flat_map(|container| {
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

/// Whether a service of the pod answers: its container does, and the proxy before it. When no container says that it has the
/// port, all have to.
fn readiness(pod: &SlimPod, container: Option<&SlimContainer>) -> Option<bool> {
    if pod.is_leaving() || pod.is_kept_out() {
        return Some(false);
    }
    let concerned = pod.lasting().filter(|other| {
        other.name == SIDECAR || container.is_none_or(|container| container.name == other.name)
    });
    let known = concerned.filter_map(|container| pod.is_ready(&container.name));
    known.reduce(|one, other| one && other)
}

/// Returns the tags that the pod has by its labels and namespace. Kuma's own words are not for its labels to say.
fn own_tags(pod: &SlimPod) -> Tags {
    let labels = pod.metadata.labels.iter();
    let mut tags: Tags = labels
        .filter(|(key, value)| !value.is_empty() && !key.contains("kuma.io/"))
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    tags.insert(NAMESPACE.to_owned(), pod.metadata.namespace.clone());
    tags
}

fn tags(pod: &SlimPod, service: &SlimService, (number, protocol): (u32, String)) -> Tags {
    let name = &service.metadata.name;
    let mut tags = own_tags(pod);
    let own = [
        ("k8s.kuma.io/service-name", name.clone()),
        ("k8s.kuma.io/service-port", number.to_string()),
        (
            SERVICE,
            format!("{name}_{}_svc_{number}", pod.metadata.namespace),
        ),
        (PROTOCOL, protocol),
    ];
    tags.extend(own.map(|(key, value)| (key.to_owned(), value)));
    if service.is_headless() {
        tags.insert(INSTANCE.to_owned(), pod.metadata.name.clone());
    }
    tags
}

/// Returns the protocol that the port itself names, else an annotation of its Service, else `tcp`.
///
/// # Errors
/// When the annotation has a word that is none: the door would take nothing of the pod.
fn protocol(service: &SlimService, port: &SlimServicePort) -> Result<String, String> {
    let known = |said: &str| {
        let said = said.to_lowercase();
        PROTOCOLS.contains(&said.as_str()).then_some(said)
    };
    if let Some(said) = known(&port.app_protocol) {
        return Ok(said);
    }
    let key = format!("{}.service.kuma.io/protocol", port.port);
    let Some(noted) = service.metadata.annotations.get(&key) else {
        return Ok(TCP.to_owned());
    };
    known(noted).ok_or_else(|| {
        format!(
            "Service {}: {key} is {noted:?}, and counts as {TCP}: it must be one of {}",
            service.metadata.name,
            PROTOCOLS.join(", ")
        )
    })
}
