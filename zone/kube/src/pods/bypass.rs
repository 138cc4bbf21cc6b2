//! Describes the addresses that lead to a pod's sidecar without the mesh. A client's sidecar does not
//! know them, so it connects in plaintext.

use kube::ResourceExt as _;

use super::inbound::{is_excluded, target_port};
use super::observed::{SlimPod, SlimService, is_tcp};
use crate::cluster::NamespacedName;

/// Returns a warning about all such addresses, or `None` if there are none.
///
/// `services` have the pod as an endpoint. `foreign` are the Services in other namespaces that list
/// it. They get no inbound, because one namespace must not open ports or add identities in another.
pub(super) fn bypass_warning<'a>(
    pod: &SlimPod,
    services: impl Iterator<Item = &'a SlimService>,
    foreign: impl Iterator<Item = NamespacedName>,
) -> Option<String> {
    if !pod.has_inbounds() || pod.is_not_running() {
        return None;
    }
    let ports = pod
        .long_running_containers()
        .flat_map(|container| &container.ports);
    let mut addresses: Vec<_> = ports
        .filter(|port| port.host_port > 0 && is_tcp(&port.protocol))
        .filter(|port| !is_excluded(pod, port.container_port))
        .map(|port| format!("hostPort {}", port.host_port))
        .collect();
    for service in services.filter(|service| targets_sidecar(service, pod)) {
        let mut balancers = service.status.load_balancer.ingress.iter();
        let name = service.name_any();
        if service.spec.r#type == "NodePort" {
            addresses.push(format!("the nodePort of Service {name}"));
        } else if balancers.any(|ingress| ingress.ip.is_empty() || ingress.ip_mode == "Proxy") {
            addresses.push(format!("the load balancer of Service {name}"));
        }
    }
    addresses.extend(foreign.map(|(namespace, name)| {
        format!("Service {namespace}/{name} (its EndpointSlice is in another namespace)")
    }));
    (!addresses.is_empty()).then(|| {
        format!(
            "Connections to {} bypass the mesh: no policies apply, and strict mTLS rejects them. \
Use the name of a Service in this namespace or a gateway, or list the port in traffic.kuma.io/exclude-inbound-ports",
            addresses.join(", ")
        )
    })
}

/// Returns `true` if the Service targets a port that is redirected to the pod's sidecar.
fn targets_sidecar(service: &SlimService, pod: &SlimPod) -> bool {
    let ports = service
        .spec
        .ports
        .iter()
        .filter(|port| is_tcp(&port.protocol));
    let mut targets = ports.filter_map(|port| target_port(pod, port));
    targets.any(|(port, _)| !is_excluded(pod, port))
}
