//! Replaces the control plane of a Kuma zone by the commands of the guide, under traffic, and goes
//! back.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;

use super::migration::{ANSWERS, CERTIFICATE, DENY, RESOURCES, write_proxies};
use super::site::{KumaSite, answer, wait_for_answer};

pub(crate) const PAGE: &str = "docs/guides/replace-a-kuma-zone.md";
const GATEWAY: &str = "http://10.1.0.20:8080";
const EAST_PROXIES: [&str; 3] = ["gateway", "web", "ingress"];

/// Outbounds of the sidecars of both zones, by tag and by MeshService.
const OUTBOUNDS: [(&str, &str, &str); 6] = [
    ("east-web", "tags: {kuma.io/service: web}", "200 web"),
    (
        "east-web",
        "backendRef: {kind: MeshService, name: web, port: 7001}",
        "200 web",
    ),
    (
        "east-web",
        "backendRef: {kind: MeshService, labels: {kuma.io/display-name: orders}, port: 7003}",
        "403 RBAC: access denied",
    ),
    ("west-orders", "tags: {kuma.io/service: web}", "200 web"),
    (
        "west-orders",
        "backendRef: {kind: MeshService, labels: {kuma.io/display-name: web}, port: 7001}",
        "200 web",
    ),
    (
        "west-orders",
        "tags: {kuma.io/service: admin}",
        "403 RBAC: access denied",
    ),
];

/// Returns each URL with the answer that it must always give.
fn expected_answers() -> Vec<(String, &'static str)> {
    let gateway = ANSWERS.map(|(path, answer)| (format!("{GATEWAY}{path}"), answer));
    let outbounds = (7200..).zip(OUTBOUNDS);
    let outbounds =
        outbounds.map(|(port, (.., answer))| (format!("http://127.0.0.1:{port}/"), answer));
    gateway.into_iter().chain(outbounds).collect()
}

/// The store of Kuma's zone east, which must survive a stop.
const POSTGRES: &str = "KUMA_STORE_TYPE=postgres KUMA_STORE_POSTGRES_HOST=127.0.0.1 KUMA_STORE_POSTGRES_PORT=5432 \
                        KUMA_STORE_POSTGRES_USER=kuma KUMA_STORE_POSTGRES_DB_NAME=postgres";

async fn start_postgres(site: &mut KumaSite) {
    site.runner.install_fake_sudo();
    // Debian keeps the programs outside PATH, and they refuse to run as root.
    let run = "sudo -u daemon $(ls -d /usr/lib/postgresql/*/bin | tail -1)";
    let init = format!(
        "chmod 755 . && mkdir pg && chown daemon pg && {run}/initdb -D pg -U kuma -A trust --no-sync"
    );
    site.runner.run(&init).await;
    site.runner
        .start(&format!("{run}/postgres -D pg -F -k '' -p 5432"))
        .await;
    site.until(&format!("env {POSTGRES} kuma-cp migrate up"))
        .await;
}

async fn start_kuma_zone(site: &mut KumaSite, zone: &str) {
    let (base, api_port, own) = match zone {
        "east" => (6600, 5681, format!("{POSTGRES} KUMA_DP_SERVER_PORT=5678")),
        _ => (6700, 6781, String::new()),
    };
    let settings = format!(
        "KUMA_MODE=zone KUMA_MULTIZONE_ZONE_NAME={zone} KUMA_MULTIZONE_ZONE_KDS_TLS_SKIP_VERIFY=true \
         KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS=grpcs://10.0.0.11:5685 {own}"
    );
    site.start_kuma(zone, base, api_port, &settings).await;
    site.until(&format!("curl -sf localhost:{api_port}/meshes/default"))
        .await;
}

