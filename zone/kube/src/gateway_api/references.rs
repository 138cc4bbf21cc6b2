//! Finds the objects that a spec refers to.
//!
//! Specs are read as JSON, because all kinds of routes share these fields, and a value that this
//! version does not know must not hide the other references.

use serde::Deserialize as _;
use serde_json::Value;
use torii_resource::edge;
use torii_resource::gateway_api::{EDGE_GROUP, GROUP, MESH_GROUP, ParentRef, ReferenceGrant};

use super::key::{WatchedKey, WatchedKind};

/// Returns the items of a list, or none if the value is no list.
pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the Gateway or ListenerSet that a reference from `namespace` names.
pub(super) fn parent_key(reference: &Value, namespace: &str) -> Option<WatchedKey> {
    let reference = ParentRef::deserialize(reference).ok()?;
    let (kind, name) = reference.target(namespace)?;
    let kind = match kind {
        "Gateway" => WatchedKind::Gateway,
        "ListenerSet" => WatchedKind::ListenerSet,
        _ => return None,
    };
    Some(kind.key(&name.namespace, &name.name))
}

/// Returns the object of `namespace` that a policy's target or ancestor names, unless it is one of
/// Kuma's. Like the zone, it ignores the group, so that a wrong one fails closed.
pub(super) fn target_key(reference: &Value, namespace: &str) -> Option<WatchedKey> {
    let kind = WatchedKind::from_resource_type(reference["kind"].as_str()?)?;
    let name = reference["name"].as_str()?;
    kind.is_target().then(|| kind.key(namespace, name))
}

/// Returns the entries of a policy's `targetRefs` that name one of Kuma's kinds.
pub(super) fn kuma_targets(spec: &Value) -> impl Iterator<Item = &Value> {
    items(&spec["targetRefs"]).filter(|target| target["kind"].as_str().is_some_and(is_kuma_target))
}

/// Returns whether an edge policy can target a kind of Kuma.
pub(super) fn is_kuma_target(kind: &str) -> bool {
    matches!(kind, "MeshGateway" | "MeshGatewayRoute" | "MeshHTTPRoute")
}

/// Returns the objects that this one attaches to. It is needed if any of them is.
pub(super) fn parents(kind: WatchedKind, namespace: &str, spec: &Value) -> Vec<WatchedKey> {
    match kind {
        WatchedKind::Gateway => {
            let class = spec["gatewayClassName"].as_str().unwrap_or_default();
            vec![WatchedKind::GatewayClass.key("", class)]
        }
        WatchedKind::ListenerSet => parent_key(&spec["parentRef"], namespace)
            .into_iter()
            .filter(|parent| parent.kind == WatchedKind::Gateway)
            .collect(),
        WatchedKind::Edge(_) => items(&spec["targetRefs"])
            .filter_map(|target| target_key(target, namespace))
            .collect(),
        WatchedKind::BackendTlsPolicy => items(&spec["targetRefs"])
            .filter_map(|target| match target["group"].as_str() {
                // The zone must not send plaintext to such a backend.
                Some(EDGE_GROUP | MESH_GROUP) => Some(WatchedKind::Namespace.key("", namespace)),
                _ => core_key(target, WatchedKind::Service, namespace),
            })
            .collect(),
        WatchedKind::ReferenceGrant => vec![WatchedKind::Namespace.key("", namespace)],
        _ => items(&spec["parentRefs"])
            .filter_map(|parent| parent_key(parent, namespace))
            .collect(),
    }
}

/// Returns the objects that an object of this cluster uses.
pub(super) fn used(kind: WatchedKind, namespace: &str, spec: &Value) -> Vec<WatchedKey> {
    if kind.is_edge() {
        let data = edge::references(spec).into_iter().filter_map(|data| {
            Some(WatchedKind::from_resource_type(data.kind)?.key(namespace, &data.name))
        });
        let services =
            backends(spec).filter_map(|backend| core_key(backend, WatchedKind::Service, namespace));
        return data.chain(services).collect();
    }
    let extensions = filters(spec).map(|filter| &filter["extensionRef"]);
    let policies = extensions.filter_map(|reference| {
        let kind = WatchedKind::from_resource_type(reference["kind"].as_str()?)?;
        let name = reference["name"].as_str()?;
        (reference["group"] == EDGE_GROUP && kind.is_edge()).then(|| kind.key(namespace, name))
    });
    policies.chain(targets(namespace, spec)).collect()
}

