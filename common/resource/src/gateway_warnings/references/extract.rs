//! Lists the references of a resource, with the paths of their fields.

use serde::de::DeserializeOwned;
use serde_json::Value;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::Backend;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::Filter;

use super::catalog::Catalog;
use super::{ObjectReference, Reference};
use crate::gateway_api::{self as api, MeshBackend, NamespacedName, ParentRef, SourceMeta};
use crate::meta::label;
use crate::secret_refs::{self, SecretUse};
use crate::tags::{MESH, SERVICE, Tags, service_namespace};
use crate::targetref::{BackendRef, ResourceIdentity, TargetKind, TargetRef, TargetRefPolicy};
use crate::{Resource, kinds, registry};

type Fields<T> = Vec<(String, T)>;

const BACKEND_FIELDS: &[&str] = &["backendRefs", "backendRef"];

/// Returns the references of a resource. One that does not decode has none.
pub(super) fn references(resource: &Resource, catalog: &Catalog<'_>) -> Fields<Reference> {
    match resource.key.kind.as_str() {
        "MeshGatewayRoute" => of_gateway_route(resource).unwrap_or_default(),
        "MeshGateway" => secrets(resource, "conf.listeners"),
        "ExternalService" => secrets(resource, "networking.tls"),
        "MeshExternalService" => secrets(resource, "spec.tls"),
        kind if api::KINDS.contains(&kind) => of_object(resource, catalog),
        kind if api::EDGE_KINDS.contains(&kind) => of_edge_policy(resource, catalog),
        kind => registry::by_name(kind)
            .and_then(|kind| kind.decode_target_ref_policy(resource))
            .filter(|policy| !policy.is_shadow())
            .map_or_else(Vec::new, |policy| of_policy(resource, &policy)),
    }
}

fn secrets(resource: &Resource, field: &str) -> Fields<Reference> {
    let used = secret_refs::used_by(&resource.key, "", &resource.spec).into_iter();
    let found = used.filter_map(|used| match used {
        SecretUse::One(key) => Some((field.to_owned(), Reference::Secret(key))),
        SecretUse::WholeNamespace => None,
    });
    found.collect()
}

