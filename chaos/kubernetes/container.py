"""Runs a container as a process, with its probes, restart policy and log."""

import os
import pathlib
import signal
import socket
import subprocess
import threading
import time
import urllib.error
import urllib.request

from logs import ContainerLog
from network import url_host

INIT_SCRIPT = pathlib.Path(__file__).with_name("container-init.sh")


class ExecError(Exception):
    """A command in a container exited with a nonzero status."""


class Container:
    def __init__(self, pod, spec, volumes, is_long_running):
        self.pod, self.spec, self.is_long_running = pod, spec, is_long_running
        self.name = spec["name"]
        self.is_init = spec in pod.spec.get("initContainers", [])
        self.volumes = [
            f"{volumes[mount['name']]}{'/' + mount['subPath'] if 'subPath' in mount else ''}={mount['mountPath']}"
            for mount in spec.get("volumeMounts", [])
        ]
        self.log = ContainerLog(pod.dir / f"{self.name}.log")
        self.root = pod.dir / f"{self.name}.root"
        self.root.mkdir()
        self.process, self.restarts, self.stopping = None, 0, threading.Event()
        self.is_ready = self.started = False

    def start(self):
        threading.Thread(target=self.supervise, daemon=True).start()

    def supervise(self):
        while not self.stopping.is_set():
            self.process = subprocess.Popen(
                self.wrap_command((self.spec.get("command") or [self.image_name()]) + self.spec.get("args", [])),
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                env=self.environment(),
                start_new_session=True,
            )
            self.log.capture(self.process.stdout)
            prober = threading.Thread(target=self.run_probes, args=(self.process,), daemon=True)
            prober.start()
            self.process.wait()
            self.is_ready = self.started = False
            policy = "Always" if self.is_init and self.is_long_running else self.pod.spec["restartPolicy"]
            if self.is_init and not self.is_long_running:
                policy = "OnFailure" if policy != "Never" else policy
            if policy == "Never" or (policy == "OnFailure" and self.process.returncode == 0):
                return
            self.restarts += 1
            self.stopping.wait(1)

    def image_name(self):
        """Returns the image name without registry, tag or digest. The binary of that name is the entry point."""
        return self.spec["image"].rpartition("/")[2].partition("@")[0].partition(":")[0]

    def wrap_command(self, command):
        """Returns a command line that runs `command` with the container's network, file system and user."""
        security = {**self.pod.spec.get("securityContext", {}), **self.spec.get("securityContext", {})}
        user = security.get("runAsUser", 0)
        added = security.get("capabilities", {}).get("add", [])
        capabilities = ",".join(["-all"] + [f"+{capability.lower()}" for capability in added])
        env = self.environment()
        return [
            "nsenter",
            "-t",
            str(self.pod.sandbox.pid),
            "-n",
            "unshare",
            "--mount",
            "sh",
            INIT_SCRIPT,
            self.root,
            self.pod.node.programs,
            self.pod.dir / "dns-config",
            str(security.get("readOnlyRootFilesystem", False)).lower(),
            str(user),
            str(security.get("runAsGroup", user)),
            capabilities,
            *self.volumes,
            "--",
            *[self.pod.expand_variables(arg, env) for arg in command],
        ]

    def environment(self):
        env = {
            "PATH": "/programs:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "HOME": "/tmp",
            "KUBERNETES_SERVICE_HOST": self.pod.node.network.node_ip,
            "KUBERNETES_SERVICE_PORT": "6443",
        }
        for variable in self.spec.get("env", []):
            source = variable.get("valueFrom", {}).get("fieldRef")
            env[variable["name"]] = (
                self.pod.field(source["fieldPath"])
                if source
                else self.pod.expand_variables(variable.get("value", ""), env)
            )
        return env

    def run_probes(self, process):
        """Runs the startup probe until it succeeds, then the readiness and liveness probes until the process exits."""
        probes = {kind: self.spec.get(f"{kind}Probe") for kind in ("startup", "readiness", "liveness")}
        failures = dict.fromkeys(probes, 0)
        due = dict.fromkeys(probes, 0.0)
        while process.poll() is None:
            kinds = ["readiness", "liveness"] if self.started or not probes["startup"] else ["startup"]
            self.started = self.started or not probes["startup"]
            if not probes["readiness"] and self.started:
                self.is_ready = True
            for kind in kinds:
                probe = probes[kind]
                if not probe or due[kind] > time.monotonic():
                    continue
                due[kind] = time.monotonic() + probe.get("periodSeconds", 10)
                passed = self.probe_succeeds(probe)
                failures[kind] = 0 if passed else failures[kind] + 1
                threshold_reached = failures[kind] >= probe.get("failureThreshold", 3)
                if kind == "startup" and passed:
                    self.started = True
                elif kind == "readiness" and (passed or threshold_reached):
                    self.is_ready = passed
                elif threshold_reached and kind != "readiness":
                    os.killpg(process.pid, signal.SIGKILL)
            time.sleep(0.05)

    def probe_succeeds(self, probe):
        timeout = probe.get("timeoutSeconds", 1)
        try:
            if "httpGet" in probe:
                action = probe["httpGet"]
                url = (
                    f"http://{url_host(self.pod.address)}:{self.resolve_port(action['port'])}{action.get('path', '/')}"
                )
                return urllib.request.urlopen(url, timeout=timeout).status < 400
            with socket.create_connection((self.pod.address, self.resolve_port(probe["tcpSocket"]["port"])), timeout):
                return True
        except (OSError, urllib.error.URLError):
            return False

    def resolve_port(self, port):
        named_ports = {entry.get("name"): entry["containerPort"] for entry in self.spec.get("ports", [])}
        return named_ports.get(port, port)

    def terminate(self, deadline):
        """Runs the `preStop` hook and sends SIGTERM. Sends SIGKILL if the process is still running at `deadline`."""
        self.stopping.set()
        pre_stop = self.spec.get("lifecycle", {}).get("preStop", {})
        if "sleep" in pre_stop and not self.has_exited():
            time.sleep(max(0, min(pre_stop["sleep"]["seconds"], deadline - time.monotonic())))
        if self.process and self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(max(0, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                print(f"killing container {self.name} of pod {self.pod.meta['name']}: grace period expired", flush=True)
        self.kill()

    def kill(self):
        self.stopping.set()
        self.crash()

    def crash(self):
        """Sends SIGKILL. The container restarts if its restart policy requires it."""
        if self.process:
            try:
                os.killpg(self.process.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass

    def exec(self, command):
        """Runs `command` in the container and returns its standard output. Raises `ExecError` if it fails."""
        result = subprocess.run(self.wrap_command(command), env=self.environment(), text=True, capture_output=True)
        if result.returncode:
            raise ExecError(f"{command} in {self.name}: {result.stdout}{result.stderr}")
        return result.stdout

    def has_started(self):
        return self.started

    def has_exited(self):
        return self.process is not None and self.process.poll() is not None

    def has_finished(self):
        """Returns whether the container has exited and will not be restarted."""
        policy = self.pod.spec["restartPolicy"]
        return self.has_exited() and (policy == "Never" or policy == "OnFailure" and self.process.returncode == 0)

    def has_succeeded(self):
        return self.has_exited() and self.process.returncode == 0

    def status(self):
        if self.has_exited():
            state = {"terminated": {"exitCode": self.process.returncode}}
        elif self.process:
            state = {"running": {"startedAt": self.pod.start_time}}
        else:
            state = {"waiting": {"reason": "ContainerCreating"}}
        ready = self.is_ready if self.is_long_running else self.has_succeeded()
        return {
            "name": self.name,
            "image": self.spec["image"],
            "imageID": "",
            "ready": ready,
            "started": self.started,
            "restartCount": self.restarts,
            "state": state,
        }
