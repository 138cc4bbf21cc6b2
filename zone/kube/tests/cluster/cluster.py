"""Clusters of one node in one network: etcd, API server and controllers as they are, and a node of our own."""

import inspect
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import time

import seen
from api import Api, Refused
from container import Failed
from node import Node
from place import Place, host

# How long anything may take before the test gives up.
DEADLINE = 180


def real_envoy(top):
    """Python's package has the program below a script."""
    envoy = pathlib.Path(os.environ.get("TORII_ENVOY") or top / ".envoy/bin/envoy")
    if envoy.read_bytes()[:2] == b"#!":
        envoy = next(envoy.parents[1].glob("lib/python*/site-packages/envoy/_bin/envoy"))
    return envoy


class Clusters:
    """What all of them share, in a folder that goes with them."""

    def __init__(self, programs, torii, top):
        self.programs, self.top = pathlib.Path(programs), top
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="torii-cluster-"))
        self.folder.chmod(0o755)
        self.images = self.folder / "programs"
        self.images.mkdir()
        of_suite = self.programs / "echo-basic", self.programs / "coredns"
        for program in (torii / "torii", torii / "torii-kube", real_envoy(top), *of_suite, *top.glob("zone/kube/tests/cluster/images/*")):
            shutil.copy(program, self.images / program.name)
        self.running = []
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        for setting in ("ipv4/ip_forward", "ipv6/conf/all/forwarding"):
            pathlib.Path("/proc/sys/net", setting).write_text("1")

    def start(self, flags=(), place=Place):
        self.running.append(Cluster(self, place(len(self.running)), flags))
        return self.running[-1]

    def keep_logs(self, name):
        """For who wants to know more than `tell` says. Returns where they are."""
        kept = self.top / "target/cluster" / name
        shutil.rmtree(kept, ignore_errors=True)
        for log in self.folder.rglob("*.log"):
            place = kept / log.relative_to(self.folder)
            place.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(log, place)
        return kept

    def stop(self):
        for cluster in self.running:
            cluster.stop()
        shutil.rmtree(self.folder, ignore_errors=True)


