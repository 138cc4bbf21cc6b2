//! MeshMetric with `kuma-dp`, whose Envoy has its admin interface on a TCP port.

use super::{gateway_dataplane, gateway_resources, kuma_dp, with_kuma};
use crate::DEADLINE;
use crate::transparent_proxy::curl;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, IPv6, curl"]
async fn gateway_serves_metrics() {
    with_kuma("metrics::gateway_serves_metrics", async |host| {
        let gateway = gateway_resources("default", "{port: 8080, protocol: HTTP}");
        let metric = "type: MeshMetric\nmesh: default\nname: all\n\
            spec: {default: {backends: [{type: Prometheus, prometheus: {}}]}}\n";
        host.playground
            .apply(&format!("{metric}---\n{gateway}"))
            .await
            .unwrap();
        let mut agent = kuma_dp(host, "gateway-1", &gateway_dataplane("default", 1)).await;
        agent.arg("--dns-enabled=false");
        agent.env("KUMA_APPLICATION_PROBE_PROXY_PORT", "0");
        host.start("gateway-1", agent);
        torii_local::wait_until("the gateway serves metrics", DEADLINE, || async {
            let body = curl("http://127.0.0.1:5670/metrics");
            body.contains("envoy_server_live").then_some(()).ok_or(body)
        })
        .await
        .unwrap();
    })
    .await;
}
