//! Zones of both products under Kuma's global control plane, and the move of Kuma's zone to Torii.

use std::net::SocketAddr;
use std::process::Command;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use torii_local::wait_until;

use super::{KUMA_API, gateway_dataplane, gateway_resources, kuma_dp, with_kuma};
use crate::DEADLINE;
use crate::sidecar_host::{KUMA_ZONE, SidecarHost, ZONE, wait_for_response};
use crate::transparent_proxy::{curl, proxy_command, run_command};

const KUMA_GLOBAL_API: &str = "http://127.0.0.1:7681";
const KUMA_GLOBAL_KDS: &str = "127.0.0.1:7685";
/// The address at which the Kuma zone finds its global control plane.
const GLOBAL_ADDRESS: &str = "127.0.0.1:7700";
const MESH: &str = "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";
const DENY: &str = "{type: MeshTrafficPermission, mesh: default, name: deny-client, spec: {targetRef: {kind: Mesh},
  from: [{targetRef: {kind: MeshSubset, tags: {kuma.io/service: client}}, default: {action: Deny}}]}}";
const SIDECAR: &str = "{type: Dataplane, mesh: default, name: web, networking: {address: 10.77.0.1,
  admin: {port: 9920}, inbound: [{port: 7002, servicePort: 7001, tags: {kuma.io/service: web}}]}}";

/// Starts `kuma-cp` with ports that begin with `digit`.
fn start_kuma(host: &mut SidecarHost, mode: &str, digit: u8, settings: &[(&str, &str)]) {
    let mut kuma = Command::new(torii_testing::kuma_programs().join("kuma-cp"));
    kuma.arg("run").envs(settings.iter().copied()).envs([
        ("KUMA_MODE", mode),
        ("KUMA_DP_SERVER_AUTHN_DP_PROXY_TYPE", "none"),
        ("KUMA_API_SERVER_HTTPS_ENABLED", "false"),
        ("KUMA_REPORTS_ENABLED", "false"),
    ]);
    for (setting, port) in [
        ("DP_SERVER", 678),
        ("DIAGNOSTICS_SERVER", 680),
        ("API_SERVER_HTTP", 681),
        ("INTER_CP_SERVER", 683),
        ("MULTIZONE_GLOBAL_KDS_GRPC", 685),
    ] {
        kuma.env(format!("KUMA_{setting}_PORT"), format!("{digit}{port}"));
    }
    kuma.env("KUMA_GENERAL_WORK_DIR", host.file(mode));
    host.start(&format!("kuma-{mode}"), kuma);
}

async fn start_kuma_global(host: &mut SidecarHost) {
    start_kuma(host, "global", 7, &[]);
    let mesh = format!("{KUMA_GLOBAL_API}/meshes/default");
    wait_for_response(curl, &[&mesh], "creationTime").await;
    let address = format!("--address={KUMA_GLOBAL_API}");
    kumactl(
        host,
        &format!("config control-planes add --name=kuma {address}"),
    )
    .unwrap();
    let gateway = gateway_resources("default", "{port: 8080, protocol: HTTP}");
    let file = host.file("kuma.yaml");
    std::fs::write(&file, format!("{MESH}\n---\n{DENY}\n---\n{gateway}")).unwrap();
    kumactl(host, &format!("apply -f {}", file.display())).unwrap();
}

fn kumactl(host: &SidecarHost, arguments: &str) -> Result<String, String> {
    let mut kumactl = Command::new(torii_testing::kuma_programs().join("kumactl"));
    kumactl
        .args(arguments.split(' '))
        .env("HOME", host.file("home"));
    run_command(kumactl)
}

/// Waits until a line of the output of `kumactl ARGUMENTS` has all of `expected`, and returns it.
async fn wait_for_line(host: &SidecarHost, arguments: &str, expected: &[&str]) -> String {
    let found = wait_until(arguments, DEADLINE, || async {
        let output = kumactl(host, arguments)?;
        let line = output
            .lines()
            .find(|line| expected.iter().all(|text| line.contains(text)));
        line.map(str::to_owned).ok_or_else(|| output.clone())
    });
    found.await.unwrap()
}

/// Checks what `kumactl inspect` shows for [`SIDECAR`] at the current control plane.
async fn check_inspection(host: &SidecarHost) {
    let row = wait_for_line(
        host,
        "inspect dataplanes",
        &["service=web", "Online", " ca "],
    )
    .await;
    assert!(!row.contains("never"), "{row}");
    let name = row.split_whitespace().nth(1).unwrap();
    wait_for_line(host, "inspect meshtrafficpermission deny-client", &[name]).await;
    for (page, expected) in [
        ("policies", "deny-client"),
        ("config-dump", "BootstrapConfigDump"),
        ("stats", "server.uptime"),
        ("clusters", "::max_connections::"),
    ] {
        let arguments = format!("inspect dataplane {name} --type {page}");
        wait_for_line(host, &arguments, &[expected]).await;
    }
}

