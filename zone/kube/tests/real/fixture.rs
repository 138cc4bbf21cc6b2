//! A cluster without nodes, a global control plane, a zone and `torii-kube`, as child processes.

use std::fmt::Debug;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Secret;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use torii_auth::tls::Ca;

/// Timeout for each condition that a test waits for.
const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
const TORII_KUBE: &str = env!("CARGO_BIN_EXE_torii-kube");
/// Context files of the control planes, relative to the fixture's directory.
const GLOBAL_CONTEXT: &str = ".local/share/torii/global/context.yaml";
const ZONE_CONTEXT: &str = ".local/share/torii/zone-east/context.yaml";

/// Host number of the first `torii-kube`.
pub(crate) const KUBE: u8 = 10;
/// The service account of `torii-kube`, its permissions and its webhooks.
pub(crate) const MANIFESTS: &str = include_str!("../../../../deploy/kubernetes/torii-kube.yaml");

/// Refuses every update of an object with the label `sealed=yes`, except one that removes it.
const SEAL_POLICY: &str = r#"
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: { name: seal }
spec:
  matchConstraints:
    resourceRules: [{ apiGroups: ["", kuma.io], apiVersions: ["*"], operations: [UPDATE], resources: ["*/*"] }]
  validations:
    - expression: "!has(object.metadata.labels) || !('sealed' in object.metadata.labels)"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: { name: seal }
spec: { policyName: seal, validationActions: [Deny] }
"#;

pub(crate) struct Fixture {
    /// Name, process and stop signal, in the order of their start.
    children: Vec<(String, Child, Signal)>,
    bin_dir: PathBuf,
    torii: PathBuf,
    dir: TempDir,
    subnet: u8,
    /// The HTTP proxy through which `torii-kube run` reaches the API server.
    pub(crate) proxy_url: Option<String>,
}

impl Drop for Fixture {
    fn drop(&mut self) {
        while let Some((name, ..)) = self.children.last() {
            self.stop(&name.clone());
        }
    }
}

impl Fixture {
    /// Starts an API server with the CRDs, and a global control plane. `subnet` must be unique
    /// among the tests. It selects loopback addresses, so every process can use its default ports.
    pub(crate) fn new(subnet: u8) -> Self {
        let mut fixture = Self {
            children: Vec::new(),
            bin_dir: torii_testing::kubernetes(),
            torii: torii_testing::torii_binary(),
            dir: tempfile::tempdir().unwrap(),
            subnet,
            proxy_url: None,
        };
        fixture.start_api_server();
        fixture.start_global();
        let definitions = fixture.exec(Path::new(TORII_KUBE), "crds", "").unwrap();
        fixture.kubectl("create -f -", &definitions).unwrap();
        let established = "wait crd --all --for=condition=Established";
        // `kubectl wait` gives up after 30 s, and some versions fail on a CRD without conditions.
        fixture.wait_for(|| fixture.kubectl(established, ""), |_| true);
        fixture.apply(MANIFESTS);
        fixture
    }

    /// Also starts the zone and `torii-kube`, and waits until it is ready.
    pub(crate) fn running(subnet: u8) -> Self {
        let mut fixture = Self::new(subnet);
        fixture.start_zone();
        fixture.start_controllers();
        fixture
    }

    /// Returns the address of the API server (1), the global (2), a zone (3 to 9) or `torii-kube`.
    pub(crate) fn ip(&self, host: u8) -> String {
        format!("127.39.{}.{host}", self.subnet)
    }

    pub(crate) fn path(&self, name: &str) -> String {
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

    fn start(&mut self, name: &str, program: &Path, arguments: &str) {
        let command = self.command(program, arguments);
        self.spawn(name, command, Signal::KILL);
    }

    fn spawn(&mut self, name: &str, mut command: Command, stop: Signal) {
        let log = File::create(self.path(&format!("{name}.log"))).unwrap();
        let command = command.stdout(log.try_clone().unwrap()).stderr(log);
        let child = command.spawn().unwrap();
        self.children.push((name.to_owned(), child, stop));
    }

    /// Kills a process, which cannot clean up.
    pub(crate) fn kill(&mut self, name: &str) {
        let child = self.children.iter_mut().find(|child| child.0 == name);
        child.unwrap().2 = Signal::KILL;
        self.stop(name);
    }

    /// Sends a signal to a process.
    pub(crate) fn signal(&self, name: &str, signal: Signal) {
        let child = self.children.iter().find(|child| child.0 == name);
        kill_process(Pid::from_child(&child.unwrap().1), signal).unwrap();
    }

    /// Runs `torii` with `arguments` as the process `name`.
    pub(crate) fn start_torii(&mut self, name: &str, arguments: &str) {
        self.spawn(name, self.command(&self.torii, arguments), Signal::TERM);
    }

    /// Stops a process and waits for it to exit.
    pub(crate) fn stop(&mut self, name: &str) {
        let index = self.children.iter().position(|child| child.0 == name);
        let (_, mut child, signal) = self.children.remove(index.unwrap());
        let _ = kill_process(Pid::from_child(&child), signal);
        let _ = child.wait();
    }

    pub(crate) fn log(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(&format!("{name}.log"))).unwrap()
    }

