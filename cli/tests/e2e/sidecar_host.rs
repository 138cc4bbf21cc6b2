//! A dual-stack host with a transparent sidecar and a neighbor outside the mesh, as two network
//! namespaces. The control planes run on the host's loopback addresses.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;
use torii_local::{LocalDeployment, wait_until};

use crate::transparent_proxy::{
    ChildGuard, PROXY_UID, curl, proxy_command, rerun_in_namespace, run_command,
};
use crate::{DEADLINE, binary, with_envoy};

pub(crate) const ZONE: &str = "east";
/// The name under which the host's Kuma zone may connect to the global control plane.
pub(crate) const KUMA_ZONE: &str = "kuma";
/// The redirect ports in [`VAULT`].
pub(crate) const REDIRECTION: &str =
    "transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001},";
/// The host's sidecar. Its application responds with `secret`.
pub(crate) const VAULT: &str = "\
{type: Dataplane, mesh: default, name: vault, networking: {address: 10.77.0.1,
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001},
  inbound: [{port: 7001, tags: {kuma.io/service: vault, kuma.io/protocol: http}}]}}";
/// URLs of the application.
pub(crate) const DECLARED: [&str; 2] = ["http://10.77.0.1:7001/", "http://[fd77::1]:7001/"];
/// URLs of a server on the host that [`VAULT`] does not declare. It responds with `admin`.
pub(crate) const UNDECLARED: [&str; 2] = ["http://10.77.0.1:7009/", "http://[fd77::1]:7009/"];
/// URLs of the neighbor's server. It responds with `outside`.
const OUTSIDE: [&str; 2] = ["http://10.77.0.2:8066/", "http://[fd77::2]:8066/"];

const NEIGHBOR_SETUP: &str = "\
mount -t tmpfs tmpfs /run
ip netns add neighbor
ip link set eth1 netns neighbor
ip address add fd77::1/64 dev eth0 nodad
ip -n neighbor address add 10.77.0.2/24 dev eth1
ip -n neighbor address add fd77::2/64 dev eth1 nodad
ip -n neighbor link set eth1 up";

pub(crate) struct SidecarHost {
    processes: Vec<ChildGuard>,
    pub(crate) deployment: LocalDeployment,
    /// Holds the files of the processes, and `NAME.log` for each.
    dir: LogDir,
}

/// Runs `body` on a new host whose mesh has STRICT mTLS. `test` is the full name of the calling
/// test, which runs again in new namespaces.
pub(crate) async fn on_host(test: &str, body: impl AsyncFnOnce(&mut SidecarHost)) {
    const IN_NAMESPACE_ENV: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(IN_NAMESPACE_ENV).is_none() {
        torii_testing::assert_declared("IPv6");
        torii_testing::assert_declared("curl");
        rerun_in_namespace(test, IN_NAMESPACE_ENV, &torii_testing::envoy());
        return;
    }
    shell(NEIGHBOR_SETUP);
    let mut options = with_envoy().nodes(1).zones(&[ZONE]).without_gateways();
    options.global_arguments.push(format!(
        "--kds-unauthenticated-zone={KUMA_ZONE}@127.0.0.0/8"
    ));
    let mut host = SidecarHost {
        processes: Vec::new(),
        deployment: LocalDeployment::start(options).await.unwrap(),
        dir: LogDir(tempfile::tempdir().unwrap()),
    };
    std::os::unix::fs::chown(host.dir.0.path(), Some(PROXY_UID), Some(PROXY_UID)).unwrap();
    host.set_mtls_mode("STRICT").await;
    host.start_server(Command::new(binary()), "[::]:7001", "secret");
    host.start_server(Command::new(binary()), "[::]:7009", "admin");
    let mut outside = on_neighbor();
    outside.arg(binary());
    host.start_server(outside, "[::]:8066", "outside");
    // Without this, a later rejection could be a server that has not started.
    wait_for_response(curl_from_neighbor, &DECLARED, "secret").await;
    wait_for_response(curl_from_neighbor, &UNDECLARED, "admin").await;
    body(&mut host).await;
    host.processes.clear();
    host.deployment.stop().await;
}

