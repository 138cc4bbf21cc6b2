//! `torii migrate compare` against a running two-zone Kuma, with differences planted in the import.

use serde_json::Value;

use super::installation::{EGRESS, GATEWAY, INGRESS, KumaInstallation, Proxy};
use super::planted;
use super::site::KumaSite;

const RESOURCES: &str = include_str!("decisions.yaml");
const COMPARE: &str = "torii migrate compare --from http://localhost:5681";

const PROXIES: [Proxy<'_>; 5] = [
    ("east", "gateway", "10.1.0.20", GATEWAY),
    (
        "east",
        "web",
        "10.1.0.21",
        "transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}, inbound: [\
         {port: 7001, servicePort: 7101, tags: {kuma.io/service: web, kuma.io/protocol: http}}, \
         {port: 7002, servicePort: 7102, tags: {kuma.io/service: admin}}]",
    ),
    ("east", "egress", "10.1.0.23", EGRESS),
    (
        "west",
        "orders",
        "10.2.0.20",
        "inbound: [{port: 7003, servicePort: 7103, tags: {kuma.io/service: orders, kuma.io/protocol: http}}]",
    ),
    ("west", "ingress", "10.2.0.22", INGRESS),
];

async fn start_kuma(site: &mut KumaSite) -> KumaInstallation {
    let kuma = KumaInstallation::start(site, RESOURCES, &PROXIES, false).await;
    site.until("kumactl get meshtrafficpermissions | grep deny-admin")
        .await;
    site.until("test $(kumactl get meshservices | grep -c ^default) = 3")
        .await;
    kuma
}

/// Checks that the command exits with 3 for a difference with `expected`, and returns the IDs of all.
async fn assert_blocks(site: &KumaSite, flags: &str, expected: &str) -> Vec<String> {
    let output = site
        .runner
        .run(&format!("{COMPARE} {flags} -o json; test $? = 3"))
        .await;
    assert!(!output.contains("hunter2"), "{output}");
    let report: Value = serde_json::from_str(&output).unwrap();
    assert!(
        report["blocking"].to_string().contains(expected),
        "{output}"
    );
    let rows = report["blocking"].as_array().unwrap().iter();
    rows.map(|row| row["id"].as_str().unwrap().to_owned())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, curl, openssl"]
async fn compare_finds_every_planted_difference() {
    KumaSite::run(
        "decisions::compare_finds_every_planted_difference",
        async |site| {
            let _kuma = Box::pin(start_kuma(site)).await;
            Box::pin(compare(site)).await;
        },
    )
    .await;
}

async fn compare(site: &mut KumaSite) {
    let is_equal = |flags: &str, count: u8| {
        format!(
            "{COMPARE} {flags} > out.txt; cat out.txt; grep -q '{count} of {count} proxies: 0 blocking' out.txt"
        )
    };
    site.start_global("").await;
    site.runner
        .run("torii migrate --from http://localhost:5681")
        .await;
    site.until(&is_equal("", 5)).await;

    Box::pin(planted::assert_none_missed(site, RESOURCES, COMPARE)).await;

    // An accepted difference hides no other.
    site.runner.run("torii delete meshproxypatch login").await;
    let accept = format!(
        "--accept {}",
        assert_blocks(site, "", "lua").await.join(",")
    );
    site.runner.run(&is_equal(&accept, 5)).await;
    site.runner
        .run("torii delete meshtrafficpermission orders")
        .await;
    assert_blocks(site, &accept, "now allows").await;
    site.runner.run("torii apply -f global.yaml").await;
    println!("{}", site.runner.run(COMPARE).await);

    // Once Torii has the zone, its own Deny counts only if it was imported.
    site.start_zone("east", "10.1.0.10").await;
    let zone = "--config-file east.context";
    site.until(&format!("torii get meshtrafficpermission allow-all {zone}"))
        .await;
    for flags in ["", zone] {
        assert_blocks(site, flags, "now allows").await;
    }
    site.runner
        .run("torii context add-zones && torii migrate --from http://localhost:5681 --context east")
        .await;
    site.until(&is_equal(zone, 3)).await;
    site.until(&is_equal("", 5)).await;

    site.runner.terminate("=kuma-west ").await;
    let output = site
        .runner
        .run(&format!("{COMPARE} 2>&1; echo exit $?"))
        .await;
    assert!(
        output.contains("west/default/west-orders: configuration could not be compared")
            && output.ends_with("exit 1\n"),
        "{output}"
    );
}
