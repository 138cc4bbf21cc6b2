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
            load_balancer_ip: Some(template.spec.load_balancer_ip.clone())
                .filter(|address| !address.is_empty()),
            ip_family_policy: Some(template.spec.ip_family_policy.clone())
                .filter(|policy| !policy.is_empty()),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}
