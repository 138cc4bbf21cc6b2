//! Checks the pattern tables of `re2` against a real Envoy. Both must accept and reject the same
//! patterns, apart from the listed exceptions.

use std::path::Path;

use serde_json::{Value, json};
use torii_resource::re2;
use torii_testing::{Bootstrap, Envoy};

/// Patterns that Torii deliberately rejects although Envoy accepts them.
const REJECTED_ONLY_BY_TORII: [&str; 1] = ["(?P<n>x)(?P<n>y)"];

/// Returns a bootstrap with one route per pattern and Kuma's program size limit.
fn bootstrap(patterns: &[&str]) -> Value {
    let routes: Vec<_> = patterns
        .iter()
        .map(|pattern| json!({"match": {"safe_regex": {"regex": pattern}}, "direct_response": {"status": 200}}))
        .collect();
    let manager = json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
        "stat_prefix": "x",
        "route_config": {"virtual_hosts": [{"name": "x", "domains": ["*"], "routes": routes}]},
        "http_filters": [{"name": "router", "typed_config":
            {"@type": "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router"}}]});
    json!({
        "layered_runtime": {"layers": [{"name": "kuma", "static_layer":
            {"re2.max_program_size.error_level": 4_294_967_295_u32}}]},
        "static_resources": {"listeners": [{
            "address": {"socket_address": {"address": "127.0.0.1", "port_value": 0}},
            "filter_chains": [{"filters": [{"name": "hcm", "typed_config": manager}]}]}]}})
}

fn accepts(envoy: &Path, patterns: &[&str]) -> Result<(), String> {
    Envoy::validate(envoy, Bootstrap::Yaml(&bootstrap(patterns).to_string())).map(drop)
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_valid_patterns() {
    let envoy = torii_testing::envoy();
    let patterns: Vec<_> = include_str!("../../src/re2/accepted.txt").lines().collect();
    assert_eq!(accepts(&envoy, &patterns), Ok(()));
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_rejects_invalid_patterns() {
    let envoy = torii_testing::envoy();
    for pattern in include_str!("../../src/re2/rejected.txt").lines() {
        let accepted = accepts(&envoy, &[pattern]).is_ok();
        assert_eq!(
            accepted,
            REJECTED_ONLY_BY_TORII.contains(&pattern),
            "{pattern}"
        );
        assert!(re2::check(pattern).is_err());
    }
}