/// Forwards [`GLOBAL_ADDRESS`] to `target`, like a DNS name that an operator changes. Aborting the
/// task closes the connections.
async fn forward(target: SocketAddr) -> JoinHandle<()> {
    let listener = TcpListener::bind(GLOBAL_ADDRESS).await.unwrap();
    tokio::spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((mut client, _)) = listener.accept().await {
            connections.spawn(async move {
                let mut server = TcpStream::connect(target).await?;
                tokio::io::copy_bidirectional(&mut client, &mut server).await
            });
        }
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, IPv6, curl"]
async fn moved_zone_keeps_gateway_and_deny_until_adopted() {
    with_kuma("global::moved_zone_keeps_gateway_and_deny_until_adopted", async |host| {
        start_kuma_global(host).await;
        let forwarding = forward(KUMA_GLOBAL_KDS.parse().unwrap()).await;
        start_kuma(host, "zone", 6, &[
            ("KUMA_MULTIZONE_ZONE_NAME", KUMA_ZONE),
            ("KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS", &format!("grpcs://{GLOBAL_ADDRESS}")),
            ("KUMA_MULTIZONE_ZONE_KDS_TLS_SKIP_VERIFY", "true"),
        ]);
        let permissions = format!("{KUMA_API}/meshes/default/meshtrafficpermissions");
        wait_for_response(curl, &[&permissions], "deny-client").await;
        let gateway = gateway_dataplane("default", 1);
        for (index, name, dataplane) in [(1, "gw", &*gateway), (2, "web", SIDECAR)] {
            let mut agent = kuma_dp(host, name, dataplane).await;
            agent.args(["--cp-address=https://localhost:6678", "--dns-enabled=false", "--ca-cert-file"]);
            agent.arg(host.file("zone/kuma-cp.crt"));
            agent.env("KUMA_READINESS_PORT", format!("993{index}"));
            agent.env("KUMA_APPLICATION_PROBE_PROXY_PORT", "0");
            host.start(name, agent);
        }
        wait_for_response(curl, &["http://127.0.0.1:8080/"], "outside").await;
        // Kuma's own answers show that the later expectations are right.
        check_inspection(host).await;

        forwarding.abort();
        forwarding.await.unwrap_err();
        let torii_global = host.deployment.layout().node_address(0);
        let _forwarding = forward((torii_global, 5685).into()).await;
        host.wait_for_status("configuration from another control plane").await;
        let adopt = ["migrate", "adopt-zone", KUMA_ZONE, "--accept", "--force"];
        let review = host.deployment.torii(&adopt[..3], "").await.unwrap();
        assert!(review.contains("closes all its ports") && review.contains("Deny rules"), "{review}");

        host.deployment.apply(&DENY.replace("deny-client", "imported")).await.unwrap();
        host.deployment.apply(DENY).await.unwrap();
        let token = ["generate", "user-token", "--name=jo", "--group=mesh-system:admin"];
        let token = host.deployment.torii(&token, "").await.unwrap();
        let context = format!(
            "config control-planes add --name=torii --address=https://{torii_global}:5682 --ca-cert-file={} --auth-type=tokens --auth-conf=token={}",
            host.deployment.layout().global_ca().display(),
            token.trim()
        );
        kumactl(host, &context).unwrap();
        check_inspection(host).await;
        assert!(curl("http://127.0.0.1:8080/").contains("outside"));
        let kept = curl(&permissions);
        assert!(kept.contains("deny-client") && !kept.contains("imported"), "{kept}");

        let proxy = wait_for_line(host, "inspect dataplanes", &["service=web"]).await;
        let proxy = format!("default/{}", proxy.split_whitespace().nth(1).unwrap());
        let inspect = ["inspect", "proxy", &proxy, "--type=policies"];
        let values = host.deployment.torii(&inspect, "").await.unwrap();
        assert!(values.contains("deny-client") && values.contains("Deny"), "{values}");
        let new_api = "inspect meshtrafficpermission deny-client --new-api";
        wait_for_line(host, new_api, &["Dataplane", "web-"]).await;

        host.deployment.torii(&adopt, "").await.unwrap();
        wait_for_response(curl, &[&permissions], "imported").await;
        wait_for_response(curl, &["http://127.0.0.1:8080/"], "curl: (7)").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, IPv6, curl"]
async fn kuma_global_inspects_proxy_of_torii_zone() {
    with_kuma(
        "global::kuma_global_inspects_proxy_of_torii_zone",
        async |host| {
            start_kuma_global(host).await;
            let zone = &host.deployment.zone(ZONE).unwrap().control_plane;
            zone.set_flag("--global-address", "grpcs://localhost:7685");
            zone.set_flag(
                "--global-ca-file",
                host.file("global/kuma-cp.crt").to_str().unwrap(),
            );
            zone.restart().await.unwrap();
            let accepted = wait_until("the zone syncs from Kuma", DEADLINE, || async {
                let torii = |arguments| host.deployment.torii_in(ZONE, arguments, "");
                let listed = torii(&["get", "meshtrafficpermissions"]).await;
                if listed.is_ok_and(|listed| listed.contains("deny-client")) {
                    return Ok(());
                }
                Err(format!("{:?}", torii(&["zone", "accept-global"]).await))
            });
            accepted.await.unwrap();
            let mut agent = proxy_command();
            agent
                .arg(host.zone_flag())
                .args(host.dataplane_flags("web", SIDECAR).await);
            // The zone now verifies tokens with Kuma's key.
            let token =
                "generate dataplane-token --name=web --tag=kuma.io/service=web --valid-for=1h";
            std::fs::write(host.file("web.token"), kumactl(host, token).unwrap()).unwrap();
            host.start("web", agent);
            check_inspection(host).await;
        },
    )
    .await;
}
