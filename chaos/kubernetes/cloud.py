"""What a cloud provider adds to a cluster: an address for each LoadBalancer Service, and a volume for each claim."""

import ipaddress
import subprocess
import threading
import time

from chaos.kubernetes.api import ApiError, Informer
from chaos.kubernetes.network import WorkerNetwork
from chaos.kubernetes.node import NODE_NAME

KUBE_PROXY_HEALTH_PORT = 10256
HAPROXY_DEFAULTS = """global
  nbthread 1
  maxconn 400
  log stdout format iso daemon notice
defaults
  mode tcp
  log global
  balance roundrobin
  retries 0
  timeout connect 5s
  timeout check 2s
  timeout client 350s
  timeout server 350s"""


def reconcile_forever(api, path, reconcile):
    """Calls `reconcile` in the background for every object at `path` whenever one of them changes."""
    changed = threading.Event()
    informer = Informer(api, path, changed)

    def loop():
        while changed.wait():
            changed.clear()
            for item in informer.all():
                try:
                    reconcile(item)
                except (OSError, ApiError):
                    # The API server may be down, or the cache may be behind.
                    time.sleep(0.2)
                    changed.set()

    threading.Thread(target=loop, daemon=True).start()


class Cloud:
    def __init__(self, cluster):
        api = self.api = cluster.api
        self.network, self.dir, self.host = cluster.network, cluster.dir, cluster.node
        self.nodes = [WorkerNetwork(cluster.network, number + 1).node_ip for number in range(cluster.worker_count)]
        self.load_balancers, self.volumes, self.proxies = {}, set(), {}
        reconcile_forever(api, "/api/v1/services", self.assign_load_balancer)
        reconcile_forever(api, "/api/v1/persistentvolumeclaims", self.provision_volume)

    def assign_load_balancer(self, service):
        """Assigns one address per IP family of the Service. With one node, kube-proxy forwards them like cluster IPs.

        A Service with `loadBalancerIP` gets that address, or none if it is outside the cluster's range.
        """
        meta, spec = service["metadata"], service["spec"]
        if spec["type"] != "LoadBalancer":
            return
        number = self.load_balancers.setdefault(meta["uid"], len(self.load_balancers) + 1)
        families = [family for family in self.network.families() if family.ip_family in spec["ipFamilies"]]
        addresses = [family.load_balancer_ip(number) for family in families]
        if requested := spec.get("loadBalancerIP"):
            ranges = [ipaddress.ip_network(family.load_balancer_cidr) for family in families]
            addresses = [requested] if any(ipaddress.ip_address(requested) in cidr for cidr in ranges) else []
        for address in addresses if self.nodes else []:
            self.run_proxy(address, spec)
        if [ingress["ip"] for ingress in service["status"]["loadBalancer"].get("ingress", [])] != addresses:
            mode = {"ipMode": "Proxy"} if self.nodes else {}
            status = {"loadBalancer": {"ingress": [{"ip": address, **mode} for address in addresses]}}
            path = f"/api/v1/namespaces/{meta['namespace']}/services/{meta['name']}/status"
            self.api.merge_patch(path, {"status": status})

    def run_proxy(self, address, spec):
        """Runs HAProxy beside the API server, like a cloud's network load balancer.

        It learns about nodes only from health checks, never tries a second node, and uses all nodes if none is healthy.
        """
        lines, check_port = [HAPROXY_DEFAULTS], spec.get("healthCheckNodePort", KUBE_PROXY_HEALTH_PORT)
        for port in spec["ports"]:
            if port["protocol"] == "TCP":
                servers = [f"  server {node} {node}:{port['nodePort']}" for node in self.nodes]
                lines += [f"listen {port['port']}", f"  bind {address}:{port['port']}", "  option httpchk GET /healthz"]
                lines += [f"  use_backend all-{port['port']} if {{ nbsrv eq 0 }}"]
                lines += [f"{server} check port {check_port} inter 10s fall 2 rise 2" for server in servers]
                lines += [f"backend all-{port['port']}", *servers]
        config, text = self.dir / f"haproxy-{address}.cfg", "\n".join(lines) + "\n"
        if config.exists() and config.read_text() == text:
            return
        config.write_text(text)
        subprocess.run(self.host.command("ip", "address", "replace", f"{address}/32", "dev", "lo"), check=True)
        # One that is replaced while it starts has not stopped its own predecessor.
        running = [process for process in self.proxies.get(address, []) if process.poll() is None]
        previous = ["-sf", *(str(process.pid) for process in running)] if running else []
        with open(config.with_suffix(".log"), "ab") as log:
            self.proxies[address] = [*running, subprocess.Popen(self.host.command("haproxy", "-f", config, *previous), stdout=log, stderr=log)]

    def provision_volume(self, claim):
        meta = claim["metadata"]
        if claim["spec"].get("volumeName") or meta["uid"] in self.volumes:
            return
        path = self.dir / "volumes" / meta["uid"]
        path.mkdir(parents=True, exist_ok=True)
        on_node = {"key": "kubernetes.io/hostname", "operator": "In", "values": [NODE_NAME]}
        if self.nodes:
            # The volume follows its pod to any node.
            on_node = {"key": "kubernetes.io/hostname", "operator": "Exists"}
        spec = {
            "capacity": claim["spec"]["resources"]["requests"],
            "accessModes": claim["spec"]["accessModes"],
            "claimRef": {key: meta[key] for key in ("namespace", "name", "uid")},
            # The kubelet applies `fsGroup` to `local` volumes, but not to `hostPath` volumes.
            "local": {"path": str(path)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
        }
        self.api.request("POST", "/api/v1/persistentvolumes", {"metadata": {"generateName": "pvc-"}, "spec": spec})
        self.volumes.add(meta["uid"])
