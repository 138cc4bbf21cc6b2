"""Single-node test clusters on a shared network.

Each cluster runs unmodified etcd, kube-apiserver and kube-controller-manager, and the process-based node in `node.py`.
"""

import inspect
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import time

import observations
from api import ApiClient, ApiError
from container import ExecError
from network import Ipv4Network, url_host
from node import Node

WAIT_TIMEOUT_SECONDS = 180


def find_envoy(repo_root):
    """Returns the path of the Envoy binary, bypassing the wrapper script that its Python package installs."""
    envoy = pathlib.Path(os.environ.get("TORII_ENVOY") or repo_root / ".envoy/bin/envoy")
    if envoy.read_bytes()[:2] == b"#!":
        envoy = next(envoy.parents[1].glob("lib/python*/site-packages/envoy/_bin/envoy"))
    return envoy


class Clusters:
    """Starts and stops clusters, and owns the temporary directory and the binaries that they share."""

    def __init__(self, programs, bin_dir, repo_root):
        self.programs, self.repo_root = pathlib.Path(programs), repo_root
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="torii-cluster-"))
        self.dir.chmod(0o755)
        self.images = self.dir / "programs"
        self.images.mkdir()
        # Only the `conformance` scenario needs these.
        conformance_programs = filter(pathlib.Path.exists, [self.programs / "echo-basic", self.programs / "coredns"])
        for program in (
            bin_dir / "torii",
            bin_dir / "torii-kube",
            find_envoy(repo_root),
            *conformance_programs,
            *repo_root.glob("chaos/kubernetes/images/*"),
        ):
            shutil.copy(program, self.images / program.name)
        self.running = []
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        for setting in ("ipv4/ip_forward", "ipv6/conf/all/forwarding"):
            pathlib.Path("/proc/sys/net", setting).write_text("1")

    def start(self, api_server_flags=(), network_type=Ipv4Network):
        self.running.append(Cluster(self, network_type(len(self.running)), api_server_flags))
        return self.running[-1]

    def save_logs(self, name):
        """Copies all logs to `target/cluster/<name>` and returns that directory."""
        log_dir = self.repo_root / "target/cluster" / name
        shutil.rmtree(log_dir, ignore_errors=True)
        for log in self.dir.rglob("*.log"):
            destination = log_dir / log.relative_to(self.dir)
            destination.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(log, destination)
        return log_dir

    def stop(self):
        for cluster in self.running:
            cluster.stop()
        shutil.rmtree(self.dir, ignore_errors=True)


class Cluster:
    def __init__(self, shared, network, api_server_flags):
        self.shared, self.network, self.programs = shared, network, shared.programs
        self.dir = shared.dir / network.name
        self.dir.mkdir()
        # A high GOGC trades memory for CPU time, which is scarcer here.
        self.env = {**os.environ, "KUBECONFIG": str(self.dir / "kubeconfig"), "HOME": str(self.dir), "GOGC": "400"}
        self.processes = {}
        # A bridge without a fixed MAC address borrows one from a pod's interface and changes it when that pod is
        # deleted. The bridge is then unreachable for several seconds.
        commands = [
            f"link add {network.name} address 02:00:00:00:00:{network.index:02x} type bridge",
            f"link set {network.name} up",
        ]
        for family in network.families():
            commands += [
                f"addr add {family.interface_address(family.node_ip)} dev {family.name}",
                f"route add {family.service_cidr} dev {family.name}",
                f"route add {family.load_balancer_cidr} dev {family.name}",
            ]
        for command in commands:
            subprocess.run(["ip", *command.split()], check=True)
        self.start_control_plane(api_server_flags)
        self.api = ApiClient(network.node_ip, "test", self.dir / "apiserver.crt")
        self.node = Node(self.api, self.dir, shared.images, network)
        self.thread = threading.Thread(target=self.node.run)
        self.thread.start()

    def spawn(self, program, *flags):
        with open(self.dir / f"{program}.log", "ab") as log:
            self.processes[program] = subprocess.Popen(
                [self.programs / program, *flags], cwd=self.dir, env=self.env, stdout=log, stderr=log
            )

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
            *api_server_flags,
        ]
        self.start_api_server()
        # The long grace period keeps the node from being marked unhealthy. After an API server outage, the controller
        # manager could see the stale heartbeat before the node sends a new one, and would briefly remove all pods from
        # their Services.
        self.spawn(
            "kube-controller-manager",
            "--kubeconfig=kubeconfig",
            "--service-account-private-key-file=accounts.key",
            "--root-ca-file=apiserver.crt",
            "--leader-elect=false",
            "--secure-port=0",
            "--kube-api-qps=500",
            "--kube-api-burst=1000",
            "--horizontal-pod-autoscaler-sync-period=1s",
            "--node-monitor-grace-period=1h",
        )

    def start_api_server(self):
        self.spawn("kube-apiserver", *self.api_server_flags)
        self.wait_until(
            "the API server is ready", lambda: self.kubectl("get --raw /readyz", check=False).returncode == 0
        )

    def stop_api_server(self):
        self.processes["kube-apiserver"].kill()
        self.processes["kube-apiserver"].wait()

    def helm(self, *args):
        return self.run_command([self.programs / "helm", *args])

    def kubectl(self, arguments, stdin="", check=True):
        args = arguments if isinstance(arguments, list) else arguments.split()
        return self.run_command([self.programs / "kubectl", *args], stdin, check)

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

    def wait_until(self, description, predicate, interval=0.1):
        """Polls `predicate` until it is true. On timeout, prints diagnostics and raises `AssertionError`."""
        start = time.monotonic()
        while True:
            observations.clear()
            try:
                if predicate():
                    break
                last_result = "false"
            except (OSError, ApiError, ExecError, LookupError, TypeError) as error:
                # The API server or the control plane may be down, or an object may not exist yet.
                last_result = f"{type(error).__name__}: {error}"
            if time.monotonic() - start > WAIT_TIMEOUT_SECONDS:
                observed = observations.format_lines()
                self.print_diagnostics()
                source = inspect.getsource(predicate).strip()
                raise AssertionError(
                    "\n".join(
                        [
                            f"timed out after {WAIT_TIMEOUT_SECONDS} s waiting until {description}",
                            f"  expected: {source}",
                            f"  last result: {last_result}",
                            *observed,
                        ]
                    )
                )
            time.sleep(interval)
        print(f"  {description}: {time.monotonic() - start:.1f} s", flush=True)

    def print_diagnostics(self):
        """Prints the cluster's objects and events, and the tail of every log."""
        for command in (
            "get pods,services -A -o wide",
            "get events -A",
            "get meshgatewayinstances,meshgateways,meshgatewayroutes -A -o yaml",
        ):
            print(self.kubectl(command, check=False).stdout[-6000:], file=sys.stderr)
        for log in sorted(self.dir.glob("*.log")) + sorted(self.dir.glob("pods/*/*.log")):
            lines = log.read_text(errors="replace").splitlines()[-12:]
            print(f"--- {log.relative_to(self.dir)}", *lines, sep="\n", file=sys.stderr)

    def stop(self):
        self.node.stopping.set()
        self.node.changed.set()
        self.thread.join()
        for process in self.processes.values():
            process.kill()
            process.wait()
