use std::sync::Arc;

use torii_index::{Index, ProxyId};
use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};
use torii_translate::Translator;

/// The service `web` runs in east, and `stock` only in west.
const RESOURCES: &str = "\
{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
{type: Dataplane, name: gw, networking: {address: 10.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw, kuma.io/zone: east}}}}
{type: Dataplane, name: web, networking: {address: 10.0.0.2, inbound: [{port: 80, tags: {kuma.io/service: web, kuma.io/zone: east}}]}}
{type: ZoneIngress, name: west, zone: west, networking: {address: 10.1.0.1, port: 10001, advertisedAddress: 10.1.0.1, advertisedPort: 10001}, \
    availableServices: [{mesh: default, instances: 1, tags: {kuma.io/service: stock, kuma.io/zone: west}}]}
{type: MeshGateway, name: gw, selectors: [{match: {kuma.io/service: gw}}], conf: {listeners: [{port: 8080, protocol: HTTP}]}}
{type: MeshHTTPRoute, name: shop, spec: {targetRef: {kind: MeshGateway, name: gw}, to: [{targetRef: {kind: Mesh}, hostnames: [shop.example], \
    rules: [{matches: [{path: {type: PathPrefix, value: /}}], default: {backendRefs: [{kind: MeshService, name: web}]}}]}]}}
{type: GlobalTrafficPolicy, name: gw.ns, spec: {targetRefs: [{kind: MeshGateway, name: gw}], health: {}}}";

/// Returns the gateway of east, after replacing these parts of [`RESOURCES`].
pub(crate) fn gateway_with(edits: &[(&str, &str)]) -> torii_ir::Gateway {
    let mut text = RESOURCES.replace('\n', "\n---\n");
    for &(old, new) in edits {
        assert!(text.contains(old), "{old}");
        text = text.replace(old, new);
    }
    let mut index = Index::new("east").with_placeholders();
    let documents = universal::parse(&text, "test").unwrap();
    index.apply(documents.into_iter().map(|document| {
        let resource = Resource {
            key: document.resource.key,
            labels: document.resource.labels,
            spec: document.resource.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        (resource.key.clone(), Some(Arc::new(resource)))
    }));
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    let view = index.view(&id).unwrap();
    Translator::default().translate(&view.group).gateway
}

#[test]
fn backend_without_working_local_endpoint_is_reported() {
    let mut backends = super::remote::RemoteBackends::default();
    for (backend, fails, expected) in [
        ("name: web}", false, None),
        ("name: web}", true, Some("")),
        ("name: stock}", false, Some("west")),
        ("name: gone}", false, Some("")),
        ("name: web}", false, None),
    ] {
        let gateway = gateway_with(&[("name: web}", backend)]);
        let found = backends.update(&gateway, fails, |_, _| fails);
        let zones = found.first().map(|backend| backend.zones.join(","));
        assert_eq!(zones.as_deref(), expected, "{backend}");
    }
}