fn of_gateway_route(resource: &Resource) -> Option<Fields<Reference>> {
    let spec = resource.decode::<kinds::MeshGatewayRoute>().ok()?;
    let mesh = &resource.key.mesh;
    let listeners = Reference::Listeners {
        mesh: mesh.clone(),
        gateway: None,
        selectors: spec.selectors.into_iter().map(|one| one.r#match).collect(),
    };
    let mut found = vec![("selectors".to_owned(), listeners)];
    let mut add = |field: String, backend: Backend| {
        // The destination in another mesh is a listener, not an endpoint.
        if !backend.destination.contains_key(MESH) {
            found.push((
                field,
                Reference::Endpoints(mesh.clone(), backend.destination),
            ));
        }
    };
    match spec.conf?.route? {
        Route::Tcp(tcp) => {
            for (number, rule) in tcp.rules.into_iter().enumerate() {
                for (index, backend) in rule.backends.into_iter().enumerate() {
                    add(
                        format!("conf.tcp.rules[{number}].backends[{index}]"),
                        backend,
                    );
                }
            }
        }
        Route::Http(http) => {
            for (number, rule) in http.rules.into_iter().enumerate() {
                let path = format!("conf.http.rules[{number}]");
                for (index, backend) in rule.backends.into_iter().enumerate() {
                    add(format!("{path}.backends[{index}]"), backend);
                }
                for (index, filter) in rule.filters.into_iter().enumerate() {
                    if let Some(Filter::Mirror(mirror)) = filter.filter
                        && let Some(backend) = mirror.backend
                    {
                        add(format!("{path}.filters[{index}].mirror.backend"), backend);
                    }
                }
            }
        }
    }
    Some(found)
}

fn of_policy(resource: &Resource, policy: &TargetRefPolicy) -> Fields<Reference> {
    let items = policy
        .to
        .iter()
        .map(|item| (&*item.field, &item.target_ref));
    let targets = [("spec", &policy.target)]
        .into_iter()
        .chain(items)
        .filter_map(|(parent, target)| {
            Some((
                format!("{parent}.targetRef"),
                policy_target(policy, target)?,
            ))
        });
    let mut found: Fields<Reference> = targets.collect();
    if !policy.is_route() {
        return found;
    }
    let spec: Value = serde_json::from_slice(&resource.spec).unwrap_or_default();
    for (field, mut backend) in fields::<BackendRef>(&spec, "spec", BACKEND_FIELDS) {
        if backend.is_resource() {
            if let Some(port) = backend.port {
                backend.target.section_name = port.to_string();
            }
            found.push((field, stored_target(policy, backend.target)));
        } else if !backend.target.tags.contains_key(MESH) {
            let target = backend.target;
            found.push((field, service(&policy.key.mesh, &target.name, target.tags)));
        }
    }
    found
}

fn policy_target(policy: &TargetRefPolicy, target: &TargetRef) -> Option<Reference> {
    let mesh = &policy.key.mesh;
    let stored = || stored_target(policy, target.clone());
    Some(match target.kind {
        TargetKind::MeshGateway => {
            let listeners = Reference::Listeners {
                mesh: mesh.clone(),
                gateway: Some(target.name.clone()),
                selectors: vec![target.tags.clone()],
            };
            match target.name.rsplit_once('.') {
                Some((name, namespace)) if !policy.is_route() => {
                    let gateway = object("Gateway", NamespacedName::new(namespace, name));
                    either(listeners, Reference::Object(gateway))
                }
                _ => listeners,
            }
        }
        TargetKind::Gateway | TargetKind::HTTPRoute | TargetKind::GRPCRoute => {
            Reference::Object(ObjectReference {
                section: (!target.section_name.is_empty()).then(|| target.section_name.clone()),
                ..object(&target.kind.to_string(), target.object_name())
            })
        }
        // A top-level reference finds the route in any namespace.
        TargetKind::MeshHTTPRoute if *target == policy.target && target.labels.is_empty() => {
            let labels = [(label::DISPLAY_NAME.to_owned(), target.name.clone())].into();
            stored_target(
                policy,
                TargetRef {
                    labels,
                    ..target.clone()
                },
            )
        }
        TargetKind::MeshService if target.name.is_empty() => stored(),
        // The tag of a Kubernetes Service also selects one that is outside the mesh.
        TargetKind::MeshService | TargetKind::MeshServiceSubset
            if service_namespace(&target.name).is_some() =>
        {
            return None;
        }
        TargetKind::MeshService => either(service(mesh, &target.name, Tags::new()), stored()),
        TargetKind::MeshServiceSubset => service(mesh, &target.name, Tags::new()),
        TargetKind::Dataplane if target.name.is_empty() && target.labels.is_empty() => return None,
        TargetKind::Dataplane
        | TargetKind::MeshExternalService
        | TargetKind::MeshMultiZoneService
        | TargetKind::MeshHTTPRoute => stored(),
        TargetKind::Mesh | TargetKind::MeshSubset | TargetKind::Service => return None,
    })
}

/// An edge policy uses only objects that were written in the same place.
fn of_edge_policy(resource: &Resource, catalog: &Catalog<'_>) -> Fields<Reference> {
    let namespace = SourceMeta::of(resource).name.namespace;
    let own = |kind: &str, name: &str| {
        Reference::Object(ObjectReference {
            is_global: Some(catalog.is_global(resource)),
            ..object(kind, NamespacedName::new(&namespace, name))
        })
    };
    let mut found = Fields::new();
    for target in crate::edge::targets(resource) {
        if !target.is_kuma() {
            found.push((
                target.field(),
                own(&target.reference.kind, &target.reference.name),
            ));
        }
    }
    let spec = serde_json::from_slice(&resource.spec).unwrap_or_default();
    for reference in crate::edge::references(&spec) {
        let field = format!("spec.{}", reference.field);
        found.push((field, own(reference.kind, &reference.name)));
    }
    found
}

fn of_object(resource: &Resource, catalog: &Catalog<'_>) -> Fields<Reference> {
    let spec: Value = serde_json::from_slice(&resource.spec).unwrap_or_default();
    let from = SourceMeta {
        is_global: catalog.is_global(resource),
        // Equal references of two versions must compare equal.
        generation: 0,
        is_tenant: false,
        ..SourceMeta::of(resource)
    };
    let namespace = &*from.name.namespace;
    let grant = |field: &str, group: &str, kind: &str, to: &NamespacedName| {
        (*to.namespace != *namespace).then(|| {
            let grant = Reference::Grant {
                from: Box::new(from.clone()),
                group: group.to_owned(),
                kind: kind.to_owned(),
                to: to.clone(),
            };
            (field.to_owned(), grant)
        })
    };
    let mut found = Fields::<Reference>::new();

    let (mut meshes, mut gateway_namespaces) = (Vec::new(), Vec::new());
    for (field, parent) in fields::<ParentRef>(&spec, "spec", &["parentRefs", "parentRef"]) {
        let Some((kind @ ("Gateway" | "ListenerSet"), name)) = parent.target(namespace) else {
            continue;
        };
        let reference = ObjectReference {
            section: parent.section_name.clone(),
            port: parent.port,
            // A global route never attaches to a zone's own Gateway.
            is_global: from.is_global.then_some(true),
            ..object(kind, name)
        };
        let mesh = catalog.mesh_of(&reference).filter(|_| kind == "Gateway");
        gateway_namespaces.extend(mesh.is_some().then(|| reference.name.namespace.clone()));
        meshes.push(mesh);
        if resource.key.kind.as_str().ends_with("Route") {
            let attachment = Reference::Attachment {
                parent: reference.clone(),
                namespace: namespace.to_owned(),
                hostnames: serde_json::from_value(spec["hostnames"].clone()).unwrap_or_default(),
            };
            found.push((field.clone(), attachment));
        }
        found.push((field, Reference::Object(reference)));
    }
    meshes.dedup();
    let mesh = if let [Some(mesh)] = meshes[..] {
        mesh
    } else {
        ""
    };

    let names = [
        "certificateRefs",
        "clientCertificateRef",
        "caCertificateRefs",
    ];
    for (field, target) in fields::<api::ObjectRef>(&spec, "spec", &names) {
        let name = NamespacedName::new(
            target.namespace.as_deref().unwrap_or(namespace),
            &target.name,
        );
        let kind = target.kind.as_deref().unwrap_or("Secret");
        let stored_kind = match kind {
            "Secret" => "TLSSecret",
            "ConfigMap" => "CABundle",
            _ => continue,
        };
        found.extend(grant(&field, &target.group, kind, &name));
        let reference = ObjectReference {
            is_global: (!from.is_global).then_some(false),
            ..object(stored_kind, name)
        };
        found.push((field, Reference::Object(reference)));
    }

    for (field, backend) in fields::<api::BackendRef>(&spec, "spec", BACKEND_FIELDS) {
        let name = NamespacedName::new(
            backend.namespace.as_deref().unwrap_or(namespace),
            &backend.name,
        );
        let (kind, port) = (backend.kind.as_deref().unwrap_or("Service"), backend.port);
        let tag = format!(
            "{}_{}_svc_{}",
            name.name,
            name.namespace,
            port.unwrap_or_default()
        );
        let fallback = service(mesh, &tag, Tags::new());
        if backend.group.is_empty() && kind == "Service" {
            found.extend(grant(&field, "", kind, &name));
            let own = Reference::Object(ObjectReference {
                port,
                ..object("BackendService", name)
            });
            let reference = if from.is_global {
                either(own, fallback)
            } else {
                own
            };
            found.push((field, reference));
        } else if backend.group == api::MESH_GROUP
            && let Some((target, owner)) = MeshBackend::parse(kind, &name, port)
        {
            for owner in owner.map_or_else(|| gateway_namespaces.clone(), |owner| vec![owner]) {
                let to = NamespacedName::new(&owner, &name.name);
                found.extend(grant(&field, api::MESH_GROUP, kind, &to));
            }
            found.push((field, mesh_backend(mesh, target, fallback)));
        }
    }
    found
}

fn mesh_backend(mesh: &str, backend: MeshBackend, fallback: Reference) -> Reference {
    let (kind, name, port) = match backend {
        MeshBackend::Tag(tag) => return service(mesh, &tag, Tags::new()),
        MeshBackend::Resource { kind, name, port } => (kind, name, port),
    };
    // Labels also select the services of other zones.
    let labels = [
        (label::DISPLAY_NAME, name.name),
        (label::NAMESPACE, name.namespace),
    ];
    let labels = labels.into_iter().filter(|(_, value)| !value.is_empty());
    let target = Box::new(TargetRef {
        kind,
        labels: labels
            .map(|(key, value)| (key.to_owned(), value.to_string()))
            .collect(),
        section_name: port.map(|port| port.to_string()).unwrap_or_default(),
        ..TargetRef::default()
    });
    let stored = Reference::Target {
        mesh: mesh.to_owned(),
        target,
        origin: ResourceIdentity::default(),
    };
    match kind {
        TargetKind::MeshService => either(stored, fallback),
        _ => stored,
    }
}

/// Returns the values, or the items of the lists, in the fields with these names at any depth.
fn fields<T: DeserializeOwned>(value: &Value, path: &str, names: &[&str]) -> Fields<T> {
    let mut found = Vec::new();
    for (name, child) in value.as_object().into_iter().flatten() {
        let mut visit = |path: String, item: &Value| {
            if names.contains(&name.as_str()) {
                found.extend(T::deserialize(item).ok().map(|item| (path, item)));
            } else {
                found.extend(fields::<T>(item, &path, names));
            }
        };
        if child.is_object() {
            visit(format!("{path}.{name}"), child);
        }
        for (index, item) in child.as_array().into_iter().flatten().enumerate() {
            visit(format!("{path}.{name}[{index}]"), item);
        }
    }
    found
}

fn service(mesh: &str, name: &str, mut tags: Tags) -> Reference {
    tags.insert(SERVICE.to_owned(), name.to_owned());
    Reference::Endpoints(mesh.to_owned(), tags)
}

fn stored_target(policy: &TargetRefPolicy, target: TargetRef) -> Reference {
    Reference::Target {
        mesh: policy.key.mesh.clone(),
        target: Box::new(target),
        origin: policy.identity.clone(),
    }
}

fn object(kind: &str, name: NamespacedName) -> ObjectReference {
    ObjectReference {
        kind: kind.to_owned(),
        name,
        ..ObjectReference::default()
    }
}

fn either(first: Reference, second: Reference) -> Reference {
    Reference::Either(Box::new([first, second]))
}
