//! Runs each how-to guide against a new deployment.
//!
//! Most guides are written for `make demo GUIDES=1`. To save time, a test starts only the nodes and
//! zones that its guide uses.

pub(super) mod one_host;

use torii_local::{LocalDeployment, LocalOptions};

use crate::examples::runner::{ExampleRunner, find_files, repository_root};
use crate::examples::stop_deployment;
use crate::transparent_proxy::rerun_in_namespace;
use crate::with_mesh_gateway;

const TRANSPARENT_PROXY_PAGE: &str = "docs/guides/traffic/transparent-proxy.md";
const GLOBAL_TRAFFIC_PAGE: &str = "docs/guides/traffic/global-traffic.md";
const ROUTE_TESTS_PAGE: &str = "docs/guides/operations/route-tests.md";
const ONE_HOST_PAGE: &str = "docs/tutorials/quickstart.md";
const LIMITS_PAGE: &str = "docs/guides/traffic/rate-limiting.md";
const TELEMETRY_PAGE: &str = "docs/guides/observability/proxy-telemetry.md";
const KUMA_TUTORIAL: &str = "docs/tutorials/kuma.md";

/// A guide that has one of these links starts with the commands of that page and section. The first
/// uses deploy/examples/gateway-api.
const SETUPS: [(&str, &str, &str); 2] = [
    (
        "setup.md#start-the-example-gateway",
        "docs/guides/setup.md",
        "Start the example Gateway",
    ),
    (
        "global-traffic.md#serve-a-gateway-in-two-zones",
        GLOBAL_TRAFFIC_PAGE,
        "Serve a Gateway in two zones",
    ),
];

/// Defines a test for each `name: page, deployment;` entry.
macro_rules! guides {
    ($($name:ident: $page:literal, $deployment:ident;)*) => {
        /// The guides that have a test.
        pub(super) const PAGES: &[&str] =
            &[TRANSPARENT_PROXY_PAGE, GLOBAL_TRAFFIC_PAGE, KUMA_TUTORIAL, ROUTE_TESTS_PAGE, ONE_HOST_PAGE, LIMITS_PAGE, TELEMETRY_PAGE, $(concat!("docs/guides/", $page)),*];

        $(
            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs Envoy, curl, openssl"]
            async fn $name() {
                run_guide(concat!("docs/guides/", $page), $deployment(with_mesh_gateway())).await;
            }
        )*
    };
}

guides! {
    setup: "setup.md", full_demo;
    audit_log: "observability/audit-log.md", one_zone;
    check_a_route: "observability/check-a-route.md", two_zones;
    cli: "operations/cli.md", one_zone;
    deploy_from_git: "operations/deploy-from-git.md", one_zone;
    drain_a_zone: "operations/drain-a-zone.md", two_zones;
    global_nodes: "operations/global-nodes.md", full_demo;
    openapi: "operations/openapi.md", one_zone;
    plan: "operations/plan.md", one_zone;
    proxies: "operations/proxies.md", one_zone;
    quorum_loss: "operations/quorum-loss.md", full_demo;
    mtls: "security/mtls.md", one_zone;
    roles: "security/roles.md", one_zone;
    rotate_ca: "security/rotate-ca.md", full_demo;
    rotate_mesh_ca: "security/rotate-mesh-ca.md", one_zone;
    rotate_signing_keys: "security/rotate-signing-keys.md", one_zone;
    scope_mesh_to_zones: "security/scope-mesh-to-zones.md", two_zones;
    tokens: "security/tokens.md", one_zone;
    cross_mesh: "traffic/cross-mesh.md", one_zone;
    delegated_gateway: "traffic/delegated-gateway.md", one_zone;
    external_services: "traffic/external-services.md", one_zone;
    failover: "traffic/failover.md", two_zones;
    health_checks: "traffic/health-checks.md", one_zone;
    proxy_patch: "traffic/proxy-patch.md", one_zone;
    reverse_tunnels: "traffic/reverse-tunnels.md", two_zones;
    zone_egress: "traffic/zone-egress.md", one_zone;
    zone_ingress: "traffic/zone-ingress.md", two_zones;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl"]
async fn kuma_tutorial() {
    run_guide(KUMA_TUTORIAL, two_zones(with_mesh_gateway())).await;
}

/// This guide runs PowerDNS with the configuration in deploy/examples/global-traffic.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl, PowerDNS"]
async fn global_traffic() {
    run_guide(GLOBAL_TRAFFIC_PAGE, two_zones(with_mesh_gateway())).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl"]
async fn telemetry_and_limits_on_one_host() {
    let _lock = super::lock_default_addresses().await;
    let mut runner = ExampleRunner::without_deployment(&torii_testing::envoy());
    let log = runner.file("access.log").display().to_string();
    for page in [ONE_HOST_PAGE, TELEMETRY_PAGE, LIMITS_PAGE] {
        let text = std::fs::read_to_string(repository_root().join(page)).unwrap();
        runner
            .run_markdown(page, &text.replace("/tmp/torii-access.log", &log))
            .await;
    }
    runner.stop().await;
}

/// This guide needs no deployment. It uses deploy/examples/route-tests.
#[tokio::test(flavor = "multi_thread")]
async fn route_tests() {
    let mut runner = ExampleRunner::without_deployment(std::path::Path::new("envoy"));
    runner.run_page(ROUTE_TESTS_PAGE).await;
}

/// The guides of the edge policies use the files in
/// deploy/examples/edge-policies. What they print of those must be the same.
#[test]
fn guides_show_edge_policies_as_in_their_files() {
    let root = repository_root();
    let pages: String = PAGES
        .iter()
        .chain(one_host::PAGES)
        .map(|page| std::fs::read_to_string(root.join(page)).unwrap())
        .collect();
    for file in find_files(&root.join("deploy/examples/edge-policies"), "yaml") {
        let text = std::fs::read_to_string(&file).unwrap();
        let policy = text
            .split("---\n")
            .find(|part| part.contains("torii.io/v1alpha1"));
        assert!(
            policy.is_none_or(|policy| pages.contains(policy)),
            "no guide shows {}",
            file.display()
        );
    }
}

/// This guide installs nftables rules, so it runs in its own network namespace, which requires
/// root.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, curl"]
async fn transparent_proxy() {
    const IN_NAMESPACE_ENV: &str = "TORII_TEST_DOCS_INSIDE";
    let options = with_mesh_gateway();
    if std::env::var_os(IN_NAMESPACE_ENV).is_some() {
        run_guide(TRANSPARENT_PROXY_PAGE, one_zone(options)).await;
    } else {
        let envoy = options.envoy.unwrap();
        rerun_in_namespace("docs::guides::transparent_proxy", IN_NAMESPACE_ENV, &envoy);
    }
}

async fn run_guide(page: &str, options: LocalOptions) {
    let envoy = options.envoy.clone().unwrap();
    let deployment = LocalDeployment::start(options).await.unwrap();
    let mut runner = ExampleRunner::new(&deployment, &envoy);
    if page == TRANSPARENT_PROXY_PAGE {
        runner.install_fake_sudo();
    }
    let text = std::fs::read_to_string(repository_root().join(page)).unwrap();
    for (link, setup, title) in SETUPS {
        if text.contains(link) {
            runner.run_section(setup, title).await;
        }
    }
    runner.run_page(page).await;
    stop_deployment(deployment, runner).await;
}

fn full_demo(options: LocalOptions) -> LocalOptions {
    options
}

fn two_zones(options: LocalOptions) -> LocalOptions {
    options.nodes(1)
}

fn one_zone(options: LocalOptions) -> LocalOptions {
    options.nodes(1).zones(&["east"])
}
