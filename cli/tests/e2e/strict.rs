//! Callers without a certificate of the mesh, and an application whose machine sends everything that comes in through its proxy.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use torii_local::{Playground, wait_until};

use crate::transparent_proxy::{
    Running, has_machines, pass_on_a_machine, reach, said, start_proxy,
};
use crate::{DEADLINE, binary, with_envoy};

const MESH: &str = "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin, mode: MODE}]}}";
const DATAPLANE: &str = "\
{type: Dataplane, mesh: default, name: vault, networking: {address: 10.77.0.1,
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001},
  inbound: [{port: 9000, tags: {kuma.io/service: vault, kuma.io/protocol: http}}]}}";

#[tokio::test(flavor = "multi_thread")]
async fn a_neighbour_without_a_certificate_is_refused_where_the_mesh_is_strict() {
    const NAME: &str =
        "strict::a_neighbour_without_a_certificate_is_refused_where_the_mesh_is_strict";
    const INSIDE: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(INSIDE).is_some() {
        refuse_and_answer().await;
        return;
    }
    let Some(envoy) = torii_testing::envoy().filter(|_| has_machines()) else {
        return;
    };
    pass_on_a_machine(NAME, INSIDE, &envoy);
}

/// Machine at the other end of this one's cable.
struct Neighbour(Child);

impl Neighbour {
    fn start() -> Self {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "echo there; exec sleep infinity"]);
        let mut machine = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        let said = machine.stdout.take().unwrap();
        BufReader::new(said).read_line(&mut line).unwrap();
        let neighbour = Self(machine);
        let mut cable = Command::new("ip");
        let id = neighbour.0.id().to_string();
        said_or_fail(cable.args(["link", "set", "eth1", "netns", &id]));
        let address =
            "ip link set lo up && ip address add 10.77.0.2/24 dev eth1 && ip link set eth1 up";
        said_or_fail(neighbour.command("sh").args(["-ec", address]));
        neighbour
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        let target = format!("--target={}", self.0.id());
        command.args([&target, "--net", program]);
        command
    }

    /// Returns what it gets for a URL of this machine.
    fn asks(&self, url: &str) -> String {
        let mut curl = self.command("curl");
        curl.args([
            "--silent",
            "--show-error",
            "--insecure",
            "--max-time",
            "5",
            url,
        ]);
        said(curl).unwrap_or_else(|said| said)
    }
}

impl Drop for Neighbour {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn said_or_fail(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}

/// Runs the test itself, on its machine.
async fn refuse_and_answer() {
    let neighbour = Neighbour::start();
    let options = with_envoy().unwrap().nodes(1).zones(&["east"]);
    let site = Playground::start(options.without_gateways()).await.unwrap();
    site.apply(&MESH.replace("MODE", "STRICT")).await.unwrap();
    let mut application = Command::new(binary());
    application.args(["demo-app", "--address", "10.77.0.1:9000", "--say", "secret"]);
    let _application = Running::start(application);
    let plain = "http://10.77.0.1:9000/";
    wait_until("the neighbour reaches the machine", DEADLINE, || async {
        let answer = neighbour.asks(plain);
        answer.contains("secret").then_some(()).ok_or(answer)
    })
    .await
    .unwrap();

    let mut install = Command::new(binary());
    install.args(["install", "transparent-proxy", "--user", "daemon"]);
    said(install).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let _proxy = start_proxy(&site, folder.path(), DATAPLANE).await;
    let member = async || {
        wait_until("a member of the mesh is answered", DEADLINE, || async {
            let answer = reach("http://vault.mesh/");
            answer.contains("secret").then_some(()).ok_or(answer)
        })
        .await
        .unwrap();
    };
    let refused = |when: &str| {
        for url in [plain, "https://10.77.0.1:9000/"] {
            let answer = neighbour.asks(url);
            let at_once = answer.contains("curl: (") && !answer.contains("timed out");
            assert!(at_once, "{url} {when}: {answer}");
        }
    };
    member().await;
    refused("from the start");

    // It is the mesh that refuses, and nothing else.
    site.apply(&MESH.replace("MODE", "PERMISSIVE"))
        .await
        .unwrap();
    wait_until("the neighbour is answered", DEADLINE, || async {
        let answer = neighbour.asks(plain);
        answer.contains("secret").then_some(()).ok_or(answer)
    })
    .await
    .unwrap();
    member().await;
    site.apply(&MESH.replace("MODE", "STRICT")).await.unwrap();
    wait_until("the neighbour is refused again", DEADLINE, || async {
        let answer = neighbour.asks(plain);
        (!answer.contains("secret")).then_some(()).ok_or(answer)
    })
    .await
    .unwrap();
    refused("again");
    member().await;
    site.stop().await;
}
