//! Tests HTTP and gRPC inbounds.

use serde_json::json;

use torii_render::TypeUrl;

use super::{
    DELAY, LIMIT, MTLS_OFF, inbound, manager, noop_fault_filter, noop_rate_limit_filter, rendered,
    typed_filter,
};
use crate::support::resources_as_json;

#[test]
fn http_inbound_applies_faults_and_rate_limits_by_source() {
    let manager = manager(&[MTLS_OFF, &inbound("http"), DELAY, LIMIT]);
    let from_web = json!([{
        "name": "x-kuma-tags",
        "stringMatch": {"safeRegex": {"regex": r".*&kuma\.io/service=([^&]*,)?web[,&].*"}},
    }]);
    let always = |key: &str| json!({"defaultValue": {"numerator": 100}, "runtimeKey": key});
    let bucket = json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit",
        "statPrefix": "rate_limit",
        "tokenBucket": {"maxTokens": 200, "tokensPerFill": 200, "fillInterval": "10s"},
        "filterEnabled": always("local_rate_limit_enabled"),
        "filterEnforced": always("local_rate_limit_enforced"),
        "rateLimitedAsResourceExhausted": true,
    });
    let route = json!({"cluster": "localhost:9090", "timeout": "0s"});
    let expected = json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
        "statPrefix": "localhost_9090",
        "commonHttpProtocolOptions": {"idleTimeout": "7200s", "maxHeadersCount": 1_000},
        "maxRequestHeadersKb": 1_024,
        "httpProtocolOptions": {
            "acceptHttp10": true,
            "defaultHostForHttp10": "127.0.0.2",
            "ignoreHttp11Upgrade": [{"prefix": "TLS/"}],
        },
        "streamIdleTimeout": "3600s",
        "forwardClientCertDetails": "SANITIZE_SET",
        "setCurrentClientCertDetails": {"uri": true},
        "localReplyConfig": {"mappers": [{
            "filter": {"responseFlagFilter": {"flags": ["UF"]}},
            "headersToAdd": [{
                "header": {"key": "x-torii-unsent", "value": "true"},
                "appendAction": "OVERWRITE_IF_EXISTS_OR_ADD",
            }],
        }]},
        "upgradeConfigs": [{"upgradeType": "websocket"}],
        "httpFilters": [
            noop_fault_filter(),
            noop_rate_limit_filter(),
            typed_filter("envoy.filters.http.router", "envoy.extensions.filters.http.router.v3.Router", json!({})),
        ],
        "routeConfig": {
            "name": "inbound:backend",
            "requestHeadersToRemove": ["x-kuma-tags"],
            "responseHeadersToRemove": ["x-torii-unsent"],
            "validateClusters": false,
            "virtualHosts": [{
                "name": "backend",
                "domains": ["*"],
                "typedPerFilterConfig": {"envoy.filters.http.fault": {
                    "@type": "type.googleapis.com/envoy.extensions.filters.http.fault.v3.HTTPFault",
                    "delay": {"fixedDelay": "5s", "percentage": {"numerator": 50}},
                    "headers": [from_web[0], {
                        "name": "x-kuma-tags",
                        "stringMatch": {"contains": "&torii.io/fault-injection=delay&"},
                        "invertMatch": true,
                    }],
                }},
                "routes": [
                    {
                        "match": {"prefix": "/", "headers": from_web},
                        "route": route,
                        "typedPerFilterConfig": {"envoy.filters.http.local_ratelimit": bucket},
                    },
                    {"match": {"prefix": "/"}, "route": route},
                ],
            }],
        },
    });
    assert_eq!(manager, expected);
}

#[test]
fn grpc_inbound_has_stats_filter_and_uses_http2() {
    let documents = [MTLS_OFF, &inbound("GRPC")];
    let manager = manager(&documents);
    assert_eq!(
        manager["httpFilters"],
        json!([
            typed_filter(
                "envoy.filters.http.grpc_stats",
                "envoy.extensions.filters.http.grpc_stats.v3.FilterConfig",
                json!({"emitFilterState": true}),
            ),
            noop_fault_filter(),
            noop_rate_limit_filter(),
            typed_filter(
                "envoy.filters.http.router",
                "envoy.extensions.filters.http.router.v3.Router",
                json!({})
            ),
        ])
    );
    let cluster =
        &resources_as_json(&rendered(&documents).resources, TypeUrl::Cluster)["localhost:9090"];
    let options = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
    assert_eq!(
        cluster["typedExtensionProtocolOptions"][options],
        json!({
            "@type": format!("type.googleapis.com/{options}"),
            "commonHttpProtocolOptions": {
                "idleTimeout": "7200s",
                "maxHeadersCount": 1_000,
                "maxResponseHeadersKb": 1_024,
            },
            "explicitHttpConfig": {"http2ProtocolOptions": {}},
        })
    );
}
