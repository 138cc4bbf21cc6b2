//! The takeover of a zone on Kubernetes. Its objects stay in the cluster, where `torii-kube` reads them,
//! so the export only tells what the zone must have before it serves.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use torii_resource::format::Strictness;
use torii_resource::format::kubernetes::SYSTEM_NAMESPACE;
use torii_resource::kinds::{KubernetesService, KubernetesServicePort};
use torii_resource::meta::label;
use torii_resource::tags::{ANY, SERVICE};
use torii_resource::{Mode, ResourceKey, admit};

use super::{PROXY_KINDS, is_own, vips};
use crate::options::StoredResources;
use crate::source::KumaDocument;
use crate::{imported, items, ownership, text};

/// Label of the objects that Kuma generates from those of Gateway API.
const GATEWAY_API_OWNER: &str = "gateways.kuma.io/gateway.networking.k8s.io-owner";
/// The tags and labels that only Kuma derives for a pod. The comparison uses Kuma's Dataplanes.
const KUMA_POD_TAGS: [&str; 4] = [
    "kubernetes.io/hostname",
    "kuma.io/workload",
    "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
];

/// Returns whether the documents are the objects of a cluster, as `kubectl get` prints them.
pub fn is_cluster_export(documents: &[KumaDocument]) -> bool {
    let mut objects = documents.iter();
    objects.any(|object| object.value["metadata"]["uid"].is_string())
}

/// Returns why `torii-kube` cannot continue with an object as Kuma did.
pub(super) fn refusal_reason(object: &KumaDocument, zone: &str) -> Option<String> {
    let namespace = text(&object.value["metadata"]["namespace"]);
    // Without these, a load balancer only loses its preference.
    if ownership::is_configuration(object)
        && ![
            "Dataplane",
            "MeshGatewayInstance",
            "MeshLoadBalancingStrategy",
        ]
        .contains(&object.kind())
    {
        let spec = object.spec().to_string();
        let is_used = |name: &&str| spec.contains(&format!("\"{name}\":"));
        if let Some(name) = KUMA_POD_TAGS.into_iter().find(is_used) {
            return Some(format!(
                "it selects by {name}, which Torii does not give to the Dataplanes of pods"
            ));
        }
    }
    let mut selectors = items(&object.spec()["selectors"]).iter();
    if object.kind() == "MeshGateway"
        && selectors.any(|selector| ["", ANY].contains(&text(&selector["match"][SERVICE])))
    {
        return Some(format!(
            "a pod of any namespace could get its keys; name the gateway's {SERVICE} in each selector"
        ));
    }
    if !is_own(object) {
        return (!["", SYSTEM_NAMESPACE].contains(&namespace)).then(|| {
            format!("Kuma runs in {namespace}, and only {SYSTEM_NAMESPACE} is supported")
        });
    }
    if object.label(GATEWAY_API_OWNER).is_some() {
        return Some(
            "Kuma generates it from Gateway API, which Torii would not continue".to_owned(),
        );
    }
    if object.kind() == "Dataplane" {
        return proxy_refusal_reason(object, namespace);
    }
    if let Some(kind) = object.kind().strip_suffix("Insight") {
        let metadata = &object
            .value
            .get("status")
            .unwrap_or_else(|| &object.value["spec"])["metadata"];
        let has_admin_port =
            metadata.is_object() && metadata["dataplane.admin.socketPath"].is_null();
        return (PROXY_KINDS.contains(&kind) && has_admin_port).then(|| {
            "the probes of its pod go to Envoy's admin port, which Torii closes; turn on KUMA_BOOTSTRAP_SERVER_PARAMS_ENVOY_ADMIN_UNIX_SOCKET, and restart the pod".to_owned()
        });
    }
    if !is_synced(object) {
        return None;
    }
    let rejection = match imported::parse(&object.value, Strictness::Lenient) {
        Ok(parsed) => admit(&parsed, None, &Mode::Zone(zone.to_owned()))
            .err()?
            .to_string(),
        Err(errors) => errors.join("; "),
    };
    Some(format!("Torii would reject it: {rejection}"))
}

fn proxy_refusal_reason(dataplane: &KumaDocument, namespace: &str) -> Option<String> {
    let networking = &dataplane.spec()["networking"];
    let gateway = &networking["gateway"];
    if gateway["type"] == "BUILTIN" {
        let service = text(&gateway["tags"][SERVICE]);
        return (!service.contains(&format!("_{namespace}_svc"))).then(|| {
            format!("a gateway that Kuma has deployed needs a service named NAME_{namespace}_svc, and not {service}")
        });
    }
    let reason = if networking["listeners"].is_array() {
        "Torii has no zone proxies that belong to a mesh"
    } else if dataplane.spec()["probes"]["endpoints"].is_array() {
        "Torii serves no virtual probes, so the pod would be restarted; use Kuma's application probe proxy"
    } else if networking["transparentProxying"]["redirectPortOutbound"].is_null() {
        "its redirect ports are not in the annotations of the pod; turn off transparentProxy.configMap in Kuma's chart, and restart the pod"
    } else {
        return None;
    };
    Some(reason.to_owned())
}

