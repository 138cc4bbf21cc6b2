use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};
use torii_testing::{Bootstrap, Client, Envoy, eventually};

use super::{all, to_json};

/// The tags in Kuma's bootstrap (control-plane-api §11.5).
const KUMA_TAGS: [(&str, &str); 6] = [
    ("name", r"^grpc\.((.+)\.)"),
    ("status", r"^grpc.*streams_closed(_([0-9]+))"),
    ("kafka_name", r"^kafka(\.(\S*[0-9]))\."),
    ("kafka_type", r"^kafka\..*\.(.*?(?=_duration|$))"),
    ("worker", r"(worker_([0-9]+)\.)"),
    ("listener", r"((.+?)\.)rbac\."),
];

/// Builds a bootstrap that produces stats for every tag. The RBAC filter accepts any stat prefix,
/// so it also stands in for Kafka.
fn bootstrap(tags: &Value) -> Value {
    let any = |name: &str| format!("type.googleapis.com/envoy.extensions.filters.{name}");
    let prefixes = [
        "inbound_127_0_0_1_80.",
        "kafka.broker-1.request.",
        "kafka.broker-1.response.fetch_duration.",
        "kafka.mesh.other.",
    ];
    let permissions = prefixes.map(|prefix| {
        let config =
            json!({ "@type": any("network.rbac.v3.RBAC"), "statPrefix": prefix, "rules": {} });
        json!({ "name": "envoy.filters.network.rbac", "typedConfig": config })
    });
    let last = json!({
        "name": "envoy.filters.network.http_connection_manager",
        "typedConfig": {
            "@type": any("network.http_connection_manager.v3.HttpConnectionManager"),
            "statPrefix": "backend",
            "routeConfig": {},
            "httpFilters": [
                { "name": "envoy.filters.http.rbac", "typedConfig": { "@type": any("http.rbac.v3.RBAC"), "rules": {} } },
                { "name": "envoy.filters.http.router", "typedConfig": { "@type": any("http.router.v3.Router") } },
            ],
        },
    });
    let filters: Vec<Value> = permissions.into_iter().chain([last]).collect();
    let loopback = json!({ "socketAddress": { "address": "127.0.0.1", "portValue": 0 } });
    json!({
        "admin": { "address": loopback },
        "statsConfig": { "statsTags": tags },
        "enableDispatcherStats": true,
        "node": { "id": "a", "cluster": "a" },
        "dynamicResources": { "adsConfig": {
            "apiType": "GRPC",
            "transportApiVersion": "V3",
            // The only gRPC client that has its own stats. Nothing listens on this port.
            "grpcServices": [{ "googleGrpc": { "targetUri": "127.0.0.1:1", "statPrefix": "zone" } }],
        }},
        "staticResources": {
            "listeners": [{ "name": "a", "statPrefix": "inbound", "address": loopback, "filterChains": [{ "filters": filters }] }],
            "clusters": [{ "name": "backend", "type": "STATIC" }],
        },
    })
}

/// Normalizes a stat line by sorting its tags, whose order depends on the regex order, and dropping
/// an empty `listener`.
fn normalize(line: &str) -> Option<String> {
    let (name, tags) = line.rsplit_once(' ')?.0.split_once('{')?;
    let mut tags: Vec<&str> = tags.trim_end_matches('}').split(',').collect();
    tags.retain(|tag| !["", "listener=\"\""].contains(tag));
    tags.sort_unstable();
    Some(format!("{name} {}", tags.join(",")))
}

/// Starts Envoy with these tags and returns its stat names, after waiting for the stats of gRPC and
/// of the worker's watchdog and dispatcher, which appear last and in any order.
async fn collect_stats(envoy: &Path, tags: &Value) -> BTreeSet<String> {
    let dir = tempfile::tempdir().unwrap();
    let address = dir.path().join("address");
    let arguments = [
        "--admin-address-path",
        address.to_str().unwrap(),
        "--concurrency",
        "1",
        "--log-level",
        "error",
        "--use-dynamic-base-id",
    ];
    let _running = Envoy::spawn(envoy, &arguments, Bootstrap::Json(&bootstrap(tags)));
    let scrape = async || {
        let address = std::fs::read_to_string(&address).ok()?;
        let address = address.trim();
        let mut client = Client::connect(address.parse().ok()?).await.ok()?;
        let page = client.get(address, "/stats?format=prometheus").await.ok()?;
        let lines = page.body.lines().filter(|line| !line.starts_with('#'));
        let found: BTreeSet<String> = lines.filter_map(normalize).collect();
        let has = |needle: &str| found.iter().any(|line| line.contains(needle));
        let last = [
            "status=\"14\"",
            "watchdog_mega_miss envoy_worker_id",
            "listener_manager_dispatcher_loop_duration_us_count",
            "listener_manager_dispatcher_poll_delay_us_count",
        ];
        last.into_iter().all(has).then_some(found)
    };
    eventually("gRPC and worker stats", scrape).await
}

#[tokio::test]
#[ignore = "needs Envoy"]
async fn envoy_extracts_same_tags_as_with_kuma_regexes() {
    let envoy = torii_testing::envoy();
    let torii = all();
    let kuma = to_json(&KUMA_TAGS);
    let (torii, kuma) = tokio::join!(collect_stats(&envoy, &torii), collect_stats(&envoy, &kuma));
    let difference = torii.symmetric_difference(&kuma);
    assert_eq!(difference.collect::<Vec<_>>(), Vec::<&String>::new());
    for tag in ["name", "kafka_name", "kafka_type", "worker", "listener"] {
        let tag = format!("{tag}=\"");
        assert!(torii.iter().any(|line| line.contains(&tag)), "no {tag}");
    }
}
