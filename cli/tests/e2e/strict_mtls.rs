//! Strict mTLS rejects clients without a mesh certificate when all inbound traffic is redirected to
//! the sidecar.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use torii_local::{Playground, wait_until};

use crate::transparent_proxy::{ChildGuard, curl, rerun_in_namespace, run_command, start_proxy};
use crate::{DEADLINE, binary, with_envoy};

const MESH: &str = "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin, mode: MODE}]}}";
const DATAPLANE: &str = "\
{type: Dataplane, mesh: default, name: vault, networking: {address: 10.77.0.1,
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001},
  inbound: [{port: 9000, tags: {kuma.io/service: vault, kuma.io/protocol: http}}]}}";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, curl"]
async fn strict_mtls_rejects_client_without_certificate() {
    const TEST_NAME: &str = "strict_mtls::strict_mtls_rejects_client_without_certificate";
    const IN_NAMESPACE_ENV: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(IN_NAMESPACE_ENV).is_some() {
        run_in_namespace().await;
        return;
    }
    let envoy = torii_testing::envoy();
    rerun_in_namespace(TEST_NAME, IN_NAMESPACE_ENV, &envoy);
}

/// A second network namespace, connected to the test's namespace by a veth pair.
struct Neighbor(Child);

impl Neighbor {
    fn start() -> Self {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "echo ready; exec sleep infinity"]);
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        let stdout = child.stdout.take().unwrap();
        BufReader::new(stdout).read_line(&mut line).unwrap();
        let neighbor = Self(child);
        let mut move_link = Command::new("ip");
        let pid = neighbor.0.id().to_string();
        run_or_panic(move_link.args(["link", "set", "eth1", "netns", &pid]));
        let configure_address =
            "ip link set lo up && ip address add 10.77.0.2/24 dev eth1 && ip link set eth1 up";
        run_or_panic(neighbor.command("sh").args(["-ec", configure_address]));
        neighbor
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        let target = format!("--target={}", self.0.id());
        command.args([&target, "--net", program]);
        command
    }

    /// Requests `url` from the neighbor's namespace and returns curl's output, including errors.
    fn curl(&self, url: &str) -> String {
        let mut curl = self.command("curl");
        curl.args([
            "--silent",
            "--show-error",
            "--insecure",
            "--max-time",
            "5",
            url,
        ]);
        run_command(curl).unwrap_or_else(|output| output)
    }
}

impl Drop for Neighbor {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn run_or_panic(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}

/// The test body. Runs inside the network namespace.
async fn run_in_namespace() {
    let neighbor = Neighbor::start();
    let options = with_envoy().nodes(1).zones(&["east"]);
    let playground = Playground::start(options.without_gateways()).await.unwrap();
    playground
        .apply(&MESH.replace("MODE", "STRICT"))
        .await
        .unwrap();
    let mut application = Command::new(binary());
    application.args([
        "demo-app",
        "--address",
        "10.77.0.1:9000",
        "--message",
        "secret",
    ]);
    let _application = ChildGuard::start(application);
    let plaintext_url = "http://10.77.0.1:9000/";
    wait_until("the neighbor reaches the application", DEADLINE, || async {
        let response = neighbor.curl(plaintext_url);
        response.contains("secret").then_some(()).ok_or(response)
    })
    .await
    .unwrap();

    let mut install = Command::new(binary());
    install.args(["install", "transparent-proxy", "--user", "daemon"]);
    run_command(install).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let _proxy = start_proxy(&playground, dir.path(), DATAPLANE).await;
    let assert_mesh_client_allowed = async || {
        wait_until(
            "a client in the mesh reaches the application",
            DEADLINE,
            || async {
                let response = curl("http://vault.mesh/");
                response.contains("secret").then_some(()).ok_or(response)
            },
        )
        .await
        .unwrap();
    };
    let assert_neighbor_rejected = |when: &str| {
        for url in [plaintext_url, "https://10.77.0.1:9000/"] {
            let response = neighbor.curl(url);
            let failed_fast = response.contains("curl: (") && !response.contains("timed out");
            assert!(failed_fast, "{url} {when}: {response}");
        }
    };
    assert_mesh_client_allowed().await;
    assert_neighbor_rejected("initially");

    // Control: in PERMISSIVE mode the same request succeeds, so it was mTLS that rejected it.
    playground
        .apply(&MESH.replace("MODE", "PERMISSIVE"))
        .await
        .unwrap();
    wait_until(
        "the neighbor is allowed in PERMISSIVE mode",
        DEADLINE,
        || async {
            let response = neighbor.curl(plaintext_url);
            response.contains("secret").then_some(()).ok_or(response)
        },
    )
    .await
    .unwrap();
    assert_mesh_client_allowed().await;
    playground
        .apply(&MESH.replace("MODE", "STRICT"))
        .await
        .unwrap();
    wait_until("the neighbor is rejected again", DEADLINE, || async {
        let response = neighbor.curl(plaintext_url);
        (!response.contains("secret")).then_some(()).ok_or(response)
    })
    .await
    .unwrap();
    assert_neighbor_rejected("after switching back to STRICT");
    assert_mesh_client_allowed().await;
    playground.stop().await;
}
