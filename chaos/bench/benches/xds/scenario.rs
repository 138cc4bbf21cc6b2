//! Benchmark resources: one gateway service, several backend services and many routes.

use std::error::Error;
use std::sync::Arc;

use torii_index::{Index, ProxyId};
use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};

/// Service name of the gateways.
pub(crate) const SERVICE: &str = "edge-gateway";

/// Returns the MeshGateway.
pub(crate) fn gateway() -> String {
    format!(
        "type: MeshGateway\nmesh: default\nname: edge-gateway\nselectors: [{{match: {{kuma.io/service: {SERVICE}}}}}]\n\
         conf: {{listeners: [{{port: 8080, protocol: HTTP}}]}}\n"
    )
}

/// Returns the Dataplane of a gateway.
pub(crate) fn proxy(name: &str) -> String {
    format!(
        "type: Dataplane\nmesh: default\nname: {name}\nnetworking: {{address: 127.0.0.1, gateway: {{type: BUILTIN, tags: \
         {{kuma.io/service: {SERVICE}}}}}}}\n"
    )
}

/// Returns the Dataplane of a backend.
pub(crate) fn backend(index: usize) -> String {
    format!(
        "type: Dataplane\nmesh: default\nname: svc-{index}\nnetworking: {{address: 127.0.1.1, inbound: [{{port: 80, \
         tags: {{kuma.io/service: svc-{index}, kuma.io/protocol: http}}}}]}}\n"
    )
}

/// Returns a route for one path prefix that sets a response header.
pub(crate) fn route(index: usize, services: usize, header: &str) -> String {
    let service = index % services;
    format!(
        "type: MeshGatewayRoute\nmesh: default\nname: route-{index}\nselectors: [{{match: {{kuma.io/service: \
         {SERVICE}}}}}]\nconf: {{http: {{rules: [{{matches: [{{path: {{match: PREFIX, value: /service/{index}}}}}], \
         filters: [{{responseHeader: {{set: [{{name: x-value, value: \"{header}\"}}]}}}}], backends: [{{destination: \
         {{kuma.io/service: svc-{service}}}}}]}}]}}}}\n"
    )
}

/// Returns the documents of a gateway with `routes` routes to `services` services.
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

/// Parses a document into a stored resource.
pub(crate) fn parse_resource(document: &str) -> Result<Arc<Resource>, Box<dyn Error>> {
    let parsed = universal::parse(document, "bench")?
        .into_iter()
        .next()
        .ok_or("empty document")?
        .resource;
    Ok(Arc::new(Resource {
        key: parsed.key,
        labels: parsed.labels,
        spec: parsed.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    }))
}

/// Returns the ID of the gateway proxy.
pub(crate) fn gateway_id() -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    }
}

/// Builds an index from the resources.
pub(crate) fn build_index(resources: &[Arc<Resource>]) -> Index {
    let mut index = Index::new("");
    index.apply(
        resources
            .iter()
            .map(|resource| (resource.key.clone(), Some(resource.clone()))),
    );
    index
}
