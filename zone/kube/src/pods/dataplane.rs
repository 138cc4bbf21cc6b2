//! Converts a pod to a Dataplane (kubernetes §2.1).

use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;
use serde_json::{Map, Value, json};
use torii_resource::kinds::{ZoneEgress, ZoneIngress};
use torii_resource::labels::ENV_KUBERNETES;
use torii_resource::meta::label;
use torii_resource::tags::{PROTOCOL, SERVICE};
use torii_resource::{Descriptor, Kind as _, ignored_fields};

use super::inbound::{PodInbound, build_inbounds};
use super::observed::{SlimPod, SlimService, StringMap, parse_bool, user_labels};
use crate::gateway_instance::resolve_mesh;

const GATEWAY: &str = "kuma.io/gateway";
const MAX_LABEL_BYTES: usize = 63;
/// The prefixes of the annotations from which Kuma sets an ignored field of a Dataplane.
const FIELD_ANNOTATIONS: [(&str, &str); 2] = [
    (
        "kuma.io/direct-access-services",
        "networking.transparentProxying.directAccessServices",
    ),
    ("prometheus.metrics.kuma.io/", "metrics"),
];

/// Result of converting a pod.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum PodRole {
    /// The pod needs no Dataplane from this controller: it has no proxy, it is not running, or its
    /// proxy self-registers.
    Unmanaged,
    /// The pod's Dataplane object, with an optional warning.
    Proxy(Value, Option<String>),
    /// The pod should have a Dataplane but is invalid for this reason.
    Invalid(String),
}

impl SlimPod {
    /// Returns `true` if the pod may run a proxy. Most pods do not, and are not cached.
    pub(super) fn may_have_proxy(&self) -> bool {
        let annotations = self.annotations();
        annotations.contains_key("kuma.io/sidecar-injected")
            || annotations
                .get(GATEWAY)
                .is_some_and(|kind| kind == "builtin")
            || self.zone_proxy_kind().is_some()
    }

    /// Returns `true` if the pod receives its traffic through a sidecar. A gateway does not.
    pub(super) fn has_inbounds(&self) -> bool {
        let annotations = self.annotations();
        let gateway = annotations.get(GATEWAY).map(String::as_str);
        parse_bool("kuma.io/sidecar-injected", annotations) == Ok(Some(true))
            && matches!(gateway, None | Some("disabled" | "false"))
    }

    /// Returns the kind if the pod is a zone ingress or egress. The chart marks these with the same
    /// annotations as Kuma's chart.
    pub(super) fn zone_proxy_kind(&self) -> Option<&'static Descriptor> {
        let is_enabled = |name: &str| {
            let key = format!("kuma.io/{name}");
            matches!(parse_bool(&key, self.annotations()), Ok(Some(true)))
        };
        if is_enabled("ingress") {
            return Some(&ZoneIngress::DESCRIPTOR);
        }
        is_enabled("egress").then_some(&ZoneEgress::DESCRIPTOR)
    }

    /// Returns `true` if the pod's proxy registers its own Dataplane, as MeshGatewayInstance pods
    /// do.
    pub(super) fn self_registers(&self) -> bool {
        let mut arguments = self
            .long_running_containers()
            .flat_map(|container| &container.args);
        arguments.any(|argument| argument.starts_with("--dataplane="))
    }

    /// Returns the proxy type of the pod's token. It is never a builtin gateway, because permission
    /// to create pods must not give access to the keys of a MeshGateway.
    pub(super) fn token_role(&self) -> torii_auth::DataplaneRole {
        match self.annotations().get(GATEWAY).map(String::as_str) {
            Some("enabled" | "true") => torii_auth::DataplaneRole::DelegatedGateway,
            _ => torii_auth::DataplaneRole::Sidecar,
        }
    }

    /// Returns the pod's mesh (kubernetes §2.2).
    pub(super) fn mesh<'a>(&'a self, namespace: Option<&'a Namespace>) -> &'a str {
        let meta = &self.metadata;
        let namespace = namespace.map(|namespace| &namespace.metadata);
        resolve_mesh(meta.labels.as_ref(), meta.annotations.as_ref(), namespace)
    }
}

