//! Tests a gateway's backend whose labels match the MeshServices of several zones.

use torii_pipeline::Renderer;

use super::*;

const GATEWAY: &str = "\
type: Dataplane
name: gw
networking: {address: 10.1.0.50, gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}}
---
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: MeshHTTPRoute
name: shop
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
  - targetRef: {kind: Mesh}
    rules:
    - matches: [{path: {type: PathPrefix, value: /}}]
      default: {backendRefs: [{kind: MeshService, labels: {kuma.io/display-name: shop}, port: 80}]}";

#[test]
fn oldest_service_stays_in_use_and_dependence_on_its_zone_is_reported() {
    let mut index = zone(&[
        &mesh(""),
        GATEWAY,
        &west_shop("Available"),
        &west_ingress(1),
    ]);
    let mut renderer = Renderer::default();
    let mut is_reported = |index: &Index| {
        let rendered = renderer.render(&index.view(&id("gw")).unwrap());
        cluster(&rendered, "shop_sales_west");
        problem_lines(&rendered.notes)
            .concat()
            .contains("depends on zone west")
    };
    assert!(!is_reported(&index));

    let local = local_shop().replace(
        "name: shop",
        "name: shop-later\nlabels: {kuma.io/display-name: shop, kuma.io/zone: east}",
    );
    let mut later = parse_resources(&local).0;
    std::sync::Arc::make_mut(&mut later[0]).created.time = "2100-01-01T00:00:00Z".parse().unwrap();
    index.apply(changes(&later));
    assert!(is_reported(&index));
}