async fn start_kuma(site: &mut KumaSite) {
    let mesh = "name: default\nmeshServices: {mode: Everywhere}\n";
    site.write(
        "resources.yaml",
        &RESOURCES.replacen("name: default\n", mesh, 1),
    );
    site.write("deny.json", DENY);
    for command in [
        &CERTIFICATE.replace("kumactl", "torii"),
        "torii apply -f resources.yaml",
        "cp .local/share/torii/global/node/ca.crt torii-ca.crt",
        "torii generate dataplane-token --tag kuma.io/service=edge > east-gateway.token",
        "torii generate dataplane-token --tag kuma.io/service=web --tag kuma.io/service=admin > east-web.token",
        "torii generate dataplane-token --tag kuma.io/service=orders > west-orders.token",
    ] {
        site.runner.run(command).await;
    }
    for (zone, network) in [("east", "10.1.0"), ("west", "10.2.0")] {
        // Kuma's certificate has the addresses of the host.
        site.runner
            .run(&format!("ip address add {network}.10 dev lo"))
            .await;
        start_kuma_zone(site, zone).await;
        let token = format!(
            "torii generate zone-token --zone {zone} --scope ingress > {zone}-ingress.token"
        );
        site.runner.run(&token).await;
        write_proxies(site, zone, network, 20);
    }
    let put = "curl -sf -X PUT -H content-type:application/json -d @deny.json \
               localhost:5681/meshes/default/meshtrafficpermissions/deny-admin";
    site.runner.run(put).await;
    site.runner.run("cp kuma-east/kuma-cp.* .").await;
    for proxy in ["east-web", "west-orders"] {
        let outbounds = (7200..)
            .zip(OUTBOUNDS)
            .filter(|(_, (name, ..))| *name == proxy);
        let outbounds =
            outbounds.map(|(port, (_, target, _))| format!("{{port: {port}, {target}}}"));
        let outbounds = format!(
            "outbound: [{}], inbound:",
            outbounds.collect::<Vec<_>>().join(", ")
        );
        let file = format!("{proxy}.yaml");
        let dataplane = std::fs::read_to_string(site.runner.file(&file)).unwrap();
        site.write(&file, &dataplane.replace("inbound:", &outbounds));
    }
    for (zone, address, proxies) in [
        ("east", "10.1.0.10:5678", &EAST_PROXIES[..]),
        ("west", "10.2.0.10:6778", &["orders", "ingress"]),
    ] {
        for &name in proxies {
            let kind = if name == "ingress" { name } else { "dataplane" };
            let flags = format!(
                "--proxy-type {kind} --cp-address https://{address} --ca-cert-file kuma-{zone}/kuma-cp.crt \
                 --dataplane-token-file {zone}-{name}.token"
            );
            site.start_kuma_dp(&format!("{zone}-{name}"), &flags).await;
        }
    }
    for (url, expected) in expected_answers() {
        wait_for_answer(site, &url, expected).await;
    }
}

