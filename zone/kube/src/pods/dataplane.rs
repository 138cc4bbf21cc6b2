//! Role of a pod in its zone (kubernetes §2.1).

use serde_json::{Value, json};
use torii_resource::kinds::{ZoneEgress, ZoneIngress};
use torii_resource::tags::{PROTOCOL, SERVICE};
use torii_resource::{Descriptor, Kind as _};

use super::inbound::{PodInbound, inbounds};
use super::observed::{SlimPod, SlimService, StringMap, switch};
use crate::gateway_instance::{NamespaceMeta, mesh_of};

const GATEWAY: &str = "kuma.io/gateway";

/// Role of a pod in its zone.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum PodRole {
    /// Nothing that the zone knows: it has no proxy, it has ended, or its proxy brings its Dataplane itself.
    Stranger,
    /// A proxy: the object that the door takes, and what is wrong all the same.
    Proxy(Value, Option<String>),
    /// Pod that should be a proxy and cannot, for this reason.
    Wrong(String),
}

impl SlimPod {
    /// Whether it may be one: most pods of a cluster never are, and are forgotten at once.
    pub(super) fn concerns_us(&self) -> bool {
        let annotations = &self.metadata.annotations;
        annotations.contains_key("kuma.io/sidecar-injected")
            || annotations
                .get(GATEWAY)
                .is_some_and(|kind| kind == "builtin")
            || self.zone_proxy().is_some()
    }

    /// The kind of proxy between zones that it is, if it is one: the chart says so, as Kuma's does.
    pub(super) fn zone_proxy(&self) -> Option<&'static Descriptor> {
        let is = |word: &str| {
            let key = format!("kuma.io/{word}");
            matches!(switch(&key, &self.metadata.annotations), Ok(Some(true)))
        };
        if is("ingress") {
            return Some(&ZoneIngress::DESCRIPTOR);
        }
        is("egress").then_some(&ZoneEgress::DESCRIPTOR)
    }

    /// Whether its proxy brings its Dataplane itself, as those of a MeshGatewayInstance do.
    pub(super) fn brings_its_own(&self) -> bool {
        let mut arguments = self.lasting().flat_map(|container| &container.args);
        arguments.any(|argument| argument.starts_with("--dataplane="))
    }

    /// Returns the pod's mesh (kubernetes §2.2).
    pub(super) fn mesh<'a>(&'a self, namespace: Option<&'a NamespaceMeta>) -> &'a str {
        let meta = &self.metadata;
        mesh_of((Some(&meta.labels), Some(&meta.annotations)), namespace)
    }
}

/// Decides the role of a pod. `services`: those of its namespace, in order of their names.
pub(super) fn role<'a>(
    pod: &SlimPod,
    namespace: Option<&NamespaceMeta>,
    services: impl Iterator<Item = &'a SlimService>,
) -> PodRole {
    if pod.is_away() {
        return PodRole::Stranger;
    }
    let (spec, complaint) = match spec(pod, services) {
        Ok(None) => return PodRole::Stranger,
        Ok(Some(spec)) => spec,
        Err(reason) => return PodRole::Wrong(reason),
    };
    let meta = &pod.metadata;
    let object = json!({
        "metadata": { "name": meta.name, "namespace": meta.namespace },
        "mesh": pod.mesh(namespace),
        "spec": spec,
    });
    PodRole::Proxy(object, complaint)
}

fn spec<'a>(
    pod: &SlimPod,
    services: impl Iterator<Item = &'a SlimService>,
) -> Result<Option<(Value, Option<String>)>, String> {
    let annotations = &pod.metadata.annotations;
    let gateway = annotations.get(GATEWAY).map(String::as_str);
    if gateway == Some("builtin") {
        if pod.brings_its_own() {
            return Ok(None);
        }
        return builtin(pod).map(|spec| Some((spec, None)));
    }
    if !switch("kuma.io/sidecar-injected", annotations)?.unwrap_or_default() {
        return Ok(None);
    }
    let (inbounds, complaint) = inbounds(pod, services)?;
    let mut networking = json!({ "address": pod.status.pod_ip });
    match gateway {
        None | Some("disabled" | "false") => {
            let inbounds = inbounds.iter().map(PodInbound::to_document);
            networking["inbound"] = inbounds.collect();
        }
        Some("enabled" | "true") => {
            let first = inbounds.into_iter().next();
            let mut tags = first.map(|first| first.tags).unwrap_or_default();
            // What clients say to it is its own business.
            tags.retain(|tag, value| tag != PROTOCOL || value == "tcp");
            networking["gateway"] = json!({ "tags": tags });
        }
        Some(other) => {
            return Err(format!(
                "{GATEWAY} is {other:?}: it must be enabled, for an API gateway of one's own, or builtin"
            ));
        }
    }
    if let Some(mut redirected) = redirected(annotations)? {
        if pod.has_ipv6() {
            // Else its proxy is not there for what comes so, which is redirected as well.
            redirected["ipFamilyMode"] = "DualStack".into();
        }
        networking["transparentProxying"] = redirected;
    }
    Ok(Some((json!({ "networking": networking }), complaint)))
}

fn builtin(pod: &SlimPod) -> Result<Value, String> {
    const TAGS: &str = "kuma.io/tags";
    let form =
        || format!("{TAGS} must be an object of texts, e.g. {{\"kuma.io/service\":\"edge\"}}");
    let tags = pod.metadata.annotations.get(TAGS);
    let tags = tags.ok_or_else(|| format!("a builtin gateway needs its tags: {}", form()))?;
    let tags: StringMap = serde_json::from_str(tags).map_err(|_| form())?;
    let namespace = &pod.metadata.namespace;
    match tags.get(SERVICE) {
        Some(service) if !is_of_namespace(service, namespace) => Err(format!(
            "{TAGS} says {SERVICE} {service:?}, which would have what clients and certificates of that service have: a pod of \
             this namespace can be NAME_{namespace}_svc; for another service create a MeshGatewayInstance"
        )),
        _ => Ok(json!({ "networking": {
        "address": pod.status.pod_ip,
        "gateway": { "type": "BUILTIN", "tags": tags },
    } })),
    }
}

/// Whether a service has the name of one in this namespace: `NAME_NAMESPACE_svc`, perhaps with a port. Whoever may create pods
/// in one namespace is nobody in the others.
fn is_of_namespace(service: &str, namespace: &str) -> bool {
    let end = format!("_{namespace}_svc");
    let port = service.rsplit_once(&end).map(|(_, port)| port);
    port.is_some_and(|port| {
        let number = port.strip_prefix('_').unwrap_or("0");
        port.is_empty() || number.parse::<u16>().is_ok() && port.starts_with('_')
    })
}

/// Reads how traffic comes to the proxy, as whoever has redirected it says; `None`: it is not redirected.
fn redirected(annotations: &StringMap) -> Result<Option<Value>, String> {
    const KEY: &str = "kuma.io/transparent-proxying";
    if !switch(KEY, annotations)?.unwrap_or_default() {
        return Ok(None);
    }
    let port = |way: &str| {
        let key = format!("{KEY}-{way}-port");
        let port: Option<u16> = annotations.get(&key).and_then(|port| port.parse().ok());
        port.filter(|port| *port > 0)
            .ok_or_else(|| format!("{key} must be a port, because {KEY} is enabled"))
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
    Ok(Some(document))
}
