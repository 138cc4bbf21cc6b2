//! Kuma 2.14.3's own `kuma-dp`, `kumactl` and `kuma-cp` with Torii. `make test-kuma` runs these
//! tests with the programs in `TORII_KUMA_BIN`.

mod decisions;
mod global;
mod installation;
mod mesh_services;
mod metrics;
pub(crate) mod migration;
mod planted;
mod quickstart;
mod site;
mod takeover;
mod traffic;
mod transparent_takeover;

use std::process::Command;

use serde_json::Value;
use torii_local::wait_until;

use crate::DEADLINE;
use crate::sidecar_host::{
    DECLARED, KUMA_ZONE, REDIRECTION, SidecarHost, UNDECLARED, VAULT, ZONE, assert_closed,
    curl_from_neighbor, on_host, shell, wait_for_response,
};
use crate::transparent_proxy::{as_proxy_user, curl, run_command};

/// Second address of the host, for a gateway that the sidecar connects to.
const GATEWAY_IP: &str = "10.77.0.3";
/// REST API of the Kuma zone.
const KUMA_API: &str = "http://127.0.0.1:6681";

/// Runs the test with this name on a new host.
async fn with_kuma(name: &str, body: impl AsyncFnOnce(&mut SidecarHost)) {
    torii_testing::kuma_programs();
    on_host(&format!("kuma_programs::{name}"), body).await;
}

fn install_kuma_rules(host: &SidecarHost) {
    let mut kumactl = Command::new(torii_testing::kuma_programs().join("kumactl"));
    kumactl.args([
        "install",
        "transparent-proxy",
        "--kuma-dp-user=daemon",
        "--redirect-dns",
    ]);
    // Kuma redirects the proxy's connections to local addresses other than 127.0.0.1, such as the zone's.
    kumactl.arg("--exclude-outbound-ports=5678");
    kumactl.arg(format!("--exclude-outbound-ips={GATEWAY_IP}"));
    kumactl.env("HOME", host.file("home"));
    run_command(kumactl).unwrap();
}

/// Returns `kuma-dp run` for a Dataplane in the Torii zone. Later flags override these.
async fn kuma_dp(host: &SidecarHost, name: &str, document: &str) -> Command {
    let mut agent = as_proxy_user(&torii_testing::kuma_programs().join("kuma-dp"));
    agent
        .args(["run", "--concurrency=1", "--binary-path"])
        .arg(torii_testing::envoy());
    agent
        .arg(host.zone_flag())
        .args(host.dataplane_flags(name, document).await);
    // Selects the embedded DNS proxy in place of CoreDNS.
    agent
        .env("KUMA_DNS_PROXY_PORT", "15053")
        .env("HOME", host.file("home"));
    agent
}

