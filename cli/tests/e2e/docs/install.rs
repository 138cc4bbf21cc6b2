//! Runs the installation guides as printed, on hosts that `hosts.sh` simulates.
//!
//! Each `sh` block in a guide follows a comment such as `<!-- run on: east-cp west-cp -->`. A table
//! row of a host and `name=value` pairs sets shell variables for that host's later blocks.

mod one_command;
mod unattended;
mod zone_nodes;

use std::collections::BTreeMap;
use std::fs;

use crate::binary;
use crate::examples::runner::{ExampleRunner, repository_root};
use crate::transparent_proxy::rerun_in_namespace;

const VM_GUIDE: &str = "docs/install/vms.md";
const SINGLE_NODE_HEADING: &str = "### Alternative: a single node";
const HOSTS: &str = "workstation=10.9.0.1 global-a=10.0.0.11 global-b=10.0.0.12 global-c=10.0.0.13 \
                     east-cp=10.1.0.10 east-b=10.1.0.11 east-c=10.1.0.12 east-gateway=10.1.0.20 \
                     west-cp=10.2.0.10 west-ingress=10.2.0.20 west-orders=10.2.0.30";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, curl"]
async fn vm_guide_serves_request_across_zones() {
    let Some(hosts) = SimulatedHosts::create("vm_guide_serves_request_across_zones").await else {
        return;
    };
    let output = hosts
        .run_guide(VM_GUIDE, |heading| heading != SINGLE_NODE_HEADING)
        .await;
    assert!(output.contains("orders from west"), "{output}");

    for (kind, row) in [
        (
            "dataplanes",
            "east builtin-gateway acknowledged edge_default_gateway 10.1.0.20",
        ),
        ("dataplanes", "west sidecar acknowledged orders 10.2.0.30"),
        ("zoneingresses", "west acknowledged 10.2.0.20:10001 1 1."),
        (
            "zones",
            concat!("east connected ", env!("CARGO_PKG_VERSION")),
        ),
        ("zones", " 1 10.2.0.20:10001"),
        ("services", "default orders internal west 1/1"),
    ] {
        let get = format!("torii get {kind} | tr -s ' ' | tee /dev/stderr | grep -F '{row}'");
        hosts
            .run("workstation", &format!("until {get}; do sleep 1; done"))
            .await;
    }
    for host in ["east-gateway", "west-ingress", "west-orders"] {
        // Envoy logs warnings about its flags and its bootstrap from these components.
        let warnings = r"grep -E 'warning.\[(config|main)\] .source/server/' ../logs/* || true";
        assert_eq!(hosts.run(host, warnings).await, "", "{host}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, curl"]
async fn vm_guide_starts_single_global_node() {
    let Some(hosts) = SimulatedHosts::create("vm_guide_starts_single_global_node").await else {
        return;
    };
    hosts
        .run_guide(VM_GUIDE, |heading| heading == SINGLE_NODE_HEADING)
        .await;
    hosts.run("workstation", "torii get mesh default").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, curl"]
async fn single_zone_guide_serves_request() {
    let Some(hosts) = SimulatedHosts::create("single_zone_guide_serves_request").await else {
        return;
    };
    let output = hosts
        .run_guide("docs/install/single-zone.md", |_| true)
        .await;
    assert!(output.contains("hello from one zone"), "{output}");
}

/// The simulated hosts. Their processes end with the test's PID namespace.
struct SimulatedHosts(ExampleRunner);

impl SimulatedHosts {
    /// Creates the hosts. Outside of the namespaces, reruns `test` inside them and returns `None`.
    async fn create(test: &str) -> Option<Self> {
        const IN_NAMESPACE_ENV: &str = "TORII_TEST_DOCS_INSIDE";
        let envoy = torii_testing::envoy();
        if std::env::var_os(IN_NAMESPACE_ENV).is_none() {
            rerun_in_namespace(&format!("docs::install::{test}"), IN_NAMESPACE_ENV, &envoy);
            return None;
        }
        let runner = ExampleRunner::without_deployment(&envoy);
        let script = repository_root().join("cli/tests/e2e/docs/hosts.sh");
        let files = format!("use_binaries {:?} {envoy:?}", binary());
        let create = format!("{script:?} {files} && {script:?} create {HOSTS}");
        runner.run(&create).await;
        Some(Self(runner))
    }

    /// Runs shell commands on a host and returns their standard output. Panics if one fails.
    async fn run(&self, host: &str, commands: &str) -> String {
        // The test harness shows this only if the test fails.
        println!("{host}: {commands}");
        fs::write(self.0.file("commands"), commands).unwrap();
        self.0
            .run(&format!("/run/hosts/bin/ssh {host} \"$(cat commands)\""))
            .await
    }

    /// Runs the blocks below the selected headings and returns their standard output.
    async fn run_guide(&self, page: &str, is_selected: impl Fn(&str) -> bool) -> String {
        let text = fs::read_to_string(repository_root().join(page)).unwrap();
        self.run_text(&text, is_selected).await
    }

    /// Like [`Self::run_guide`], for the text of a page.
    async fn run_text(&self, text: &str, is_selected: impl Fn(&str) -> bool) -> String {
        let mut heading = "";
        let mut hosts = None;
        let mut output = String::new();
        let mut variables = BTreeMap::new();
        let mut lines = text.lines();
        while let Some(line) = lines.next() {
            if line.starts_with('#') {
                heading = line;
            } else if let Some(names) = line.strip_prefix("<!-- run on: ") {
                hosts = names.strip_suffix(" -->");
            } else if let ["| ", host, " | ", values, " |"] =
                line.split('`').collect::<Vec<_>>()[..]
                && values.contains('=')
            {
                variables.insert(host, values);
            } else if line == "```sh" {
                let block: Vec<_> = lines.by_ref().take_while(|line| *line != "```").collect();
                let hosts = hosts
                    .take()
                    .unwrap_or_else(|| panic!("no `run on` comment before {block:?}"));
                for host in hosts.split(' ').filter(|_| is_selected(heading)) {
                    let values = variables.get(host).unwrap_or(&"");
                    output += &self
                        .run(host, &format!("{values}\n{}\n", block.join("\n")))
                        .await;
                }
            }
        }
        output
    }
}

impl Drop for SimulatedHosts {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let mut tail = std::process::Command::new("sh");
            tail.args(["-c", "tail -n 15 /run/hosts/[a-z]*/logs/*"])
                .status()
                .unwrap();
        }
    }
}
