"""Runs a pod as a network namespace, and starts and stops its containers in the same order as the kubelet."""

import os
import re
import subprocess
import threading
import time
import traceback

from api import ApiError
from container import Container
from dns import CLUSTER_DOMAIN
from volumes import VolumeSourceMissing, prepare_volumes

SYSCTLS = ["net.ipv4.ip_unprivileged_port_start=0"]


def now():
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


class Pod:
    def __init__(self, node, pod, addresses):
        self.node, self.pod, self.addresses, self.address = node, pod, addresses, addresses[0]
        self.meta, self.spec = pod["metadata"], pod["spec"]
        self.path = f"/api/v1/namespaces/{self.meta['namespace']}/pods/{self.meta['name']}"
        self.dir = node.dir / "pods" / self.meta["uid"]
        self.dir.mkdir(parents=True)
        self.containers, self.sandbox, self.reported_status, self.waiting_reason = [], None, None, None
        self.terminating, self.is_killed = threading.Event(), False
        self.grace_period = self.spec["terminationGracePeriodSeconds"]
        self.start_time = now()

    def update(self, pod):
        """Handles the latest version of the Pod object."""
        if "deletionTimestamp" in pod["metadata"]:
            self.grace_period = pod["metadata"]["deletionGracePeriodSeconds"]
            self.terminating.set()
        ready = [
            condition["status"] for condition in pod["status"].get("conditions", []) if condition["type"] == "Ready"
        ]
        if self.reported_status and ready != [self.reported_status["conditions"][-1]["status"]]:
            # The node lifecycle controller marks pods as not ready after missed heartbeats, so report the status again.
            self.reported_status = None

    def kill(self):
        self.is_killed = True
        self.terminating.set()
        for container in self.containers:
            container.kill()
        if self.sandbox:
            self.sandbox.kill()
            self.sandbox.wait()

    def simulate_node_failure(self):
        """Disconnects the pod from the network and kills its containers without updating its status."""
        self.report_status = lambda: None
        subprocess.run(["ip", "link", "delete", f"v{self.sandbox.pid}"], check=True)
        for container in self.containers:
            container.kill()

    def block_api_server(self, blocked=True):
        """Drops the pod's traffic to the API server, or restores it. Other traffic is not affected."""
        node_ip = self.node.network.node_ip
        rule = (
            "table inet api_partition { chain out { type filter hook output priority 0;"
            f" {self.node.network.nft_family} daddr {node_ip} tcp dport 6443 drop; }}; }}"
        )
        command = rule if blocked else "delete table inet api_partition"
        subprocess.run(["nsenter", "-t", str(self.sandbox.pid), "-n", "nft", command], check=True)

    def run(self):
        """Runs the pod's lifecycle, from binding to deletion."""
        try:
            self.start()
            while not self.terminating.wait(0.1) and not self.has_finished():
                self.report_status()
            if not self.is_killed:
                self.terminate()
            self.report_status()
            self.terminating.wait()
            if not self.is_killed:
                self.delete()
        except Exception:
            print(f"pod {self.meta['name']}:", flush=True)
            traceback.print_exc()

    def start(self):
        while not self.terminating.is_set():
            try:
                volumes = prepare_volumes(self)
                break
            except (VolumeSourceMissing, ConnectionError) as reason:
                self.wait_for(reason)
            except ApiError as error:
                if not error.is_transient:
                    raise
                self.wait_for(error)
        else:
            return
        self.create_sandbox()
        self.write_dns_config()
        init_specs = self.spec.get("initContainers", [])
        for spec in init_specs + self.spec["containers"]:
            is_sidecar = spec.get("restartPolicy") == "Always"
            container = Container(self, spec, volumes, spec not in init_specs or is_sidecar)
            self.containers.append(container)
            container.start()
            if spec not in init_specs:
                continue
            while not (container.has_started() if is_sidecar else container.has_succeeded()):
                self.report_status()
                if self.terminating.wait(0.1):
                    return

    def wait_for(self, reason):
        if str(reason) != self.waiting_reason:
            self.waiting_reason = str(reason)
            print(f"pod {self.meta['name']} is waiting for {reason}", flush=True)
        self.terminating.wait(0.3)

    def create_sandbox(self):
        """Creates the pod's network namespace, held open by an idle process like the pause container."""
        self.sandbox = subprocess.Popen(["unshare", "--net", "sleep", "infinity"])
        pid, link = str(self.sandbox.pid), f"v{self.sandbox.pid}"
        while os.readlink(f"/proc/{pid}/ns/net") == os.readlink("/proc/self/ns/net"):
            time.sleep(0.002)
        run = lambda *args: subprocess.run(args, check=True, stdout=subprocess.DEVNULL)
        run("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", pid)
        run("ip", "link", "set", link, "master", self.node.network.name, "up")
        # Hairpin mode lets a pod reach itself through its Service.
        run("ip", "link", "set", link, "type", "bridge_slave", "hairpin", "on")
        nsenter = ("nsenter", "-t", pid, "-n")
        commands = ["link set lo up", "link set eth0 up"]
        for network, address in zip(self.node.network.families(), self.addresses):
            commands += [
                f"addr add {network.interface_address(address)} dev eth0",
                f"route add default via {network.node_ip}",
            ]
        for command in commands:
            run(*nsenter, "ip", *command.split())
        for setting in SYSCTLS:
            run(*nsenter, "sysctl", "-qw", setting)

    def write_dns_config(self):
        """Writes the name resolution files that are mounted into each container's /etc."""
        hostnames, namespace = self.spec.get("hostname", self.meta["name"]), self.meta["namespace"]
        if "subdomain" in self.spec:
            hostnames = f"{hostnames}.{self.spec['subdomain']}.{namespace}.svc.{CLUSTER_DOMAIN} {hostnames}"
        directory = self.dir / "dns-config"
        directory.mkdir()
        pod_entries = "".join(f"{address} {hostnames}\n" for address in self.addresses)
        (directory / "hosts").write_text(f"127.0.0.1 localhost\n::1 localhost\n{pod_entries}")
        (directory / "resolv.conf").write_text(
            f"nameserver {self.node.network.node_ip}\n"
            f"search {namespace}.svc.{CLUSTER_DOMAIN} svc.{CLUSTER_DOMAIN} {CLUSTER_DOMAIN}\n"
            "options ndots:5\n"
        )
        (directory / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files dns\n")

    def container(self, name):
        return next(container for container in self.containers if container.name == name)

    def has_finished(self):
        main = [container for container in self.containers if not container.is_init]
        return len(main) == len(self.spec["containers"]) and all(container.has_finished() for container in main)

    def terminate(self):
        """Stops the main containers concurrently, then the sidecars in reverse order."""
        deadline = time.monotonic() + self.grace_period
        main = [container for container in self.containers if not container.is_init]
        sidecars = [container for container in self.containers if container.is_init]
        for group in [main] + [[container] for container in reversed(sidecars)]:
            threads = [threading.Thread(target=container.terminate, args=(deadline,)) for container in group]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()

    def delete(self):
        self.kill()
        while True:
            try:
                self.node.api.request(
                    "DELETE", self.path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.meta["uid"]}}
                )
            except ApiError as error:
                if error.code in (404, 409):
                    return
                if not error.is_transient:
                    raise
            except OSError:
                pass
            else:
                return
            # The API server may be down. Retry, because the Pod object exists until this request succeeds.
            if self.node.stopping.wait(0.5):
                return

    def report_status(self):
        main = [container for container in self.containers if not container.is_init]
        sidecars = [container for container in self.containers if container.is_init]
        is_ready = len(main) == len(self.spec["containers"]) and all(
            container.is_ready for container in main + sidecars if container.is_long_running
        )
        if self.has_finished():
            phase = "Succeeded" if all(container.has_succeeded() for container in main) else "Failed"
            is_ready = False
        else:
            phase = "Running" if main else "Pending"
        condition_status = lambda value: "True" if value else "False"
        conditions = [
            (kind, condition_status(value))
            for kind, value in (("Initialized", bool(main)), ("ContainersReady", is_ready), ("Ready", is_ready))
        ]
        status = {
            "phase": phase,
            "podIP": self.address,
            "podIPs": [{"ip": ip} for ip in self.addresses],
            "hostIP": self.node.network.node_ip,
            "startTime": self.start_time,
            "containerStatuses": [container.status() for container in main],
            "initContainerStatuses": [container.status() for container in sidecars],
            "conditions": [{"type": kind, "status": status} for kind, status in conditions],
        }
        if status == self.reported_status:
            return
        patch = dict(
            status, conditions=[dict(condition, lastTransitionTime=now()) for condition in status["conditions"]]
        )
        try:
            self.node.api.merge_patch(f"{self.path}/status", {"status": patch})
            self.reported_status = status
        except ApiError as error:
            # The next call retries after a transient error.
            if error.code != 404 and not error.is_transient:
                raise
        except OSError:
            pass

    def expand_variables(self, text, variables):
        """Expands `$(NAME)` references as Kubernetes does."""
        return re.sub(r"\$\(([A-Za-z0-9_]+)\)", lambda match: variables.get(match[1], match[0]), text)

    def field(self, path):
        fields = {
            "metadata.name": self.meta["name"],
            "metadata.namespace": self.meta["namespace"],
            "metadata.uid": self.meta["uid"],
            "status.podIP": self.address,
            "status.podIPs": ",".join(self.addresses),
            "status.hostIP": self.node.network.node_ip,
            "spec.nodeName": self.spec["nodeName"],
        }
        return fields[path]
