//! Builds the Service of a MeshGatewayInstance (kubernetes §1.6).

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::deployment::{managed_by_labels, selector};
use super::gateway::GatewayPorts;
use super::spec::{GatewayInstance, ServiceType};

/// Builds the Service with only the fields that the instance controls. Kubernetes allocates the
/// addresses and any other node ports.
pub(super) fn build_service(instance: &GatewayInstance, gateway: &GatewayPorts) -> Service {
    let template = &instance.spec.service_template;
    let mut annotations = BTreeMap::from([("kuma.io/gateway".to_owned(), "builtin".to_owned())]);
    annotations.extend(template.metadata.annotations.clone());
    let mut labels = template.metadata.labels.clone();
    labels.extend(managed_by_labels());
    let service_type = instance.spec.service_type;
    let port = |port: &i32| ServicePort {
        name: Some(port.to_string()),
        port: *port,
        protocol: Some("TCP".to_owned()),
        target_port: Some(IntOrString::Int(*port)),
        // Use the listener port as the node port, so that clients do not have to look it up.
        node_port: Some(*port).filter(|_| service_type == ServiceType::NodePort),
        ..ServicePort::default()
    };
    let spec = &template.spec;
    let non_empty = |value: &String| (!value.is_empty()).then(|| value.clone());
    Service {
        metadata: ObjectMeta {
            name: Some(instance.name().to_owned()),
            namespace: Some(instance.namespace().to_owned()),
            annotations: Some(annotations),
            labels: Some(labels),
            owner_references: Some(vec![instance.owner_reference()]),
            ..ObjectMeta::default()
        },
        spec: Some(ServiceSpec {
            type_: Some(service_type.as_str().to_owned()),
            selector: Some(selector(instance)),
            ports: Some(gateway.ports.iter().map(port).collect()),
            load_balancer_ip: non_empty(&spec.load_balancer_ip),
            ip_family_policy: non_empty(&spec.ip_family_policy),
            external_traffic_policy: non_empty(&spec.external_traffic_policy),
            internal_traffic_policy: non_empty(&spec.internal_traffic_policy),
            session_affinity: non_empty(&spec.session_affinity),
            load_balancer_class: non_empty(&spec.load_balancer_class),
            load_balancer_source_ranges: spec.load_balancer_source_ranges.clone(),
            allocate_load_balancer_node_ports: spec.allocate_load_balancer_node_ports,
            ..ServiceSpec::default()
        }),
        status: None,
    }
}
