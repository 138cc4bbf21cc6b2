use std::sync::Arc;

use torii_index::{Index, ProxyId};
use torii_pipeline::{PerProxyRenderer, XdsInterner};
use torii_render::{DataplaneFeatures, TypeUrl};
use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};

use super::SidecarJob;

const DATAPLANE: &str = "type: Dataplane
mesh: default
name: client
networking:
  address: 127.0.0.1
  gateway: {type: DELEGATED, tags: {kuma.io/service: client}}
  outbound: [{port: 1, tags: {kuma.io/service: database}}]
";

/// A listener with inline destinations would drain its connections whenever they change.
#[test]
fn sidecar_outbound_destinations_are_sent_over_ecds() {
    let mut index = Index::new("");
    let document = universal::parse(DATAPLANE, "site").unwrap().remove(0);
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
        features: DataplaneFeatures::default(),
        renderer: PerProxyRenderer::default(),
    };
    let snapshot = job.run(&XdsInterner::default()).rendered.resources;
    let listener = snapshot.get(TypeUrl::Listener, "outbound:127.0.0.1:1");
    let [extension] = &listener.unwrap().extensions[..] else {
        panic!("expected one ECDS reference: {snapshot:?}");
    };
    assert!(snapshot.get(TypeUrl::ExtensionConfig, extension).is_some());
}
