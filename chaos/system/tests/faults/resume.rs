//! Tests that real zones resume KDS and their proxies' streams, and that the periodic digest finds
//! a planted bug.

use std::net::{Ipv4Addr, SocketAddr};

use serde_json::json;
use torii_local::{LocalDeployment, Server, route_with_header, wait_until};
use torii_store::sim::failpoint::SKIPPED_DELETION;
use torii_system_tests::route_api::{RouteApi, RouteSpec};
use torii_testing::FaultProxy;

use crate::run::Run;
use crate::{DEADLINE, with_envoy, without_envoy};

const ZONE: &str = "east";
const FREQUENT_DIGESTS: &str = "kds-digest-millis=return(300)";

/// Returns the digest mismatches that these control planes have logged.
pub(crate) fn digest_mismatches<'a>(servers: impl Iterator<Item = &'a Server>) -> Vec<String> {
    let logs = servers.map(|server| std::fs::read(server.log()).unwrap_or_default());
    let logs = Vec::from_iter(logs.map(|log| String::from_utf8_lossy(&log).into_owned()));
    let lines = logs.iter().flat_map(|log| log.lines());
    let mismatches =
        lines.filter(|line| line.contains("ERROR") && line.contains("digest mismatch"));
    mismatches.map(str::to_owned).collect()
}

/// Returns a Gateway that has no proxies, and routes of it. Without the Gateway, no zone gets them.
fn routes(numbers: std::ops::Range<usize>, prefix: &str) -> String {
    let route = |number| {
        RouteApi::HTTPRoute.route(&RouteSpec {
            name: &format!("route-{number}"),
            gateway: "unused",
            hostname: "example.com",
            prefix,
            backend: "app",
        })
    };
    let mut documents = vec![RouteApi::HTTPRoute.gateway("unused", false)];
    documents.extend(numbers.map(route));
    crate::site::yaml(&documents)
}

/// Returns the zone's own Dataplanes. Without mTLS, it expects no proxies for them.
fn dataplanes(numbers: std::ops::Range<usize>) -> String {
    let dataplane = |number: usize| {
        let inbound = json!({"port": 1000 + number, "tags": {"kuma.io/service": "own"}});
        json!({"type": "Dataplane", "mesh": "default", "name": format!("own-{number}"),
            "networking": {"address": "192.0.2.1", "inbound": [inbound]}})
    };
    Vec::from_iter(numbers.map(|number| dataplane(number).to_string())).join("\n---\n")
}

/// Makes the zone connect to `node` through a new proxy, from its next start.
async fn connect_through_proxy(deployment: &LocalDeployment, node: usize, port: u16) -> FaultProxy {
    // The node's certificate is valid only for its own address.
    let address = deployment.layout().node_address(node);
    let listen = SocketAddr::from((address, port));
    let zone = &deployment.zone(ZONE).unwrap().control_plane;
    zone.set_flag("--global-address", &format!("grpcs://{listen}"));
    FaultProxy::start(listen, (address, 5685).into())
        .await
        .unwrap()
}

/// Waits until the zone and the global control plane list the same resources of a kind.
async fn wait_until_equal(deployment: &LocalDeployment, kind: &str, count: usize) {
    let names = |list: String| {
        let names = list
            .lines()
            .skip(1)
            .filter_map(|line| line.split_whitespace().nth(1));
        let names = names.filter(|name| name.starts_with("route-") || name.starts_with("own-"));
        names.map(str::to_owned).collect::<Vec<_>>()
    };
    wait_until(
        &format!("both sides have {count} {kind}"),
        DEADLINE,
        || async {
            let arguments = ["get", kind];
            let global = deployment.torii(&arguments, "").await;
            let zone = deployment.torii_in(ZONE, &arguments, "").await;
            let [global, zone] =
                [global, zone].map(|list| list.map(names).map_err(|error| error.to_string()));
            let global = global?;
            let zone = zone?;
            let is_equal = global == zone && zone.len() == count;
            is_equal
                .then_some(())
                .ok_or_else(|| format!("{} and {}", global.len(), zone.len()))
        },
    )
    .await
    .unwrap();
}

/// Restarts the zone, and connects its gateway to it through a new proxy.
async fn connect_gateway_through_proxy(deployment: &LocalDeployment) -> FaultProxy {
    let layout = deployment.layout();
    let listen = SocketAddr::from(([127, 0, layout.net, 180], 5678));
    let proxy = FaultProxy::start(listen, (layout.zone_address(0), 5678).into()).await;
    let zone = &deployment.zone(ZONE).unwrap().control_plane;
    let gateway = deployment.gateway(ZONE).unwrap();
    gateway.kill9().await;
    zone.set_flag("--san", &listen.ip().to_string());
    zone.restart().await.unwrap();
    deployment.wait_zone_ready(ZONE).await.unwrap();
    gateway.set_flag("--cp-address", &format!("https://{listen}"));
    gateway.start().await.unwrap();
    proxy.unwrap()
}

