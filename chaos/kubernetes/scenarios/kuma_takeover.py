"""A Kuma zone is replaced under its name by the commands of the guide, and goes back, with no changed answer."""

import json
import threading
import time

import pytest

from chaos.harness.files import code_blocks
from chaos.kubernetes.chart import is_pod_ready, load_balancer_address, start_client
from chaos.kubernetes.clients import curl, http_get
from chaos.kubernetes.kuma import NAMESPACE
from chaos.kubernetes.zones import run_script

CHECK, REPLACE, MOVE, REMOVE_KUMA, GO_BACK = (
    code_blocks("docs/guides/migrate-from-kuma-kubernetes.md", "sh", title)[0] for title in ("4.", "5.", "6.", "7.", "Go back")
)
# These resolve to cluster IPs, and to each of Kuma's kinds of VIP.
FROM_SIDECAR = {
    "http://web.shop": "web",
    "http://web_shop_svc_80.mesh": "web",
    "http://orders.mesh": "orders",
    "http://orders.svc.west.mesh.local:7003": "orders",
    "http://all-orders.mzsvc.mesh.local:7003": "orders",
    "http://admin.shop": "403",
    "http://admin_shop_svc_80.mesh": "403",
}
EAST_GATEWAY = {"/web": "web", "/orders": "orders", "/admin": "403"}
WEST_GATEWAY = {"/web": "web", "/tag": "web", "/admin": "403"}
# The sidecars of web, admin and client, the gateway, the ingress and the egress.
KUMA_PROXIES = 6


class Requests:
    """Sends allowed and denied requests from two sidecars and from the gateways of both zones."""

    def __init__(self, zones):
        east = self.east = zones.east
        self.sources = {
            "client": lambda: self.from_pod("client", "client", FROM_SIDECAR),
            "admin": lambda: self.from_pod("admin", "app", {"http://web.shop": "403", "http://orders.mesh": "orders"}),
            "east": lambda: self.from_gateway(load_balancer_address(east, "shop", "edge"), EAST_GATEWAY),
            "west": lambda: self.from_gateway(zones.address, WEST_GATEWAY),
        }
        self.sent, self.wrong, self.threads, self.stopping = [], [], [], threading.Event()

    def from_pod(self, pod, container, expected):
        answers = curl(self.east.node.pod("shop", pod).container(container), *expected)
        return list(zip(expected.items(), answers, strict=True))

    def from_gateway(self, address, expected):
        return [(item, http_get(address, item[0], timeout=20)) for item in expected.items()]

    def are_correct(self):
        return all(answer == expected for send in self.sources.values() for (_, expected), answer in send())

    def start(self, *sources):
        self.stopping.clear()
        self.threads = [threading.Thread(target=self.repeat, args=(source,), daemon=True) for source in sources]
        for thread in self.threads:
            thread.start()

    def repeat(self, source):
        while not self.stopping.wait(0.3):
            try:
                results = self.sources[source]()
            except Exception as error:
                results = [(("", "a result"), repr(error))]
            for (target, expected), answer in results:
                self.sent.append(expected)
                if answer != expected:
                    self.wrong.append(f"{time.strftime('%T')} {source} {target}: {answer} instead of {expected}")
                    print(f"  wrong answer: {self.wrong[-1]}", flush=True)

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        print(f"  {len(self.sent)} requests, {self.sent.count('403')} of them denied, {len(self.wrong)} wrong answers")


def run_step(zones, script):
    start = time.monotonic()
    replicas = ("ingress.replicas=1", "egress.replicas=1", "ingress.drainTime=5s", "egress.drainTime=5s")
    # Only `helm install` and `helm upgrade` take values.
    script = script.replace("helm uninstall", "command helm uninstall")
    run_script(zones.east, f"GLOBAL={zones.address}\n{script}", *replicas)
    print(f"  {script.split(' -')[0][:40].strip()}...: {time.monotonic() - start:.1f} s", flush=True)


def kuma_pods(east):
    """Returns the restarts of each container in the pods that Kuma has set up, by the UID of the pod."""
    pods = east.api.get("/api/v1/pods")["items"]
    statuses = lambda pod: pod["status"].get("containerStatuses", []) + pod["status"].get("initContainerStatuses", [])
    return {
        pod["metadata"]["uid"]: [status["restartCount"] for status in statuses(pod)]
        for pod in pods
        if "/kuma-dp:" in json.dumps(pod["spec"]) and "/kuma-cp:" not in json.dumps(pod["spec"])
    }


def kuma_store(zones):
    """Returns the version of each of Kuma's CRDs, objects, Secrets and ConfigMaps."""
    columns = "--no-headers -o custom-columns=:kind,:metadata.namespace,:metadata.name,:metadata.resourceVersion"
    listed = zones.sh(
        f"""kubectl get "$(kubectl api-resources --api-group kuma.io -o name | paste -sd,)",crds -A {columns}
        kubectl get secrets,configmaps -n {NAMESPACE} {columns}"""
    )
    return {tuple(line.split()) for line in listed.splitlines()}


def vips(east):
    hosts = [url.split("/")[2].split(":")[0] for url in FROM_SIDECAR]
    return east.node.pod("shop", "client").container("client").exec(["getent", "ahostsv4", *hosts])


