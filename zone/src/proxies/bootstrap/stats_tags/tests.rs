use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use serde_json::{Value, json};

use super::{all, written};

/// Tags of Kuma's own bootstrap (control-plane-api §11.5).
const KUMAS: [(&str, &str); 6] = [
    ("name", r"^grpc\.((.+)\.)"),
    ("status", r"^grpc.*streams_closed(_([0-9]+))"),
    ("kafka_name", r"^kafka(\.(\S*[0-9]))\."),
    ("kafka_type", r"^kafka\..*\.(.*?(?=_duration|$))"),
    ("worker", r"(worker_([0-9]+)\.)"),
    ("listener", r"((.+?)\.)rbac\."),
];

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A bootstrap with statistics of each kind that has one of the tags. The filter for permissions writes any name in front of its own.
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
            // The only client of gRPC that has statistics of its own. Nobody listens there.
            "grpcServices": [{ "googleGrpc": { "targetUri": "127.0.0.1:1", "statPrefix": "zone" } }],
        }},
        "staticResources": {
            "listeners": [{ "name": "a", "statPrefix": "inbound", "address": loopback, "filterChains": [{ "filters": filters }] }],
            "clusters": [{ "name": "backend", "type": "STATIC" }],
        },
    })
}

/// Returns the statistic of a line with its tags in order: the order of the regexes changes theirs, and says nothing. Neither does an
/// empty `listener`.
fn sorted(line: &str) -> Option<String> {
    let (name, tags) = line.rsplit_once(' ')?.0.split_once('{')?;
    let mut tags: Vec<&str> = tags.trim_end_matches('}').split(',').collect();
    tags.retain(|tag| !["", "listener=\"\""].contains(tag));
    tags.sort_unstable();
    Some(format!("{name} {}", tags.join(",")))
}

/// Returns each statistic that an Envoy with these tags has, without its value, once those are there that come last: of gRPC, and of its
/// worker's watchdog.
async fn statistics(envoy: &Path, tags: &Value) -> BTreeSet<String> {
    let folder = tempfile::tempdir().unwrap();
    let [config, address] = ["bootstrap.json", "address"].map(|name| folder.path().join(name));
    std::fs::write(&config, bootstrap(tags).to_string()).unwrap();
    let mut command = Command::new(envoy);
    command.arg("--config-path").arg(&config);
    command.arg("--admin-address-path").arg(&address);
    command.args([
        "--concurrency",
        "1",
        "--log-level",
        "error",
        "--use-dynamic-base-id",
    ]);
    let _running = Running(command.stdout(Stdio::null()).spawn().unwrap());
    let client = Client::builder(TokioExecutor::new()).build_http::<Empty<Bytes>>();
    let ask = || async {
        let address = std::fs::read_to_string(&address).ok()?;
        let page = format!("http://{}/stats?format=prometheus", address.trim());
        let answer = client.get(page.parse().ok()?).await.ok()?;
        let body = answer.into_body().collect().await.ok()?.to_bytes();
        let text = String::from_utf8(body.into()).ok()?;
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let found: BTreeSet<String> = lines.filter_map(sorted).collect();
        let has = |words: &str| found.iter().any(|line| line.contains(words));
        (has("status=\"14\"") && has("watchdog_mega_miss envoy_worker_id")).then_some(found)
    };
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(60) {
        if let Some(found) = ask().await {
            return found;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("no statistics of gRPC or of a worker within a minute");
}

#[tokio::test]
async fn a_real_envoy_finds_the_same_tags_as_with_kumas_regexes() {
    let Some(envoy) = torii_testing::envoy() else {
        return;
    };
    let (ours, kumas) = (all(), written(&KUMAS));
    let (ours, kumas) = tokio::join!(statistics(&envoy, &ours), statistics(&envoy, &kumas));
    let differ = ours.symmetric_difference(&kumas);
    assert_eq!(differ.collect::<Vec<_>>(), Vec::<&String>::new());
    for tag in ["name", "kafka_name", "kafka_type", "worker", "listener"] {
        let tag = format!("{tag}=\"");
        assert!(ours.iter().any(|line| line.contains(&tag)), "no {tag}");
    }
}
