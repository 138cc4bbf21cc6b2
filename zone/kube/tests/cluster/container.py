"""One container: a process, its probes, its log."""

import os
import pathlib
import signal
import socket
import subprocess
import threading
import time
import urllib.error
import urllib.request

from logs import Log
from place import host

ROOT = pathlib.Path(__file__).with_name("root.sh")


class Failed(Exception):
    """A command has not done what it was to do."""


class Container:
    def __init__(self, pod, spec, volumes, lasts):
        self.pod, self.spec, self.lasts = pod, spec, lasts
        self.name = spec["name"]
        self.is_init = spec in pod.spec.get("initContainers", [])
        self.volumes = [f"{volumes[mount['name']]}{'/' + mount['subPath'] if 'subPath' in mount else ''}={mount['mountPath']}"
                        for mount in spec.get("volumeMounts", [])]
        self.log = Log(pod.folder / f"{self.name}.log")
        self.root = pod.folder / f"{self.name}.root"
        self.root.mkdir()
        self.process, self.restarts, self.ending = None, 0, threading.Event()
        self.is_ready = self.started = False

    def start(self):
        threading.Thread(target=self.live, daemon=True).start()

    def live(self):
        while not self.ending.is_set():
            self.process = subprocess.Popen(
                self.command((self.spec.get("command") or [self.image()]) + self.spec.get("args", [])), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=self.variables(), start_new_session=True)
            self.log.follow(self.process.stdout)
            asking = threading.Thread(target=self.probe, args=(self.process,), daemon=True)
            asking.start()
            self.process.wait()
            self.is_ready = self.started = False
            policy = "Always" if self.is_init and self.lasts else self.pod.spec["restartPolicy"]
            if self.is_init and not self.lasts:
                policy = "OnFailure" if policy != "Never" else policy
            if policy == "Never" or (policy == "OnFailure" and self.process.returncode == 0):
                return
            self.restarts += 1
            self.ending.wait(1)

    def image(self):
        """Without a registry, a tag and a digest: the program that it begins with has this name."""
        return self.spec["image"].rpartition("/")[2].partition("@")[0].partition(":")[0]

    def command(self, words):
        """As the container's process is run: at its place in the cluster, as its user."""
        security = {**self.pod.spec.get("securityContext", {}), **self.spec.get("securityContext", {})}
        user = security.get("runAsUser", 0)
        more = security.get("capabilities", {}).get("add", [])
        capabilities = ",".join(["-all"] + [f"+{one.lower()}" for one in more])
        variables = self.variables()
        return [
            "nsenter", "-t", str(self.pod.sandbox.pid), "-n", "unshare", "--mount", "sh", ROOT, self.root, self.pod.node.programs,
            self.pod.folder / "names", str(security.get("readOnlyRootFilesystem", False)).lower(), str(user),
            str(security.get("runAsGroup", user)), capabilities, *self.volumes, "--",
            *[self.pod.value(word, variables) for word in words],
        ]

    def variables(self):
        variables = {"PATH": "/programs:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/tmp",
                     "KUBERNETES_SERVICE_HOST": self.pod.node.place.here, "KUBERNETES_SERVICE_PORT": "6443"}
        for one in self.spec.get("env", []):
            source = one.get("valueFrom", {}).get("fieldRef")
            variables[one["name"]] = self.pod.field(source["fieldPath"]) if source else self.pod.value(one.get("value", ""), variables)
        return variables

    def probe(self, process):
        """First until it has started, then whether it serves, and whether it lives."""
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
                good = self.answers(probe)
                failures[kind] = 0 if good else failures[kind] + 1
                lost = failures[kind] >= probe.get("failureThreshold", 3)
                if kind == "startup" and good:
                    self.started = True
                elif kind == "readiness" and (good or lost):
                    self.is_ready = good
                elif lost and kind != "readiness":
                    os.killpg(process.pid, signal.SIGKILL)
            time.sleep(0.05)

    def answers(self, probe):
        patience = probe.get("timeoutSeconds", 1)
        try:
            if "httpGet" in probe:
                asked = probe["httpGet"]
                url = f"http://{host(self.pod.address)}:{self.port(asked['port'])}{asked.get('path', '/')}"
                return urllib.request.urlopen(url, timeout=patience).status < 400
            with socket.create_connection((self.pod.address, self.port(probe["tcpSocket"]["port"])), patience):
                return True
        except (OSError, urllib.error.URLError):
            return False

    def port(self, port):
        named = {one.get("name"): one["containerPort"] for one in self.spec.get("ports", [])}
        return named.get(port, port)

    def end(self, deadline):
        """Its last action, then the signal, then the end of patience."""
        self.ending.set()
        before = self.spec.get("lifecycle", {}).get("preStop", {})
        if "sleep" in before and not self.has_exited():
            time.sleep(max(0, min(before["sleep"]["seconds"], deadline - time.monotonic())))
        if self.process and self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(max(0, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                print(f"container {self.name} of {self.pod.meta['name']} is killed", flush=True)
        self.kill()

    def kill(self):
        self.ending.set()
        self.crash()

    def crash(self):
        """Ends it at once; it is started again if that is its policy."""
        if self.process:
            try:
                os.killpg(self.process.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass

    def run(self, words):
        """What a command says that is run beside it."""
        done = subprocess.run(self.command(words), env=self.variables(), text=True, capture_output=True)
        if done.returncode:
            raise Failed(f"{words} in {self.name}: {done.stdout}{done.stderr}")
        return done.stdout

    def has_started(self):
        return self.started

    def has_exited(self):
        return self.process is not None and self.process.poll() is not None

    def has_ended(self):
        """Whether it is not started again."""
        policy = self.pod.spec["restartPolicy"]
        return self.has_exited() and (policy == "Never" or policy == "OnFailure" and self.process.returncode == 0)

    def has_succeeded(self):
        return self.has_exited() and self.process.returncode == 0

    def status(self):
        if self.has_exited():
            state = {"terminated": {"exitCode": self.process.returncode}}
        elif self.process:
            state = {"running": {"startedAt": self.pod.started}}
        else:
            state = {"waiting": {"reason": "ContainerCreating"}}
        ready = self.is_ready if self.lasts else self.has_succeeded()
        return {"name": self.name, "image": self.spec["image"], "imageID": "", "ready": ready, "started": self.started,
                "restartCount": self.restarts, "state": state}
