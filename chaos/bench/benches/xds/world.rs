//! The resources that are measured: one gateway service, some backend services, many routes.

use std::error::Error;
use std::sync::Arc;

use torii_mesh::{Index, ProxyId};
use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};

/// Service of the gateways.
pub(crate) const SERVICE: &str = "edge-gateway";

/// The MeshGateway.
pub(crate) fn gateway() -> String {
    format!(
        "type: MeshGateway\nmesh: default\nname: edge-gateway\nselectors: [{{match: {{kuma.io/service: {SERVICE}}}}}]\n\
         conf: {{listeners: [{{port: 8080, protocol: HTTP}}]}}\n"
    )
}

/// A gateway's Dataplane.
pub(crate) fn proxy(name: &str) -> String {
    format!(
        "type: Dataplane\nmesh: default\nname: {name}\nnetworking: {{address: 127.0.0.1, gateway: {{type: BUILTIN, tags: \
         {{kuma.io/service: {SERVICE}}}}}}}\n"
    )
}

/// A Dataplane of a backend.
pub(crate) fn backend(index: usize) -> String {
    format!(
        "type: Dataplane\nmesh: default\nname: svc-{index}\nnetworking: {{address: 127.0.1.1, inbound: [{{port: 80, \
         tags: {{kuma.io/service: svc-{index}, kuma.io/protocol: http}}}}]}}\n"
    )
}

/// A route for one prefix, with a response header.
pub(crate) fn route(index: usize, services: usize, header: &str) -> String {
    let service = index % services;
    format!(
        "type: MeshGatewayRoute\nmesh: default\nname: route-{index}\nselectors: [{{match: {{kuma.io/service: \
         {SERVICE}}}}}]\nconf: {{http: {{rules: [{{matches: [{{path: {{match: PREFIX, value: /service/{index}}}}}], \
         filters: [{{responseHeader: {{set: [{{name: x-value, value: \"{header}\"}}]}}}}], backends: [{{destination: \
         {{kuma.io/service: svc-{service}}}}}]}}]}}}}\n"
    )
}

/// A gateway with routes to services, as documents.
pub(crate) fn documents(routes: usize, services: usize) -> Vec<String> {
    let mut all = vec![
        "type: Mesh\nname: default\n".to_owned(),
        proxy("gw"),
        gateway(),
    ];
    all.extend((0..services).map(backend));
    all.extend((0..routes).map(|index| route(index, services, "old")));
    all
}

/// A document as the store has it.
pub(crate) fn stored(document: &str) -> Result<Arc<Resource>, Box<dyn Error>> {
    let parsed = universal::parse(document, "bench")?;
    let parsed = parsed
        .into_iter()
        .next()
        .ok_or("an empty document")?
        .resource;
    Ok(Arc::new(Resource {
        key: parsed.key,
        labels: parsed.labels,
        spec: parsed.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    }))
}

/// The gateway proxy.
pub(crate) fn id() -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    }
}

/// An index with these resources.
pub(crate) fn index(resources: &[Arc<Resource>]) -> Index {
    let mut index = Index::new("");
    index.apply(
        resources
            .iter()
            .map(|one| (one.key.clone(), Some(one.clone()))),
    );
    index
}
