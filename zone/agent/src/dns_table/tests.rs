//! A real Envoy with the listener that a zone sends, and nothing else.

use std::process::Command;

use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::*;
use torii_runtime::process::Child;

/// A listener of names §2.1 with this page.
fn listener(socket: &Path, names: &[&str], tag: &str) -> Value {
    let records: Vec<Value> = names
        .iter()
        .map(|name| json!({ "name": name, "ips": ["240.0.0.2"] }))
        .collect();
    let body = json!({ "records": records, "ttl": 30 }).to_string();
    let same = json!({ "name": "If-None-Match", "string_match": { "exact": tag } });
    let manager = json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
        "stat_prefix": "names",
        "http_filters": [{ "name": "envoy.filters.http.router", "typed_config": {
            "@type": "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router" } }],
        "route_config": {
            "max_direct_response_body_size_bytes": body.len(),
            "virtual_hosts": [{ "name": "names", "domains": ["*"], "routes": [
                { "match": { "path": "/dns", "headers": [same] }, "direct_response": { "status": 304 } },
                { "match": { "path": "/dns" }, "direct_response": { "status": 200, "body": { "inline_string": body } },
                  "response_headers_to_add": [{ "header": { "key": "Etag", "value": tag } }] },
            ] }],
        },
    });
    json!({
        "@type": "type.googleapis.com/envoy.config.listener.v3.Listener",
        "name": "_kuma:dynamicconfig",
        "address": { "pipe": { "path": socket } },
        "filter_chains": [{ "filters": [{ "name": "envoy.filters.network.http_connection_manager", "typed_config": manager }] }],
    })
}

#[tokio::test]
async fn names_are_followed_in_a_real_envoy_and_stay_when_it_is_gone() {
    let Some(envoy) = torii_testing::envoy() else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    let write = |names: &[&str], tag: &str| {
        let file = json!({ "resources": [listener(&at("names.sock"), names, tag)] });
        std::fs::write(at("new"), file.to_string()).unwrap();
        // Envoy reads what is moved to the place.
        std::fs::rename(at("new"), at("lds.json")).unwrap();
    };
    let many: Vec<String> = (0..500).map(|one| format!("service-{one}.mesh")).collect();
    let mut names: Vec<&str> = many.iter().map(String::as_str).collect();
    write(&names, "one");
    let bootstrap = json!({
        "node": { "id": "test", "cluster": "test" },
        "dynamic_resources": { "lds_config": { "path_config_source": { "path": at("lds.json") } } },
    });
    std::fs::write(at("bootstrap.json"), bootstrap.to_string()).unwrap();
    let mut command = Command::new(envoy);
    command.arg("--config-path").arg(at("bootstrap.json"));
    command.args([
        "--disable-hot-restart",
        "--concurrency",
        "1",
        "--log-level",
        "error",
    ]);

    // The program may ask before Envoy runs.
    let (sender, mut known) = watch::channel(None);
    let mut following = JoinSet::new();
    following.spawn(follow(at("names.sock"), sender, Arc::default()));
    let mut envoy = Child::spawn(command).await.unwrap();
    let mut wait_for = async |count: usize| {
        let there = known.wait_for(|names: &Option<Arc<DnsTable>>| {
            names.as_ref().is_some_and(|names| names.len() == count)
        });
        let there = tokio::time::timeout(Duration::from_secs(60), there).await;
        assert!(there.unwrap().is_ok());
    };
    wait_for(500).await;
    let (socket, tag) = (at("names.sock"), HeaderValue::from_static("one"));
    assert!(look(&socket, Some(&tag)).await.unwrap().is_none());

    names.push("new.mesh");
    write(&names, "two");
    wait_for(501).await;

    envoy.kill();
    envoy.wait().await.unwrap();
    assert!(look(&socket, None).await.is_err());
    assert!(following.try_join_next().is_none());
    wait_for(501).await;
}
