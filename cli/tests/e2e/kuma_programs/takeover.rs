//! Moves a running Kuma by the commands of the guides, under traffic, with each zone keeping its name,
//! and goes back. Writes four of the keys of `target/bench/migration.json`.

use std::collections::BTreeSet;
use std::fs;

use super::installation::{
    EGRESS, GATEWAY, INGRESS, KumaInstallation, ORDERS, WEB, gateway_answers, network_and_ports,
    read_resources, run_commands, section, wait_for_status, write_proxy,
};
use super::migration::PAGE;
use super::site::KumaSite;
use super::traffic::{Answers, Traffic, record_results, wait_for_answer};

const DENIED: &str = "403 RBAC: access denied";

/// The zone of a sidecar, the target of one of its outbounds, and the answer.
const OUTBOUNDS: [(&str, &str, &str); 7] = [
    ("east", "tags: {kuma.io/service: web}", "200 web"),
    (
        "east",
        "backendRef: {kind: MeshService, name: web, port: 7001}",
        "200 web",
    ),
    (
        "east",
        "backendRef: {kind: MeshService, labels: {kuma.io/display-name: orders}, port: 7003}",
        DENIED,
    ),
    ("west", "tags: {kuma.io/service: web}", "200 web"),
    (
        "west",
        "backendRef: {kind: MeshService, labels: {kuma.io/display-name: web}, port: 7001}",
        "200 web",
    ),
    (
        "west",
        "backendRef: {kind: MeshMultiZoneService, labels: {kuma.io/display-name: any-web}, port: 7001}",
        "200 web",
    ),
    ("west", "tags: {kuma.io/service: admin}", DENIED),
];

/// Returns the answers of the gateway, and of the sidecars in `zones`.
fn answers(zones: &[&str]) -> Answers {
    let mut answers = gateway_answers("10.1.0.20");
    let gateway = [
        ("http://shop.test:8080/service", "200 orders"),
        ("http://shop.test:8080/multi-zone", "200 orders"),
        ("http://shop.test:8080/external", "200 mail"),
        ("https://shop.test:8443/web", "200 web"),
        ("https://shop.test:8443/admin", DENIED),
    ];
    answers.extend(gateway.map(|(url, answer)| (url.to_owned(), answer)));
    for (port, (zone, _, answer)) in (7200..).zip(OUTBOUNDS) {
        if zones.contains(&zone) {
            answers.push((format!("http://127.0.0.1:{port}/"), answer));
        }
    }
    answers
}

async fn start_kuma(site: &mut KumaSite) -> KumaInstallation {
    let [web, orders] = [("east", WEB), ("west", ORDERS)].map(|(zone, inbounds)| {
        let outbounds: Vec<_> = (7200..)
            .zip(OUTBOUNDS)
            .filter(|(_, outbound)| outbound.0 == zone)
            .map(|(port, (_, target, _))| format!("{{port: {port}, {target}}}"))
            .collect();
        format!("{inbounds}, outbound: [{}]", outbounds.join(", "))
    });
    let proxies = [
        ("east", "gateway", "10.1.0.20", GATEWAY),
        ("east", "web", "10.1.0.22", web.as_str()),
        ("east", "ingress", "10.1.0.23", INGRESS),
        ("east", "egress", "10.1.0.24", EGRESS),
        ("west", "orders", "10.2.0.22", orders.as_str()),
        ("west", "ingress", "10.2.0.23", INGRESS),
        ("west", "egress", "10.2.0.24", EGRESS),
    ];
    let resources = ["migration.yaml", "takeover.yaml"].map(read_resources);
    KumaInstallation::start(site, &resources.join("---\n"), &proxies, true).await
}

/// Runs a section of the guide for a zone. Here, all control planes and their files share one host.
async fn run_step(site: &mut KumaSite, title: &str, zone: &str) -> usize {
    let (network, base) = network_and_ports(zone);
    let xds = base + 78;
    let diagnostics = base + 80;
    let ports = format!("zone run --dataplane-port {xds} --diagnostics-port {diagnostics}");
    let text = section(PAGE, title)
        .replace("east", zone)
        .replace("10.1.0", network)
        .replace(":5678", &format!(":{xds}"))
        .replace("zone run", &ports)
        .replace(
            "kumactl ",
            &format!("kumactl --config-file {zone}.kumactl "),
        )
        .replace("kuma-cp.", &format!("kuma-{zone}/kuma-cp."));
    run_commands(site, &text).await
}