/// Sends requests while another clone of `running` exists. Returns the wrong answers.
fn send_traffic(running: Arc<()>, answers: Vec<(String, &'static str)>) -> JoinHandle<Vec<String>> {
    tokio::spawn(async move {
        let mut wrong = Vec::new();
        while Arc::strong_count(&running) > 1 {
            for (url, expected) in &answers {
                let answer = answer(url).await;
                if answer != *expected {
                    // Next to the step during which it happened.
                    println!("wrong answer: {url}: {answer}");
                    wrong.push(format!("{url}: {answer}"));
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        wrong
    })
}

/// Adds a route at the global control plane, and waits until the gateway serves it.
async fn check_updates(site: &KumaSite, name: &str) {
    let route = format!(
        "{{type: MeshHTTPRoute, mesh: default, name: {name}, spec: {{targetRef: {{kind: MeshGateway, name: edge}}, \
         to: [{{targetRef: {{kind: Mesh}}, rules: [{{matches: [{{path: {{type: Exact, value: /{name}}}}}], \
         default: {{backendRefs: [{{kind: MeshService, name: web}}]}}}}]}}]}}}}"
    );
    site.runner
        .run(&format!("echo '{route}' | torii apply -f -"))
        .await;
    wait_for_answer(site, &format!("{GATEWAY}/{name}"), "200 web").await;
}

/// Checks that each Envoy has accepted every update. A rejected listener would keep serving.
async fn assert_nothing_rejected(site: &KumaSite) {
    site.runner.run("! grep -h 'config rejected' *.log").await;
}

async fn take_over(site: &mut KumaSite, route: &str) {
    site.runner.run_section(PAGE, "1.").await;
    site.runner.terminate("=kuma-east ").await;
    site.runner.run_section(PAGE, "2.").await;
    site.until("torii status | grep 'run `torii migrate take-over east'")
        .await;
    site.until("torii get mesh default --context east").await;
    // Every proxy has tried the zone, which has neither served it nor withdrawn anything.
    site.until("test $(grep -l 'zone%20is%20waiting' *.log | wc -l) -ge 3")
        .await;
    site.runner
        .run("torii get zoneingresses | grep east-ingress")
        .await;
    site.runner.run_section(PAGE, "3.").await;
    site.until("test $(torii status | grep -c '^east .*east-.* acknowledged ') = 3")
        .await;
    check_updates(site, route).await;
    assert_nothing_rejected(site).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, curl, openssl, PostgreSQL"]
async fn guide_changes_no_answer() {
    KumaSite::run("takeover::guide_changes_no_answer", async |site| {
        Box::pin(replace_zone(site)).await;
    })
    .await;
}

async fn replace_zone(site: &mut KumaSite) {
    for (name, port) in [("web", 7101), ("admin", 7102), ("orders", 7103)] {
        site.start_app(name, port).await;
    }
    site.start_global(
        "--diagnostics-port 6580 --kds-unauthenticated-zone east@10.0.0.0/8 --kds-unauthenticated-zone west@10.0.0.0/8",
    )
    .await;
    start_postgres(site).await;
    Box::pin(start_kuma(site)).await;
    let running = Arc::new(());
    let traffic = send_traffic(running.clone(), expected_answers());
    Box::pin(take_over(site, "on-torii")).await;

    drop(running);
    assert_eq!(traffic.await.unwrap(), [""; 0]);

    println!("going back");
    let running = Arc::new(());
    let mut local = expected_answers();
    let remote = local.split_off(local.len() - 3);
    let traffic = send_traffic(running.clone(), local);
    let returning = Arc::new(());
    let remote_traffic = send_traffic(returning.clone(), remote.clone());
    site.runner.terminate("torii zone run").await;
    site.runner.run_section(PAGE, "Go back").await;
    start_kuma_zone(site, "east").await;
    check_updates(site, "on-kuma").await;
    site.until("curl -s localhost:6680/metrics | grep '^xds_streams_active.* 3$'")
        .await;
    site.until("torii status | grep '^east  *connected .* kuma '")
        .await;
    assert_nothing_rejected(site).await;

    for (url, expected) in &remote {
        wait_for_answer(site, url, expected).await;
    }
    drop(returning);
    // Requests from west fail for some seconds, as the guide says. None that is denied may succeed.
    let wrong = remote_traffic.await.unwrap();
    assert!(
        !wrong.iter().any(|answer| answer.contains("/: 200")),
        "{wrong:#?}"
    );

    site.runner.run("rm -r .local/share/torii/zone-east").await;
    Box::pin(take_over(site, "on-torii-again")).await;
    drop(running);
    assert_eq!(traffic.await.unwrap(), [""; 0]);

    println!("replacing a sidecar");
    // The outbounds of the old sidecar end with it.
    let mut answers = expected_answers();
    answers.drain(ANSWERS.len()..ANSWERS.len() + 3);
    let running = Arc::new(());
    let traffic = send_traffic(running.clone(), answers);
    write_proxies(site, "east-2", "10.1.0", 21);
    site.runner.run("mv east-2-web.yaml web-2.yaml; cp east-web.token web.token; cp .local/share/torii/zone-east/ca.crt .").await;
    site.runner.run_section(PAGE, "4.").await;
    site.until("torii get dataplanes | grep 'east-2-web .* acknowledged'")
        .await;
    site.runner.terminate("east-web.yaml").await;
    site.until("! torii get dataplanes | grep east-web").await;
    check_updates(site, "on-new-sidecar").await;
    drop(running);
    assert_eq!(traffic.await.unwrap(), [""; 0]);
}
