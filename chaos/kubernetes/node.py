"""A Kubernetes node: kubelet, containerd, runc, a CNI bridge, kube-proxy and CoreDNS, in their own namespaces."""

import contextlib
import json
import pathlib
import subprocess

from chaos.kubernetes import network, registry
from chaos.kubernetes.pod import Pod

NODE_NAME = "node"
# The kubelet and containerd write to fixed paths in these directories, whatever their flags say.
SETUP_SCRIPT = """
hostname "$0"
mkdir -p lib log
mount --bind lib /var/lib
mount --bind log /var/log
mount --bind node-hosts /etc/hosts
mount -t tmpfs tmpfs /run
mount --make-rshared /
echo ready
# As PID 1, a shell that waits also reaps orphans.
sleep infinity &
wait
"""
CONTAINERD_CONFIG = """
version = 2
[plugins."io.containerd.internal.v1.opt"]
  path = "/run/containerd-opt"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{registry}/test/pause:1"
  # Lowering the score needs CAP_SYS_RESOURCE.
  restrict_oom_score_adj = true
  disable_apparmor = true
  disable_hugetlb_controller = true
  cni = {{ bin_dir = "/usr/lib/cni", conf_dir = "{dir}/cni" }}
  registry = {{ config_path = "{dir}/registries" }}
"""
# As in kubeadm's Corefile, but other names do not exist instead of being forwarded.
COREFILE = """
. {{
    bind {address}
    errors
    kubernetes cluster.local in-addr.arpa ip6.arpa {{
        kubeconfig {dir}/kubeconfig test
        pods insecure
    }}
}}
"""


