//! Runs `torii-kube` against a real API server and real control planes. Checks that objects applied
//! with `kubectl` reach the control planes, and that a MeshGatewayInstance gets its pods.
//!
//! `TORII_CLUSTER_PROGRAMS` must name a directory with etcd, kube-apiserver,
//! kube-controller-manager and kubectl, and `torii` must be built next to `torii-kube`. Otherwise
//! the test is skipped. There is no node, so the pods never run.

#![expect(clippy::unwrap_used, reason = "tests and their helpers")]

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use torii_auth::tls::Ca;

/// Timeout for each condition that the test waits for.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Loopback addresses reserved for this test, so that every process can use its default ports.
const CLUSTER_IP: &str = "127.0.39.1";
const GLOBAL_IP: &str = "127.0.39.2";
const ZONE_IP: &str = "127.0.39.3";

const MANIFESTS: &str = include_str!("../../../deploy/kubernetes/torii-kube.yaml");
const OBJECTS: &str = "
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata: { name: edge-gateway, namespace: default }
spec: { replicas: 1, serviceType: LoadBalancer, tags: { kuma.io/service: edge-gateway } }
---
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata: { name: edge-gateway }
spec:
  selectors: [{ match: { kuma.io/service: edge-gateway } }]
  conf: { listeners: [{ port: 8080, protocol: HTTP, hostname: foo.example.com }] }
---
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata: { name: wrong }
spec:
  selectors: [{ match: { kuma.io/service: other } }]
  conf: { listeners: [{ port: 0, protocol: HTTP }] }
";

/// A child process that is killed on drop.
struct ChildGuard(Child);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

struct Fixture {
    children: Vec<ChildGuard>,
    bin_dir: PathBuf,
    torii: PathBuf,
    dir: TempDir,
}

