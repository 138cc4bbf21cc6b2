//! `torii migrate compare` against a running two-zone Kuma, with differences planted in the import.

use serde_json::Value;

use super::installation::{EGRESS, GATEWAY, INGRESS, KumaInstallation, Proxy};
use super::site::KumaSite;
use super::traffic::record_results;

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

/// A text in one of the resources, its replacement, and a part of the blocking difference. Without a
/// replacement, the resource is deleted.
const PLANTED: [(&str, Option<&str>, &str); 21] = [
    (
        "kuma.io/zone: east",
        None,
        "now allows default/admin+default/web",
    ),
    (
        "kuma.io/zone: east",
        Some("kuma.io/zone: east-2"),
        "now allows default/admin+default/web",
    ),
    (
        "targetRef: {kind: MeshService, name: bank}",
        None,
        "now allows default/orders",
    ),
    ("name: allow-all", None, "now denies"),
    (
        "type: builtin",
        Some("type: builtin, mode: PERMISSIVE"),
        "from none (needs TLS)",
    ),
    ("name: login", None, "filter lua disappears"),
    (
        "edge-5c75xw87847wvc4c",
        Some("other"),
        "filter lua disappears",
    ),
    ("hunter2", Some("other"), "filter lua has other settings"),
    ("AddFirst", Some("AddLast"), "runs in another order"),
    ("num: 100", None, "filter local_ratelimit disappears"),
    (
        "num: 200",
        Some("num: 900"),
        "filter local_ratelimit has other settings",
    ),
    (
        "remove: [x-user]",
        Some("remove: [x-other]"),
        "removal of request header x-user disappears",
    ),
    ("name: admin}]", Some("name: web}]"), "to 10.1.0.21:7001"),
    ("weight: 10}", Some("weight: 30}"), "75.00%"),
    (
        "type: Exact",
        Some("type: PathPrefix"),
        "from none (status 404)",
    ),
    (
        ", headers: [{name: x-role, value: staff}]",
        Some(""),
        "from none (status 404)",
    ),
    ("/v1", Some("/v2"), "as /v2"),
    ("new.test", Some("other.test"), "other.test"),
    ("value: /pay", None, "(TLS bank{mesh=default}) to zone west"),
    ("10.9.0.2", Some("10.9.0.3"), "to 10.9.0.3:7105"),
    (
        "hostname: shop.test",
        Some("hostname: '*.test'"),
        "from none (closed)",
    ),
];

async fn start_kuma(site: &mut KumaSite) -> KumaInstallation {
    let kuma = KumaInstallation::start(site, RESOURCES, &PROXIES, false).await;
    site.until("kumactl get meshtrafficpermissions | grep deny-admin")
        .await;
    site.until("test $(kumactl get meshservices | grep -c ^default) = 3")
        .await;
    kuma
}

/// Checks that the command exits with 3, and returns whether a blocking difference contains `expected`.
async fn finds(site: &KumaSite, flags: &str, expected: &str) -> Result<(), String> {
    let command = format!("{COMPARE} {flags} -o json > out.json; echo $?; cat out.json");
    let output = site.runner.run(&command).await;
    assert!(!output.contains("hunter2"), "{output}");
    let (code, report) = output.split_once('\n').unwrap();
    let report: Value = serde_json::from_str(report).unwrap_or_default();
    let blocking = report["blocking"].to_string();
    let is_found = code == "3" && blocking.contains(expected);
    is_found
        .then_some(())
        .ok_or_else(|| format!("{expected}: exit code {code}: {blocking}"))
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

    let mut missed = Vec::new();
    for (from, to, expected) in PLANTED {
        let mut documents = RESOURCES.split("---\n");
        let original = documents.find(|document| document.contains(from)).unwrap();
        site.write("original.yaml", original);
        site.write("planted.yaml", &original.replace(from, to.unwrap_or(from)));
        let verb = if to.is_some() { "apply" } else { "delete" };
        site.runner
            .run(&format!("torii {verb} -f planted.yaml"))
            .await;
        missed.extend(finds(site, "", expected).await.err());
        site.runner.run("torii apply -f original.yaml").await;
    }
    record_results(&[
        ("planted_differences", PLANTED.len()),
        ("planted_differences_missed", missed.len()),
    ]);
    assert!(missed.is_empty(), "{missed:#?}");
    println!("{}", site.runner.run(COMPARE).await);

    // Once Torii has the zone, its own Deny counts only if it was imported.
    site.start_zone("east", "10.1.0.10").await;
    let zone = "--config-file east.context";
    site.until(&format!("torii get meshtrafficpermission allow-all {zone}"))
        .await;
    for flags in ["", zone] {
        finds(site, flags, "now allows").await.unwrap();
    }
    site.runner
        .run(&format!(
            "torii migrate --from http://localhost:5681 --skip-comparison {zone}"
        ))
        .await;
    site.until(&is_equal(zone, 3)).await;
    site.until(&is_equal("", 5)).await;

    site.runner.terminate("=kuma-west ").await;
    let output = site
        .runner
        .run(&format!("{COMPARE} 2>&1; echo exit $?"))
        .await;
    assert!(
        output.contains("west/default/west-orders: failed to read") && output.ends_with("exit 1\n"),
        "{output}"
    );
}
