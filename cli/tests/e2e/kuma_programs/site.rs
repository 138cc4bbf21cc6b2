//! Control planes and proxies of both products in one network namespace, in which every address of
//! 10.0.0.0/8 is local.

use std::fs;

use torii_local::wait_until;

use crate::DEADLINE;
use crate::examples::runner::ExampleRunner;
use crate::transparent_proxy::rerun_in_namespace;

/// The programs of both products, run by a shell in a temporary directory.
pub(super) struct KumaSite {
    pub(super) runner: ExampleRunner,
    /// Number of Kuma proxies started, from which each gets its own ports.
    proxies: u16,
}

impl KumaSite {
    /// Runs the test with this name in a new network namespace.
    pub(super) async fn run(test: &str, body: impl AsyncFnOnce(&mut Self)) {
        const IN_NAMESPACE_ENV: &str = "TORII_TEST_INSIDE";
        let programs = torii_testing::kuma_programs();
        let envoy = torii_testing::envoy();
        if std::env::var_os(IN_NAMESPACE_ENV).is_none() {
            rerun_in_namespace(&format!("kuma_programs::{test}"), IN_NAMESPACE_ENV, &envoy);
            return;
        }
        let runner = ExampleRunner::without_deployment(&envoy);
        for name in ["kuma-cp", "kuma-dp", "kumactl"] {
            let link = runner.file(&format!("bin/{name}"));
            std::os::unix::fs::symlink(programs.join(name), link).unwrap();
        }
        runner.run("ip address add 10.0.0.1/8 dev lo").await;
        // The processes end with the namespace.
        body(&mut Self { runner, proxies: 0 }).await;
    }

    pub(super) fn write(&self, file: &str, text: &str) {
        fs::write(self.runner.file(file), text).unwrap();
    }

    /// Repeats a command until it succeeds.
    pub(super) async fn until(&self, command: &str) {
        let command = format!("({command}) 2>&1 && echo succeeded || true");
        let succeeded = wait_until(&command, 3 * DEADLINE, || async {
            let output = self.runner.run(&format!("sleep 0.3; {command}")).await;
            output.ends_with("succeeded\n").then_some(()).ok_or(output)
        });
        if let Err(error) = succeeded.await {
            panic!("{error}{}", self.runner.log_tails());
        }
    }

    /// Checks the exit code of a command, and that a line of its output matches a regular expression.
    pub(super) async fn fails(&self, command: &str, code: u8, pattern: &str) {
        let check = format!(
            "({command}) > failure.txt 2>&1; code=$?; cat failure.txt; echo exit code $code; \
             test $code = {code} && grep -q -E '{pattern}' failure.txt"
        );
        self.runner.run(&check).await;
    }

    /// Starts a Kuma control plane. It listens on all addresses, so its ports are `base` plus the last
    /// two digits of the usual ones, and its REST API is at `api_port`.
    pub(super) async fn start_kuma(
        &mut self,
        name: &str,
        base: u16,
        api_port: u16,
        settings: &str,
    ) {
        let ports = [
            ("MONITORING_ASSIGNMENT_SERVER_PORT", 76),
            ("DP_SERVER_PORT", 78),
            ("DIAGNOSTICS_SERVER_PORT", 80),
            ("INTER_CP_SERVER_PORT", 83),
            ("MULTIZONE_GLOBAL_KDS_GRPC_PORT", 85),
        ]
        .map(|(name, offset)| format!("KUMA_{name}={}", base + offset));
        let command = format!(
            "env {} {settings} KUMA_API_SERVER_HTTP_PORT={api_port} KUMA_API_SERVER_HTTPS_ENABLED=false \
             KUMA_REPORTS_ENABLED=false KUMA_GENERAL_WORK_DIR=kuma-{name} kuma-cp run",
            ports.join(" ")
        );
        self.runner.start(&command).await;
        self.until(&format!("curl -sf localhost:{api_port}/meshes"))
            .await;
    }

    /// Starts `kuma-dp run`.
    pub(super) async fn start_kuma_dp(&mut self, flags: &str) {
        self.proxies += 1;
        let command = format!(
            "env KUMA_READINESS_PORT={} KUMA_APPLICATION_PROBE_PROXY_PORT=0 kuma-dp run {flags} \
             --work-dir \"$TMPDIR/{}\" --binary-path \"$TORII_ENVOY\" --concurrency 1 --dns-enabled=false --drain-time 5s",
            9800 + self.proxies,
            self.proxies,
        );
        self.runner.start(&command).await;
    }

    /// Starts a Torii global control plane at 10.0.0.11.
    pub(super) async fn start_global(&mut self, flags: &str) {
        let command = format!("torii global run --address 10.0.0.11 {flags}");
        self.runner.start(&command).await;
        self.until("torii get mesh default").await;
    }

    /// Starts a Torii zone, and copies its CA certificate to `NAME-ca.crt`.
    pub(super) async fn start_zone(&mut self, name: &str, address: &str) {
        let token = format!("torii generate zone-token --zone {name} > {name}.token");
        self.runner.run(&token).await;
        let command = format!(
            "torii zone run --name {name} --address {address} --diagnostics-address {address} --token-file {name}.token \
             --global-address grpcs://10.0.0.11:5685 --global-ca-file .local/share/torii/global/node/ca.crt \
             --context-file {name}.context"
        );
        self.runner.start(&command).await;
        self.until(&format!(
            "torii get mesh default --config-file {name}.context"
        ))
        .await;
        let copy = format!("cp .local/share/torii/zone-{name}/ca.crt {name}-ca.crt");
        self.runner.run(&copy).await;
    }

    /// Starts an application that answers every request with its name.
    pub(super) async fn start_app(&mut self, name: &str, port: u16) {
        let command = format!("torii demo-app --address 0.0.0.0:{port} --message {name}");
        self.runner.start(&command).await;
    }
}