/// Converts a pod. `services` are the Services in its namespace, sorted by name.
pub(super) fn convert_pod<'a>(
    pod: &SlimPod,
    namespace: Option<&Namespace>,
    services: impl Iterator<Item = &'a SlimService>,
) -> PodRole {
    if pod.is_not_running() {
        return PodRole::Unmanaged;
    }
    let (spec, warning) = match dataplane_spec(pod, services) {
        Ok(None) => return PodRole::Unmanaged,
        Ok(Some(spec)) => spec,
        Err(reason) => return PodRole::Invalid(reason),
    };
    let meta = &pod.metadata;
    let object = json!({
        "metadata": { "name": meta.name, "namespace": meta.namespace, "labels": dataplane_labels(pod) },
        "mesh": pod.mesh(namespace),
        "spec": spec,
    });
    PodRole::Proxy(object, warning.or_else(|| ignored_annotation(pod)))
}

/// Returns a warning if an annotation of the pod stands for a field that Torii ignores.
fn ignored_annotation(pod: &SlimPod) -> Option<String> {
    FIELD_ANNOTATIONS.into_iter().find_map(|(prefix, path)| {
        let key = pod
            .annotations()
            .keys()
            .find(|key| key.starts_with(prefix))?;
        let field = ignored_fields::of_kind("Dataplane").find(|field| field.path == path)?;
        Some(format!("annotation {key} {}", field.reason))
    })
}

/// Returns the labels by which policies select the pod's Dataplane (targetref §1.3).
fn dataplane_labels(pod: &SlimPod) -> StringMap {
    let mut labels = user_labels(pod.labels());
    let mut set = |key: &str, value: &str| labels.insert(key.to_owned(), value.to_owned());
    set(label::DISPLAY_NAME, &pod.name_any());
    set(label::NAMESPACE, pod.namespace_name());
    set(label::ENV, ENV_KUBERNETES);
    // The name of a service account can be longer than a label value.
    let account = &pod.spec.service_account_name;
    if (1..=MAX_LABEL_BYTES).contains(&account.len()) {
        set("k8s.kuma.io/service-account", account);
    }
    labels
}

fn dataplane_spec<'a>(
    pod: &SlimPod,
    services: impl Iterator<Item = &'a SlimService>,
) -> Result<Option<(Value, Option<String>)>, String> {
    let annotations = pod.annotations();
    let gateway = annotations.get(GATEWAY).map(String::as_str);
    if gateway == Some("builtin") {
        if pod.self_registers() {
            return Ok(None);
        }
        return builtin_gateway_spec(pod).map(|spec| Some((spec, None)));
    }
    if !parse_bool("kuma.io/sidecar-injected", annotations)?.unwrap_or_default() {
        return Ok(None);
    }
    let (inbounds, warning) = build_inbounds(pod, services)?;
    let mut networking = json!({ "address": pod.status.pod_ip });
    match gateway {
        None | Some("disabled" | "false") => {
            let inbounds = inbounds.iter().map(PodInbound::to_document);
            networking["inbound"] = inbounds.collect();
        }
        Some("enabled" | "true") => {
            let first = inbounds.into_iter().next();
            let mut tags = first.map(|first| first.tags).unwrap_or_default();
            // A delegated gateway handles the inbound protocol itself.
            tags.retain(|tag, value| tag != PROTOCOL || value == "tcp");
            networking["gateway"] = json!({ "tags": tags });
        }
        Some(other) => {
            return Err(format!(
                "invalid {GATEWAY} value {other:?}: use \"enabled\" for a delegated gateway, or \"builtin\""
            ));
        }
    }
    if let Some(mut config) = transparent_proxying(annotations)? {
        if pod.has_ipv6() {
            // IPv6 traffic is redirected too, so the proxy must listen on both families.
            config["ipFamilyMode"] = "DualStack".into();
        }
        networking["transparentProxying"] = config;
    }
    Ok(Some((json!({ "networking": networking }), warning)))
}

