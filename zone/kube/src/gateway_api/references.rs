//! Finds the objects that a spec refers to.
//!
//! Specs are read as JSON, because all kinds of routes share these fields, and a value that this
//! version does not know must not hide the other references.

use serde::Deserialize as _;
use serde_json::Value;
use torii_resource::gateway_api::{GROUP, MESH_GROUP, ParentRef, ReferenceGrant};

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
        WatchedKind::BackendTlsPolicy => items(&spec["targetRefs"])
            .filter_map(|target| core_key(target, WatchedKind::Service, namespace))
            .collect(),
        WatchedKind::ReferenceGrant => vec![WatchedKind::Namespace.key("", namespace)],
        _ => items(&spec["parentRefs"])
            .filter_map(|parent| parent_key(parent, namespace))
            .collect(),
    }
}

/// Returns the Services, Secrets and ConfigMaps that an object uses.
pub(super) fn targets(namespace: &str, spec: &Value) -> Vec<WatchedKey> {
    let (listeners, tls) = (items(&spec["listeners"]), &spec["tls"]);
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

/// Returns the references to the backends and mirrors of a route.
fn backends(spec: &Value) -> impl Iterator<Item = &Value> {
    items(&spec["rules"]).flat_map(|rule| {
        let with_filters = items(&rule["backendRefs"]).chain([rule]);
        let filters = with_filters.flat_map(|owner| items(&owner["filters"]));
        let mirrors = filters.map(|filter| &filter["requestMirror"]["backendRef"]);
        items(&rule["backendRefs"]).chain(mirrors)
    })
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
