"""Kubernetes clusters that run unmodified programs, connected by a router."""

import contextlib
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys
import time

from chaos.harness import observations
from chaos.harness.files import REPO_ROOT
from chaos.harness.wait import wait_until
from chaos.kubernetes import registry
from chaos.kubernetes.api import ApiClient, ApiError
from chaos.kubernetes.cloud import Cloud
from chaos.kubernetes.network import Ipv4Network, WorkerNetwork, start_router, url_host
from chaos.kubernetes.node import NODE_NAME, Node
from chaos.kubernetes.pod import ExecError

TEST_DIR = pathlib.Path(__file__).resolve().parent
ENVOY = pathlib.Path(os.environ["TORII_ENVOY"]).absolute()
WAIT_TIMEOUT_SECONDS = 300


def prepare():
    """Installs the programs, builds the images with the binaries under test, and passes both on in the environment."""
    if "TORII_CLUSTER_IMAGES" in os.environ:
        return
    check = subprocess.run([TEST_DIR / "isolate", "--check"], stdout=subprocess.PIPE, text=True)
    if check.returncode:
        sys.exit(f"this host cannot run a Kubernetes node, which needs {check.stdout.strip()}")
    start = time.monotonic()
    bin_dir = pathlib.Path(os.environ["TORII_BINARY"]).parent
    install = lambda *args: subprocess.check_output([TEST_DIR / "install", *args], text=True).strip()
    kubernetes, node = install(), install("--node")
    script_hash = hashlib.sha256((REPO_ROOT / "deploy/container/build.sh").read_bytes()).hexdigest()[:12]
    os.environ.update(
        PATH=f"{kubernetes}:{node}:{os.environ['PATH']}:/usr/sbin",
        BASE_LAYER=str(pathlib.Path(node).parent / f"base-{script_hash}.tar"),
        TORII_CLUSTER_IMAGES=str(bin_dir / "images"),
    )
    subprocess.run([TEST_DIR / "build-images", bin_dir, ENVOY, bin_dir / "images"], check=True)
    print(f"the programs and images are ready: {time.monotonic() - start:.0f} s", flush=True)


def is_isolated():
    """Returns whether this process runs in `isolate`."""
    return "TORII_CLUSTER_DIR" in os.environ


def enter_namespaces():
    """Replaces this process with the same command in `isolate`. Returns only in that command."""
    if not is_isolated():
        os.execv(TEST_DIR / "isolate", [TEST_DIR / "isolate", sys.executable, *sys.orig_argv[1:]])


class Clusters:
    """Starts clusters and the router and registries that they share. `isolate` removes all of them on exit."""

    def __init__(self):
        self.dir = pathlib.Path(os.environ["TORII_CLUSTER_DIR"])
        self.images = pathlib.Path(os.environ["TORII_CLUSTER_IMAGES"])
        self.running = []
        start_router()
        registry.start(self.images, self.dir)

    def start(self, api_server_flags=(), network_type=Ipv4Network, kubelet_settings=(), nodes=1):
        """Several `nodes` each have their own availability zone, and the control plane of Kubernetes is on none of them."""
        cluster = Cluster(self, network_type(len(self.running)), nodes)
        self.running.append(cluster)
        cluster.start(api_server_flags, kubelet_settings)
        return cluster

    def save_logs(self, name):
        """Copies all logs to `target/cluster/<name>` and returns that directory."""
        log_dir = REPO_ROOT / "target/cluster" / name
        shutil.rmtree(log_dir, ignore_errors=True)
        for pattern in ("*.log", "cluster*/*.log", "cluster*/node*/*.log", "cluster*/log/pods/*/*/*.log", "cluster*/node*/log/pods/*/*/*.log"):
            for log in self.dir.glob(pattern):
                destination = log_dir / log.relative_to(self.dir)
                destination.parent.mkdir(parents=True, exist_ok=True)
                # The kubelet deletes the logs of old containers at any time.
                with contextlib.suppress(FileNotFoundError):
                    shutil.copy(log, destination)
        return log_dir

    def open_shell_if_requested(self):
        """With TORII_CLUSTER_SHELL, runs a shell with `kubectl` for the first cluster."""
        if os.environ.get("TORII_CLUSTER_SHELL") and self.running:
            subprocess.run(["bash"], env=self.running[0].env)


