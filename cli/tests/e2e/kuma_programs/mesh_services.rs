//! MeshServices and MeshMultiZoneServices between a Torii zone and a Kuma zone, in the mode
//! `Exclusive`.

use std::fs;

use super::*;
use crate::service_hostnames::set_services_mode;
use crate::transparent_proxy::proxy_command;

const TORII_INGRESS: &str = "\
{type: ZoneIngress, name: ingress, networking: {address: 10.77.0.3, port: 10001, advertisedAddress: 10.77.0.3, advertisedPort: 10001,
  admin: {port: 9911}}}";
const KUMA_INGRESS: &str = "\
{type: ZoneIngress, name: ingress, networking: {address: 10.77.0.4, port: 10001, advertisedAddress: 10.77.0.4, advertisedPort: 10001,
  admin: {port: 9912}}}";
/// The Kuma zone's sidecar. Its application responds with `admin`, and its outbounds lead to `vault`.
const SHOP: &str = "\
{type: Dataplane, mesh: default, name: shop, networking: {address: 10.77.0.5, admin: {port: 9913},
  inbound: [{port: 7005, servicePort: 7009, serviceAddress: 127.0.0.1, tags: {kuma.io/service: shop, kuma.io/protocol: http}}],
  outbound: [{port: 7101, backendRef: {kind: MeshService, labels: {kuma.io/display-name: vault}, port: 7001}},
             {port: 7102, backendRef: {kind: MeshMultiZoneService, labels: {kuma.io/display-name: vault}, port: 7001}}]}}";
const ALLOW_ALL: &str = "\
{type: MeshTrafficPermission, mesh: default, name: all, spec: {from: [{targetRef: {kind: Mesh}, default: {action: Allow}}]}}";

fn multi_zone_service(name: &str, port: u16) -> String {
    format!(
        "{{type: MeshMultiZoneService, mesh: default, name: {name}, spec: {{ports: [{{port: {port}, appProtocol: http}}],
          selector: {{meshService: {{matchLabels: {{kuma.io/display-name: {name}}}}}}}}}}}"
    )
}

/// Starts `kuma-dp` in the Kuma zone. `index` makes its ports unique.
fn start_kuma_proxy(host: &mut SidecarHost, (name, index): (&str, u8), kind: &str, document: &str) {
    let file = host.file(&format!("{name}.yaml"));
    fs::write(&file, document).unwrap();
    let mut agent = as_proxy_user(&torii_testing::kuma_programs().join("kuma-dp"));
    agent.args([
        "run",
        "--concurrency=1",
        "--dns-enabled=false",
        "--proxy-type",
        kind,
    ]);
    agent.arg("--cp-address=https://localhost:6678");
    agent
        .arg("--ca-cert-file")
        .arg(host.file("kuma-cp/kuma-cp.crt"));
    agent.arg("--binary-path").arg(torii_testing::envoy());
    agent.arg("--dataplane-file").arg(file);
    agent.arg("--work-dir").arg(host.file(&format!("{name}.d")));
    agent.env("KUMA_READINESS_PORT", format!("992{index}"));
    agent.env("KUMA_APPLICATION_PROBE_PROXY_PORT", "0");
    agent.env("HOME", host.file("home"));
    host.start(name, agent);
}

async fn start_torii_ingress(host: &mut SidecarHost) {
    let [file, token_file] = ["ingress.yaml", "ingress.token"].map(|name| host.file(name));
    fs::write(&file, TORII_INGRESS).unwrap();
    let arguments = [
        "generate",
        "zone-token",
        "--zone",
        ZONE,
        "--scope",
        "ingress",
    ];
    fs::write(
        &token_file,
        host.deployment.torii(&arguments, "").await.unwrap(),
    )
    .unwrap();
    let mut agent = proxy_command();
    agent.arg(host.zone_flag());
    agent
        .arg("--ca-cert-file")
        .arg(host.deployment.layout().zone_ca(ZONE));
    agent.arg("--dataplane-file").arg(file);
    agent.arg("--dataplane-token-file").arg(token_file);
    agent.arg("--work-dir").arg(host.file("ingress.d"));
    host.start("ingress", agent);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, IPv6, curl"]
async fn sidecars_of_both_products_reach_each_other() {
    with_kuma(
        "mesh_services::sidecars_of_both_products_reach_each_other",
        async |host| {
            set_services_mode(host, "Exclusive").await;
            let resources = [
                ALLOW_ALL,
                &multi_zone_service("vault", 7001),
                &multi_zone_service("shop", 7005),
            ];
            host.deployment
                .apply(&resources.join("\n---\n"))
                .await
                .unwrap();
            start_kuma_zone(host).await;
            shell("for i in 3 4 5; do ip address add 10.77.0.$i dev eth0; done");
            // The other proxies share the host, so the sidecar must not take their ports for its own.
            shell(
                "$TORII install transparent-proxy --user daemon --exclude-inbound-ports 7005,10001",
            );
            host.start_torii_agent("vault", VAULT).await;
            start_torii_ingress(host).await;
            start_kuma_proxy(host, ("kuma-ingress", 1), "ingress", KUMA_INGRESS);
            start_kuma_proxy(host, ("shop", 2), "dataplane", SHOP);

            let to_kuma = [
                "http://shop.svc.kuma.mesh.local:7005/",
                "http://shop.mzsvc.mesh.local:7005/",
            ];
            wait_for_response(curl, &to_kuma, "admin").await;
            wait_for_response(
                curl,
                &["http://127.0.0.1:7101/", "http://127.0.0.1:7102/"],
                "secret",
            )
            .await;
            let services = format!("{KUMA_API}/meshes/default/meshservices");
            wait_for_response(curl, &[&services], "vault.svc.east.mesh.local").await;
        },
    )
    .await;
}