class Node:
    def __init__(self, cluster, name=NODE_NAME, addresses=None):
        """Creates the node's namespaces. `start` starts its daemons.

        A node with its own `addresses` is one of several. It also has its own processes, so that it can crash.
        """
        self.cluster, self.name, self.network = cluster, name, addresses or cluster.network
        self.is_worker = addresses is not None
        self.dir = cluster.dir / name if self.is_worker else cluster.dir
        self.write("node-hosts", f"127.0.0.1 localhost\n{self.network.router_ip} {' '.join(registry.PORTS)}\n")
        processes = ["--pid", "--fork", "--kill-child", "--mount-proc"] if self.is_worker else []
        command = ["unshare", "--net", "--mount", "--uts", *processes, "sh", "-ec", SETUP_SCRIPT, name]
        self.namespaces = subprocess.Popen(command, cwd=self.dir, stdout=subprocess.PIPE)
        assert self.namespaces.stdout.readline(), "failed to create the node's namespaces"
        self.pid = self.namespaces.pid
        if self.is_worker:
            self.pid = int(subprocess.check_output(["pgrep", f"--parent={self.pid}"]))
        network.connect(self.network, self.pid)

    def command(self, *args):
        """Returns a command line that runs `args` on the node, in its directory."""
        return ["nsenter", f"--target={self.pid}", "--net", "--mount", "--uts", *["--pid"] * self.is_worker, "--wd", *args]

    def spawn(self, program, *flags):
        with open(self.dir / f"{program}.log", "ab") as log:
            process = subprocess.Popen(self.command(program, *flags), env=self.cluster.env, stdout=log, stderr=log)
        if not self.is_worker:
            self.cluster.processes[program] = process

    def start(self, kubelet_settings=()):
        self.start_containerd()
        self.start_kubelet(kubelet_settings)
        self.start_kube_proxy()

    def start_dns(self):
        self.write("Corefile", COREFILE.format(address=self.network.node_ip, dir=self.dir))
        self.spawn("coredns", "-conf=Corefile")

    def crash(self):
        """Cuts the power. Its peers get no FIN, RST or ICMP error."""
        subprocess.run(["ip", "link", "delete", self.network.name], check=True)
        self.namespaces.kill()
        self.namespaces.wait()

    @contextlib.contextmanager
    def cut_off(self, others):
        """Drops the packets between this node and `others`: the `api` server, the `peers` among the nodes, or `all`."""
        link, cluster = self.network.name, self.cluster.network.name
        rules = {
            "api": [f"iifname {link} tcp dport 6443", f"oifname {link} tcp sport 6443"],
            "peers": [f'iifname {link} oifname "{cluster}-*"', f'oifname {link} iifname "{cluster}-*"'],
            "all": [f"iifname {link}", f"oifname {link}"],
        }[others]
        chain = "".join(f"{rule} drop; " for rule in rules)
        subprocess.run(["nft", f"table inet partition {{ chain forward {{ type filter hook forward priority -10; {chain}}}; }}"], check=True)
        yield
        subprocess.run(["nft", "delete table inet partition"], check=True)

    def start_containerd(self):
        for name, port in registry.PORTS.items():
            self.write(f"registries/{name}/hosts.toml", f'[host."http://{name}:{port}"]\n')
        ranges = [[{"subnet": family.pod_cidr}] for family in self.network.families()]
        bridge = {
            "type": "bridge",
            "isDefaultGateway": True,
            "hairpinMode": True,
            "ipam": {"type": "host-local", "ranges": ranges},
        }
        plugins = [bridge, {"type": "portmap", "capabilities": {"portMappings": True}}]
        self.write("cni/bridge.conflist", json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": plugins}))
        # A bridge without a fixed MAC address borrows one from a pod's interface and changes it when that pod is
        # deleted. The node is then unreachable for several seconds.
        self.cluster.run_command(self.command(*"ip link add cni0 address 02:00:00:00:00:01 type bridge".split()))
        self.write("containerd.toml", CONTAINERD_CONFIG.format(registry=registry.PUBLIC, dir=self.dir))
        self.spawn("containerd", "--config=containerd.toml")
        self.cluster.wait_until("containerd is ready", lambda: self.ctr("version", check=False).returncode == 0)

    def start_kubelet(self, settings):
        root = pathlib.Path("/sys/fs/cgroup")
        for hierarchy in [root] if (root / "cgroup.controllers").exists() else root.iterdir():
            (hierarchy / self.network.name).mkdir(exist_ok=True)
        self.write("resolv.conf", f"nameserver {self.cluster.network.node_ip}\n")
        config = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"},
            "address": self.network.node_ip,
            "clusterDNS": [self.cluster.network.node_ip],
            "clusterDomain": "cluster.local",
            "resolvConf": str(self.dir / "resolv.conf"),
            "volumePluginDir": "/run/flex",
            "cgroupRoot": f"/{self.network.name}",
            "failCgroupV1": False,
            "failSwapOn": False,
            "oomScoreAdj": 0,
            # The host's disk and memory are shared with other work, which must not cause evictions.
            "imageGCHighThresholdPercent": 100,
            "evictionHard": {"memory.available": "0%"},
            "localStorageCapacityIsolation": False,
            "registryPullQPS": 0,
            # By default, a changed Secret takes up to 90 s to reach a pod, and a restart up to five minutes.
            "syncFrequency": "10s",
            "featureGates": {"KubeletCrashLoopBackOffMax": True},
            "crashLoopBackOff": {"maxContainerRestartPeriod": "3s"},
        }
        self.write("kubelet.json", json.dumps(config | dict(settings)))
        addresses = ",".join(family.node_ip for family in self.network.families())
        labels = [f"--node-labels=topology.kubernetes.io/zone=zone-{self.name}"] * self.is_worker
        self.spawn("kubelet", "--config=kubelet.json", f"--kubeconfig={self.cluster.dir}/kubeconfig", f"--node-ip={addresses}", *labels)

    def start_kube_proxy(self):
        self.spawn(
            "kube-proxy",
            f"--kubeconfig={self.cluster.dir}/kubeconfig",
            f"--cluster-cidr={','.join(family.pod_cidr for family in self.cluster.network.families())}",
            "--oom-score-adj=0",
            # The conntrack settings apply to the whole host.
            "--conntrack-max-per-core=0",
            "--conntrack-tcp-timeout-established=0",
            "--conntrack-tcp-timeout-close-wait=0",
        )

    def write(self, name, text):
        (self.dir / name).parent.mkdir(parents=True, exist_ok=True)
        (self.dir / name).write_text(text)

    def ctr(self, *args, check=True):
        return self.cluster.run_command(self.command("ctr", "--namespace=k8s.io", *args), check=check)

    def pod(self, namespace, name):
        """Returns the pod with this name. Raises `LookupError` if it is absent or terminating."""
        resource = self.cluster.api.get(f"/api/v1/namespaces/{namespace}/pods/{name}")
        if not resource or "deletionTimestamp" in resource["metadata"]:
            raise LookupError(f"pod {namespace}/{name} is absent or terminating")
        return Pod(self, resource)

    def pods(self, namespace, app):
        """Returns the pods with this `app` label, except those that are terminating."""
        items = self.cluster.api.get(f"/api/v1/namespaces/{namespace}/pods?labelSelector=app%3D{app}")["items"]
        return [Pod(self, item) for item in items if "deletionTimestamp" not in item["metadata"]]