/// Returns the IDs of the applications, `kuma-dp` processes and Envoys in the test's PID namespace.
fn workload_processes() -> BTreeSet<u32> {
    let entries = fs::read_dir("/proc").unwrap();
    let ids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    ids.filter(|id| {
        let command = fs::read_to_string(format!("/proc/{id}/cmdline")).unwrap_or_default();
        let names = ["demo-app\0", "kuma-dp\0", "/envoy\0"];
        names.iter().any(|name| command.contains(name))
    })
    .collect()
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
    wait_for_answer(site, &format!("http://10.1.0.20:8080/{name}"), "200 web").await;
    // A listener whose update is rejected would keep serving.
    site.runner.run("! grep -h 'config rejected' *.log").await;
}

/// Checks that a policy that Kuma understands otherwise fails `--wait` (K19).
async fn check_write_that_differs_in_kuma(site: &KumaSite) {
    site.write(
        "spiffe.yaml",
        "{type: MeshTrafficPermission, mesh: default, name: spiffe, spec: {targetRef: {kind: Dataplane, labels: {app: none}}, \
         rules: [{default: {allow: [{spiffeID: {type: Exact, value: 'spiffe://default/edge'}}]}}]}}",
    );
    let reason = "means something else in the mesh.s Kuma zones";
    site.fails("torii apply -f spiffe.yaml --wait", 3, reason)
        .await;
    site.runner.run("torii delete -f spiffe.yaml --wait").await;
}

/// A control plane for east without the flags of a takeover.
const SECOND_ZONE: &str = "torii zone run --name east --address 10.1.0.10 --token-file east.token --data-dir second \
                  --context-file second.context --diagnostics-port 6880 \
                  --global-address grpcs://10.0.0.11:5685 --global-ca-file torii-ca.crt";

/// Checks what `take-over --check` refuses, and that a second control plane for east is rejected.
async fn check_bad_input(site: &mut KumaSite) {
    let kumactl = "kumactl --config-file east.kumactl";
    let export = format!("{kumactl} export --profile all --format universal");
    let check = |source: &str| {
        format!(
            "mkdir -p bad && {source} > bad/east.yaml && torii migrate take-over east -f bad/east.yaml --check"
        )
    };
    site.fails(&check(&export), 1, "not a complete export")
        .await;
    let without_deny = check("sed 's/action: Deny/action: Allow/' east.yaml");
    site.fails(&without_deny, 1, "east-web: listener .*:7002.* now allows")
        .await;

    let stopped = "gateway: {tags: {kuma.io/service: stopped}}";
    write_proxy(site, ("east", "stopped", "10.1.0.99", stopped));
    let apply = format!("{kumactl} apply -f east-stopped.yaml");
    site.runner.run(&apply).await;
    site.until("torii get dataplanes | grep east-stopped").await;
    site.fails(
        &check("cat east.yaml"),
        1,
        "east-stopped is not in the export",
    )
    .await;
    let complete = check(&format!("{export} --include-admin"));
    site.fails(&complete, 1, "east-stopped.*could not be compared")
        .await;
    let delete = format!("{kumactl} delete dataplane east-stopped");
    site.runner.run(&delete).await;
    // If Kuma stopped before it sends the deletion, the takeover would wait for this proxy.
    site.until("torii get dataplanes > proxies.txt && ! grep east-stopped proxies.txt")
        .await;

    site.runner.start(SECOND_ZONE).await;
    let both = "contested .* that runs Kuma is connected, and the zone at 10.1.0.10 is rejected";
    wait_for_status(site, both).await;
    site.runner
        .run("! torii get mesh default --config-file second.context")
        .await;
    site.runner.terminate("second.context").await;
}

/// Checks that the global control plane holds a zone that was started without Kuma's certificate.
async fn check_hold_without_flags(site: &mut KumaSite) {
    site.runner.start(SECOND_ZONE).await;
    wait_for_status(site, "Next: restart zone east with --kuma-cert-file").await;
    wait_for_status(site, "^default/east-web .* stops in ").await;
    let import = "torii migrate take-over east -f east.yaml --config-file second.context";
    site.fails(import, 1, "restart zone east").await;
    site.runner
        .run("torii get zoneingresses | grep east-ingress")
        .await;
    site.runner.terminate("second.context").await;
}

/// Checks that the zone does no harm until the import, even if it is killed, and refuses an export
/// that has not passed the check.
async fn check_interruption(site: &mut KumaSite) {
    // Every proxy has tried the zone, which has neither served it nor withdrawn anything.
    site.until("test $(grep -l 'zone%20is%20waiting' *.log | wc -l) -ge 4")
        .await;
    site.runner
        .run("torii get zoneingresses | grep east-ingress")
        .await;
    site.runner.kill("--name east ").await;
    run_step(site, "5.", "east").await;
    site.until("torii get mesh default --context east").await;
    let unchecked = "torii migrate take-over east -f bad/east.yaml --context east";
    site.fails(unchecked, 1, "does not show that this export has passed")
        .await;
}

