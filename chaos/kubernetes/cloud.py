"""What a cloud provider adds to a cluster: an address for each LoadBalancer Service, and a volume for each claim."""

import ipaddress
import threading
import time

from chaos.kubernetes.api import ApiError, Informer
from chaos.kubernetes.node import NODE_NAME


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
    def __init__(self, api, network, directory):
        self.api, self.network, self.dir = api, network, directory
        self.load_balancers, self.volumes = {}, set()
        reconcile_forever(api, "/api/v1/services", self.assign_load_balancer)
        reconcile_forever(api, "/api/v1/persistentvolumeclaims", self.provision_volume)

    def assign_load_balancer(self, service):
        """Assigns one address per IP family of the Service. kube-proxy forwards them like cluster IPs.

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
        if [ingress["ip"] for ingress in service["status"]["loadBalancer"].get("ingress", [])] != addresses:
            status = {"loadBalancer": {"ingress": [{"ip": address} for address in addresses]}}
            path = f"/api/v1/namespaces/{meta['namespace']}/services/{meta['name']}/status"
            self.api.merge_patch(path, {"status": status})

    def provision_volume(self, claim):
        meta = claim["metadata"]
        if claim["spec"].get("volumeName") or meta["uid"] in self.volumes:
            return
        path = self.dir / "volumes" / meta["uid"]
        path.mkdir(parents=True, exist_ok=True)
        on_node = {"key": "kubernetes.io/hostname", "operator": "In", "values": [NODE_NAME]}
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