/// Starts a Kuma zone under the Torii global control plane, on ports that no Torii process uses.
async fn start_kuma_zone(host: &mut SidecarHost) {
    let layout = host.deployment.layout();
    let mut zone = Command::new(torii_testing::kuma_programs().join("kuma-cp"));
    zone.arg("run").envs([
        ("KUMA_MODE", "zone"),
        ("KUMA_MULTIZONE_ZONE_NAME", KUMA_ZONE),
        ("KUMA_DP_SERVER_PORT", "6678"),
        ("KUMA_DP_SERVER_AUTHN_DP_PROXY_TYPE", "none"),
        ("KUMA_DP_SERVER_AUTHN_ZONE_PROXY_TYPE", "none"),
        ("KUMA_DIAGNOSTICS_SERVER_PORT", "6680"),
        ("KUMA_API_SERVER_HTTP_PORT", "6681"),
        ("KUMA_API_SERVER_HTTPS_ENABLED", "false"),
        ("KUMA_INTER_CP_SERVER_PORT", "6683"),
        ("KUMA_REPORTS_ENABLED", "false"),
    ]);
    zone.env(
        "KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS",
        format!("grpcs://{}:5685", layout.node_address(0)),
    );
    zone.env("KUMA_MULTIZONE_ZONE_KDS_ROOT_CA_FILE", layout.global_ca());
    zone.env("KUMA_GENERAL_WORK_DIR", host.file("kuma-cp"));
    host.start("kuma-cp", zone);
    wait_for_response(
        curl,
        &[&format!("{KUMA_API}/meshes/default")],
        "enabledBackend",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, iptables, IPv6, curl"]
async fn sidecar_closes_undeclared_ports_and_serves_ipv6() {
    with_kuma(
        "sidecar_closes_undeclared_ports_and_serves_ipv6",
        async |host| {
            install_kuma_rules(host);
            host.start("vault", kuma_dp(host, "vault", VAULT).await);
            host.check_sidecar(&DECLARED).await;
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, iptables, IPv6, curl"]
async fn transparent_proxy_flag_replaces_dataplane_ports() {
    with_kuma(
        "transparent_proxy_flag_replaces_dataplane_ports",
        async |host| {
            install_kuma_rules(host);
            let mut agent = kuma_dp(host, "vault", &VAULT.replace(REDIRECTION, "")).await;
            agent.arg("--transparent-proxy");
            host.start("vault", agent);
            host.check_sidecar(&DECLARED).await;
        },
    )
    .await;
}

/// Shows that the other tests expect what Kuma does.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, iptables, IPv6, curl"]
async fn kuma_zone_passes_same_sidecar_checks() {
    with_kuma("kuma_zone_passes_same_sidecar_checks", async |host| {
        start_kuma_zone(host).await;
        install_kuma_rules(host);
        let mut agent = kuma_dp(host, "vault", &VAULT.replace(REDIRECTION, "")).await;
        agent.args([
            "--transparent-proxy",
            "--cp-address=https://localhost:6678",
            "--ca-cert-file",
        ]);
        agent.arg(host.file("kuma-cp/kuma-cp.crt"));
        host.start("vault", agent);
        // Kuma applies an inbound only to the Dataplane's address.
        host.check_sidecar(&DECLARED[..1]).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, IPv6, curl"]
async fn disabled_strict_ports_stay_open_with_warning() {
    with_kuma(
        "disabled_strict_ports_stay_open_with_warning",
        async |host| {
            const VARIABLE: &str = "KUMA_DATAPLANE_RUNTIME_STRICT_INBOUND_PORTS_ENABLED";
            shell("$TORII install transparent-proxy --user daemon --fail-closed");
            let mut agent = kuma_dp(host, "vault", VAULT).await;
            agent.env(VARIABLE, "false");
            host.start("vault", agent);
            wait_for_response(curl, &["http://vault.mesh/"], "secret").await;
            wait_for_response(curl_from_neighbor, &UNDECLARED, "admin").await;
            assert_closed(&DECLARED);
            host.wait_for_status(VARIABLE).await;
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, IPv6, curl"]
async fn gateway_connects_to_zone_by_hostname() {
    with_kuma("gateway_connects_to_zone_by_hostname", async |host| {
        // Nothing listens on the IPv6 address of `zone.test`.
        let hosts = host.file("hosts");
        std::fs::write(&hosts, "127.0.0.1 localhost zone.test\nfd77::2 zone.test\n").unwrap();
        shell(&format!("mount --bind '{}' /etc/hosts", hosts.display()));
        host.deployment
            .apply(&gateway_resources(
                "default",
                "{port: 8080, protocol: HTTP}",
            ))
            .await
            .unwrap();
        let zone = &host.deployment.zone(ZONE).unwrap().control_plane;
        zone.set_flag("--address", "127.0.0.1");
        zone.set_flag("--san", "zone.test");
        zone.restart().await.unwrap();
        for (index, name) in [(1, "localhost"), (2, "zone.test")] {
            let dataplane = gateway_dataplane("default", index);
            let mut agent = kuma_dp(host, &format!("gateway-{index}"), &dataplane).await;
            agent.args([
                &format!("--cp-address=https://{name}:5678/"),
                "--dns-enabled=false",
            ]);
            agent.env("KUMA_READINESS_PORT", format!("992{index}"));
            agent.env("KUMA_APPLICATION_PROBE_PROXY_PORT", "0");
            host.start(name, agent);
            wait_for_response(curl, &[&format!("http://127.0.0.{index}:8080/")], "outside").await;
        }
        std::net::TcpStream::connect("[::1]:5678").unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, iptables, IPv6, curl"]
async fn cross_mesh_listeners_are_reachable_by_names_of_both_products() {
    with_kuma("cross_mesh_listeners_are_reachable_by_names_of_both_products", async |host| {
        let mesh = "{type: Mesh, name: shop, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";
        let listeners = |first: &str, second: &str| {
            let listeners = format!(
                "{{port: 8081, protocol: HTTP, crossMesh: true, tags: {{{first}}}, hostname: shop.mesh}}, \
                 {{port: 8082, protocol: HTTP, crossMesh: true, tags: {{{second}}}}}"
            );
            gateway_resources("shop", &listeners)
        };
        host.deployment.apply(mesh).await.unwrap();
        // Listeners with the same tags share their traffic, as in Kuma. The warning has the fix.
        let file = host.file("gateway.yaml");
        let context = host.deployment.layout().global_context();
        std::fs::write(&file, listeners("", "")).unwrap();
        let output = shell(&format!("TORII_CONFIG={context:?} $TORII apply -f {file:?}"));
        assert!(output.contains("such as port: \"8082\""), "{output}");
        host.deployment.apply(&listeners("port: '8081'", "port: '8082'")).await.unwrap();
        start_kuma_zone(host).await;
        let kuma_name = wait_until("the Kuma zone has the MeshGateway", DEADLINE, || async {
            let response = curl(&format!("{KUMA_API}/meshes/shop/meshgateways"));
            let list: Value = serde_json::from_str(&response).unwrap_or_default();
            list["items"][0]["name"].as_str().map(str::to_owned).ok_or(response)
        }).await.unwrap();
        assert!(kuma_name.starts_with("gw-"), "{kuma_name}");

        install_kuma_rules(host);
        shell(&format!("ip address add {GATEWAY_IP} dev eth0"));
        let gateway = gateway_dataplane("shop", 1).replace("127.0.0.1", GATEWAY_IP);
        host.start_torii_agent("gateway", &gateway).await;
        host.start("vault", kuma_dp(host, "vault", VAULT).await);
        let urls = [
            "http://shop.mesh:8081/",
            "http://internal.gw.shop.mesh:8082/",
            &format!("http://internal.{kuma_name}.shop.mesh:8082/"),
        ];
        wait_for_response(curl, &urls, "outside").await;
        for url in urls.iter().flat_map(|url| [url; 10]) {
            let response = curl(url);
            assert!(response.contains("outside"), "{url}: {response}");
        }
    })
    .await;
}

/// Returns a MeshGateway `gw` whose listeners route to the neighbor's server.
fn gateway_resources(mesh: &str, listeners: &str) -> String {
    format!(
        "\
{{type: MeshGateway, mesh: {mesh}, name: gw, selectors: [{{match: {{kuma.io/service: gw}}}}], conf: {{listeners: [{listeners}]}}}}
---
{{type: ExternalService, mesh: {mesh}, name: outside, tags: {{kuma.io/service: outside, kuma.io/protocol: http}},
  networking: {{address: '10.77.0.2:8066'}}}}
---
{{type: MeshGatewayRoute, mesh: {mesh}, name: gw, selectors: [{{match: {{kuma.io/service: gw}}}}],
  conf: {{http: {{rules: [{{matches: [{{path: {{match: PREFIX, value: /}}}}], backends: [{{destination: {{kuma.io/service: outside}}}}]}}]}}}}}}"
    )
}

/// Returns a Dataplane of that gateway at `127.0.0.INDEX`.
fn gateway_dataplane(mesh: &str, index: u8) -> String {
    format!(
        "{{type: Dataplane, mesh: {mesh}, name: gw-{index}, networking: {{address: 127.0.0.{index}, admin: {{port: 991{index}}},
          gateway: {{type: BUILTIN, tags: {{kuma.io/service: gw}}}}}}}}"
    )
}