impl Fixture {
    /// Returns `None`, and prints the reason to standard error, if a required binary is missing.
    fn new() -> Option<Self> {
        let torii = Path::new(env!("CARGO_BIN_EXE_torii-kube")).with_file_name("torii");
        let bin_dir = std::env::var_os("TORII_CLUSTER_PROGRAMS").map(PathBuf::from);
        let missing = match &bin_dir {
            None => "TORII_CLUSTER_PROGRAMS is not set to a directory with the Kubernetes binaries",
            Some(_) if !torii.exists() => "torii not found next to torii-kube; build torii-cli",
            Some(_) => {
                return Some(Self {
                    children: Vec::new(),
                    bin_dir: bin_dir?,
                    torii,
                    dir: tempfile::tempdir().unwrap(),
                });
            }
        };
        // Write directly, because the test harness captures `eprintln!` output.
        let _ = writeln!(
            std::io::stderr(),
            "skipped the test with a real API server and kubectl: {missing}"
        );
        None
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).to_str().unwrap().to_owned()
    }

    fn command(&self, program: &Path, arguments: &str) -> Command {
        let mut command = Command::new(program);
        command
            .args(arguments.split_whitespace())
            .current_dir(&self.dir)
            .env("HOME", self.dir.path())
            .env("KUBECONFIG", self.path("kubeconfig"))
            .env_remove("XDG_CONFIG_HOME")
            .env_remove("XDG_DATA_HOME");
        command
    }

    fn start(&mut self, program: &Path, arguments: &str) {
        let command = self.command(program, arguments);
        self.spawn(command);
    }

    fn spawn(&mut self, mut command: Command) {
        let log = File::create(self.path(&format!("{}.log", self.children.len()))).unwrap();
        let command = command.stdout(log.try_clone().unwrap()).stderr(log);
        self.children.push(ChildGuard(command.spawn().unwrap()));
    }

    /// Runs a command. Returns its standard output on success, and all of its output on failure.
    fn exec(&self, program: &Path, arguments: &str, input: &str) -> Result<String, String> {
        let mut command = self.command(program, arguments);
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        // A command that closes its input early reports the reason in its output.
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
        let output = child.wait_with_output().unwrap();
        let stdout = String::from_utf8(output.stdout).unwrap();
        if output.status.success() {
            Ok(stdout)
        } else {
            Err(stdout + &String::from_utf8_lossy(&output.stderr))
        }
    }

    fn kubectl(&self, arguments: &str, input: &str) -> Result<String, String> {
        self.exec(&self.bin_dir.join("kubectl"), arguments, input)
    }

    /// Reruns a command until it succeeds and its output matches `predicate`.
    fn wait_for(&self, program: &Path, arguments: &str, predicate: impl Fn(&str) -> bool) {
        let started = Instant::now();
        loop {
            let stdout = self.exec(program, arguments, "");
            if stdout.as_ref().is_ok_and(|stdout| predicate(stdout)) {
                return;
            }
            assert!(
                started.elapsed() < WAIT_TIMEOUT,
                "{arguments}: {stdout:?}\n{}",
                self.log_tails()
            );
            sleep(Duration::from_millis(100));
        }
    }

    /// Returns the last lines of each process's log.
    fn log_tails(&self) -> String {
        let logs = (0..self.children.len()).map(|log| self.path(&format!("{log}.log")));
        let mut tails = String::new();
        for log in logs {
            let text = std::fs::read_to_string(log).unwrap();
            let lines: Vec<&str> = text.lines().rev().take(5).collect();
            for line in lines.iter().rev() {
                tails += &format!("{line}\n");
            }
        }
        tails
    }

    fn wait_for_kubectl(&self, arguments: &str, predicate: impl Fn(&str) -> bool) {
        self.wait_for(&self.bin_dir.join("kubectl"), arguments, predicate);
    }

    /// Starts etcd, the API server and the controller manager.
    fn start_cluster(&mut self) {
        let bin_dir = self.bin_dir.clone();
        let key = Ca::generate("accounts", torii_runtime::clock::now()).unwrap();
        std::fs::write(self.path("accounts.key"), key.key_pem()).unwrap();
        std::fs::write(self.path("accounts.crt"), key.certificate_pem()).unwrap();
        std::fs::write(self.path("tokens.csv"), "test,admin,admin,system:masters\n").unwrap();
        std::fs::write(self.path("kubeconfig"), kubeconfig("test")).unwrap();
        let clients = format!("http://{CLUSTER_IP}:2379");
        self.start(
            &bin_dir.join("etcd"),
            &format!(
                "--data-dir=etcd --unsafe-no-fsync --listen-client-urls={clients} --advertise-client-urls={clients}
                 --listen-peer-urls=http://{CLUSTER_IP}:2380"
            ),
        );
        self.start(
            &bin_dir.join("kube-apiserver"),
            &format!(
                "--etcd-servers={clients} --bind-address={CLUSTER_IP} --advertise-address={CLUSTER_IP} --cert-dir=.
                 --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/16 --authorization-mode=RBAC
                 --token-auth-file=tokens.csv --service-account-issuer=https://kubernetes.default.svc
                 --service-account-key-file=accounts.crt --service-account-signing-key-file=accounts.key"
            ),
        );
        self.wait_for_kubectl("get --raw /readyz", |_| true);
        self.start(
            &bin_dir.join("kube-controller-manager"),
            "--kubeconfig=kubeconfig --service-account-private-key-file=accounts.key --leader-elect=false --secure-port=0",
        );
    }

    /// Starts a global control plane and one zone.
    fn start_control_planes(&mut self) {
        let torii = self.torii.clone();
        self.start(&torii, &format!("global run --address {GLOBAL_IP}"));
        self.wait_for(&torii, "get meshes", |meshes| meshes.contains("default"));
        let token = self.exec(&torii, "generate zone-token --zone east", "");
        std::fs::write(self.path("east.token"), token.unwrap()).unwrap();
        self.start(
            &torii,
            &format!(
                "zone run --name east --address {ZONE_IP} --token-file east.token --global-address grpcs://{GLOBAL_IP}:5685"
            ),
        );
    }

    /// Starts `torii-kube` with only the permissions of its service account.
    fn start_torii_kube(&mut self) {
        self.kubectl("apply -f -", MANIFESTS).unwrap();
        // Remove the webhooks, because Services are not routable in this cluster.
        let webhook =
            "delete validatingwebhookconfiguration,mutatingwebhookconfiguration torii-kube";
        self.kubectl(webhook, "").unwrap();
        let token = self.kubectl("create token torii-kube -n torii-system", "");
        std::fs::write(self.path("own"), kubeconfig(token.unwrap().trim())).unwrap();
        let mut command = self.command(
            Path::new(env!("CARGO_BIN_EXE_torii-kube")),
            &format!(
                "run --control-plane-context .local/share/torii/global/context.yaml --diagnostics-address {CLUSTER_IP}:5690
                 --zone-context .local/share/torii/zone-east/context.yaml --webhook-address {CLUSTER_IP}:5443"
            ),
        );
        command.env("KUBECONFIG", self.path("own"));
        self.spawn(command);
    }
}

