//! Determines whether sidecar injection is enabled and possible for a pod.

use k8s_openapi::api::core::v1::Namespace;
use serde_json::Value;

use crate::pods::{SIDECAR, StringMap, parse_bool};
use crate::proxy::PROXY_UID;

const INJECTION_LABEL: &str = "kuma.io/sidecar-injection";
/// Labels of OpenShift build and deployer pods, which are never injected.
const OPENSHIFT_EXEMPT_LABELS: [&str; 2] = [
    "openshift.io/build.name",
    "openshift.io/deployer-pod-for.name",
];

/// Where sidecar injection was enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InjectionSource {
    /// Injection is not enabled for the pod.
    Disabled,
    /// Enabled by a label on the pod.
    PodLabel,
    /// Enabled by a label on the namespace, which applies only to pods that support a sidecar.
    NamespaceLabel,
}

/// Returns where injection is enabled. The pod's label overrides the namespace's label.
pub(super) fn injection_source(
    pod: &Value,
    labels: &StringMap,
    namespace: Option<&Namespace>,
) -> Result<InjectionSource, String> {
    let has_proxy = containers(pod).any(|container| container["name"] == SIDECAR);
    if has_proxy
        || OPENSHIFT_EXEMPT_LABELS
            .iter()
            .any(|label| labels.contains_key(*label))
    {
        return Ok(InjectionSource::Disabled);
    }
    if let Some(enabled) = parse_bool(INJECTION_LABEL, labels)? {
        return Ok(if enabled {
            InjectionSource::PodLabel
        } else {
            InjectionSource::Disabled
        });
    }
    let inherited = namespace
        .and_then(|namespace| namespace.metadata.labels.as_ref())
        .map(|labels| parse_bool(INJECTION_LABEL, labels))
        .transpose()
        .map_err(|reason| format!("invalid namespace label: {reason}"))?;
    Ok(if inherited.flatten() == Some(true) {
        InjectionSource::NamespaceLabel
    } else {
        InjectionSource::Disabled
    })
}

/// Returns the reason why this kind of pod cannot have a sidecar, if any.
pub(super) fn unsupported_reason(pod: &Value) -> Option<&'static str> {
    let spec = &pod["spec"];
    if spec["hostNetwork"] == true {
        Some("the pod uses hostNetwork, so redirecting its traffic would affect the whole node")
    } else if spec["os"]["name"] == "windows" {
        Some("Windows pods are not supported")
    } else {
        None
    }
}

/// Returns the reason to reject a pod that should get a sidecar, or `None` if it is valid.
pub(super) fn rejection_reason(pod: &Value, annotations: &StringMap) -> Option<String> {
    if let Some(container) =
        proxy_user_containers(pod).find(|container| !is_run_once(container, pod))
    {
        return Some(format!(
            "container {} runs as user {PROXY_UID}, which is reserved for the sidecar, so its connections would bypass the sidecar. Use another user ID",
            container["name"]
        ));
    }
    if annotations.contains_key("kuma.io/container-patches") {
        return Some(
            "kuma.io/container-patches: ContainerPatches are not supported. Remove the annotation"
                .to_owned(),
        );
    }
    match annotations.get("kuma.io/gateway").map(String::as_str) {
        None | Some("enabled" | "true" | "disabled" | "false") => None,
        Some(other) => Some(format!(
            "invalid kuma.io/gateway value {other:?}: use \"enabled\" for a delegated gateway"
        )),
    }
}

/// Returns a warning if an init container bypasses the sidecar. This is allowed because some do it
/// to reach services outside the mesh.
pub(super) fn bypass_warning(pod: &Value) -> Option<String> {
    let container = proxy_user_containers(pod).find(|container| is_run_once(container, pod))?;
    Some(format!(
        "init container {} runs as user {PROXY_UID}, which is reserved for the sidecar, so its connections bypass the sidecar",
        container["name"]
    ))
}

/// Returns the containers that run as the sidecar's user.
fn proxy_user_containers(pod: &Value) -> impl Iterator<Item = &Value> {
    let pod_user = &pod["spec"]["securityContext"]["runAsUser"];
    containers(pod).filter(move |container| {
        let container_user = &container["securityContext"]["runAsUser"];
        let user = if container_user.is_null() {
            pod_user
        } else {
            container_user
        };
        user.as_i64() == Some(PROXY_UID)
    })
}

/// Returns `true` for a regular init container, which exits before the main containers start.
fn is_run_once(container: &Value, pod: &Value) -> bool {
    let init_containers = pod["spec"]["initContainers"].as_array();
    let is_init =
        init_containers.is_some_and(|init_containers| init_containers.contains(container));
    is_init && container["restartPolicy"] != "Always"
}

/// Returns all containers of a pod, including init containers.
fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    let lists = ["containers", "initContainers"].map(|list| pod["spec"][list].as_array());
    lists.into_iter().flatten().flatten()
}
