//! Test helpers that check rendered messages with `envoy --mode validate`.

use serde_json::{Value, json};

use crate::envoy;
use crate::static_envoy::validation_error;

/// Asserts that Envoy accepts these listeners and clusters without deprecation warnings.
pub fn assert_accepted(listeners: &[Value], clusters: &[Value]) {
    let bootstrap = json!({
        "node": { "id": "test", "cluster": "test" },
        "staticResources": { "listeners": listeners, "clusters": clusters },
    });
    let error = validation_error(&envoy(), bootstrap.clone());
    assert_eq!(error, None, "{bootstrap:#}");
}

/// Builds a listener whose HTTP connection manager has the given fields and returns 200 for every
/// request.
pub fn http_listener(mut manager: Value) -> Value {
    manager["@type"] = "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager".into();
    manager["statPrefix"] = "edge".into();
    manager["routeConfig"] = json!({ "virtualHosts": [{ "name": "*", "domains": ["*"], "routes": [
        { "match": { "prefix": "/" }, "directResponse": { "status": 200 } },
    ] }] });
    manager["httpFilters"] = json!([{
        "name": "envoy.filters.http.router",
        "typedConfig": { "@type": "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router" },
    }]);
    listener("envoy.filters.network.http_connection_manager", &manager)
}

/// Builds a listener with one network filter.
pub fn listener(filter: &str, config: &Value) -> Value {
    json!({
        "name": "edge",
        "address": { "socketAddress": { "address": "127.0.0.1", "portValue": 0 } },
        "filterChains": [{ "filters": [{ "name": filter, "typedConfig": config }] }],
    })
}
