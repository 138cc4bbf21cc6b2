//! Runs the guides that start from the quickstart, each with a new `torii run`.

use super::ONE_HOST_PAGE;
use crate::docs::lock_default_addresses;
use crate::examples::runner::ExampleRunner;

/// Defines a test for each `name: page;` entry.
macro_rules! after_quickstart {
    ($($name:ident: $page:literal;)*) => {
        /// The guides that have a test here.
        pub(in crate::docs) const PAGES: &[&str] = &[$($page),*];

        $(
            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs Envoy, curl, openssl"]
            async fn $name() {
                run_guide($page).await;
            }
        )*
    };
}

after_quickstart! {
    metrics_and_alerts: "docs/guides/observability/metrics-and-alerts.md";
    traffic: "docs/guides/observability/traffic.md";
    backup_and_restore: "docs/guides/operations/backup-and-restore.md";
    undo: "docs/guides/operations/undo.md";
    authentication: "docs/guides/security/authentication.md";
    https: "docs/guides/security/https.md";
    restrict_access: "docs/guides/security/restrict-access.md";
    http_routing: "docs/guides/traffic/http-routing.md";
    load_balancer: "docs/guides/traffic/load-balancer.md";
    protocols: "docs/guides/traffic/protocols.md";
    responses: "docs/guides/traffic/responses.md";
    timeouts_and_retries: "docs/guides/traffic/timeouts-and-retries.md";
    traffic_splitting: "docs/guides/traffic/traffic-splitting.md";
    // This tutorial uses deploy/examples/rollout.
    rollouts: "docs/tutorials/rollouts.md";
}

async fn run_guide(page: &str) {
    let _lock = lock_default_addresses().await;
    let mut runner = ExampleRunner::without_deployment(&torii_testing::envoy());
    runner.run_page(ONE_HOST_PAGE).await;
    runner.run_page(page).await;
    runner.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl"]
async fn gateway_is_served_with_metrics_on_another_address() {
    let _lock = lock_default_addresses().await;
    let mut runner = ExampleRunner::without_deployment(&torii_testing::envoy());
    let commands = "```console
$ torii demo-app --address 127.0.0.1:3000 --message hello &
$ env TORII_GLOBAL_DIAGNOSTICS_ADDRESS=127.0.0.2 TORII_ZONE_DIAGNOSTICS_ADDRESS=127.0.0.2 torii run --from localhost:7443 --to localhost:3000 &
$ curl -ksf --retry 60 --retry-all-errors --retry-delay 1 https://localhost:7443/
hello
$ curl -sf -o /dev/null http://127.0.0.2:5690/metrics
```";
    runner.run_markdown("metrics", commands).await;
    runner.stop().await;
}