fn builtin_gateway_spec(pod: &SlimPod) -> Result<Value, String> {
    const TAGS: &str = "kuma.io/tags";
    let format_hint = || {
        format!(
            "{TAGS} must be a JSON object with string values, e.g. {{\"kuma.io/service\":\"edge\"}}"
        )
    };
    let tags = pod.annotations().get(TAGS);
    let tags = tags.ok_or_else(|| format!("a builtin gateway requires tags: {}", format_hint()))?;
    let tags: StringMap = serde_json::from_str(tags).map_err(|_| format_hint())?;
    let namespace = pod.namespace_name();
    match tags.get(SERVICE) {
        Some(service) if !belongs_to_namespace(service, namespace) => Err(format!(
            "{TAGS}: {SERVICE} {service:?} is not allowed, because the pod would receive the traffic and certificates of that service. \
Pods in this namespace can use NAME_{namespace}_svc. For another service, create a MeshGatewayInstance"
        )),
        _ => Ok(json!({ "networking": {
        "address": pod.status.pod_ip,
        "gateway": { "type": "BUILTIN", "tags": tags },
    } })),
    }
}

/// Returns `true` if `service` is `NAME_NAMESPACE_svc` for this namespace, with an optional port
/// suffix. Permission to create pods in one
/// namespace must not allow impersonating services in another.
fn belongs_to_namespace(service: &str, namespace: &str) -> bool {
    let suffix = format!("_{namespace}_svc");
    let port = service.rsplit_once(&suffix).map(|(_, port)| port);
    port.is_some_and(|port| {
        let number = port.strip_prefix('_').unwrap_or("0");
        port.is_empty() || number.parse::<u16>().is_ok() && port.starts_with('_')
    })
}

/// Builds `transparentProxying` from the annotations that the injector set. Returns `None` if
/// traffic is not redirected.
fn transparent_proxying(annotations: &StringMap) -> Result<Option<Value>, String> {
    const KEY: &str = "kuma.io/transparent-proxying";
    if !parse_bool(KEY, annotations)?.unwrap_or_default() {
        return Ok(None);
    }
    let port = |direction: &str| {
        let key = format!("{KEY}-{direction}-port");
        let port: Option<u16> = annotations.get(&key).and_then(|port| port.parse().ok());
        port.filter(|port| *port > 0)
            .ok_or_else(|| format!("{key} must be a port number when {KEY} is enabled"))
    };
    let mut document = json!({
        "redirectPortInbound": port("inbound")?,
        "redirectPortOutbound": port("outbound")?,
    });
    let lists = [
        (
            "reachableServices",
            "kuma.io/transparent-proxying-reachable-services",
        ),
        ("directAccessServices", "kuma.io/direct-access-services"),
    ];
    for (field, key) in lists {
        if let Some(list) = annotations.get(key) {
            let names = list
                .split(',')
                .map(str::trim)
                .filter(|name| !name.is_empty());
            document[field] = names.collect();
        }
    }
    const BACKENDS: &str = "kuma.io/reachable-backends";
    if let Some(text) = annotations.get(BACKENDS) {
        let parsed = serde_saphyr::from_str::<Option<Map<String, Value>>>(text);
        let format_hint = |_| {
            format!("{BACKENDS} must be YAML such as {{refs: [{{kind: MeshService, name: shop}}]}}")
        };
        // An empty annotation means that no backend is reachable.
        document["reachableBackends"] = parsed.map_err(format_hint)?.unwrap_or_default().into();
    }
    Ok(Some(document))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reachable_backends_annotation_is_parsed() {
        let backends = |text: &str| {
            let annotations = [
                ("kuma.io/transparent-proxying", "enabled"),
                ("kuma.io/transparent-proxying-inbound-port", "15006"),
                ("kuma.io/transparent-proxying-outbound-port", "15001"),
                ("kuma.io/reachable-backends", text),
            ]
            .map(|(key, value)| (key.to_owned(), value.to_owned()));
            let document = transparent_proxying(&annotations.into_iter().collect());
            document.map(|document| document.unwrap()["reachableBackends"].clone())
        };
        assert_eq!(
            backends("refs:\n- {kind: MeshService, name: shop, port: 80}"),
            Ok(json!({"refs": [{"kind": "MeshService", "name": "shop", "port": 80}]}))
        );
        assert_eq!(backends(""), Ok(json!({})));
        assert!(backends("shop").unwrap_err().contains("must be YAML"));
    }
}
