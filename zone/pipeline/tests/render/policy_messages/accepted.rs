//! Checks that Envoy accepts everything that the policies render, even for extreme values, without
//! deprecation warnings.
//!
//! All cases share one static bootstrap. `clusters` builds the cluster settings and `routes` builds
//! the route settings.

mod clusters;
mod routes;

use std::path::Path;

use prost_types::Duration as PolicyDuration;
use serde_json::{Value, json};

use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::kinds;
use torii_resource::policy::Policy;
use torii_translate::policy::retry;

use super::{json as message, policy, with_spec};
use torii_render::filters::{fault_injection, rate_limit};
use torii_testing::envoy;
use torii_testing::static_envoy::validation_error;

const U32_MAX: u32 = u32::MAX;

/// Durations at and beyond each boundary.
const DURATIONS: [PolicyDuration; 9] = [
    PolicyDuration {
        seconds: 0,
        nanos: 0,
    },
    PolicyDuration {
        seconds: 0,
        nanos: 1,
    },
    PolicyDuration {
        seconds: 0,
        nanos: 1_000_000,
    },
    PolicyDuration {
        seconds: 0,
        nanos: 1_999_999,
    },
    PolicyDuration {
        seconds: 0,
        nanos: 50_000_000,
    },
    PolicyDuration {
        seconds: 9_223_372_035,
        nanos: 999_999_999,
    },
    PolicyDuration {
        seconds: 9_223_372_036,
        nanos: 0,
    },
    PolicyDuration {
        seconds: i64::MAX,
        nanos: i32::MAX,
    },
    PolicyDuration {
        seconds: -1,
        nanos: i32::MIN,
    },
];

/// Percentages and factors at and beyond each boundary.
const FRACTIONS: [f64; 10] = [
    0.0,
    -1.0,
    1e-300,
    0.00001,
    99.99999,
    100.0,
    4_294_967.295,
    1e300,
    f64::INFINITY,
    f64::NAN,
];

/// Returns one Timeout per boundary duration, with all fields set to it, and an empty Timeout.
fn timeouts() -> Vec<Policy<kinds::Timeout>> {
    let with_duration = |time| {
        let mut policy = policy::<kinds::Timeout>("{http: {}, grpc: {}}");
        let conf = policy.spec.conf.as_mut().unwrap();
        conf.connect_timeout = Some(time);
        let http = conf.http.as_mut().unwrap();
        http.request_timeout = Some(time);
        http.idle_timeout = Some(time);
        http.stream_idle_timeout = Some(time);
        http.max_stream_duration = Some(time);
        let grpc = conf.grpc.as_mut().unwrap();
        grpc.stream_idle_timeout = Some(time);
        grpc.max_stream_duration = Some(time);
        policy
    };
    let empty = with_spec(kuma::Timeout::default());
    DURATIONS
        .into_iter()
        .map(with_duration)
        .chain([empty])
        .collect()
}

fn bootstrap(log: &Path) -> Value {
    let clusters = clusters::all(log);
    let filter = |name: &str, message: &str| {
        json!({
            "name": name,
            "typedConfig": { "@type": format!("type.googleapis.com/envoy.extensions.filters.http.{message}") },
        })
    };
    let manager = json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
        "statPrefix": "http",
        "routeConfig": message(&routes::all()),
        "httpFilters": [
            message(&rate_limit::filter()),
            message(&fault_injection::filter()),
            filter("envoy.filters.http.router", "router.v3.Router"),
        ],
    });
    let chain = |name: &str, config: Value| {
        json!({
            "name": name,
            "address": { "socketAddress": { "address": "127.0.0.1", "portValue": 0 } },
            "filterChains": [{ "filters": [{ "name": name, "typedConfig": config }] }],
        })
    };
    let attempts = |n: u32| {
        retry::legacy::max_connect_attempts(&[&policy::<kinds::Retry>(&format!(
            "{{tcp: {{maxConnectAttempts: {n}}}}}"
        ))])
    };
    let tcp = [0, 1, U32_MAX].map(|n| {
        let mut proxy = json!({
            "@type": "type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy",
            "statPrefix": "tcp",
            "cluster": "cluster-0",
        });
        if let Some(attempts) = attempts(n) {
            proxy["maxConnectAttempts"] = json!(attempts.value);
        }
        chain("envoy.filters.network.tcp_proxy", proxy)
    });
    let mut listeners = vec![chain(
        "envoy.filters.network.http_connection_manager",
        manager,
    )];
    listeners.extend(tcp);
    for (n, listener) in listeners.iter_mut().enumerate() {
        listener["name"] = json!(format!("listener-{n}"));
    }
    json!({
        "node": { "id": "test", "cluster": "test" },
        "staticResources": {
            "listeners": listeners,
            "clusters": clusters.iter().map(message).collect::<Vec<_>>(),
        },
    })
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_policies_with_extreme_values() {
    let envoy = envoy();
    let dir = tempfile::tempdir().unwrap();
    let bootstrap = bootstrap(&dir.path().join("events.log"));
    assert_eq!(validation_error(&envoy, bootstrap), None);
}
