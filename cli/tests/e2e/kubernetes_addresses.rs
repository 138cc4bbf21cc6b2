//! An application behind the transparent proxy reaches Services, pods and ExternalServices at their
//! own IP addresses, with strict mTLS. The test writes the resources that `torii-kube` would.

use std::process::Command;

use torii_local::{LocalDeployment, wait_until};

use crate::transparent_proxy::{ChildGuard, curl, rerun_in_namespace, run_command, start_proxy};
use crate::{DEADLINE, binary, with_envoy};

const ZONE: &str = "east";
/// The other hosts' addresses are local, but the application's routes to them lead out of the
/// namespace, so that its connections are redirected as in a pod.
const NETWORK_SETUP: &str = "
for host in 2 3 9; do ip address add 10.244.0.$host/32 dev lo; done
ip route add default via 10.77.0.2 table 100
ip rule add priority 10 uidrange 65534-65534 to 10.244.0.0/24 table 100
ip rule add priority 20 table local
ip rule delete priority 0
$TORII install transparent-proxy --user daemon --redirect-inbound=false";
const MESH: &str = "{type: Mesh, name: default, networking: {outbound: {passthrough: false}},
  mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
---
{type: ExternalService, mesh: default, name: legacy, tags: {kuma.io/service: legacy, kuma.io/protocol: http},
  networking: {address: '10.244.0.9:8001'}}";
const CLIENT: &str =
    "{type: Dataplane, mesh: default, name: client.sales, networking: {address: 10.77.0.1,
  gateway: {type: DELEGATED, tags: {kuma.io/service: client, k8s.kuma.io/namespace: sales}},
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}}}";
const SERVICE: &str = "{type: KubernetesService, name: shop.sales, labels: {kuma.io/origin: zone},
  spec: {clusterIPs: [10.96.0.3], ports: [{port: 80, service: shop_sales_svc_80}], meshes: [default]}}";
const ROUTE: &str = "{type: TrafficRoute, mesh: default, name: moved, sources: [{match: {kuma.io/service: client}}],
  destinations: [{match: {kuma.io/service: shop_sales_svc_80}}], conf: {destination: {kuma.io/service: legacy}}}";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, curl"]
async fn service_and_pod_addresses_go_through_mesh() {
    const TEST_NAME: &str = "kubernetes_addresses::service_and_pod_addresses_go_through_mesh";
    const IN_NAMESPACE_ENV: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(IN_NAMESPACE_ENV).is_some() {
        run_in_namespace().await;
        return;
    }
    let envoy = torii_testing::envoy();
    rerun_in_namespace(TEST_NAME, IN_NAMESPACE_ENV, &envoy);
}

/// Returns the Dataplane of the pod at 10.244.0.`number`, with a Service port and another port.
fn pod(number: u8, ready: bool) -> String {
    let application =
        format!("serviceAddress: 127.0.0.1, servicePort: 700{number}, health: {{ready: {ready}}}");
    let tags = "kuma.io/service: shop_sales_svc_80, k8s.kuma.io/service-name: shop";
    format!(
        "{{type: Dataplane, mesh: default, name: shop-{number}.sales, networking: {{address: 10.244.0.{number}, admin: {{port: 991{number}}},
          inbound: [{{port: 8080, {application}, tags: {{{tags}, kuma.io/protocol: http}}}},
          {{port: 9102, {application}, tags: {{{tags}, torii.io/inbound-role: container-port}}}}]}}}}"
    )
}

fn start_application(address: &str, message: &str) -> ChildGuard {
    let mut application = Command::new(binary());
    application.args(["demo-app", "--address", address, "--message", message]);
    ChildGuard::start(application)
}

async fn wait_for_response(address: &str, expected: &str) {
    let description = format!("{address} responds with {expected}");
    let responded = wait_until(&description, DEADLINE, || async {
        let response = curl(&format!("http://{address}/"));
        response.contains(expected).then_some(()).ok_or(response)
    });
    responded.await.unwrap();
}

/// The test body. Runs inside the network namespace.
async fn run_in_namespace() {
    let options = with_envoy().nodes(1).zones(&[ZONE]);
    let deployment = LocalDeployment::start(options.without_gateways())
        .await
        .unwrap();
    deployment.apply(MESH).await.unwrap();
    let mut setup = Command::new("sh");
    setup.args(["-ec", NETWORK_SETUP]).env("TORII", binary());
    run_command(setup).unwrap();
    let _applications = [
        start_application("127.0.0.1:7002", "ready-pod"),
        start_application("127.0.0.1:7003", "starting-pod"),
        start_application("10.244.0.9:8001", "external-host"),
    ];
    let mut proxies = Vec::new();
    for document in [CLIENT, &pod(2, true), &pod(3, false)] {
        let dir = tempfile::tempdir().unwrap();
        proxies.push((start_proxy(&deployment, dir.path(), document).await, dir));
    }
    let applied = deployment.torii_in(ZONE, &["apply", "-f", "-"], SERVICE);
    applied.await.unwrap();

    for (address, expected) in [
        ("10.96.0.3", "ready-pod"),
        ("10.244.0.2:8080", "ready-pod"),
        ("10.244.0.3:8080", "starting-pod"),
        ("10.244.0.3:9102", "starting-pod"),
        ("10.244.0.9:8001", "external-host"),
    ] {
        wait_for_response(address, expected).await;
        for _ in 0..4 {
            let response = curl(&format!("http://{address}/"));
            assert!(response.contains(expected), "{address}: {response}");
        }
    }
    for (url, expected) in [
        ("http://shop/", "10.244.0.2:8080"),
        ("http://shop.sales.svc.cluster.local/", "10.244.0.2:8080"),
        ("http://shop-3.shop.sales:8080/", "10.244.0.3:8080"),
    ] {
        let arguments = ["explain", url, "--from", "client.sales"];
        let output = deployment.torii_in(ZONE, &arguments, "").await.unwrap();
        assert!(
            output.contains("shop_sales_svc_80") && output.contains(expected),
            "{url}: {output}"
        );
    }
    let hostnames = deployment.torii(&["get", "hostnames"], "").await.unwrap();
    assert!(hostnames.contains("shop.sales.svc.80.mesh"), "{hostnames}");

    // Pods share a route configuration, which must outlive each of them.
    for number in 4..7 {
        let document = pod(number, false);
        let name = format!("shop-{number}.sales");
        for (arguments, input) in [
            (["apply", "-f", "-"], &*document),
            (["delete", "dataplane", &name], ""),
        ] {
            deployment.torii_in(ZONE, &arguments, input).await.unwrap();
            for (address, expected) in [("10.244.0.2", "ready-pod"), ("10.244.0.3", "starting-pod")]
            {
                let response = curl(&format!("http://{address}:8080/"));
                assert!(response.contains(expected), "{arguments:?}: {response}");
            }
        }
    }
    drop(proxies.pop());
    let deleted = deployment.torii_in(ZONE, &["delete", "dataplane", "shop-3.sales"], "");
    deleted.await.unwrap();

    deployment.apply(ROUTE).await.unwrap();
    wait_for_response("10.96.0.3", "external-host").await;
    wait_for_response("10.244.0.2:8080", "external-host").await;
    drop(proxies);
    deployment.stop().await;
}