/// Runs steps 4 to 6 of the guide, and returns the number of commands.
async fn take_over(site: &mut KumaSite, zone: &str, tries_bad_input: bool) -> usize {
    // Kuma takes a moment to send the latest change to its proxies.
    site.until("torii migrate compare").await;
    let mut commands = run_step(site, "4.", zone).await;
    if tries_bad_input {
        Box::pin(check_bad_input(site)).await;
    }
    site.runner.terminate(&format!("=kuma-{zone} ")).await;
    wait_for_status(site, &format!("Next: .*zone run --name {zone} ")).await;
    if tries_bad_input {
        Box::pin(check_hold_without_flags(site)).await;
    }
    commands += run_step(site, "5.", zone).await;
    wait_for_status(site, &format!("Next: .*take-over {zone} .* --context")).await;
    site.until(&format!("torii get mesh default --context {zone}"))
        .await;
    if tries_bad_input {
        check_interruption(site).await;
    }
    commands += run_step(site, "6.", zone).await;
    run_step(site, "6.", zone).await;
    let proxies = if zone == "east" { 4 } else { 3 };
    wait_for_status(site, &format!("^{zone} +torii .* moved +{proxies} ")).await;
    commands
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, curl, openssl, PostgreSQL"]
async fn guide_changes_no_answer() {
    KumaSite::run("takeover::guide_changes_no_answer", async |site| {
        Box::pin(migrate(site)).await;
    })
    .await;
}

async fn migrate(site: &mut KumaSite) {
    let kuma = Box::pin(start_kuma(site)).await;
    KumaInstallation::wait_until_settled(site, &answers(&["east", "west"])).await;
    let traffic = Traffic::start(site, answers(&["east", "west"]));
    let processes = workload_processes();
    assert!(processes.len() >= 5 + 2 * 7, "{processes:?}");

    let mut commands = KumaInstallation::start_torii(site).await;
    let copy_ca = "cp .local/share/torii/global/node/ca.crt torii-ca.crt";
    site.runner.run(copy_ca).await;
    commands += kuma.move_global(site).await;
    check_write_that_differs_in_kuma(site).await;
    commands += Box::pin(take_over(site, "east", true)).await;
    check_updates(site, "on-torii").await;
    // The permission `orders` selects only a proxy of the Kuma zone.
    site.runner.run("torii status > status.txt && ! grep 'default/orders.*spec.targetRef.*matches nothing' status.txt").await;
    site.fails("torii migrate status --check", 3, "Next: export zone west")
        .await;

    site.runner.terminate("--name east ").await;
    run_step(site, "Go back", "east").await;
    kuma.start_zone(site, "east").await;
    site.until("curl -s localhost:6680/metrics | grep '^xds_streams_active.* 4$'")
        .await;
    check_updates(site, "on-kuma").await;
    wait_for_status(site, "^east +kuma .* adopted ").await;
    kuma.visit_kuma_global(site).await;

    site.runner.run("rm -r .local/share/torii/zone-east").await;
    for zone in ["east", "west"] {
        Box::pin(take_over(site, zone, false)).await;
    }
    run_commands(site, &section(PAGE, "7.")).await;
    site.runner.terminate("=kuma-global ").await;
    check_updates(site, "on-torii-again").await;
    let restarted = processes.difference(&workload_processes()).count();

    // The outbounds of the old sidecar end with it.
    traffic.replace(answers(&["west"]));
    write_proxy(site, ("east-2", "web", "10.1.0.21", WEB));
    site.runner.run("mv east-2-web.yaml web-2.yaml; cp east-web.token web.token; cp .local/share/torii/zone-east/ca.crt .").await;
    run_step(site, "Replace the proxies", "east").await;
    site.until("torii get dataplanes | grep 'east-2-web .* acknowledged'")
        .await;
    site.runner.terminate("east-web.yaml").await;
    wait_for_status(site, "^east +torii .* moved +3 ").await;
    check_updates(site, "on-new-sidecar").await;

    let counts = traffic.stop().await;
    record_results(&[
        ("denied_requests_allowed", counts.denied_allowed),
        ("failed_requests", counts.failed),
        ("restarted_applications", restarted),
        ("commands", commands),
        ("requests", counts.sent),
    ]);
    assert!(counts.sent > 0 && counts.wrong.is_empty(), "{counts:#?}");
    assert_eq!(restarted, 0);
    assert!(commands <= 8, "{commands} commands");
}
