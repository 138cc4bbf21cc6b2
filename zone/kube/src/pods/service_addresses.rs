//! Converts a Service to a KubernetesService, which makes sidecars route its addresses through the
//! mesh (kubernetes §2.4.2, decision 021).

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde_json::{Value, json};
use torii_resource::kinds::{KubernetesService, KubernetesServicePort, MeshServiceTemplate};
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;

use super::observed::{SlimService, is_tcp};

/// Returns the KubernetesService object of a Service, or `None` if kube-proxy keeps routing it and it
/// has no MeshServices.
///
/// `pods` has an item for each endpoint of the Service: its mesh if it is a pod that receives traffic
/// through a sidecar, otherwise `None`.
pub(super) fn convert_service(
    service: &SlimService,
    pods: impl Iterator<Item = Option<String>>,
    mesh_services: Vec<MeshServiceTemplate>,
) -> Option<Value> {
    let routed = routed_addresses(service, pods);
    if routed.is_none() && mesh_services.is_empty() {
        return None;
    }
    let meta = &service.metadata;
    let labels = json!({ label::ORIGIN: ORIGIN_ZONE });
    Some(json!({
        "metadata": { "name": meta.name, "namespace": meta.namespace, "labels": labels },
        "spec": KubernetesService { mesh_services, ..routed.unwrap_or_default() },
    }))
}

/// Returns the addresses that the mesh routes. A headless Service has none, because its names
/// resolve to pod addresses, which the Dataplanes contain.
fn routed_addresses(
    service: &SlimService,
    pods: impl Iterator<Item = Option<String>>,
) -> Option<KubernetesService> {
    let spec = &service.spec;
    // An invalid annotation is reported when the Service's pods are converted.
    if service.is_external_name() || service.is_ignored() == Ok(true) {
        return None;
    }
    let balancers = service.status.load_balancer.ingress.iter();
    // In this mode, Kubernetes sends even traffic from pods through the load balancer.
    let balancers = balancers.filter(|ingress| ingress.ip_mode != "Proxy");
    let ports = spec
        .ports
        .iter()
        .filter(|port| is_tcp(&port.protocol))
        .filter_map(|port| {
            Some(KubernetesServicePort {
                port: port.port.try_into().ok()?,
                service: service.service_tag(port.port),
            })
        });
    let mut converted = KubernetesService {
        cluster_ips: parse_ips(spec.cluster_ips.iter().chain([&spec.cluster_ip])),
        external_ips: parse_ips(
            balancers
                .map(|ingress| &ingress.ip)
                .chain(&spec.external_ips),
        ),
        ports: ports.collect(),
        ..KubernetesService::default()
    };
    if converted.cluster_ips.is_empty() || converted.ports.is_empty() {
        return None;
    }
    for mesh in pods {
        converted.other_pods += u32::from(mesh.is_none());
        converted.meshes.extend(mesh);
    }
    // A Service that selects no pods is kept, because another zone may have its endpoints.
    let may_be_remote = !spec.selector.is_empty() && converted.other_pods == 0;
    (!converted.meshes.is_empty() || may_be_remote).then_some(converted)
}

/// Skips the values that are not addresses: `None`, and the empty IP of a balancer with a hostname.
fn parse_ips<'a>(values: impl Iterator<Item = &'a String>) -> BTreeSet<IpAddr> {
    values.filter_map(|value| value.parse().ok()).collect()
}