/// Returns routes that make the route table of the demo's gateway large.
fn served_routes() -> String {
    let route = |number| {
        let route = route_with_header("x-route", "served");
        let route = route.replace("name: web", &format!("name: served-{number}"));
        route.replace("value: /", &format!("value: /served-{number}"))
    };
    (0..300).map(route).collect::<Vec<_>>().join("---\n")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn restarted_zone_exchanges_only_changes_with_another_node_and_its_gateway() {
    let _run = Run::begin().await;
    let deployment = LocalDeployment::start(with_envoy().zones(&[ZONE]))
        .await
        .unwrap();
    let zone = &deployment.zone(ZONE).unwrap().control_plane;
    deployment
        .apply_and_wait(&route_with_header("x-change", "before"))
        .await
        .unwrap();
    let first = connect_through_proxy(&deployment, 0, 15_685).await;
    let xds = connect_gateway_through_proxy(&deployment).await;
    deployment.apply(&served_routes()).await.unwrap();
    deployment.apply(&routes(0..300, "/before")).await.unwrap();
    deployment
        .torii_in(ZONE, &["apply", "-f", "-"], &dataplanes(0..200))
        .await
        .unwrap();
    wait_until_equal(&deployment, "httproutes", 300).await;
    wait_until_equal(&deployment, "dataplanes", 200).await;
    deployment.wait_for_proxies().await.unwrap();
    let [_, configured] = xds.bytes();

    // Each side changes while the zone cannot connect.
    let full = first.bytes();
    drop(first);
    deployment
        .torii_in(ZONE, &["delete", "dataplane", "own-0"], "")
        .await
        .unwrap();
    deployment
        .torii_in(ZONE, &["apply", "-f", "-"], &dataplanes(200..202))
        .await
        .unwrap();
    zone.kill9().await;
    deployment
        .torii(&["delete", "httproute", "route-0.shop"], "")
        .await
        .unwrap();
    deployment.apply(&routes(295..302, "/after")).await.unwrap();
    let second = connect_through_proxy(&deployment, 1, 15_686).await;
    zone.start().await.unwrap();
    wait_until_equal(&deployment, "httproutes", 301).await;
    wait_until_equal(&deployment, "dataplanes", 201).await;
    deployment.wait_for_proxies().await.unwrap();
    let resumed = second.bytes();
    println!("bytes sent and received by the zone: {full:?} in full, {resumed:?} resumed");
    assert!(resumed[0] * 3 < full[0] && resumed[1] * 10 < full[1]);
    let route = ["get", "httproute", "route-295.shop", "-o", "json"];
    let route = deployment.torii_in(ZONE, &route, "").await.unwrap();
    assert!(route.contains("/after"), "{route}");
    let reconfigured = xds.bytes()[1] - configured;
    println!("bytes sent to the gateway: {configured} in full, {reconfigured} resumed");
    assert!(reconfigured * 5 < configured);

    // A wait for a write that the zone misses ends only after the zone has resumed.
    zone.kill9().await;
    let route = route_with_header("x-change", "after");
    deployment.apply(&route).await.unwrap();
    zone.start().await.unwrap();
    let wait = ["apply", "-f", "-", "--wait=60s", "--require-all-zones"];
    deployment.torii(&wait, &route).await.unwrap();
    let response = deployment.request(ZONE, "/").await.unwrap();
    assert_eq!(response.header("x-change"), "after");
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn digest_finds_and_repairs_a_skipped_deletion() {
    let _run = Run::begin().await;
    let mut options = without_envoy().nodes(1).zones(&[ZONE]);
    options.global_environment = vec![("FAILPOINTS".into(), FREQUENT_DIGESTS.into())];
    let deployment = LocalDeployment::start(options).await.unwrap();
    let zone = &deployment.zone(ZONE).unwrap().control_plane;
    deployment.apply(&routes(0..40, "/")).await.unwrap();
    deployment
        .torii_in(ZONE, &["apply", "-f", "-"], &dataplanes(0..3))
        .await
        .unwrap();
    wait_until_equal(&deployment, "httproutes", 40).await;

    zone.stop().await;
    deployment
        .torii(&["delete", "httproute", "route-7.shop"], "")
        .await
        .unwrap();
    let failpoints = format!("{FREQUENT_DIGESTS};{SKIPPED_DELETION}=1*return");
    zone.set_variable("FAILPOINTS", Some(&failpoints));
    zone.start().await.unwrap();
    wait_until_equal(&deployment, "httproutes", 39).await;
    wait_until_equal(&deployment, "dataplanes", 3).await;

    let mismatches = digest_mismatches(deployment.servers());
    assert!(
        mismatches.len() == 1 && mismatches[0].contains("route-7"),
        "{mismatches:#?}"
    );
    let counted = counted_mismatches(&deployment, deployment.layout().zone_address(0)).await;
    assert!(
        counted.starts_with("torii_zone_global_") && counted.ends_with("\"HTTPRoute\"} 1"),
        "{counted}"
    );

    // The same in the other direction.
    let global = deployment.global(0).unwrap();
    global.stop().await;
    deployment
        .torii_in(ZONE, &["delete", "dataplane", "own-1"], "")
        .await
        .unwrap();
    global.set_variable("FAILPOINTS", Some(&failpoints));
    global.start().await.unwrap();
    wait_until_equal(&deployment, "dataplanes", 2).await;
    let mismatches = digest_mismatches([global].into_iter());
    assert!(
        mismatches.len() == 1 && mismatches[0].contains("own-1"),
        "{mismatches:#?}"
    );
    let counted = counted_mismatches(&deployment, deployment.layout().node_address(0)).await;
    assert!(
        counted.starts_with("torii_kds_") && counted.ends_with("\"Dataplane\"} 1"),
        "{counted}"
    );
    deployment.stop().await;
}

/// Returns the lines of a control plane's metrics that count digest mismatches, except zeros.
async fn counted_mismatches(deployment: &LocalDeployment, address: Ipv4Addr) -> String {
    let url = format!("http://{address}:5680/metrics");
    let metrics = deployment.probe().get(&url, None).await.unwrap().body;
    let counters = metrics.lines().filter(|line| {
        line.starts_with("torii_") && line.contains("digest_mismatches") && !line.ends_with(" 0")
    });
    counters.collect::<Vec<_>>().join("\n")
}