    /// Runs a command. Returns its standard output on success, and all of its output on failure.
    fn exec(&self, program: &Path, arguments: &str, input: &str) -> Result<String, String> {
        let mut command = self.command(program, arguments);
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut stdin = child.stdin.take().unwrap();
        // `kubectl` stops reading while its output pipe is full.
        let output = std::thread::scope(|scope| {
            // A command that closes its input early reports the reason in its output.
            scope.spawn(move || stdin.write_all(input.as_bytes()).is_ok());
            child.wait_with_output().unwrap()
        });
        let stdout = String::from_utf8(output.stdout).unwrap();
        if output.status.success() {
            Ok(stdout)
        } else {
            Err(stdout + &String::from_utf8_lossy(&output.stderr))
        }
    }

    pub(crate) fn kubectl(&self, arguments: &str, input: &str) -> Result<String, String> {
        self.exec(&self.bin_dir.join("kubectl"), arguments, input)
    }

    /// Runs a `kubectl` command that must succeed.
    pub(crate) fn run(&self, arguments: &str) -> String {
        self.kubectl(arguments, "").unwrap()
    }

    pub(crate) fn apply(&self, manifests: &str) {
        self.kubectl("apply --server-side --force-conflicts -f -", manifests)
            .unwrap();
    }

    /// Runs a `torii` command against the global control plane.
    pub(crate) fn global(&self, arguments: &str, input: &str) -> Result<String, String> {
        self.exec(
            &self.torii,
            &format!("{arguments} --config-file {GLOBAL_CONTEXT}"),
            input,
        )
    }

    /// Runs a `torii` command against the zone.
    pub(crate) fn zone(&self, arguments: &str, input: &str) -> Result<String, String> {
        self.exec(
            &self.torii,
            &format!("{arguments} --config-file {ZONE_CONTEXT}"),
            input,
        )
    }

    /// Repeats `observe` until it succeeds with a value that matches `predicate`.
    #[track_caller]
    pub(crate) fn wait_for<T: Debug>(
        &self,
        observe: impl Fn() -> Result<T, String>,
        predicate: impl Fn(&T) -> bool,
    ) -> T {
        let started = Instant::now();
        loop {
            match observe() {
                Ok(value) if predicate(&value) => return value,
                last => assert!(
                    started.elapsed() < WAIT_TIMEOUT,
                    "{last:?}\n{}",
                    self.log_tails()
                ),
            }
            sleep(Duration::from_millis(250));
        }
    }

    /// Waits until a `kubectl` command prints `expected`.
    #[track_caller]
    pub(crate) fn wait_for_output(&self, arguments: &str, expected: &str) {
        self.wait_for(|| self.kubectl(arguments, ""), |stdout| stdout == expected);
    }

    /// Waits until the Events of an object have exactly these types and reasons, in any order.
    #[track_caller]
    pub(crate) fn wait_for_events(&self, object: &str, expected: &[&str]) {
        let get = format!(
            "get events -A --field-selector=involvedObject.name={object} --no-headers -o custom-columns=T:.type,R:.reason"
        );
        self.wait_for(
            || self.kubectl(&get, ""),
            |stdout| {
                let events = stdout
                    .lines()
                    .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
                let events: Vec<String> = events.collect();
                events.len() == expected.len()
                    && expected
                        .iter()
                        .all(|wanted| events.iter().any(|event| event == wanted))
            },
        );
    }

    /// Returns the last lines of each process's log.
    fn log_tails(&self) -> String {
        let mut tails = String::new();
        for (name, ..) in &self.children {
            let text = self.log(name);
            let lines: Vec<&str> = text.lines().rev().take(8).collect();
            for line in lines.iter().rev() {
                tails += &format!("{name}: {line}\n");
            }
        }
        tails
    }

