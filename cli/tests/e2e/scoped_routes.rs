//! Large gateways get one route configuration per host and matcher trees, and route requests like
//! any other gateway. `make test-clients` also runs all client cases with scoped routes.

mod thresholds;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::task::JoinHandle;
use torii_local::{HttpProbe, LocalDeployment, wait_until};

use crate::{DEADLINE, with_mesh_gateway};

const GATEWAY: &str = "{type: MeshGateway, mesh: default, name: edge-gateway, selectors: [{match: {kuma.io/service: edge-gateway}}], \
                       conf: {listeners: [{port: 8080, protocol: HTTP}]}}\n---\n";
/// A ProxyTemplate that makes Envoy reject the listener.
const INVALID_PATCH: &str = r#"
type: ProxyTemplate
mesh: default
name: invalid
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf:
  imports: [gateway-proxy]
  modifications:
  - networkFilter:
      operation: patch
      match: {name: envoy.filters.network.http_connection_manager}
      value: |
        typedConfig:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          maxRequestHeadersKb: 100000
"#;
/// The marker for requests that match no route.
const NO_ROUTE: &str = "404";
const DEMO_SERVICE: &str = "demo-app_kuma-demo_svc_5000";

/// Returns a route for `hostnames` that sets `marker` in a response header.
///
/// A route for a single host matches only `/`. If two routes matched the same paths, the older one
/// would win, even with a wildcard hostname.
fn route(name: &str, hostnames: &str, marker: &str) -> String {
    route_to(DEMO_SERVICE, name, hostnames, marker)
}

fn route_to(service: &str, name: &str, hostnames: &str, marker: &str) -> String {
    let kind = if hostnames.contains(['*', ',']) {
        "PREFIX"
    } else {
        "EXACT"
    };
    format!(
        "{{type: MeshGatewayRoute, mesh: default, name: {name}, selectors: [{{match: {{kuma.io/service: edge-gateway}}}}], conf: \
         {{http: {{hostnames: [{hostnames}], rules: [{{matches: [{{path: {{match: {kind}, value: /}}}}], filters: [{{responseHeader: \
         {{set: [{{name: x-mark, value: {marker}}}]}}}}], backends: [{{destination: {{kuma.io/service: \
         {service}}}}}]}}]}}}}}}\n---\n"
    )
}

/// Returns a route that adds enough hosts for a listener without a hostname to use scoped routes.
pub(crate) fn many_hosts() -> String {
    many_hosts_in("test", DEMO_SERVICE)
}

/// Like [`many_hosts`], with hosts in `domain` that `service` serves.
pub(crate) fn many_hosts_in(domain: &str, service: &str) -> String {
    let hostnames: Vec<_> = (0..50).map(|n| format!("host-{n}.{domain}")).collect();
    route_to(service, "many-hosts", &hostnames.join(", "), "filler")
}

/// Returns the marker in the response for `host`, or the status code if it is not 200.
async fn request_marker(deployment: &LocalDeployment, host: &str) -> Result<String, String> {
    marker_at(deployment, deployment.probe(), (host, "")).await
}

/// Like [`request_marker`], for a path without its leading slash. The request also tries to select
/// the route configuration of another host.
async fn marker_at(
    deployment: &LocalDeployment,
    probe: &HttpProbe,
    (host, path): (&str, &str),
) -> Result<String, String> {
    let request = http::Request::get(deployment.layout().gateway_url(0) + "/" + path)
        .header("host", host)
        .header("x-torii-table", "edge-gateway/HTTP/8080/host-1.test");
    let response = probe.send(request.body(()).unwrap()).await?;
    Ok(match response.status.as_u16() {
        200 => response.header("x-mark").to_owned(),
        status => status.to_string(),
    })
}

/// Waits until each host is served by its expected route, in mixed case and with or without a
/// trailing dot or port.
async fn wait_for_markers(deployment: &LocalDeployment, phase: &str, hosts: &[(&str, &str)]) {
    let port_suffixes = ["", ":8080"];
    let mixed_case = |host: &str| host[..1].to_uppercase() + &host[1..].replace(".e", ".E");
    for (host, marker) in hosts {
        let spellings = [(*host).to_owned(), mixed_case(host), host.to_uppercase()];
        let trailing_dot = format!("{host}.");
        for host in spellings.iter().chain([&trailing_dot]) {
            for port_suffix in port_suffixes {
                let host = format!("{host}{port_suffix}");
                wait_until(
                    &format!("{phase}: {host} returns {marker}"),
                    DEADLINE,
                    || async {
                        let actual = request_marker(deployment, &host).await?;
                        (actual == *marker).then_some(()).ok_or(actual)
                    },
                )
                .await
                .unwrap();
            }
        }
    }
}

