//! Stands in for `torii-kube`, so that a Gateway can be evaluated from its own manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_api_types::gateway_api::configuration_problems;
use torii_index::{Index, ProxyId};
use torii_ir::{Category, Diagnostic, ResourceRef};
use torii_proto::kuma::mesh::v1alpha1::{self as kuma, dataplane};
use torii_resource::gateway_api::{
    self, BackendService, GATEWAY_TAG, GLOBAL_CLASS, Gateway, NamespacedName, SourceMeta, label,
    service_name,
};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::Dataplane;
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label as common;
use torii_resource::{Kind as _, Resource};
use torii_status_proto::status::v1::Severity;

/// The address of a generated proxy. As under `torii run`, it allows backends on the proxy's own host.
const ADDRESS: &str = "127.0.0.1";

/// Adds a proxy for each Gateway that has none, and the names and labels that the objects would have in a zone.
pub(super) fn complete(resources: &mut Vec<Arc<Resource>>, zone: Option<&str>) {
    let is_global = resources.iter().any(|resource| {
        resource.key.kind.as_str() == Gateway::DESCRIPTOR.name
            && Gateway::decode(&resource.spec)
                .is_ok_and(|gateway| gateway.gateway_class_name == GLOBAL_CLASS)
    });
    for object in resources
        .iter_mut()
        .filter(|object| gateway_api::is_kind(object.key.kind.as_str()))
    {
        let is_service = object.key.kind.as_str() == BackendService::DESCRIPTOR.name;
        let labels = &mut Arc::make_mut(object).labels;
        // An object that has yet to be created is newer than those exported from a cluster.
        if !labels.contains_key(label::CREATED) {
            labels.insert(label::CREATED, i64::MAX.to_string());
        }
        if is_global && !is_service && !labels.contains_key(common::ORIGIN) {
            labels.insert(common::ORIGIN, ORIGIN_GLOBAL);
        }
        if !is_service && labels.get(common::ORIGIN) == Some(ORIGIN_GLOBAL) {
            rename_as_copy(Arc::make_mut(object));
        }
    }
    let served = proxies(resources);
    let gateways = resources
        .iter()
        .filter(|resource| resource.key.kind.as_str() == Gateway::DESCRIPTOR.name);
    let generated: Vec<_> = gateways
        .filter_map(|gateway| {
            let name = SourceMeta::of(gateway).name;
            let mesh = gateway.label(common::MESH).unwrap_or("default");
            (!served.contains_key(&name)).then(|| Arc::new(proxy(&name, mesh, zone)))
        })
        .collect();
    resources.extend(generated);
}

/// Gives a global object its name in a zone, under which global policies look for their targets.
fn rename_as_copy(object: &mut Resource) {
    let display_name = match object.label(common::NAMESPACE) {
        Some(_) => SourceMeta::of(object).name.name.to_string(),
        None => object.display_name().to_owned(),
    };
    object.labels.insert(common::DISPLAY_NAME, display_name);
    let original = gateway_api::original_name(object.key.kind.as_str(), &object.key.name);
    object.key.name = gateway_api::copy_name(original);
}

/// Returns one proxy for each Gateway that a Dataplane names in its tags.
pub(super) fn proxies(resources: &[Arc<Resource>]) -> BTreeMap<NamespacedName, ProxyId> {
    let dataplanes = resources
        .iter()
        .filter(|resource| resource.key.kind.as_str() == Dataplane::DESCRIPTOR.name);
    let tagged = dataplanes.filter_map(|resource| {
        let gateway = resource.decode::<Dataplane>().ok()?.networking?.gateway?;
        let id = ProxyId {
            mesh: resource.key.mesh.clone(),
            name: resource.key.name.clone(),
        };
        Some((NamespacedName::parse(gateway.tags.get(GATEWAY_TAG)?)?, id))
    });
    tagged.collect()
}

/// Returns what the conditions of the objects would report, except about running proxies.
pub(super) fn problems(index: &Index) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for (key, status) in index.gateway_api_statuses() {
        let problems = configuration_problems(key, status);
        found.extend(problems.into_iter().map(|problem| Diagnostic {
            xds_name: "Gateway API".to_owned(),
            resource: (**key).clone(),
            severity: if problem.is_error() {
                Severity::Error
            } else {
                Severity::Warning
            },
            field: if problem.field.is_empty() {
                "spec".to_owned()
            } else {
                problem.field
            },
            reason: problem.reason,
            category: Category::Configuration,
        }));
    }
    found
}

/// Returns a warning for each Service that routes use, and that is not among `resources`.
pub(super) fn assumed_services(index: &Index, resources: &[Arc<Resource>]) -> Vec<Diagnostic> {
    let gateways = index.api_gateways().values();
    let used = gateways
        .flat_map(|gateway| gateway.services.values())
        .map(|service| &service.source.resource);
    let services = used.filter(|key| key.kind == BackendService::DESCRIPTOR.name);
    let mut missing: BTreeSet<_> = services.map(ResourceRef::key).collect();
    for resource in resources {
        missing.remove(&resource.key);
    }
    let warnings = missing.into_iter().map(|resource| Diagnostic {
        xds_name: "Gateway API".to_owned(),
        resource,
        severity: Severity::Warning,
        field: "metadata.name".to_owned(),
        reason: "a route uses this Service, but the files do not have it, so it is assumed to exist. Check the name, or add its file".to_owned(),
        category: Category::Configuration,
    });
    warnings.collect()
}

fn proxy(gateway: &NamespacedName, mesh: &str, zone: Option<&str>) -> Resource {
    let tags = [
        ("kuma.io/service", service_name(gateway)),
        (GATEWAY_TAG, gateway.to_string()),
    ]
    .into_iter()
    .map(|(key, value)| (key.to_owned(), value));
    builtin_proxy(mesh, &gateway.resource_name(), tags, zone)
}

/// Returns the Dataplane of a builtin gateway with these tags.
pub(super) fn builtin_proxy(
    mesh: &str,
    name: &str,
    tags: impl Iterator<Item = (String, String)>,
    zone: Option<&str>,
) -> Resource {
    let tags = tags.chain(zone.map(|zone| (common::ZONE.to_owned(), zone.to_owned())));
    let networking = dataplane::Networking {
        address: ADDRESS.to_owned(),
        gateway: Some(dataplane::networking::Gateway {
            tags: tags.collect(),
            r#type: dataplane::networking::gateway::GatewayType::Builtin.into(),
        }),
        ..Default::default()
    };
    let spec = kuma::Dataplane {
        networking: Some(networking),
        ..Default::default()
    };
    Resource::new::<Dataplane>(mesh, name, &spec)
}
