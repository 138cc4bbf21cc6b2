//! Takes over a Kuma zone whose sidecar has a transparent proxy, and goes back.

use super::installation::{POSTGRES, section, start_postgres};
use super::migration::PAGE;
use super::site::KumaSite;

const RESOURCES: &str = "\
{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}, meshServices: {mode: Everywhere}}
---
{type: MeshTrafficPermission, mesh: default, name: all, spec: {from: [{targetRef: {kind: Mesh}, default: {action: Allow}}]}}
---
{type: MeshMultiZoneService, mesh: default, name: web,
  spec: {ports: [{port: 7001, appProtocol: http}], selector: {meshService: {matchLabels: {kuma.io/display-name: web}}}}}";
const SIDECAR: &str = "\
{type: Dataplane, mesh: default, name: web, networking: {address: 10.1.0.20,
  inbound: [{port: 7001, servicePort: 7101, serviceAddress: 127.0.0.1, tags: {kuma.io/service: web, kuma.io/protocol: http}}]}}";
/// Prints the answers to an application, with the VIPs that it has resolved.
const REQUESTS: &str = "sudo -u bin curl -4 -sf -m 5 -w ' %{remote_ip}\\n' http://web.mesh http://web.mzsvc.mesh.local:7001";
const STATUS: &str = "torii status --context east | grep 'default/web .* acknowledged'";

async fn start_kuma(site: &mut KumaSite) {
    let settings = format!(
        "KUMA_MODE=zone KUMA_MULTIZONE_ZONE_NAME=east KUMA_MULTIZONE_ZONE_KDS_TLS_SKIP_VERIFY=true \
         KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS=grpcs://10.0.0.11:5685 KUMA_DP_SERVER_PORT=5678 {POSTGRES}"
    );
    site.start_kuma("east", 6600, 5681, &settings).await;
    site.until("curl -sf localhost:5681/meshes/default").await;
}

async fn start_sidecar(site: &mut KumaSite) {
    site.write("web.yaml", SIDECAR);
    for command in [
        "torii generate dataplane-token --tag kuma.io/service=web > web.token && cp kuma-east/kuma-cp.* .",
        // The control planes and the test run as root on the same host.
        "kumactl install transparent-proxy --kuma-dp-user daemon --redirect-dns --exclude-outbound-ports 5678 \
         --exclude-outbound-ports-for-uids 0",
    ] {
        site.runner.run(command).await;
    }
    let sidecar = "sudo -u daemon env KUMA_DNS_PROXY_PORT=15053 kuma-dp run --transparent-proxy --dataplane-file web.yaml \
                   --cp-address https://10.1.0.10:5678 --ca-cert-file kuma-cp.crt --dataplane-token-file web.token \
                   --work-dir \"$TMPDIR/web\" --binary-path \"$TORII_ENVOY\" --concurrency 1";
    site.runner.start(sidecar).await;
}

/// Checks that the sidecar follows its control plane, because a new hostname resolves, and that the
/// old hostnames have the VIPs and answers in the file `before`.
async fn assert_unchanged(site: &KumaSite, name: &str) {
    let service = RESOURCES.rsplit("---\n").next().unwrap();
    site.write(
        "new.yaml",
        &service.replacen("name: web", &format!("name: {name}"), 1),
    );
    site.runner.run("torii apply -f new.yaml").await;
    site.until(&format!(
        "sudo -u bin curl -sf -m 5 http://{name}.mzsvc.mesh.local:7001"
    ))
    .await;
    site.runner
        .run(&format!("{REQUESTS} | diff before -"))
        .await;
    // A listener whose update is rejected would keep serving, and one that is removed closes its port.
    let logged = "! grep -h -e 'config rejected' -e \"remove listener '.*passthrough\" *.log";
    site.runner.run(logged).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, iptables, curl, PostgreSQL"]
async fn sidecar_keeps_redirection_and_vips() {
    let test = "transparent_takeover::sidecar_keeps_redirection_and_vips";
    KumaSite::run(test, async |site| Box::pin(take_over(site)).await).await;
}

async fn take_over(site: &mut KumaSite) {
    site.start_app("web", 7101).await;
    site.start_global("--diagnostics-port 6580 --kds-unauthenticated-zone east@10.0.0.0/8")
        .await;
    site.write("resources.yaml", RESOURCES);
    let prepare = "torii apply -f resources.yaml && cp .local/share/torii/global/node/ca.crt torii-ca.crt && \
                   ip address add 10.1.0.10 dev lo";
    site.runner.run(prepare).await;
    start_postgres(site).await;
    start_kuma(site).await;
    start_sidecar(site).await;
    let has_kuma_vips = "test $(grep -cx -e web -e ' 24[03].0.0.0' before) = 4";
    site.until(&format!("{REQUESTS} > before; cat before; {has_kuma_vips}"))
        .await;

    let export = "kumactl export --profile all --include-admin --format universal > east.yaml";
    let check = "torii migrate take-over east -f east.yaml --check";
    site.until(&format!(
        "{export}; {check} 2>&1 | grep 'lacks kuma-default-dns-vips'"
    ))
    .await;
    let add_vips =
        section(PAGE, "Transparent proxies").replace("db.example.com/kuma", "127.0.0.1/postgres");
    site.runner.run_markdown(PAGE, &add_vips).await;
    // Torii has created this mesh, and Kuma ignores its Timeout and Retry for lack of a TrafficRoute.
    site.fails(check, 1, "timeout changes from 0s to 15s").await;
    let accept = "grep -E 'route.action.(timeout|idleTimeout|retryPolicy) ' failure.txt | grep -o -e '--accept [0-9a-f]*' | sort -u";
    // Kuma updates the MeshService's status some seconds after the sidecar starts. With PostgreSQL, it
    // then sends the service without its labels for a second, and the check takes it for a user's.
    site.until(&format!("{check} > failure.txt; {check} $({accept})"))
        .await;
    site.runner
        .run("torii generate zone-token --zone east > east.token")
        .await;
    site.runner.terminate("=kuma-east ").await;
    site.runner.run_section(PAGE, "5.").await;
    site.until("torii get mesh default --context east").await;
    site.runner.run_section(PAGE, "6.").await;
    site.until(STATUS).await;
    assert_unchanged(site, "on-torii").await;

    site.runner.terminate("--name east ").await;
    site.runner.run_section(PAGE, "5.").await;
    assert_unchanged(site, "after-restart").await;

    site.runner.terminate("--name east ").await;
    site.runner.run_section(PAGE, "Go back").await;
    start_kuma(site).await;
    assert_unchanged(site, "on-kuma").await;
}
