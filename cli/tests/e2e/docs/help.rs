//! Runs the examples that `torii global --help` and `torii zone run --help` print.

use std::path::Path;

use crate::examples::runner::ExampleRunner;
use crate::transparent_proxy::rerun_in_namespace;

/// Starts the control planes and a gateway as `torii global --help` describes, and sends a request.
pub(super) async fn run_quick_start(envoy: &Path) {
    let mut runner = ExampleRunner::without_deployment(envoy);
    let help = runner.run("torii global --help").await;
    run_section(&mut runner, &help, "Start a control plane").await;
    runner
        .run("cp deploy/examples/builtin-gateway/gateway-dataplane.yaml dataplane.yaml")
        .await;
    run_section(&mut runner, &help, "Start a proxy").await;

    runner
        .run("torii apply -f deploy/examples/builtin-gateway/gateway.yaml")
        .await;
    // No route matches this host, so the gateway itself responds.
    let request = "curl -s --retry 120 --retry-connrefused --retry-delay 1 -o /dev/null -w '%{http_code}' http://127.0.0.21:8080/";
    assert_eq!(runner.run(request).await, "404");
    runner.stop().await;
}

pub(super) async fn run_zone_example_on_same_host(envoy: &Path) {
    let mut runner = ExampleRunner::without_deployment(envoy);
    let help = runner.run("torii zone run --help").await;
    run_command(&mut runner, "torii global run").await;
    run_section(&mut runner, &help, "On the same host").await;
    runner.stop().await;
}

/// This example does not use loopback addresses, so it runs in its own network namespace, which
/// requires root.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, curl"]
async fn zone_example_on_own_host_works_as_printed() {
    const NAME: &str = "docs::help::zone_example_on_own_host_works_as_printed";
    const IN_NAMESPACE_ENV: &str = "TORII_TEST_DOCS_INSIDE";
    let envoy = torii_testing::envoy();
    if std::env::var_os(IN_NAMESPACE_ENV).is_none() {
        rerun_in_namespace(NAME, IN_NAMESPACE_ENV, &envoy);
        return;
    }
    let mut runner = ExampleRunner::without_deployment(&envoy);
    for command in [
        "for ip in 10.0.0.1 10.0.0.2 10.1.0.1; do ip address add $ip dev lo; done",
        "torii global init --out cluster --node a=10.0.0.1",
        // Leave the default diagnostics port to the zone, as on separate hosts.
        "torii global run --dir cluster/a --diagnostics-address 10.0.0.1",
        "torii generate zone-token --zone east > east.token",
    ] {
        run_command(&mut runner, command).await;
    }
    let help = runner.run("torii zone run --help").await;
    run_section(&mut runner, &help, "On its own host").await;
    runner.stop().await;
}

/// Runs the commands below the line that starts with `heading`.
async fn run_section(runner: &mut ExampleRunner, help: &str, heading: &str) {
    let lines: Vec<_> = help.lines().map(str::trim).collect();
    let text = lines.join("\n").replace("\\\n", "");
    let commands: Vec<_> = text
        .lines()
        .skip_while(|line| !line.starts_with(heading))
        .skip(1)
        .take_while(|line| !line.is_empty() && !line.ends_with(':'))
        .collect();
    assert!(!commands.is_empty(), "no commands below {heading}: {help}");
    for command in commands {
        run_command(runner, command).await;
    }
}

/// Runs a command. A server runs in the background, and this waits until it is ready, as a user
/// would before switching to another terminal.
async fn run_command(runner: &mut ExampleRunner, command: &str) {
    let words: Vec<_> = command.split(' ').collect();
    let is_ready = match words[..] {
        ["torii", "global", "run", ..] => "torii get mesh default",
        // The zone has this mesh only after it has synced from the global control plane.
        ["torii", "zone", "run", ..] => "torii get mesh default --context east",
        ["torii", "dp", "run", ..] => "torii status | grep -q gateway-instance-1",
        _ => {
            runner.run(command).await;
            return;
        }
    };
    runner.start(command).await;
    runner
        .run(&format!("until {is_ready}; do sleep 0.2; done"))
        .await;
    runner.assert_no_process_failed();
}
