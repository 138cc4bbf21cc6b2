//! Traffic counters, from real Envoys to the REST API of the zones and of every global node.

mod prometheus;

use std::cell::Cell;
use std::time::Duration;

use torii_api_types::explain::{ExplainRequest, GatewayRequest, GatewaySelector};
use torii_api_types::status::ProblemCode;
use torii_api_types::traffic::{OutcomeCounts, TrafficLevel, TrafficQuery, TrafficReport};
use torii_client::RestClient;
use torii_local::kuma::route_with_header;
use torii_local::{HttpProbe, LocalDeployment, wait_until};

use crate::{DEADLINE, with_envoy, with_mesh_gateway};

const SERVICE: &str = "demo-app_kuma-demo_svc_5000";

/// A MeshHTTPRoute with a redirect and a backend.
const MESH_ROUTE: &str = "
type: MeshHTTPRoute
mesh: default
name: shop
spec:
  targetRef: {kind: MeshGateway, name: edge-gateway}
  to:
    - targetRef: {kind: Mesh}
      rules:
        - matches: [{path: {type: PathPrefix, value: /old}}]
          default: {filters: [{type: RequestRedirect, requestRedirect: {statusCode: 301, hostname: new.example.com}}]}
        - matches: [{path: {type: PathPrefix, value: /cart}}]
          default: {backendRefs: [{kind: MeshService, name: demo-app_kuma-demo_svc_5000}]}
";