def wait_for_proxies(zones, count, agent=""):
    zones.until(
        f"{count} proxies of east have acknowledged",
        f"torii status | tee /dev/stderr | grep -c '^east .* acknowledged .*{agent}' | grep -x {count}",
    )


def check_updates(zones, name):
    """Checks that a new object of the cluster reaches the gateway."""
    rule = {
        "matches": [{"path": {"type": "Exact", "value": f"/{name}"}}],
        "default": {"backendRefs": [{"kind": "MeshService", "name": "web_shop_svc_80"}]},
    }
    route = {
        "apiVersion": "kuma.io/v1alpha1",
        "kind": "MeshHTTPRoute",
        "metadata": {"name": name, "namespace": NAMESPACE, "labels": {"kuma.io/origin": "zone"}},
        "spec": {
            "targetRef": {"kind": "MeshGateway", "name": "edge"},
            "to": [{"targetRef": {"kind": "Mesh"}, "rules": [rule]}],
        },
    }
    zones.until(f"the route {name} is applied", f"echo '{json.dumps(route)}' | kubectl apply -f -")
    address = load_balancer_address(zones.east, "shop", "edge")
    zones.east.wait_until("the gateway serves it", lambda: http_get(address, f"/{name}") == "web")


def take_over(zones):
    east, (pods, addresses) = zones.east, (kuma_pods(zones.east), vips(zones.east))
    # After the way back, the check refuses until the listeners that Kuma removed have drained.
    zones.until("the check passes", f"({CHECK.strip()}) > check.log 2>&1")
    run_step(zones, REPLACE)
    store = kuma_store(zones)
    run_step(zones, MOVE)
    wait_for_proxies(zones, KUMA_PROXIES, agent="kuma-dp")
    wait_for_proxies(zones, KUMA_PROXIES + 2)
    changed = {entry for entry in store - kuma_store(zones) if not entry[2].startswith("torii")}
    assert not changed, changed
    assert (kuma_pods(east), vips(east)) == (pods, addresses)


def go_back(zones):
    pods, addresses = kuma_pods(zones.east), vips(zones.east)
    run_step(zones, GO_BACK)
    service = zones.east.api.get(f"/api/v1/namespaces/{NAMESPACE}/services/kuma-control-plane")["spec"]["clusterIP"]
    zones.until(
        "all proxies are connected to Kuma",
        f"curl -s -m 5 {service}:5680/metrics | grep '^xds_streams_active.* {KUMA_PROXIES}$'",
    )
    check_updates(zones, "on-kuma")
    # A listener whose update is rejected would keep serving.
    assert "config rejected" not in zones.sh("cat cluster0/log/pods/*/*/*.log")
    assert (kuma_pods(zones.east), vips(zones.east)) == (pods, addresses)


def check_tokens(zones):
    """Checks that the token of a pod is valid only for its own proxy."""
    for flags, name, status in (
        ("--bound-object-kind Pod --bound-object-name client", "client", "200"),
        ("--bound-object-kind Pod --bound-object-name client", "admin", "403"),
        ("", "client", "403"),
    ):
        token = zones.east.kubectl(f"create token default -n shop {flags}").stdout.strip()
        request = json.dumps({"mesh": "default", "name": f"{name}.shop", "dataplaneToken": token})
        url = f"https://kuma-control-plane.{NAMESPACE}:5678/bootstrap"
        client = zones.east.node.pod("shop", "client").container("client")
        found = client.exec(["curl", "-sk", "-o", "/dev/null", "-w", "%{http_code}", "-d", request, url])
        assert found == status, (flags, name, found)


def restart(zones, deployment):
    zones.east.kubectl(f"rollout restart deployment {deployment} -n shop")
    zones.east.kubectl(f"rollout status deployment {deployment} -n shop --timeout=3m")


def remove_kuma(zones, requests):
    east = zones.east
    # The gateway gets a new kuma-dp, and web gets Torii's sidecar.
    restart(zones, "web")
    requests.stop()
    # Kuma's gateway does not wait until kube-proxy has removed it.
    restart(zones, "edge")
    zones.sh("kubectl delete pod admin client -n shop --grace-period 1")
    zones.apply_objects()
    start_client(east, "shop")
    east.wait_until("all answers are correct", lambda: is_pod_ready(east, "admin", "shop") and requests.are_correct())
    requests.start("client", "admin", "west")
    run_step(zones, REMOVE_KUMA)
    east.wait_until("no kuma-dp is left", lambda: not kuma_pods(east))
    check_updates(zones, "without-kuma")
    east.wait_until("all answers are correct", requests.are_correct)


@pytest.mark.group("kuma")
def test_kuma_takeover(zones):
    east, requests = zones.east, Requests(zones)
    start_client(east, "shop")
    east.wait_until("all answers are correct", lambda: all(requests.are_correct() for _ in range(5)))
    requests.start(*requests.sources)
    try:
        take_over(zones)
        check_tokens(zones)
        check_updates(zones, "on-torii")
        go_back(zones)
        take_over(zones)
        remove_kuma(zones, requests)
    finally:
        requests.stop()
    assert not requests.wrong, requests.wrong
