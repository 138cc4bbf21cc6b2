//! Test helpers.

use std::sync::Arc;

use torii_index::{GatewayGroupView, Index, ProxyId};
use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};

/// Includes a certificate or key. `zone/pipeline/tests/tls/make.sh` generates them.
macro_rules! fixture {
    ($name:literal) => {
        include_str!(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../pipeline/tests/tls/",
            $name
        ))
    };
}
pub(crate) use fixture;

/// Parses a document into a resource for the index.
pub(crate) fn resource(text: &str) -> Arc<Resource> {
    let parsed = universal::parse(text, "test").unwrap().remove(0).resource;
    Arc::new(Resource {
        key: parsed.key,
        labels: parsed.labels,
        spec: parsed.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    })
}

/// Returns a mesh with mTLS, whose builtin CA is named `ca`.
pub(crate) fn mtls_mesh(name: &str) -> Arc<Resource> {
    resource(&format!(
        "{{type: Mesh, name: {name}, mtls: {{enabledBackend: ca, backends: [{{name: ca, type: builtin}}]}}}}"
    ))
}

/// Returns the view of a gateway with this listener, which belongs to service `gw` in mesh `m`.
/// `others` are the other resources of the zone.
pub(crate) fn gateway_view(
    listener: &str,
    others: impl IntoIterator<Item = Arc<Resource>>,
) -> Arc<GatewayGroupView> {
    let proxy = resource(
        "{type: Dataplane, mesh: m, name: gw, networking: {address: 127.0.0.1, \
         gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}}",
    );
    let gateway = resource(&format!(
        "{{type: MeshGateway, mesh: m, name: gw, selectors: [{{match: {{kuma.io/service: gw}}}}], \
         conf: {{listeners: [{listener}]}}}}"
    ));
    let id = ProxyId::from_key(&proxy.key).unwrap();
    let mut index = Index::new("");
    let resources = [proxy, gateway].into_iter().chain(others);
    index.apply(resources.map(|resource| (resource.key.clone(), Some(resource))));
    index.view(&id).unwrap().group
}
