//! Builds the Service of a workload (kubernetes §1.6).

use k8s_openapi::api::core::v1::{Pod, Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ListParams;
use kube::core::Selector;
use kube::{Api, Client, ResourceExt as _};
use torii_resource::gateway_api::MASQUERADE_TAG;

use super::observed::{ObservedGatewayService, ObservedInstance};
use super::template::ServiceType;
use super::workload::GatewayWorkload;

/// Returns a Service port that forwards to the same port of the pods.
pub(crate) fn service_port(name: String, protocol: &str, port: i32) -> ServicePort {
    ServicePort {
        name: Some(name),
        port,
        protocol: Some(protocol.to_owned()),
        target_port: Some(IntOrString::Int(port)),
        ..ServicePort::default()
    }
}

/// Builds the Service with only the fields that the workload controls. Kubernetes allocates the
/// addresses and any other node ports.
pub(super) fn build_service(
    workload: &GatewayWorkload,
    ports: Vec<ServicePort>,
    observed: &ObservedInstance,
) -> Service {
    let template = &workload.spec.service_template;
    let mut metadata = template.metadata.clone();
    metadata
        .annotations
        .entry("kuma.io/gateway".to_owned())
        .or_insert_with(|| "builtin".to_owned());
    let spec = &template.spec;
    let non_empty = |value: &String| (!value.is_empty()).then(|| value.clone());
    let mut external_traffic_policy = non_empty(&spec.external_traffic_policy);
    if workload.masquerades_clients() && !may_masquerade(observed) {
        external_traffic_policy = None;
    }
    // With Kubernetes' default, kube-proxy replaces each client's address with a node's, which an
    // allow list of private addresses admits.
    if workload.spec.service_type != ServiceType::ClusterIp {
        external_traffic_policy.get_or_insert_with(|| "Local".to_owned());
    }
    Service {
        metadata: workload.object_meta(workload.name.clone(), metadata),
        spec: Some(ServiceSpec {
            type_: Some(workload.spec.service_type.as_str().to_owned()),
            selector: Some(workload.selector.clone()),
            ports: Some(ports),
            load_balancer_ip: non_empty(&spec.load_balancer_ip),
            ip_family_policy: non_empty(&spec.ip_family_policy),
            external_traffic_policy,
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

/// Returns whether no proxy would take the address of a node for a client's. Each learns from a tag
/// in its pod that it must not, so the pods are replaced before the Service changes.
fn may_masquerade(observed: &ObservedInstance) -> bool {
    match (&observed.service, &observed.deployment) {
        (Some(service), _) if service.masquerades_clients() => true,
        (_, Some(deployment)) => {
            deployment.annotations().contains_key(MASQUERADE_TAG)
                && deployment.is_rolled_out()
                && !observed.has_unaware_pods
        }
        (service, None) => service.is_none(),
    }
}

/// Returns whether the Service is to start masquerading while a pod without the tag may run. The Deployment does not
/// count a pod that terminates, but kube-proxy falls back to it if no other is ready.
pub(super) async fn has_unaware_pods(
    client: &Client,
    workload: &GatewayWorkload,
    observed: &ObservedInstance,
) -> bool {
    let is_changing = |service: &ObservedGatewayService| !service.masquerades_clients();
    if !workload.masquerades_clients() || !observed.service.as_ref().is_some_and(is_changing) {
        return false;
    }
    let params = ListParams::default()
        .labels_from(&Selector::from_iter(workload.selector.clone()))
        .fields("status.phase=Running");
    let api = Api::<Pod>::namespaced(client.clone(), &workload.namespace);
    match api.list_metadata(&params).await {
        Ok(pods) => pods
            .iter()
            .any(|pod| !pod.annotations().contains_key(MASQUERADE_TAG)),
        Err(_) => true,
    }
}