/// Returns the Services, TLS Secrets and CA ConfigMaps that an object uses. It can have them from
/// this cluster even if it was written at the global control plane.
pub(super) fn targets(namespace: &str, spec: &Value) -> Vec<WatchedKey> {
    let listeners = items(&spec["listeners"]);
    let tls = &spec["tls"];
    let certificates = listeners
        .flat_map(|listener| items(&listener["tls"]["certificateRefs"]))
        .chain([&tls["backend"]["clientCertificateRef"]]);
    let authorities = items(&tls["frontend"]["perPort"])
        .map(|port| &port["tls"])
        .chain([&tls["frontend"]["default"], spec])
        .flat_map(|config| items(&config["validation"]["caCertificateRefs"]));
    let services = backends(spec).map(|backend| (backend, WatchedKind::Service));
    services
        .chain(certificates.map(|secret| (secret, WatchedKind::Secret)))
        .chain(authorities.map(|bundle| (bundle, WatchedKind::ConfigMap)))
        .filter_map(|(reference, kind)| core_key(reference, kind, namespace))
        .collect()
}

/// Returns the Namespaces whose labels or ReferenceGrants can affect an object that has `targets`.
pub(super) fn namespaces(namespace: &str, spec: &Value, targets: &[WatchedKey]) -> Vec<WatchedKey> {
    let in_mesh = backends(spec).filter(|backend| backend["group"] == MESH_GROUP);
    let of_mesh_backends = in_mesh.flat_map(|backend| {
        // The tag of a Kubernetes Service is `NAME_NAMESPACE_svc_PORT`.
        let tag = backend["name"].as_str().unwrap_or_default();
        backend["namespace"]
            .as_str()
            .into_iter()
            .chain(tag.split('_').nth(1))
    });
    let of_targets = targets.iter().map(|target| &*target.namespace);
    let names = of_mesh_backends.chain(of_targets).chain([namespace]);
    names
        .map(|name| WatchedKind::Namespace.key("", name))
        .collect()
}

/// Returns whether a grant in the Secret's namespace lets `from` use it.
pub(super) fn grants_secret(grant: &ReferenceGrant, from: &WatchedKey, secret: &str) -> bool {
    let is_from = grant.from.iter().any(|entry| {
        (&*entry.group, &*entry.kind) == (GROUP, from.kind.resource_type())
            && entry.namespace == *from.namespace
    });
    is_from
        && grant.to.iter().any(|entry| {
            (&*entry.group, &*entry.kind) == ("", "Secret")
                && entry.name.as_ref().is_none_or(|name| name == secret)
        })
}

/// Returns the filters of a route's rules and backends.
fn filters(spec: &Value) -> impl Iterator<Item = &Value> {
    let owners = items(&spec["rules"]).flat_map(|rule| items(&rule["backendRefs"]).chain([rule]));
    owners.flat_map(|owner| items(&owner["filters"]))
}

/// Returns the references to the backends, mirrors, authorization services and issuers of a route or policy.
fn backends(spec: &Value) -> impl Iterator<Item = &Value> {
    let issuers = items(&spec["anyOf"]).chain([spec]).flat_map(|method| {
        items(&method["jwt"]["providers"])
            .map(|provider| &provider["jwks"])
            .chain([&method["oidc"]])
    });
    let services = filters(spec)
        .flat_map(|filter| [&filter["requestMirror"], &filter["externalAuth"]])
        .chain([&spec["external"]])
        .chain(issuers);
    items(&spec["rules"])
        .flat_map(|rule| items(&rule["backendRefs"]))
        .chain(services.map(|service| &service["backendRef"]))
}

/// Returns the object that a reference names, if it is of `kind` in the core group.
fn core_key(reference: &Value, kind: WatchedKind, namespace: &str) -> Option<WatchedKey> {
    let expected = match kind {
        WatchedKind::Secret => "Secret",
        WatchedKind::ConfigMap => "ConfigMap",
        _ => "Service",
    };
    let field = |name: &str, default| reference[name].as_str().unwrap_or(default);
    let name = reference["name"].as_str()?;
    (field("group", "").is_empty() && field("kind", expected) == expected)
        .then(|| kind.key(field("namespace", namespace), name))
}