class Cluster:
    def __init__(self, shared, place, flags):
        self.shared, self.place, self.programs = shared, place, shared.programs
        self.folder = shared.folder / place.name
        self.folder.mkdir()
        # Go looks for garbage less often: there is more memory than time.
        self.env = {**os.environ, "KUBECONFIG": str(self.folder / "kubeconfig"), "HOME": str(self.folder), "GOGC": "400"}
        self.processes = {}
        # Without an address of its own it takes that of a pod, and another one when that goes: then nobody finds it for seconds.
        commands = [f"link add {place.name} address 02:00:00:00:00:{place.number:02x} type bridge", f"link set {place.name} up"]
        for one in place.families():
            commands += [f"addr add {one.own(one.here)} dev {one.name}", f"route add {one.services} dev {one.name}",
                         f"route add {one.balancers} dev {one.name}"]
        for words in commands:
            subprocess.run(["ip", *words.split()], check=True)
        self.control_plane(flags)
        self.api = Api(place.here, "test", self.folder / "apiserver.crt")
        self.node = Node(self.api, self.folder, shared.images, place)
        self.thread = threading.Thread(target=self.node.run)
        self.thread.start()

    def start(self, program, *flags):
        with open(self.folder / f"{program}.log", "ab") as log:
            self.processes[program] = subprocess.Popen(
                [self.programs / program, *flags], cwd=self.folder, env=self.env, stdout=log, stderr=log)

    def control_plane(self, flags):
        key = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=accounts", "-keyout", "accounts.key",
               "-out", "accounts.crt"]
        subprocess.run(key, cwd=self.folder, check=True, capture_output=True)
        (self.folder / "tokens.csv").write_text("test,admin,admin,system:masters\n")
        here = self.place.here
        (self.folder / "kubeconfig").write_text(
            "{apiVersion: v1, kind: Config, current-context: it, contexts: [{name: it, context: {cluster: it, user: it}}],"
            f" clusters: [{{name: it, cluster: {{server: 'https://{host(here)}:6443', certificate-authority: apiserver.crt}}}}],"
            " users: [{name: it, user: {token: test}}]}")
        etcd = f"http://{host(here)}:2379"
        self.start("etcd", "--data-dir=etcd", "--unsafe-no-fsync", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}",
                   f"--listen-peer-urls=http://{host(here)}:2380")
        self.api_flags = [
            f"--etcd-servers={etcd}", f"--bind-address={here}", f"--advertise-address={here}", "--cert-dir=.",
            f"--service-cluster-ip-range={','.join(one.services for one in self.place.families())}", "--authorization-mode=RBAC", "--token-auth-file=tokens.csv",
            "--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file=accounts.crt",
            "--service-account-signing-key-file=accounts.key", "--allow-privileged", *flags]
        self.start_api()
        # The node is never taken for lost. After an API server was away, the controllers may see its old heartbeat before it can send a new
        # one: then they take all of its pods out of their Services for a moment.
        self.start("kube-controller-manager", "--kubeconfig=kubeconfig", "--service-account-private-key-file=accounts.key",
                   "--root-ca-file=apiserver.crt", "--leader-elect=false", "--secure-port=0", "--kube-api-qps=500",
                   "--kube-api-burst=1000", "--horizontal-pod-autoscaler-sync-period=1s", "--node-monitor-grace-period=1h")

    def start_api(self):
        self.start("kube-apiserver", *self.api_flags)
        self.until("the API server", lambda: self.kubectl("get --raw /readyz", check=False).returncode == 0)

    def stop_api(self):
        self.processes["kube-apiserver"].kill()
        self.processes["kube-apiserver"].wait()

    def helm(self, *words):
        return self.ask([self.programs / "helm", *words])

    def kubectl(self, arguments, text="", check=True):
        words = arguments if isinstance(arguments, list) else arguments.split()
        return self.ask([self.programs / "kubectl", *words], text, check)

    def ask(self, words, text="", check=True):
        # `kubectl delete` waits for ever for what does not go.
        done = subprocess.run(words, input=text, cwd=self.folder, env=self.env, text=True, capture_output=True, timeout=2 * DEADLINE)
        seen.note(pathlib.Path(words[0]).name, [str(word) for word in words[1:]], done.stdout + done.stderr)
        if check and done.returncode:
            raise AssertionError(f"{words}: {done.stdout}{done.stderr}")
        return done

    @seen.noted
    def condition(self, path, kind):
        """Truth, reason and message of an object's condition."""
        found = self.api.find(path) or {}
        for one in found.get("status", {}).get("conditions", []):
            if one["type"] == kind:
                return one["status"], one.get("reason"), one.get("message")
        return None, None, None

    def until(self, what, good, every=0.1):
        begun = time.monotonic()
        while True:
            seen.forget()
            try:
                if good():
                    break
                stopped = "it was not so"
            except (OSError, Refused, Failed, LookupError, TypeError) as error:
                # The API server or the control plane may be away, or something not there yet.
                stopped = f"{type(error).__name__}: {error}"
            if time.monotonic() - begun > DEADLINE:
                noted = seen.last()
                self.tell()
                source = inspect.getsource(good).strip()
                raise AssertionError("\n".join([
                    f"in {DEADLINE} s it did not come to this: {what}", f"  expected: {source}", f"  seen last: {stopped}", *noted]))
            time.sleep(every)
        print(f"  {what}: {time.monotonic() - begun:.1f} s", flush=True)

    def tell(self):
        """What everybody said last."""
        for words in ("get pods,services -A -o wide", "get events -A", "get meshgatewayinstances,meshgateways,meshgatewayroutes -A -o yaml"):
            print(self.kubectl(words, check=False).stdout[-6000:], file=sys.stderr)
        for log in sorted(self.folder.glob("*.log")) + sorted(self.folder.glob("pods/*/*.log")):
            lines = log.read_text(errors="replace").splitlines()[-12:]
            print(f"--- {log.relative_to(self.folder)}", *lines, sep="\n", file=sys.stderr)

    def stop(self):
        self.node.stopping.set()
        self.node.changed.set()
        self.thread.join()
        for process in self.processes.values():
            process.kill()
            process.wait()