/// Returns whether `torii-kube` writes the object to the zone as it is.
fn is_synced(object: &KumaDocument) -> bool {
    object.foreign_group.is_none()
        && !["Dataplane", "MeshGatewayInstance"].contains(&object.kind())
        && ownership::is_configuration(object)
}

/// Returns the KubernetesServices that `torii-kube` would write for the cluster IPs that Kuma routes,
/// so that a comparison has their listeners.
pub fn cluster_services(objects: &[KumaDocument]) -> Vec<Value> {
    let mut services = BTreeMap::<String, KubernetesService>::new();
    let mut add = |mesh: &str, address: &Value, tag: &str| {
        let parts: Vec<_> = tag.split('_').collect();
        if let ([name, namespace, "svc", port], Ok(address)) = (&parts[..], text(address).parse())
            && let Ok(port) = port.parse()
        {
            let service = services.entry(format!("{name}.{namespace}")).or_default();
            service.cluster_ips.insert(address);
            service.meshes.insert(mesh.to_owned());
            let port = KubernetesServicePort {
                port,
                service: tag.to_owned(),
            };
            if !service.ports.contains(&port) {
                service.ports.push(port);
            }
        }
    };
    for object in objects.iter().filter(|object| is_own(object)) {
        if let Some(mesh) = vips::table_mesh(object) {
            for entry in vips::table(object).unwrap_or_default().values() {
                // The other entries of Kubernetes are the pods of headless Services.
                let outbounds = items(&entry["outbounds"]).iter().filter(|outbound| {
                    outbound["Origin"] == "kubernetes"
                        && outbound["TagSet"]["kuma.io/instance"].is_null()
                });
                for outbound in outbounds {
                    add(mesh, &entry["address"], text(&outbound["TagSet"][SERVICE]));
                }
            }
        } else if object.label(label::HEADLESS_SERVICE) == Some("false") {
            let name = &object.key.name;
            let namespace = text(&object.value["metadata"]["namespace"]);
            for port in items(&object.spec()["ports"]) {
                let tag = format!("{name}_{namespace}_svc_{}", port["port"]);
                add(
                    &object.key.mesh,
                    &object.value["status"]["vips"][0]["ip"],
                    &tag,
                );
            }
        }
    }
    let kind = KubernetesService::DESCRIPTOR.name;
    let document = |(name, spec): (String, KubernetesService)| json!({"type": kind, "name": name, "spec": spec});
    services.into_iter().map(document).collect()
}

/// Returns a reason for each mesh of the zone's proxies whose CA key the zone lacks. Only a token that
/// the global control plane has issued would prove that it needs the key, and pods have none.
pub fn withheld_keys(objects: &[KumaDocument], stored: &StoredResources) -> Vec<String> {
    let of_kind = |kind| objects.iter().filter(move |object| object.kind() == kind);
    let withheld = of_kind("Mesh").filter_map(|mesh| {
        let name = &mesh.key.name;
        let mtls = &mesh.spec()["mtls"];
        of_kind("Dataplane").find(|proxy| proxy.key.mesh == *name)?;
        let mut backends = items(&mtls["backends"]).iter();
        let backend = backends.find(|backend| backend["name"] == mtls["enabledBackend"])?;
        let secret = match text(&backend["type"]) {
            "builtin" => format!("{name}.ca-builtin-key-{}", text(&backend["name"])),
            _ => backend["conf"]["key"]["secret"].as_str()?.to_owned(),
        };
        (!stored.contains_key(&ResourceKey::new("Secret", name, &secret))).then(|| {
            format!("the zone does not have the CA key of mesh {name}; list all zones of the mesh in its label {}, and try again", label::ZONES)
        })
    });
    withheld.collect()
}

/// What the zone lacks of the export.
#[derive(Default)]
pub struct UnsyncedObjects {
    /// The keys that the objects will have.
    pub resources: Vec<ResourceKey>,
    /// Their pods may have ended since the export.
    pub proxies: Vec<ResourceKey>,
}

