//! The resources that `torii-kube` writes for a Service and its pods.

use std::net::Ipv4Addr;

use serde_json::json;

pub const MESH: &str = "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";

/// The number of a Service, and of one of its pods.
pub type PodNumber = (usize, usize);

fn address(network: usize, service: usize) -> Ipv4Addr {
    Ipv4Addr::from(0x0a00_0001 + ((network << 16) + service) as u32)
}

/// Returns the ClusterIP of a Service.
pub fn cluster_ip(service: usize) -> Ipv4Addr {
    address(255, service)
}

/// Returns the `kuma.io/service` tag of a Service.
pub fn service_tag(service: usize) -> String {
    format!("app-{service}_bench_svc_80")
}

pub fn dataplane_name((service, pod): PodNumber) -> String {
    format!("app-{service}-{pod}.bench")
}

/// Returns a KubernetesService and the Dataplane of its first pod.
pub fn service(number: usize) -> [String; 2] {
    let service = json!({
        "type": "KubernetesService", "name": format!("app-{number}.bench"), "labels": { "kuma.io/origin": "zone" },
        "spec": {
            "clusterIPs": [cluster_ip(number)], "meshes": ["default"],
            "ports": [{ "port": 80, "service": service_tag(number) }],
        },
    });
    [service.to_string(), dataplane((number, 0))]
}

pub fn dataplane((service, pod): PodNumber) -> String {
    let name = format!("app-{service}");
    let tags = json!({
        "app": name, "pod-template-hash": "5d8f7c9b6", "k8s.kuma.io/namespace": "bench", "k8s.kuma.io/service-name": name,
        "k8s.kuma.io/service-port": "80", "kuma.io/protocol": "http", "kuma.io/service": service_tag(service),
    });
    let dataplane = json!({
        "type": "Dataplane", "mesh": "default", "name": dataplane_name((service, pod)), "labels": { "app": name },
        "networking": {
            "address": address(pod, service),
            "inbound": [{ "port": 8080, "health": { "ready": true }, "tags": tags }],
            "transparentProxying": { "redirectPortInbound": 15006, "redirectPortOutbound": 15001 },
        },
    });
    dataplane.to_string()
}
