use std::sync::Arc;

use torii_mesh::{Index, ProxyId};
use torii_render::{DataplaneFeatures, PerProxyRenderer, TypeUrl, XdsInterner};
use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};

use super::SidecarJob;

const SITE: &str = "type: Dataplane
mesh: default
name: client
networking:
  address: 127.0.0.1
  gateway: {type: DELEGATED, tags: {kuma.io/service: client}}
  outbound: [{port: 1, tags: {kuma.io/service: database}}]
";

/// A listener with its destinations inside would cut its connections with each of their changes.
#[test]
fn an_application_is_sent_where_its_connections_go_apart_from_its_listeners() {
    let mut index = Index::new("");
    let document = universal::parse(SITE, "site").unwrap().remove(0);
    let resource = Resource {
        key: document.resource.key,
        labels: document.resource.labels,
        spec: document.resource.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    index.apply([(resource.key.clone(), Some(Arc::new(resource)))]);
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "client".to_owned(),
    };
    let job = SidecarJob {
        view: index.sidecar(&id).unwrap(),
        identity: None,
        program: DataplaneFeatures::default(),
        renderer: PerProxyRenderer::default(),
    };
    let parts = job.run(&XdsInterner::default()).rendered.parts;
    let listener = parts.get(TypeUrl::Listener, "outbound:127.0.0.1:1");
    let [extension] = &listener.unwrap().extensions[..] else {
        panic!("it asks for one: {parts:?}");
    };
    assert!(parts.get(TypeUrl::ExtensionConfig, extension).is_some());
}
