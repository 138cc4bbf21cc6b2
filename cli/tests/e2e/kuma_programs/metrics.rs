//! MeshMetric with `kuma-dp`, whose Envoy has its admin interface on a TCP port.

use super::{gateway_dataplane, gateway_resources, install_kuma_rules, kuma_dp, with_kuma};
use crate::sidecar_host::{VAULT, curl_from_neighbor, wait_for_response};
use crate::transparent_proxy::curl;

const METRIC: &str = "type: MeshMetric\nmesh: default\nname: all\n\
            spec: {default: {backends: [{type: Prometheus, prometheus: {}}]}}\n";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, IPv6, curl"]
async fn gateway_serves_metrics() {
    with_kuma("metrics::gateway_serves_metrics", async |host| {
        let gateway = gateway_resources("default", "{port: 8080, protocol: HTTP}");
        host.deployment
            .apply(&format!("{METRIC}---\n{gateway}"))
            .await
            .unwrap();
        let mut agent = kuma_dp(host, "gateway-1", &gateway_dataplane("default", 1)).await;
        agent.arg("--dns-enabled=false");
        agent.env("KUMA_APPLICATION_PROBE_PROXY_PORT", "0");
        host.start("gateway-1", agent);
        wait_for_response(
            curl,
            &["http://127.0.0.1:5670/metrics"],
            "envoy_server_live",
        )
        .await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, iptables, IPv6, curl"]
async fn redirected_sidecar_serves_metrics_despite_strict_mtls() {
    with_kuma(
        "metrics::redirected_sidecar_serves_metrics_despite_strict_mtls",
        async |host| {
            host.deployment.apply(METRIC).await.unwrap();
            install_kuma_rules(host);
            host.start("vault", kuma_dp(host, "vault", VAULT).await);
            let url = "http://10.77.0.1:5670/metrics";
            wait_for_response(curl_from_neighbor, &[url], "envoy_server_live").await;
        },
    )
    .await;
}
