//! Whether somebody wants a proxy in a pod, and what is in the way.

use serde_json::Value;

use crate::gateway_instance::NamespaceMeta;
use crate::pods::{SIDECAR, StringMap, switch};
use crate::proxy::USER;

const KEY: &str = "kuma.io/sidecar-injection";
/// Pods that build and deploy for OpenShift.
const NEVER: [&str; 2] = [
    "openshift.io/build.name",
    "openshift.io/deployer-pod-for.name",
];

/// Origin of the wish for a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InjectionSource {
    /// None: the pod gets no proxy.
    Not,
    /// Label of the pod itself.
    ByPod,
    /// Label of its namespace: it is for all pods that can have one.
    ByNamespace,
}

/// The pod's own label wins over that of its namespace.
pub(super) fn asked(
    pod: &Value,
    labels: &StringMap,
    namespace: Option<&NamespaceMeta>,
) -> Result<InjectionSource, String> {
    let has_proxy = containers(pod).any(|container| container["name"] == SIDECAR);
    if has_proxy || NEVER.iter().any(|label| labels.contains_key(*label)) {
        return Ok(InjectionSource::Not);
    }
    if let Some(wanted) = switch(KEY, labels)? {
        return Ok(if wanted {
            InjectionSource::ByPod
        } else {
            InjectionSource::Not
        });
    }
    let above = namespace.and_then(|namespace| namespace.metadata.labels.as_ref());
    let above = above.map(|labels| switch(KEY, labels)).transpose();
    let above = above.map_err(|reason| format!("the label of the namespace: {reason}"))?;
    Ok(if above.flatten() == Some(true) {
        InjectionSource::ByNamespace
    } else {
        InjectionSource::Not
    })
}

/// Why a pod cannot have a proxy by what it is.
pub(super) fn impossible(pod: &Value) -> Option<&'static str> {
    let spec = &pod["spec"];
    if spec["hostNetwork"] == true {
        Some(
            "it uses the network of its node (hostNetwork), whose traffic is not its own to redirect",
        )
    } else if spec["os"]["name"] == "windows" {
        Some("it runs Windows")
    } else {
        None
    }
}

/// Returns what is wrong with a pod that shall have a proxy; `None`: nothing.
pub(super) fn obstacle(pod: &Value, annotations: &StringMap) -> Option<String> {
    if let Some(container) = like_proxy(pod).find(|container| !ends(container, pod)) {
        return Some(format!(
            "container {} runs as user {USER}, which is the proxy's: what it opens would go past the proxy; give it another user",
            container["name"]
        ));
    }
    if annotations.contains_key("kuma.io/container-patches") {
        return Some(
            "kuma.io/container-patches: ContainerPatches are not applied here; leave the annotation out".to_owned(),
        );
    }
    match annotations.get("kuma.io/gateway").map(String::as_str) {
        None | Some("enabled" | "true" | "disabled" | "false") => None,
        Some(other) => Some(format!(
            "kuma.io/gateway is {other:?}: it must be enabled, for an API gateway of one's own"
        )),
    }
}

/// Returns a warning about an init container that goes past the proxy. Some are made so, to reach what is no part of the mesh.
pub(super) fn goes_past(pod: &Value) -> Option<String> {
    let container = like_proxy(pod).find(|container| ends(container, pod))?;
    Some(format!(
        "init container {} runs as user {USER}, which is the proxy's: what it opens goes past the proxy",
        container["name"]
    ))
}

/// The containers that run as the proxy's user.
fn like_proxy(pod: &Value) -> impl Iterator<Item = &Value> {
    let of_pod = &pod["spec"]["securityContext"]["runAsUser"];
    containers(pod).filter(move |container| {
        let own = &container["securityContext"]["runAsUser"];
        let user = if own.is_null() { of_pod } else { own };
        user.as_i64() == Some(USER)
    })
}

/// Whether a container ends before the pod's others begin.
fn ends(container: &Value, pod: &Value) -> bool {
    let before = pod["spec"]["initContainers"].as_array();
    let is_before = before.is_some_and(|before| before.contains(container));
    is_before && container["restartPolicy"] != "Always"
}

/// All containers of a pod.
fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    let lists = ["containers", "initContainers"].map(|list| pod["spec"][list].as_array());
    lists.into_iter().flatten().flatten()
}
