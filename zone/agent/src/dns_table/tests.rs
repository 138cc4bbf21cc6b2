//! Tests DNS table polling against a real Envoy, and against a server that counts the polls.

use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::{Value, json};
use tokio::net::UnixListener;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::Instant;
use torii_testing::{Bootstrap, Envoy};

use super::*;

/// Builds the listener from names §2.1 that serves these hostnames.
fn listener(socket: &Path, names: &[&str], etag: &str) -> Value {
    let records: Vec<Value> = names
        .iter()
        .map(|name| json!({ "name": name, "ips": ["240.0.0.2"] }))
        .collect();
    let body = json!({ "records": records, "ttl": 30 }).to_string();
    let etag_matches = json!({ "name": "If-None-Match", "string_match": { "exact": etag } });
    let manager = json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
        "stat_prefix": "names",
        "http_filters": [{ "name": "envoy.filters.http.router", "typed_config": {
            "@type": "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router" } }],
        "route_config": {
            "max_direct_response_body_size_bytes": body.len(),
            "virtual_hosts": [{ "name": "names", "domains": ["*"], "routes": [
                { "match": { "path": "/dns", "headers": [etag_matches] }, "direct_response": { "status": 304 } },
                { "match": { "path": "/dns" }, "direct_response": { "status": 200, "body": { "inline_string": body } },
                  "response_headers_to_add": [{ "header": { "key": "Etag", "value": etag } }] },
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
#[ignore = "needs Envoy"]
async fn table_tracks_envoy_and_survives_its_exit() {
    let envoy = torii_testing::envoy();
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let write = |names: &[&str], etag: &str| {
        let file = json!({ "resources": [listener(&path("names.sock"), names, etag)] });
        std::fs::write(path("new"), file.to_string()).unwrap();
        // Envoy reloads the file only when it is moved into place.
        std::fs::rename(path("new"), path("lds.json")).unwrap();
    };
    let many: Vec<String> = (0..500)
        .map(|index| format!("service-{index}.mesh"))
        .collect();
    let mut names: Vec<&str> = many.iter().map(String::as_str).collect();
    write(&names, "one");
    let bootstrap = json!({
        "node": { "id": "test", "cluster": "test" },
        "dynamic_resources": { "lds_config": { "path_config_source": { "path": path("lds.json") } } },
    });

    // Polling may start before Envoy does.
    let (sender, mut tables) = watch::channel(None);
    let mut poller = JoinSet::new();
    let requests = mpsc::channel(1).1;
    poller.spawn(watch_dns_table(
        path("names.sock"),
        sender,
        requests,
        async {},
    ));
    let arguments = ["--disable-hot-restart", "--concurrency", "1", "-l", "error"];
    let envoy = Envoy::spawn(&envoy, &arguments, Bootstrap::Json(&bootstrap));
    let mut wait_for = async |count: usize| {
        let updated = tables.wait_for(|names: &Option<Arc<DnsTable>>| {
            names.as_ref().is_some_and(|names| names.len() == count)
        });
        let updated = tokio::time::timeout(Duration::from_secs(60), updated).await;
        assert!(updated.unwrap().is_ok());
    };
    wait_for(500).await;
    let socket = path("names.sock");
    let etag = HeaderValue::from_static("one");
    assert!(fetch_table(&socket, Some(&etag)).await.unwrap().is_none());

    names.push("new.mesh");
    write(&names, "two");
    wait_for(501).await;

    drop(envoy);
    assert!(fetch_table(&socket, None).await.is_err());
    assert!(poller.try_join_next().is_none());
    wait_for(501).await;
}

/// Serves an empty table on `socket`. Returns the number of polls so far.
fn count_polls(socket: &Path) -> Arc<AtomicU32> {
    let polls = Arc::new(AtomicU32::new(0));
    let counter = polls.clone();
    let router = axum::Router::new().fallback(move || {
        counter.fetch_add(1, Ordering::SeqCst);
        async { r#"{"records":[]}"# }
    });
    tokio::spawn(axum::serve(UnixListener::bind(socket).unwrap(), router).into_future());
    polls
}

#[tokio::test]
async fn refresh_requests_share_polls_at_limited_rate() {
    const ROUNDS: u32 = 10;
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("names.sock");
    let polls = count_polls(&socket);
    let (sender, mut tables) = watch::channel(None);
    let (refresh, requests) = mpsc::channel(MAX_WAITING_QUERIES);
    let started = Instant::now();
    tokio::spawn(watch_dns_table(socket, sender, requests, async {}));
    tables.changed().await.unwrap();
    for _ in 0..ROUNDS {
        let before = polls.load(Ordering::SeqCst);
        let request = |_| {
            let (request, refreshed) = oneshot::channel();
            refresh.try_send(request).unwrap();
            refreshed
        };
        for refreshed in (0..MAX_WAITING_QUERIES).map(request).collect::<Vec<_>>() {
            let _ = refreshed.await;
            assert!(
                polls.load(Ordering::SeqCst) > before,
                "released before a poll"
            );
        }
    }
    let polls = polls.load(Ordering::SeqCst);
    let elapsed = started.elapsed();
    assert!(polls <= 2 * ROUNDS, "{polls} polls");
    assert!(elapsed >= MIN_POLL_INTERVAL * ROUNDS, "{elapsed:?}");
    assert!(elapsed < POLL_INTERVAL * ROUNDS, "{elapsed:?}");
}

#[tokio::test]
async fn first_table_is_held_back_until_proxy_is_ready() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("names.sock");
    count_polls(&socket);
    let (sender, mut tables) = watch::channel(None);
    let (fetched_tx, fetched) = oneshot::channel();
    let (ready_tx, ready) = oneshot::channel();
    tokio::spawn(watch_dns_table(socket, sender, mpsc::channel(1).1, async {
        fetched_tx.send(()).unwrap();
        ready.await.unwrap()
    }));
    fetched.await.unwrap();
    assert!(tables.borrow().is_none());
    ready_tx.send(()).unwrap();
    tables.wait_for(Option::is_some).await.unwrap();
}