fn kubeconfig(token: &str) -> String {
    format!(
        "{{ apiVersion: v1, kind: Config, current-context: it, contexts: [{{ name: it, context: {{ cluster: it, user: it }} }}],
            clusters: [{{ name: it, cluster: {{ server: 'https://{CLUSTER_IP}:6443', certificate-authority: apiserver.crt }} }}],
            users: [{{ name: it, user: {{ token: '{token}' }} }}] }}"
    )
}

#[test]
fn applied_objects_are_synced_and_cleaned_up() {
    let Some(mut fixture) = Fixture::new() else {
        return;
    };
    fixture.start_cluster();
    fixture.start_control_planes();
    let torii = fixture.torii.clone();

    let kube = Path::new(env!("CARGO_BIN_EXE_torii-kube"));
    let definitions = fixture.exec(kube, "crds", "").unwrap();
    fixture
        .kubectl("apply --server-side -f -", &definitions)
        .unwrap();
    fixture
        .kubectl("wait crd --all --for=condition=Established", "")
        .unwrap();
    fixture.start_torii_kube();
    fixture.kubectl("apply -f -", OBJECTS).unwrap();

    let accepted =
        r"get meshgateways -o jsonpath={.items[*].status.conditions[?(@.type=='Accepted')].status}";
    fixture.wait_for_kubectl(accepted, |stdout| stdout == "True False");
    fixture.wait_for(&torii, "get meshgateways", |stdout| {
        stdout.contains("edge-gateway") && !stdout.contains("wrong")
    });

    // The controller manager creates a pod, so the Deployment is valid.
    fixture.wait_for_kubectl("get pods -l app=edge-gateway -o name", |stdout| {
        stdout.lines().count() == 1
    });
    let port = "get service edge-gateway -o jsonpath={.spec.type}:{.spec.ports[*].port}";
    fixture.wait_for_kubectl(port, |stdout| stdout == "LoadBalancer:8080");

    // Another writer changes the port number but keeps the port's name.
    let change = r#"patch service edge-gateway --type=json -p [{"op":"replace","path":"/spec/ports/0/port","value":99}]"#;
    fixture.kubectl(change, "").unwrap();
    fixture.wait_for_kubectl(port, |stdout| stdout == "LoadBalancer:8080");

    // A deleted token Secret is recreated when new pods need it.
    let secret = "secret edge-gateway-torii-proxy";
    fixture.kubectl(&format!("delete {secret}"), "").unwrap();
    fixture
        .kubectl("rollout restart deployment edge-gateway", "")
        .unwrap();
    fixture.wait_for_kubectl(&format!("get {secret}"), |_| true);

    fixture
        .kubectl(
            "delete meshgatewayinstance edge-gateway --cascade=foreground",
            "",
        )
        .unwrap();
    fixture
        .kubectl("delete meshgateway edge-gateway", "")
        .unwrap();
    fixture.wait_for(&torii, "get meshgateways", |stdout| {
        !stdout.contains("edge-gateway")
    });
    fixture.wait_for_kubectl("get deployments,services,pods -o name", |stdout| {
        !stdout.contains("edge-gateway")
    });
}