impl SidecarHost {
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir.0.path().join(name)
    }

    /// Starts a process that runs until the end of the test.
    pub(crate) fn start(&mut self, name: &str, mut command: Command) {
        let log = fs::File::create(self.file(&format!("{name}.log"))).unwrap();
        command.stdout(log.try_clone().unwrap()).stderr(log);
        self.processes.push(ChildGuard::start(command));
    }

    fn start_server(&mut self, mut torii: Command, address: &str, message: &str) {
        torii.args(["demo-app", "--address", address, "--message", message]);
        self.start(message, torii);
    }

    /// Writes a Dataplane and its token. Returns the flags for them, which both agents accept.
    pub(crate) async fn dataplane_flags(&self, name: &str, document: &str) -> [String; 4] {
        let [file, token_file, work_dir] =
            ["yaml", "token", "d"].map(|kind| self.file(&format!("{name}.{kind}")));
        fs::write(&file, document).unwrap();
        let arguments = [
            "generate",
            "dataplane-token",
            "--dataplane-file",
            file.to_str().unwrap(),
        ];
        fs::write(
            &token_file,
            self.deployment.torii(&arguments, "").await.unwrap(),
        )
        .unwrap();
        [
            format!("--dataplane-file={}", file.display()),
            format!("--dataplane-token-file={}", token_file.display()),
            format!("--work-dir={}", work_dir.display()),
            format!(
                "--ca-cert-file={}",
                self.deployment.layout().zone_ca(ZONE).display()
            ),
        ]
    }

    /// Returns the flag with the address of the Torii zone.
    pub(crate) fn zone_flag(&self) -> String {
        format!(
            "--cp-address=https://{}:5678",
            self.deployment.layout().zone_address(0)
        )
    }

    /// Starts `torii dp run` for a Dataplane.
    pub(crate) async fn start_torii_agent(&mut self, name: &str, document: &str) {
        let mut agent = proxy_command();
        agent
            .arg(self.zone_flag())
            .args(self.dataplane_flags(name, document).await);
        self.start(name, agent);
    }

    pub(crate) async fn set_mtls_mode(&self, mode: &str) {
        let mesh = format!(
            "{{type: Mesh, name: default, mtls: {{enabledBackend: ca, backends: [{{name: ca, type: builtin, mode: {mode}}}]}}}}"
        );
        self.deployment.apply(&mesh).await.unwrap();
    }

    pub(crate) async fn wait_for_log(&self, name: &str, expected: &str) {
        let logged = wait_until(expected, DEADLINE, || async {
            let log = fs::read_to_string(self.file(&format!("{name}.log"))).unwrap();
            log.contains(expected).then_some(()).ok_or(log)
        });
        logged.await.unwrap();
    }

    pub(crate) async fn wait_for_status(&self, expected: &str) {
        let reported = wait_until(expected, DEADLINE, || async {
            let status = self
                .deployment
                .torii(&["status", "-o", "json"], "")
                .await
                .unwrap_or_else(|error| error.to_string());
            status.contains(expected).then_some(()).ok_or(status)
        });
        reported.await.unwrap();
    }

    /// Checks the traffic of a host whose rules are installed and whose sidecar is [`VAULT`]: mesh
    /// clients and outbound connections work in both IP families, and the neighbor reaches the
    /// `declared` URLs and the undeclared port only in PERMISSIVE mode.
    pub(crate) async fn check_sidecar(&self, declared: &[&str]) {
        let protected = [declared, &UNDECLARED].concat();
        wait_for_response(curl, &["http://vault.mesh/"], "secret").await;
        wait_for_response(curl, &OUTSIDE, "outside").await;
        assert_closed(&protected);
        assert_closed(&["https://10.77.0.1:7001/", "https://10.77.0.1:7009/"]);

        self.set_mtls_mode("PERMISSIVE").await;
        wait_for_response(curl_from_neighbor, &DECLARED, "secret").await;
        wait_for_response(curl_from_neighbor, &UNDECLARED, "admin").await;
        wait_for_response(curl, &["http://vault.mesh/"], "secret").await;

        self.set_mtls_mode("STRICT").await;
        wait_for_response(curl_from_neighbor, &protected, "curl: (").await;
        wait_for_response(curl, &["http://vault.mesh/"], "secret").await;
    }
}

/// A temporary directory that prints the end of its logs if the test fails.
struct LogDir(TempDir);

impl Drop for LogDir {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let files = fs::read_dir(self.0.path())
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path());
        for file in
            files.filter(|file| file.extension().is_some_and(|extension| extension == "log"))
        {
            let log = fs::read_to_string(&file).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            println!(
                "{}:\n{}",
                file.display(),
                lines[lines.len().saturating_sub(15)..].join("\n")
            );
        }
    }
}

/// Runs a shell script on the host and returns its output. `$TORII` is the binary under test.
pub(crate) fn shell(script: &str) -> String {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).env("TORII", binary());
    run_command(command).unwrap_or_else(|output| panic!("{script}: {output}"))
}

fn on_neighbor() -> Command {
    let mut command = Command::new("ip");
    command.args(["netns", "exec", "neighbor"]);
    command
}

/// Requests `url` from the neighbor and returns curl's output, including errors.
pub(crate) fn curl_from_neighbor(url: &str) -> String {
    let mut curl = on_neighbor();
    curl.args([
        "curl",
        "--silent",
        "--show-error",
        "--insecure",
        "--max-time",
        "5",
        url,
    ]);
    run_command(curl).unwrap_or_else(|output| output)
}

/// Waits until the output of `client` contains `expected` for each URL.
pub(crate) async fn wait_for_response(client: fn(&str) -> String, urls: &[&str], expected: &str) {
    for url in urls {
        let description = format!("{url} responds with {expected:?}");
        let responded = wait_until(&description, DEADLINE, || async {
            let response = client(url);
            response.contains(expected).then_some(()).ok_or(response)
        });
        responded.await.unwrap();
    }
}

/// Asserts that the host closes the neighbor's connections without letting them time out.
pub(crate) fn assert_closed(urls: &[&str]) {
    for url in urls {
        let response = curl_from_neighbor(url);
        assert!(
            response.contains("curl: (") && !response.contains("timed out"),
            "{url}: {response}"
        );
    }
}
