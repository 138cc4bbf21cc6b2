"""Runs commands in the containers of a pod, and injects faults through the container runtime."""

import pathlib


class ExecError(Exception):
    """A command in a container failed, or the container is not running."""


class Pod:
    def __init__(self, node, resource):
        self.node, self.cluster, self.meta, self.spec = node, node.cluster, resource["metadata"], resource["spec"]
        self.name, self.namespace = self.meta["name"], self.meta["namespace"]
        self.status, self.address = resource["status"], resource["status"].get("podIP")
        self.containers = [Container(self, container["name"]) for container in self.spec["containers"]]

    def container(self, name):
        return Container(self, name)

    def is_ready(self):
        return any((item["type"], item["status"]) == ("Ready", "True") for item in self.status.get("conditions", []))

    def task(self, label):
        """Returns the ID and PID of the pod's running containerd task with `label`. Works without the API server."""
        selector = f'labels."io.kubernetes.pod.uid"=="{self.meta["uid"]}",labels.{label}'
        ids = self.node.ctr("containers", "list", "--quiet", selector).stdout.split()
        for task_id, pid, state in map(str.split, self.node.ctr("tasks", "list").stdout.splitlines()):
            if task_id in ids and state == "RUNNING":
                return task_id, int(pid)
        raise ExecError(f"pod {self.namespace}/{self.name} has no running task with the label {label}")

    def sandbox_pid(self):
        return self.task('"io.cri-containerd.kind"==sandbox')[1]

    def nft(self, script):
        self.cluster.run_command(["nsenter", f"--target={self.sandbox_pid()}", "--net", "nft", script])

    def simulate_node_failure(self):
        """Disconnects the pod from the network and kills its containers. The Pod object remains."""
        self.nft(
            "table inet node_failure { chain in { type filter hook input priority 0; policy drop; };"
            " chain out { type filter hook output priority 0; policy drop; }; }"
        )
        for container in self.containers:
            container.crash()


class Container:
    def __init__(self, pod, name):
        self.pod, self.name = pod, name

    def exec(self, command):
        """Runs `command` with `kubectl exec` and returns its standard output. Raises `ExecError` if it fails."""
        pod = self.pod
        result = pod.cluster.kubectl(
            ["exec", "-n", pod.namespace, pod.name, "-c", self.name, "--", *command], check=False
        )
        if result.returncode:
            raise ExecError(f"{command} in {pod.name}/{self.name}: {result.stdout}{result.stderr}")
        return result.stdout

    def task(self):
        return self.pod.task(f'"io.kubernetes.container.name"=="{self.name}"')

    def proc(self):
        """Returns the /proc directory of the container's main process."""
        return pathlib.Path(f"/proc/{self.task()[1]}")

    def crash(self):
        """Waits until the container runs, kills it, and waits until it has exited. The kubelet restarts it."""
        cluster, tasks = self.pod.cluster, []
        cluster.wait_until(f"container {self.name} runs", lambda: tasks.append(self.task()) or tasks, quiet=True)
        ((task_id, pid),) = tasks
        # The container may have exited meanwhile.
        self.pod.node.ctr("tasks", "kill", "--signal=KILL", task_id, check=False)
        cluster.wait_until(
            f"container {self.name} exits", lambda: not pathlib.Path(f"/proc/{pid}").exists(), quiet=True
        )