class Cluster:
    def __init__(self, shared, network, nodes):
        self.shared, self.network = shared, network
        self.worker_count, self.workers = nodes if nodes > 1 else 0, {}
        self.dir = shared.dir / network.name
        self.dir.mkdir()
        # A high GOGC trades memory for CPU time, which is scarcer here. Requests must not use the host's HTTP proxy.
        self.env = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        self.env |= {"KUBECONFIG": str(self.dir / "kubeconfig"), "HOME": str(self.dir), "GOGC": "400"}
        self.processes = {}

    def start(self, api_server_flags, kubelet_settings):
        self.node = Node(self)
        self.start_control_plane(api_server_flags)
        self.node.start_dns()
        Cloud(self)
        for number in range(1, self.worker_count + 1):
            self.boot(number)
        if not self.workers:
            self.node.start(kubelet_settings)
        self.wait_until(
            "the nodes are ready",
            lambda: (
                all(self.condition(f"/api/v1/nodes/{name}", "Ready")[0] == "True" for name in self.workers or [NODE_NAME])
                and self.api.get("/api/v1/namespaces/default/serviceaccounts/default")
            ),
        )

    def boot(self, number):
        """Starts one of several nodes, with the disk that it had before a crash."""
        addresses = WorkerNetwork(self.network, number)
        addresses.swallow_packets_while_down()
        node = self.workers[f"node{number}"] = Node(self, f"node{number}", addresses)
        node.start()

    def replace(self, name):
        """Replaces a crashed node with an empty one of the same name, as a cloud does."""
        self.kubectl(f"delete node {name}")
        # Kubernetes deletes the pods of a missing node after about a minute.
        self.wait_until("its pods are gone", lambda: not self.api.get(f"/api/v1/pods?fieldSelector=spec.nodeName%3D{name}")["items"], quiet=True)
        shutil.rmtree(self.workers[name].dir / "lib")
        self.boot(int(name.removeprefix("node")))

    def spawn(self, program, *flags):
        self.node.spawn(program, *flags)

    def start_control_plane(self, api_server_flags):
        generate_key = [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-nodes",
            "-subj",
            "/CN=accounts",
            "-keyout",
            "accounts.key",
            "-out",
            "accounts.crt",
        ]
        subprocess.run(generate_key, cwd=self.dir, check=True, capture_output=True)
        (self.dir / "tokens.csv").write_text("test,admin,admin,system:masters\n")
        node_ip = self.network.node_ip
        (self.dir / "kubeconfig").write_text(
            "{apiVersion: v1, kind: Config, current-context: test,"
            " contexts: [{name: test, context: {cluster: test, user: test}}],"
            f" clusters: [{{name: test, cluster: {{server: 'https://{url_host(node_ip)}:6443',"
            " certificate-authority: apiserver.crt}}],"
            " users: [{name: test, user: {token: test}}]}"
        )
        etcd = f"http://{url_host(node_ip)}:2379"
        self.spawn(
            "etcd",
            "--data-dir=etcd",
            "--unsafe-no-fsync",
            f"--listen-client-urls={etcd}",
            f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls=http://{url_host(node_ip)}:2380",
        )
        self.api_server_flags = [
            f"--etcd-servers={etcd}",
            f"--bind-address={node_ip}",
            f"--advertise-address={node_ip}",
            "--cert-dir=.",
            f"--service-cluster-ip-range={','.join(family.service_cidr for family in self.network.families())}",
            "--authorization-mode=RBAC",
            "--token-auth-file=tokens.csv",
            "--service-account-issuer=https://kubernetes.default.svc",
            "--service-account-key-file=accounts.crt",
            "--service-account-signing-key-file=accounts.key",
            "--allow-privileged",
            "--kubelet-preferred-address-types=InternalIP",
            # These place the pods of a namespace on the simulated node.
            "--enable-admission-plugins=PodNodeSelector,PodTolerationRestriction",
            # No kube-proxy runs beside it, so it calls webhooks at their pods.
            *["--enable-aggregator-routing"] * bool(self.worker_count),
            *api_server_flags,
        ]
        self.start_api_server()
        self.api = ApiClient(node_ip, "test", self.dir / "apiserver.crt")
        common_flags = ["--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0"]
        common_flags += ["--kube-api-qps=500", "--kube-api-burst=1000"]
        self.spawn("kube-scheduler", *common_flags)
        # With one node, the long grace period keeps the nodes from being marked unhealthy. The simulated node sends no heartbeats, and
        # after an API server outage the controller manager could see a stale one before the kubelet renews it.
        self.controller_manager_flags = [
            *common_flags,
            "--service-account-private-key-file=accounts.key",
            "--root-ca-file=apiserver.crt",
            "--flex-volume-plugin-dir=/run/flex",
            "--horizontal-pod-autoscaler-sync-period=1s",
            *([] if self.worker_count else ["--node-monitor-grace-period=1h"]),
        ]
        self.spawn("kube-controller-manager", *self.controller_manager_flags)

    def start_api_server(self):
        self.spawn("kube-apiserver", *self.api_server_flags)
        self.wait_until(
            "the API server is ready", lambda: self.kubectl("get --raw /readyz", check=False).returncode == 0
        )

    def stop_api_server(self):
        self.kill("kube-apiserver")

    def kill(self, program):
        self.processes[program].kill()
        self.processes[program].wait()

    def helm(self, *args):
        return self.run_command(["helm", *args])

    def kubectl(self, arguments, stdin="", check=True):
        args = arguments if isinstance(arguments, list) else arguments.split()
        return self.run_command(["kubectl", *args], stdin, check)

    def run_command(self, command, stdin="", check=True):
        # Without a timeout, `kubectl delete` blocks forever on an object that is never removed.
        result = subprocess.run(
            command,
            input=stdin,
            cwd=self.dir,
            env=self.env,
            text=True,
            capture_output=True,
            timeout=2 * WAIT_TIMEOUT_SECONDS,
        )
        observations.record(
            pathlib.Path(command[0]).name, [str(arg) for arg in command[1:]], result.stdout + result.stderr
        )
        if check and result.returncode:
            raise AssertionError(f"{command}: {result.stdout}{result.stderr}")
        return result

    @observations.recorded
    def condition(self, path, condition_type):
        """Returns the status, reason and message of an object's condition. All are `None` if it is absent."""
        resource = self.api.get(path) or {}
        for condition in resource.get("status", {}).get("conditions", []):
            if condition["type"] == condition_type:
                return condition["status"], condition.get("reason"), condition.get("message")
        return None, None, None

    def wait_until(self, description, predicate, interval=0.3, quiet=False):
        """Calls the shared `wait_until` with the limits of a cluster, and prints how long it took."""
        start = time.monotonic()
        wait_until(
            predicate,
            WAIT_TIMEOUT_SECONDS,
            interval or 0.001,
            # Slow checks, such as `kubectl exec`, must leave CPU time for what they are waiting for.
            max_interval=2 if interval else 0,
            # The API server or the control plane may be down, or an object may not exist yet.
            errors=(OSError, ApiError, ExecError, LookupError, TypeError),
            description=description,
        )
        if not quiet:
            print(f"  {description}: {time.monotonic() - start:.1f} s", flush=True)

    def print_diagnostics(self):
        """Prints the cluster's objects and warnings, and the tail of the logs of its pods."""
        for command in (
            "get pods,services -A -o wide",
            "get events -A --field-selector=type=Warning",
            "get meshgatewayinstances,meshgateways,meshgatewayroutes -A",
            "get gateways -A",
        ):
            print(self.kubectl(f"{command} --request-timeout=20s", check=False).stdout[-6000:], file=sys.stderr)
        exited = [self.dir / f"{name}.log" for name, process in self.processes.items() if process.poll() is not None]
        for log in exited + sorted(self.dir.glob("log/pods/*/*/*.log")):
            with contextlib.suppress(FileNotFoundError):
                lines = log.read_text(errors="replace").splitlines()[-4:]
                print(f"--- {log.relative_to(self.dir)}", *lines, sep="\n", file=sys.stderr)