const RATE_LIMIT: &str = "
type: RateLimit
mesh: default
name: one-per-hour
sources: [{match: {kuma.io/service: edge-gateway}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {http: {requests: 1, interval: 3600s}}
";

/// Counts the responses that a client gets, as the gateway should count them.
#[derive(Default)]
struct ClientCounts(Cell<OutcomeCounts>);

impl ClientCounts {
    /// Sends a request to the zone's gateway, and returns the status if there is a response.
    async fn send(&self, deployment: &LocalDeployment, zone: &str, path: &str) -> Option<u16> {
        let status = deployment.request(zone, path).await.ok()?.status.as_u16();
        let mut counts = self.0.get();
        *match status {
            200 => &mut counts.success,
            301 => &mut counts.redirect,
            404 => &mut counts.no_route,
            429 => &mut counts.rate_limited,
            500..600 => &mut counts.failed,
            _ => panic!("unexpected status {status}"),
        } += 1;
        self.0.set(counts);
        Some(status)
    }

    /// Sends requests until `count` more have had this status.
    async fn send_until(
        &self,
        deployment: &LocalDeployment,
        path: &str,
        status: u16,
        count: usize,
    ) {
        for _ in 0..count {
            let sending = async {
                while self.send(deployment, "east", path).await != Some(status) {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            };
            let sent = tokio::time::timeout(DEADLINE, sending).await;
            assert!(sent.is_ok(), "{path} does not respond with {status}");
        }
    }
}

async fn wait_for_report(
    client: &RestClient,
    query: &TrafficQuery,
    condition: &str,
    holds: impl Fn(&TrafficReport) -> bool,
) -> TrafficReport {
    let check = || async {
        let report = client
            .traffic(query)
            .await
            .map_err(|error| error.to_string())?;
        if holds(&report) {
            Ok(report)
        } else {
            Err(format!("{report:?}"))
        }
    };
    wait_until(condition, DEADLINE, check).await.unwrap()
}

fn level(level: TrafficLevel) -> TrafficQuery {
    TrafficQuery {
        level,
        ..TrafficQuery::default()
    }
}

/// Returns the sum of `count` over the totals of the rows.
fn total(report: &TrafficReport, count: fn(&OutcomeCounts) -> u64) -> u64 {
    report.rows.iter().map(|row| count(&row.total)).sum()
}

/// Returns the totals once they include every request so far. A request that Envoy rejects marks
/// that point. `mark` counts these calls from 1.
async fn settled_totals(deployment: &LocalDeployment, mark: u64) -> OutcomeCounts {
    let request = http::Request::get(deployment.layout().gateway_url(0));
    let request = request.header("name_with_underscores", "1").body(());
    let response = HttpProbe::new().send(request.unwrap()).await;
    assert_eq!(response.unwrap().status, 400);
    let has_mark = |report: &TrafficReport| total(report, |counts| counts.rejected) == mark;
    let client = deployment.client().unwrap();
    let query = level(TrafficLevel::Gateway);
    let report = wait_for_report(&client, &query, "the mark is counted", has_mark).await;
    report.rows[0].total
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn counters_match_client_across_change_and_restart() {
    let options = with_mesh_gateway().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let before = settled_totals(&deployment, 1).await;
    let sent = ClientCounts::default();
    let is_done = Cell::new(false);
    let load = || async {
        while !is_done.get() {
            sent.send(&deployment, "east", "/").await;
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let changes = async {
        sent.send_until(&deployment, "/", 200, 300).await;
        let route = route_with_header("x-change", "1");
        deployment.apply_and_wait(&route).await.unwrap();
        sent.send_until(&deployment, "/", 200, 300).await;
        let gateway = deployment.gateway("east").unwrap();
        gateway.stop().await;
        gateway.start().await.unwrap();
        sent.send_until(&deployment, "/", 200, 300).await;
        is_done.set(true);
    };
    tokio::join!(load(), load(), changes);

    let sent = sent.0.get();
    let after = settled_totals(&deployment, 2).await;
    let counted = after.success - before.success;
    println!("the client got {sent:?}; the counters have {counted} successes");
    assert!(
        counted.abs_diff(sent.success) * 100 <= sent.success,
        "sent {sent:?}, counted {after:?} after {before:?}"
    );
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn responses_of_envoy_are_counted_apart_by_route_and_backend() {
    let options = with_mesh_gateway().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let before = settled_totals(&deployment, 1).await;
    let sent = ClientCounts::default();
    deployment.apply_and_wait(RATE_LIMIT).await.unwrap();
    sent.send_until(&deployment, "/", 429, 3).await;
    for resource in [
        ["ratelimit", "one-per-hour"],
        ["meshgatewayroute", "edge-gateway-route"],
    ] {
        let delete = ["delete", resource[0], resource[1]];
        deployment.torii(&delete, "").await.unwrap();
    }
    deployment.apply_and_wait(MESH_ROUTE).await.unwrap();
    sent.send_until(&deployment, "/old", 301, 4).await;
    sent.send_until(&deployment, "/cart", 200, 5).await;
    sent.send_until(&deployment, "/", 404, 6).await;
    let app = deployment.zone("east").unwrap().app.as_ref().unwrap();
    app.kill9().await;
    sent.send_until(&deployment, "/cart", 503, 2).await;

    let mut expected = sent.0.get();
    expected.success += before.success;
    expected.no_route += before.no_route;
    expected.failed += before.failed;
    expected.rejected += before.rejected;
    let client = deployment.client().unwrap();
    let is_exact = |report: &TrafficReport| report.rows[0].total == expected;
    let condition = format!("the totals are {expected:?}");
    wait_for_report(&client, &level(TrafficLevel::Gateway), &condition, is_exact).await;
    let routes = client.traffic(&level(TrafficLevel::Route)).await.unwrap();
    let of_route = |id: &str| {
        let row = routes
            .rows
            .iter()
            .find(|row| row.key.route.as_deref() == Some(id));
        row.unwrap_or_else(|| panic!("{id}: {routes:?}")).total
    };
    let kuma_route = of_route("MeshGatewayRoute/default/edge-gateway-route/rule/0/match/0");
    assert!(kuma_route.rate_limited >= 3, "{routes:?}");
    assert_eq!(
        of_route("MeshHTTPRoute/default/shop/rule/0/match/0").redirect,
        4
    );
    assert!(of_route("MeshHTTPRoute/default/shop/rule/1/match/0").failed >= 2);
    let top = ["top", "backends", "--route", "shop"];
    let top = deployment.torii_in("east", &top, "").await.unwrap();
    assert!(
        top.contains("edge-gateway") && top.contains(SERVICE),
        "{top}"
    );
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn hung_zone_is_stale_on_every_node_and_loses_no_requests() {
    let deployment = LocalDeployment::start(with_mesh_gateway().zones(&["east"]))
        .await
        .unwrap();
    let before = settled_totals(&deployment, 1).await;
    let zone = &deployment.zone("east").unwrap().control_plane;
    zone.freeze(true).await;
    // The report with this request is never acknowledged, and may be lost. Later ones wait for it.
    let sent = ClientCounts::default();
    sent.send_until(&deployment, "/", 200, 1).await;
    for node in 0..3 {
        let address = format!("https://{}:5682", deployment.layout().node_address(node));
        wait_until("the zone is stale", DEADLINE, || async {
            let top = deployment
                .torii(&["top", "--address", &address], "")
                .await
                .map_err(|error| error.to_string())?;
            let is_stale = top.contains(" stale\n") && top.contains("zone east last reported");
            is_stale.then_some(()).ok_or(top)
        })
        .await
        .unwrap();
    }
    // More lines than the pipe holds.
    sent.send_until(&deployment, "/", 200, 1000).await;
    zone.freeze(false).await;

    // The watch gets there without another request to the control plane.
    let client = deployment.client().unwrap();
    let query = level(TrafficLevel::Gateway);
    let watch = client.watch_traffic(&query, |report| {
        let is_complete = total(&report, |counts| counts.success) >= before.success + 1000;
        if is_complete && !report.rows[0].stale {
            Err(Box::<dyn std::error::Error>::from("complete"))
        } else {
            Ok(())
        }
    });
    let ended = tokio::time::timeout(DEADLINE, watch).await.unwrap();
    assert_eq!(ended.unwrap_err().to_string(), "complete");
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn gateway_api_requests_and_tcp_connections_are_counted_and_failures_reported() {
    const RESOURCES: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: kuma-demo}
spec:
  gatewayClassName: torii-global
  listeners: [{name: http, port: 8081, protocol: HTTP}, {name: tcp, port: 8082, protocol: TCP}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: kuma-demo}
spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: demo-app, port: 5000}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata: {name: raw, namespace: kuma-demo}
spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: demo-app, port: 5000}]}]}
";
    let options = with_envoy().nodes(1).zones(&["east"]).without_gateways();
    let deployment = LocalDeployment::start(options).await.unwrap();
    let address = deployment.layout().zone_address(0);
    let dataplane = torii_local::gateway_dataplane("edge", address);
    deployment.apply(RESOURCES).await.unwrap();
    let _proxy = deployment.proxy("east", "edge", &dataplane).await.unwrap();
    for port in [8081, 8082] {
        let url = format!("http://{address}:{port}/");
        wait_until(&url, DEADLINE, || async {
            // A TCP connection is counted when its client is dropped.
            let status = HttpProbe::new().get(&url, None).await?.status;
            (status == 200)
                .then_some(())
                .ok_or_else(|| status.to_string())
        })
        .await
        .unwrap();
    }
    let client = deployment.client().unwrap();
    let mut query = level(TrafficLevel::Backend);
    query.gateway = Some("edge.kuma-demo".to_owned());
    for (route, requests) in [(None, 2), (Some("shop.kuma-demo"), 1)] {
        query.route = route.map(str::to_owned);
        wait_for_report(&client, &query, "the backend is counted", |report| {
            report.rows.iter().any(|row| {
                let key = (&*row.key.kind, row.key.backend.as_deref());
                key == ("Gateway", Some(SERVICE)) && row.total.success == requests
            })
        })
        .await;
    }

    let app = deployment.zone("east").unwrap().app.as_ref().unwrap();
    let wait_for_failing = async |expected: &[&str]| {
        let check = || async {
            for port in [8081, 8082] {
                let url = format!("http://{address}:{port}/");
                let _ = HttpProbe::new().get(&url, None).await;
            }
            let status = client.status().await.map_err(|error| error.to_string())?;
            let mut failing: Vec<&str> = status
                .problems
                .iter()
                .filter(|problem| problem.code == ProblemCode::RequestsFailing)
                .filter_map(|problem| Some(problem.resource.as_ref()?.kind.as_str()))
                .collect();
            failing.sort_unstable();
            (failing == expected)
                .then_some(())
                .ok_or_else(|| format!("{:?}", status.problems))
        };
        wait_until(&format!("{expected:?} fail"), DEADLINE, check)
            .await
            .unwrap();
    };
    app.kill9().await;
    wait_for_failing(&["Gateway", "HTTPRoute", "TCPRoute"]).await;
    for port in [8081, 8082] {
        let query = ExplainRequest {
            selector: GatewaySelector::default(),
            request: GatewayRequest::get(&format!("http://{address}:{port}/")).unwrap(),
        };
        let outcome = client.explain(&query, None).await.unwrap().outcome;
        let text = format!("{outcome:?}");
        assert!(
            !outcome.is_served() && text.contains("most requests fail"),
            "{text}"
        );
    }
    app.start().await.unwrap();
    wait_for_failing(&[]).await;
    deployment.stop().await;
}
