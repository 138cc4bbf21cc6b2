//! Derives the MeshServices of a Service (targetref §5.1). The zone creates them while the mesh's
//! `meshServices.mode` is not `Disabled`.

use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;
use serde_json::{Value, json};
use torii_resource::kinds::{MeshServiceTemplate, PodInboundRole};
use torii_resource::meta::label;
use torii_resource::name;

use super::inbound::resolve_protocol;
use super::observed::{SlimPod, SlimService, StringMap, is_tcp, parse_bool, user_labels};
use crate::gateway_instance::resolve_mesh;

/// Labels that the MeshService of a StatefulSet's pod gets from the pod.
const POD_LABELS: [&str; 2] = [
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
];
/// Length of a pod name that leaves room for a hash in the 63 characters of a MeshService name.
const MAX_PREFIX_BYTES: usize = 46;

/// Returns one MeshService for a Service with a cluster IP, or one for each pod of a headless
/// Service. `pods` are the Service's pods that have a proxy.
pub(super) fn mesh_services(
    service: &SlimService,
    namespace: Option<&Namespace>,
    pods: &[&SlimPod],
) -> Vec<MeshServiceTemplate> {
    let is_injected = namespace.is_some_and(|namespace| {
        parse_bool("kuma.io/sidecar-injection", namespace.labels()) == Ok(Some(true))
    });
    let is_gateway = service.annotations().contains_key("kuma.io/gateway")
        || pods.iter().any(|pod| !pod.has_inbounds());
    if !is_injected && !service.labels().contains_key(label::MESH)
        || is_gateway
        || service.spec.cluster_ip.is_empty()
        || service.is_ignored() != Ok(false)
    {
        return Vec::new();
    }
    let meta = &service.metadata;
    let name = service.name_any();
    let namespace_name = service.namespace().unwrap_or_default();
    let mesh = resolve_mesh(
        meta.labels.as_ref(),
        meta.annotations.as_ref(),
        namespace.map(|namespace| &namespace.metadata),
    );
    let template = |own_name: String, selector: Value, mut labels: StringMap| {
        labels.extend(user_labels(service.labels()));
        let headless = service.is_headless().to_string();
        labels.insert(label::HEADLESS_SERVICE.to_owned(), headless);
        labels.insert(PodInboundRole::SERVICE_NAME_TAG.to_owned(), name.clone());
        MeshServiceTemplate {
            mesh: mesh.to_owned(),
            name: own_name,
            namespace: namespace_name.clone(),
            labels,
            spec: json!({ "selector": selector, "ports": ports(service) }),
        }
    };
    if !service.is_headless() {
        let mut tags = StringMap::from(&service.spec.selector);
        // Inbounds have no tags for such labels, and an empty selector would match the namespace.
        let is_dropped =
            |(key, value): (&String, &String)| key.contains("kuma.io/") || value.is_empty();
        if tags.is_empty() || tags.iter().any(is_dropped) {
            tags = [(PodInboundRole::SERVICE_NAME_TAG.to_owned(), name.clone())].into();
        }
        tags.insert(label::NAMESPACE.to_owned(), namespace_name.clone());
        let selector = json!({ "dataplaneTags": tags });
        return vec![template(name.clone(), selector, StringMap::new())];
    }
    let templates = pods.iter().map(|pod| {
        let pod_name = pod.name_any();
        let selector =
            json!({ "dataplaneRef": { "name": format!("{pod_name}.{namespace_name}") } });
        let mut labels = pod.labels().clone();
        labels.retain(|key, _| POD_LABELS.contains(&key.as_str()));
        let prefix = pod_name.get(..MAX_PREFIX_BYTES).unwrap_or(&pod_name);
        let prefix = prefix.trim_end_matches('.');
        template(
            name::hashed(&namespace_name, prefix, &[&name, &pod_name]),
            selector,
            labels,
        )
    });
    templates.collect()
}

fn ports(service: &SlimService) -> Vec<Value> {
    let ports = service.spec.ports.iter().filter(|port| is_tcp(&port.protocol)).map(|port| {
        let name = Some(port.name.clone()).filter(|name| !name.is_empty());
        json!({
            "name": name.unwrap_or_else(|| port.port.to_string()),
            "port": port.port,
            "targetPort": port.target_port.as_ref().map_or_else(|| json!(port.port), |target| json!(target)),
            // An invalid annotation is reported when the Service's pods are converted.
            "appProtocol": resolve_protocol(service, port).as_deref().unwrap_or("tcp"),
        })
    });
    ports.collect()
}