impl UnsyncedObjects {
    /// Finds the objects that are not among the stored resources.
    pub fn find(objects: &[KumaDocument], stored: &StoredResources) -> Self {
        let mut unsynced = Self::default();
        for object in objects.iter().filter(|object| is_own(object)) {
            let metadata = &object.value["metadata"];
            let is_proxy = PROXY_KINDS.contains(&object.kind());
            let mut key = object.key.clone();
            key.name = match (text(&metadata["name"]), text(&metadata["namespace"])) {
                (name, "") => name.to_owned(),
                (name, SYSTEM_NAMESPACE) if !is_proxy => name.to_owned(),
                (name, namespace) => format!("{name}.{namespace}"),
            };
            // The MeshServices of a headless Service come and go with its pods.
            let is_service = object.kind() == "MeshService"
                && object.label(label::HEADLESS_SERVICE) != Some("true");
            let list = if is_proxy {
                &mut unsynced.proxies
            } else if is_service || is_synced(object) {
                &mut unsynced.resources
            } else {
                continue;
            };
            list.extend(Some(key).filter(|key| !stored.contains_key(key)));
        }
        unsynced
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::parse_export;
    use crate::takeover::refusal_reasons;

    const EXPORT: &str = "\
{apiVersion: kuma.io/v1alpha1, kind: Zone, metadata: {name: east, uid: a}}
---
{apiVersion: kuma.io/v1alpha1, kind: DataplaneInsight, metadata: {name: web, namespace: shop}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: kuma-default-dns-vips, namespace: kuma-system}, data: {config: '{}'}}
---
{apiVersion: kuma.io/v1alpha1, kind: Dataplane, metadata: {name: web, namespace: shop, labels: {kuma.io/zone: east}},
  spec: {networking: {transparentProxying: {redirectPortOutbound: 15001}}}}
---
{apiVersion: kuma.io/v1alpha1, kind: MeshTimeout, metadata: {name: a, namespace: kuma-system, labels: {kuma.io/origin: global}}}
---
{apiVersion: kuma.io/v1alpha1, kind: MeshTrafficPermission, metadata: {name: deny, namespace: shop, labels: {team: a}},
  spec: {from: [{targetRef: {kind: Mesh}, default: {action: Deny}}]}}";

    #[test]
    fn objects_that_would_not_keep_working_are_refused() {
        let check = |export: &str| {
            refusal_reasons(
                &parse_export("e", export, SYSTEM_NAMESPACE).unwrap(),
                "east",
            )
            .join("\n")
        };
        assert_eq!(check(EXPORT), "");
        let gateway = "gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}, other";
        for (from, to, reason) in [
            ("kuma-default", "other", "lacks kuma-default-dns-vips"),
            (
                "a, namespace: kuma-system",
                "a, namespace: mesh",
                "Kuma runs in mesh",
            ),
            ("team", GATEWAY_API_OWNER, "Gateway API"),
            (
                "kind: Mesh}",
                "kind: MeshSubset, tags: {kubernetes.io/hostname: a}}",
                "selects by",
            ),
            ("Insight,", "Insight, status: {metadata: {}},", "admin port"),
            ("Deny", "Never", "would reject it"),
            ("redirectPortOutbound", "other", "redirect ports"),
            (
                "{networking",
                "{probes: {endpoints: []}, networking",
                "virtual probes",
            ),
            ("transparentProxying", gateway, "NAME_shop_svc"),
            (
                "MeshTimeout,",
                "MeshGateway, spec: {selectors: [{match: {kuma.io/service: '*'}}]},",
                "could get its keys",
            ),
        ] {
            let found = check(&EXPORT.replace(from, to));
            assert!(found.contains(reason), "{to}: {found}");
        }
    }

    #[test]
    fn zone_must_have_the_ca_key_of_each_mesh_with_proxies() {
        let mesh = |name| {
            format!(
                "\n---\n{{type: Mesh, name: {name}, mtls: {{enabledBackend: ca, backends: [{{name: ca, type: builtin}}]}}}}"
            )
        };
        let export = [EXPORT, &mesh("default"), &mesh("unused")].concat();
        let objects = parse_export("e", &export, SYSTEM_NAMESPACE).unwrap();
        assert_eq!(withheld_keys(&objects, &StoredResources::new()).len(), 1);
        let key = ResourceKey::new("Secret", "default", "default.ca-builtin-key-ca");
        assert_eq!(
            withheld_keys(&objects, &[(key, Value::Null)].into()),
            [""; 0]
        );
    }

    #[test]
    fn zone_must_have_the_own_objects_of_the_cluster() {
        let objects = parse_export("e", EXPORT, SYSTEM_NAMESPACE).unwrap();
        let deny = ResourceKey::new("MeshTrafficPermission", "default", "deny.shop");
        let unsynced = UnsyncedObjects::find(&objects, &StoredResources::new());
        assert_eq!(
            unsynced.proxies,
            [ResourceKey::new("Dataplane", "default", "web.shop")]
        );
        assert_eq!(unsynced.resources, std::slice::from_ref(&deny));
        let unsynced = UnsyncedObjects::find(&objects, &[(deny, Value::Null)].into());
        assert_eq!(unsynced.resources, []);
    }
}