    /// Returns the response body from the diagnostics port of the `torii-kube` on `host`.
    pub(crate) fn diagnostics(&self, host: u8, path: &str) -> Result<String, String> {
        let get = || -> std::io::Result<String> {
            let mut stream = TcpStream::connect((self.ip(host), 5690))?;
            let mut response = String::new();
            write!(stream, "GET {path} HTTP/1.0\r\n\r\n")?;
            stream.read_to_string(&mut response)?;
            Ok(response)
        };
        let response = get().map_err(|error| error.to_string())?;
        let (_, body) = response.split_once("\r\n\r\n").ok_or("no response")?;
        Ok(body.to_owned())
    }

    #[track_caller]
    pub(crate) fn wait_until_ready(&self, host: u8) {
        self.wait_for(
            || self.diagnostics(host, "/ready"),
            |body| body.contains(r#""ready":true"#),
        );
    }

    /// Returns the sum of the series of `torii_kube_{name}` whose labels contain `labels`.
    pub(crate) fn metric(&self, host: u8, name: &str, labels: &str) -> Result<f64, String> {
        let text = self.diagnostics(host, "/metrics")?;
        let name = format!("torii_kube_{name}");
        let series = text.lines().filter_map(|line| line.rsplit_once(' '));
        let series =
            series.filter(|(key, _)| key.split('{').next() == Some(&name) && key.contains(labels));
        Ok(series.map(|(_, value)| value.parse::<f64>().unwrap()).sum())
    }

    /// Makes the API server answer 403 to updates of objects with the label `sealed=yes`.
    pub(crate) fn enforce_seals(&self) {
        self.apply(SEAL_POLICY);
        let probe = "label namespace default sealed=yes --dry-run=server";
        self.wait_for(|| Ok(self.kubectl(probe, "").is_err()), |refused| *refused);
    }

    fn start_api_server(&mut self) {
        let bin_dir = self.bin_dir.clone();
        let ip = self.ip(1);
        let key = Ca::generate("accounts", torii_runtime::clock::now()).unwrap();
        std::fs::write(self.path("accounts.key"), key.key_pem()).unwrap();
        std::fs::write(self.path("accounts.crt"), key.certificate_pem()).unwrap();
        std::fs::write(self.path("tokens.csv"), "test,admin,admin,system:masters\n").unwrap();
        std::fs::write(self.path("kubeconfig"), kubeconfig(&ip, "test", None)).unwrap();
        let clients = format!("http://{ip}:2379");
        self.start(
            "etcd",
            &bin_dir.join("etcd"),
            &format!(
                "--data-dir=etcd --unsafe-no-fsync --listen-client-urls={clients} --advertise-client-urls={clients}
                 --listen-peer-urls=http://{ip}:2380"
            ),
        );
        self.start(
            "apiserver",
            &bin_dir.join("kube-apiserver"),
            &format!(
                "--etcd-servers={clients} --bind-address={ip} --advertise-address={ip} --cert-dir=.
                 --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/16 --authorization-mode=RBAC
                 --disable-admission-plugins=ServiceAccount
                 --token-auth-file=tokens.csv --service-account-issuer=https://kubernetes.default.svc
                 --service-account-key-file=accounts.crt --service-account-signing-key-file=accounts.key"
            ),
        );
        self.wait_for(
            || TcpStream::connect((&*ip, 6443)).map_err(|error| error.to_string()),
            |_| true,
        );
        self.wait_for_output("get --raw /readyz", "ok");
    }

    /// Starts the controllers that create a Deployment's pods and delete owned objects.
    pub(crate) fn start_controller_manager(&mut self) {
        self.start(
            "controller-manager",
            &self.bin_dir.join("kube-controller-manager"),
            "--kubeconfig=kubeconfig --controllers=deployment,replicaset,garbagecollector --leader-elect=false --secure-port=0",
        );
    }

    /// Starts the global control plane and issues the zone's token.
    fn start_global(&mut self) {
        let ip = self.ip(2);
        let arguments = format!("global run --address {ip} --diagnostics-address {ip}");
        self.start("global", &self.torii.clone(), &arguments);
        self.wait_for(
            || self.global("get meshes", ""),
            |meshes| meshes.contains("default"),
        );
        let token = self.global("generate zone-token --zone east", "");
        std::fs::write(self.path("east.token"), token.unwrap()).unwrap();
    }

    fn zone_arguments(&self, host: u8) -> String {
        let ip = self.ip(host);
        let global = self.ip(2);
        format!(
            "zone run --name east --address {ip} --token-file east.token --global-address grpcs://{global}:5685"
        )
    }

    pub(crate) fn start_zone(&mut self) {
        let arguments = format!(
            "{} --diagnostics-address {}",
            self.zone_arguments(3),
            self.ip(3)
        );
        self.start("zone", &self.torii.clone(), &arguments);
        self.wait_for(
            || self.zone("get meshes", ""),
            |meshes| meshes.contains("default"),
        );
    }

    /// Starts `torii-kube run` as `kube-{host}`, with only the permissions of its service account.
    pub(crate) fn start_torii_kube(&mut self, host: u8, flags: &str) {
        let contexts =
            format!("--control-plane-context {GLOBAL_CONTEXT} --zone-context {ZONE_CONTEXT}");
        self.spawn_torii_kube(host, &format!("{contexts} {flags}"));
    }

    /// Like [`Self::start_torii_kube`], for a zone's cluster, whose objects are all written to the zone.
    pub(crate) fn start_torii_kube_for_zone(&mut self, host: u8) {
        self.spawn_torii_kube(host, &format!("--control-plane-context {ZONE_CONTEXT}"));
    }

    fn spawn_torii_kube(&mut self, host: u8, flags: &str) {
        let token = self.run("create token torii-kube -n torii-system");
        let name = format!("kube-{host}");
        let ip = self.ip(host);
        let config = kubeconfig(&self.ip(1), token.trim(), self.proxy_url.as_deref());
        std::fs::write(self.path(&name), config).unwrap();
        let mut command = self.command(
            Path::new(TORII_KUBE),
            &format!("run --diagnostics-address {ip}:5690 --webhook-address {ip}:5443 {flags}"),
        );
        command.env("KUBECONFIG", self.path(&name));
        self.spawn(&name, command, Signal::TERM);
    }

    /// Does what the kubelet would do for a pod in the namespace `default`: gives it the address of
    /// `host` and runs its proxy with its token. [`Self::diagnostics`] reaches the readiness port.
    pub(crate) fn start_sidecar(&mut self, pod: &str, mesh: &str, host: u8) {
        let extract = format!("get secret torii-proxy-{pod} -o json");
        let secret = self.wait_for(|| self.kubectl(&extract, ""), |_| true);
        let secret: Secret = serde_json::from_str(&secret).unwrap();
        for (file, bytes) in secret.data.unwrap() {
            std::fs::write(self.path(&file), bytes.0).unwrap();
        }
        let ip = self.ip(host);
        let zone = self.ip(3);
        self.run(&format!(
            r#"patch pod {pod} --subresource=status -p {{"status":{{"podIP":"{ip}"}}}}"#
        ));
        let arguments = format!(
            "dp run --name {pod}.default --mesh {mesh} --cp-address https://{zone}:5678 --ca-cert-file ca.crt
             --dataplane-token-file token --readiness-address {ip}:5690 --concurrency 1 --drain-time 1s --envoy {}",
            torii_testing::envoy().display()
        );
        self.spawn(pod, self.command(&self.torii, &arguments), Signal::TERM);
    }

    /// Starts `torii-kube` on host [`KUBE`] and waits until it is ready. Removes the webhooks,
    /// because Services are not routable in this cluster.
    pub(crate) fn start_controllers(&mut self) {
        self.run("delete validatingwebhookconfiguration,mutatingwebhookconfiguration torii-kube --ignore-not-found");
        self.start_torii_kube(KUBE, "");
        self.wait_until_ready(KUBE);
    }
}

fn kubeconfig(ip: &str, token: &str, proxy_url: Option<&str>) -> String {
    let proxy = proxy_url.map_or_else(String::new, |url| format!(", proxy-url: '{url}'"));
    format!(
        "{{ apiVersion: v1, kind: Config, current-context: it, contexts: [{{ name: it, context: {{ cluster: it, user: it }} }}],
            clusters: [{{ name: it, cluster: {{ server: 'https://{ip}:6443', certificate-authority: apiserver.crt{proxy} }} }}],
            users: [{{ name: it, user: {{ token: '{token}' }} }}] }}"
    )
}

/// Returns a MeshGateway that selects the service with its name.
pub(crate) fn gateway(name: &str, port: u16, labels: &str) -> String {
    format!(
        "---
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata: {{ name: {name}, labels: {{ {labels} }} }}
spec:
  selectors: [{{ match: {{ kuma.io/service: {name} }} }}]
  conf: {{ listeners: [{{ port: {port}, protocol: HTTP }}] }}
"
    )
}

/// Returns the `kubectl` arguments that print a field of a condition of `object`.
pub(crate) fn condition(object: &str, kind: &str, field: &str) -> String {
    format!("get {object} -o jsonpath={{.status.conditions[?(@.type=='{kind}')].{field}}}")
}