/// Continuously sends requests to a host and path whose route does not change.
struct BackgroundClient {
    stop: Arc<AtomicBool>,
    /// Returns the number of requests and the unexpected results.
    task: JoinHandle<(usize, Vec<String>)>,
}

impl BackgroundClient {
    fn start(
        deployment: &Arc<LocalDeployment>,
        target: (&'static str, &'static str),
        marker: &'static str,
    ) -> Self {
        let stop = Arc::<AtomicBool>::default();
        let deployment = deployment.clone();
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            let mut total = 0;
            let mut failures = Vec::new();
            let probe = HttpProbe::new();
            while !stopped.load(Ordering::Relaxed) {
                total += 1;
                match marker_at(&deployment, &probe, target).await {
                    Ok(actual) if actual == marker => {}
                    Ok(other) | Err(other) => failures.push(other),
                }
                tokio::task::yield_now().await;
            }
            (total, failures)
        });
        Self { stop, task }
    }

    async fn finish(self) {
        self.stop.store(true, Ordering::Relaxed);
        let (total, failures) = self.task.await.unwrap();
        assert!(
            total > 0 && failures.is_empty(),
            "{} of {total} requests failed: {failures:?}",
            failures.len()
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn scoped_routes_are_added_updated_and_removed() {
    let options = with_mesh_gateway();
    let deployment = Arc::new(
        LocalDeployment::start(options.nodes(1).zones(&["east"]))
            .await
            .unwrap(),
    );
    let delete = async |name: &str| {
        let command = ["delete", "meshgatewayroute", name, "--wait=60s"];
        deployment.torii(&command, "").await.unwrap();
    };
    delete("edge-gateway-route").await;
    let initial_resources = [
        GATEWAY.to_owned(),
        many_hosts(),
        route("one", "one.example.com", "first"),
        route("wild", "'*.example.com'", "wild"),
        route("many", "two.example.org, three.example.org", "many"),
    ];
    deployment
        .apply_and_wait(&initial_resources.concat())
        .await
        .unwrap();
    let expected = [
        ("one.example.com", "first"),
        ("other.example.com", "wild"),
        ("a.one.example.com", "wild"),
        ("two.example.org", "many"),
        ("three.example.org", "many"),
        ("four.example.org", NO_ROUTE),
        ("example.com", NO_ROUTE),
    ];
    wait_for_markers(&deployment, "initially", &expected).await;
    let config_dump = deployment
        .envoy_admin("east", "/config_dump")
        .await
        .unwrap();
    for suffix in ["/*", "/one.example.com", "/two.example.org"] {
        let scope = format!("\"edge-gateway/HTTP/8080{suffix}\"");
        assert!(config_dump.contains(&scope), "{scope}: {config_dump}");
    }

    let clients = [
        BackgroundClient::start(&deployment, ("other.example.com", ""), "wild"),
        BackgroundClient::start(&deployment, ("Three.Example.org:8080", ""), "many"),
    ];
    let changed = route("one", "one.example.com", "second");
    deployment.apply_and_wait(&changed).await.unwrap();
    wait_for_markers(&deployment, "changed", &[("one.example.com", "second")]).await;
    delete("one").await;
    wait_for_markers(&deployment, "removed", &[("one.example.com", "wild")]).await;

    // After a restart, the zone does not know which route configurations its gateways have, so it
    // resends all of them.
    let zone = &deployment.zone("east").unwrap().control_plane;
    zone.kill9().await;
    zone.start().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
    let new_routes = [
        route("one", "one.example.com", "third"),
        route("four", "four.example.org", "fourth"),
    ];
    deployment
        .apply_and_wait(&new_routes.concat())
        .await
        .unwrap();
    let expected_after_restart = [
        ("one.example.com", "third"),
        ("other.example.com", "wild"),
        ("three.example.org", "many"),
        ("four.example.org", "fourth"),
        ("five.example.org", NO_ROUTE),
    ];
    wait_for_markers(
        &deployment,
        "after the zone restart",
        &expected_after_restart,
    )
    .await;
    for client in clients {
        client.finish().await;
    }

    deployment.gateway("east").unwrap().restart().await.unwrap();
    wait_for_markers(
        &deployment,
        "after the gateway restart",
        &expected_after_restart,
    )
    .await;

    // Envoy prints the whole listener before the reason for this kind of error.
    let error = deployment.apply_and_wait(INVALID_PATCH).await.unwrap_err();
    assert!(error.to_string().contains("MaxRequestHeadersKb"), "{error}");
    let deployment = Arc::into_inner(deployment).unwrap();
    deployment.stop().await;
}
