//! Moves both zones of a running Kuma under new names, by the commands of the guide and under traffic.

use std::time::Duration;

use super::installation::{
    GATEWAY, INGRESS, KumaInstallation, ORDERS, Proxy, WEB, gateway_answers, read_resources,
    run_commands, section, wait_for_status, write_proxy,
};
use super::site::KumaSite;
use super::traffic::{Traffic, wait_for_answers};

pub(crate) const PAGE: &str = "docs/guides/migrate-from-kuma.md";

const PROXIES: [Proxy<'_>; 5] = [
    ("east", "gateway", "10.1.0.20", GATEWAY),
    ("east", "web", "10.1.0.22", WEB),
    ("east", "ingress", "10.1.0.23", INGRESS),
    ("west", "orders", "10.2.0.22", ORDERS),
    ("west", "ingress", "10.2.0.23", INGRESS),
];

/// Checks that every export of this Kuma can be imported unedited, and that the incomplete ones are
/// reported as such.
async fn check_exports(site: &KumaSite) {
    for format in ["universal", "kubernetes"] {
        for (profile, is_complete) in [
            ("federation", false),
            ("federation-with-policies", true),
            ("all", false),
            ("all --include-admin", true),
            ("no-dataplanes --include-admin", true),
        ] {
            let export = format!("kumactl export --format {format} --profile {profile} > e.yaml");
            let command = format!("{export} && torii migrate -f e.yaml --dry-run --allow-missing");
            let report = site.runner.run(&command).await;
            assert_eq!(
                !report.contains("\nmissing ")
                    && !report.contains("export with --format universal"),
                // The Kubernetes format drops the labels of a Universal Kuma.
                is_complete && format == "universal",
                "{export}\n{report}"
            );
            let mut imported = report.lines().filter(|row| row.starts_with("imported"));
            assert!(!imported.any(|row| row.contains("deny-admin")), "{report}");
        }
    }
}

/// Checks that the Deny in west for the clients of east prevents the new name, and replaces it with
/// an Allow for one service.
async fn correct_deny(site: &KumaSite) {
    let import = "torii migrate --from http://localhost:6681 --context east-2 --zone east";
    let refusal = "west/default/west-orders: .*with east as east-2, now allows .*default/edge";
    site.runner.run("torii context add-zones").await;
    site.fails(import, 1, refusal).await;
    site.fails(
        "torii migrate compare --zone east --new-name east-2",
        3,
        "now allows",
    )
    .await;
    let allow_list = "sed '/zone: east/d; s|kind: Mesh}|kind: MeshSubset, tags: {kuma.io/service: a}}|' west-own.yaml \
                      | kumactl --config-file west.kumactl apply -f -";
    site.runner.run(allow_list).await;
    site.until(&format!("{import} --dry-run")).await;
}

/// Stops the proxies and the control plane of a Kuma zone.
async fn stop_zone(site: &mut KumaSite, zone: &str) {
    for (_, name, ..) in PROXIES.into_iter().filter(|proxy| proxy.0 == zone) {
        site.runner.terminate(&format!("{zone}-{name}.yaml")).await;
    }
    site.runner.terminate(&format!("=kuma-{zone} ")).await;
    wait_for_status(site, &format!("Next: .*torii delete zone {zone}`")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, curl, openssl"]
async fn guide_changes_no_answer() {
    KumaSite::run("migration::guide_changes_no_answer", async |site| {
        Box::pin(migrate(site)).await;
    })
    .await;
}

async fn migrate(site: &mut KumaSite) {
    let resources = read_resources("migration.yaml");
    let kuma = Box::pin(KumaInstallation::start(site, &resources, &PROXIES, false)).await;
    let old = gateway_answers("10.1.0.20");
    let new = gateway_answers("10.1.0.21");
    KumaInstallation::wait_until_settled(site, &old).await;
    let traffic = Traffic::start(site, old);
    KumaInstallation::start_torii(site).await;
    check_exports(site).await;
    kuma.move_global(site).await;
    let user = "kumactl generate user-token --name jo --group mesh-system:admin --valid-for 1h > jo.token \
                && torii get secrets --token-file jo.token";
    site.runner.run(user).await;

    let guide = section(PAGE, "Move a zone under a new name");
    let blocks: Vec<_> = guide
        .split("```console")
        .skip(1)
        .map(|block| format!("```console{block}"))
        .collect();
    let [import, ingress, proxies, compare, delete] = &blocks[..] else {
        panic!("{blocks:#?}");
    };
    for (zone, name, address, networking) in PROXIES {
        let address = format!("{}.21", &address[..6]);
        write_proxy(site, (&format!("{zone}-2"), name, &address, networking));
    }
    let tokens = "cp east-web.token web.token && cp east-gateway.token gateway.token";
    site.runner.run(tokens).await;
    site.start_zone("east-2", "10.1.0.10").await;
    correct_deny(site).await;
    for block in [import, ingress, proxies] {
        run_commands(site, block).await;
    }
    wait_for_answers(site, &new, Duration::ZERO).await;
    // The zones take a moment to learn of each other's proxies.
    site.until("torii migrate compare").await;
    run_commands(site, compare).await;
    let verify = "torii migrate verify https://10.1.0.20:8443 https://10.1.0.21:8443 \
                  --gateway-ca-file shop-ca.crt --ignore-header strict-transport-security";
    site.runner.run(verify).await;
    traffic.replace(new.clone());
    stop_zone(site, "east").await;
    run_commands(site, delete).await;

    let in_west = |block: &str| {
        let block = block.replace("east", "west").replace("10.1.", "10.2.");
        block.replace("6681", "6781")
    };
    site.start_zone("west-2", "10.2.0.10").await;
    for block in [import, ingress] {
        run_commands(site, &in_west(block)).await;
    }
    let is_dependent = "torii migrate compare --zone west --new-name west-2 | sed -n '/^ONLY IN/,$p' \
                        | grep 'orders.* east-2/default/east-2-gateway'";
    site.until(is_dependent).await;
    let orders = "torii dp run --cp-address https://10.2.0.10:5678 --ca-cert-file west-2-ca.crt \
                  --dataplane-file west-2-orders.yaml --dataplane-token-file west-orders.token";
    site.runner.start(orders).await;
    site.until("torii inspect proxy default/east-2-gateway -o json | grep -q 10.2.0.21")
        .await;
    site.until(&format!("! {is_dependent}")).await;
    stop_zone(site, "west").await;
    run_commands(site, &in_west(delete)).await;
    // The routes to `admin` and `billing` are denied on purpose.
    site.until("! torii status | grep '^error' | grep -v -E 'admin|billing'")
        .await;
    site.until("torii migrate status --check").await;
    site.runner.terminate("=kuma-global ").await;
    wait_for_answers(site, &new, Duration::ZERO).await;

    let counts = traffic.stop().await;
    assert!(counts.sent > 0 && counts.wrong.is_empty(), "{counts:#?}");
}
