//! Checks that Envoy distributes requests by weight as the engine predicts.

use std::collections::BTreeMap;

use serde_json::json;

use torii_api_types::explain::{GatewayRequest, RequestOutcome};
use torii_explain::explain;
use torii_index::{Index, ProxyId};
use torii_pipeline::render_gateway;

use crate::client::Client;
use crate::envoy::Envoy;
use crate::fixture::{self, Backends};

const REQUESTS: u32 = 2_000;

#[test]
#[ignore = "needs Envoy"]
fn backends_receive_requests_in_proportion_to_weight() {
    let binary = torii_testing::envoy();
    let address = fixture::address(249);
    let selectors = json!([{ "match": { "kuma.io/service": "gw" } }]);
    let backend = |service: &str, weight: u32| json!({ "weight": weight, "destination": { "kuma.io/service": service } });
    // The weights of a repeated service are summed.
    let backends = [
        backend("red", 40),
        backend("green", 30),
        backend("blue", 10),
        backend("red", 20),
        backend("green", 0),
    ];
    let documents = [
        json!({ "type": "Dataplane", "mesh": "default", "name": "gw", "networking": { "address": address.to_string(),
            "gateway": { "type": "BUILTIN", "tags": { "kuma.io/service": "gw" } } } }),
        json!({ "type": "MeshGateway", "mesh": "default", "name": "gw", "selectors": selectors,
            "conf": { "listeners": [{ "port": 8080, "protocol": "HTTP" }] } }),
        json!({ "type": "MeshGatewayRoute", "mesh": "default", "name": "r", "selectors": selectors,
            "conf": { "http": { "rules": [{ "matches": [{ "path": { "match": "PREFIX", "value": "/" } }], "backends": backends }] } } }),
    ];
    let running = Backends::start();
    let mut index = Index::new("");
    let all = running.documents().iter().chain(&documents);
    index.apply(
        all.map(|item| fixture::resource(item, 0))
            .map(|item| (item.key.clone(), Some(item)))
            .collect::<Vec<_>>(),
    );
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    let view = index.view(&id).unwrap();
    let request = GatewayRequest::get("http://a.com:8080/").unwrap();
    let RequestOutcome::Forwarded(forwarded) = explain(&view, &request).outcome else {
        panic!("expected the request to be forwarded");
    };
    let to = (address, 8080).into();
    let _envoy = Envoy::start(&binary, &[render_gateway(&view).resources], &[to]);
    let mut client = Client::default();
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    for _ in 0..REQUESTS {
        let response = client.send(to, &request).unwrap();
        let (service, _) = response.headers["x-echo-backend"].split_once('-').unwrap();
        *counts.entry(service.to_owned()).or_default() += 1;
    }
    assert_eq!(forwarded.backends.len(), 3);
    for backend in &forwarded.backends {
        let share = backend.percentage / 100.0;
        let expected = share * f64::from(REQUESTS);
        // Six standard deviations, so a spurious failure occurs once in 500 million runs.
        let bound = 6.0 * (expected * (1.0 - share)).sqrt();
        let actual = f64::from(counts.get(&backend.service).copied().unwrap_or_default());
        assert!(
            (actual - expected).abs() <= bound,
            "{}: got {actual}, expected {expected}, in {counts:?}",
            backend.service
        );
    }
}
