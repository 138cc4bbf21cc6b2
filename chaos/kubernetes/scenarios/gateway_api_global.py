"""One Gateway and one HTTPRoute at the global control plane are served by two clusters and a VM zone."""

import json
import re
import subprocess

import pytest

from chaos.harness.files import code_blocks
from chaos.kubernetes.chart import APPLICATION, SYSTEM_NAMESPACE, apply_when_available, torii
from chaos.kubernetes.clients import http_get
from chaos.kubernetes.cluster import ENVOY
from chaos.kubernetes.gateway_api import GATEWAY_API, download
from chaos.kubernetes.zones import documented, run_script

VM, MANIFEST = code_blocks("docs/tutorials/gateway-api-multi-cluster.md", "yaml")
VM_ADDRESS = "127.0.0.1"
GATEWAY = f"{GATEWAY_API}/namespaces/kuma-demo/gateways/edge"
NAMESPACE, DEPLOYMENT, SERVICE = APPLICATION


@pytest.mark.group("global")
def test_gateway_api_global(zones):
    global_cluster, east, west = zones
    for zone in (east, west):
        zone.kubectl(["apply", "--server-side", "-f", download("crds")])
    deploy(east, "east")
    east.kubectl("label namespace kuma-demo torii.io/global-gateways=enabled")
    start_vm_zone(global_cluster)

    refused = apply_and_wait(global_cluster, MANIFEST, "20s")
    assert refused.returncode == 3 and "does not accept global Gateways" in refused.stderr, refused
    west.kubectl("label namespace kuma-demo torii.io/global-gateways=enabled")
    served = apply_and_wait(global_cluster, MANIFEST, "110s")
    assert served.returncode == 0, served
    in_east, in_west = (zone.api.get(GATEWAY)["status"]["addresses"][0]["value"] for zone in (east, west))
    listed = {row["zone"]: row["addresses"] for row in json.loads(torii(global_cluster, "status -o json"))["gateways"]}
    assert in_east in listed["east"] and in_west in listed["west"] and listed["vms"] == [VM_ADDRESS], listed
    # The load balancers and kube-proxy learn of a ready pod a moment after the proxy has its routes.
    east.wait_until("each cluster uses its own Service", lambda: (http_get(in_east), http_get(in_west)) == ("east", "first"))
    east.wait_until("the VM uses the mesh service", lambda: http_get(VM_ADDRESS) in ("east", "first"))

    east.kubectl("delete -f -", SERVICE)
    east.wait_until("without its Service, a cluster uses the mesh service", lambda: http_get(in_east) == "first")
    assert http_get(in_west) == "first"
    east.kubectl("apply -f -", SERVICE)

    listeners = "listeners:\n    - { name: second, port: 8081, protocol: HTTP }"
    changed = MANIFEST.replace("east,west,vms", "east,vms").replace("listeners:", listeners)
    narrowed = apply_and_wait(global_cluster, changed, "110s")
    assert narrowed.returncode == 0, narrowed
    east.wait_until("a cluster opens a new listener's port", lambda: http_get(in_east, port=8081) == "east")
    deployments = "/apis/apps/v1/namespaces/kuma-demo/deployments?labelSelector=gateway.networking.k8s.io/gateway-name"
    west.wait_until("a removed zone deletes the Deployment", lambda: not west.api.get(deployments)["items"])

    global_cluster.kubectl(f"scale statefulset torii-control-plane -n {SYSTEM_NAMESPACE} --replicas=0")
    pods = f"/api/v1/namespaces/{SYSTEM_NAMESPACE}/pods?fieldSelector=metadata.name=torii-control-plane-0"
    global_cluster.wait_until("the global control plane is down", lambda: not global_cluster.api.get(pods)["items"])
    deploy(east, "second")
    east.wait_until("a cluster follows its endpoints alone", lambda: http_get(in_east) == "second")
    east.wait_until("the VM keeps serving", lambda: http_get(VM_ADDRESS) in ("first", "second"))


def deploy(zone, message):
    deployment = DEPLOYMENT.replace("--message, first", f"--message, {message}")
    apply_when_available(zone, "---\n".join([NAMESPACE, deployment, SERVICE]))


def in_global(global_cluster, arguments, stdin):
    pod = f"exec -i -n {SYSTEM_NAMESPACE} torii-control-plane-0 -c global"
    return global_cluster.kubectl(f"{pod} -- torii {arguments}", stdin, check=False)


def apply_and_wait(global_cluster, manifest, timeout):
    return in_global(global_cluster, f"apply -f - --wait={timeout}", manifest)


def start_vm_zone(global_cluster):
    """Runs a zone and the tutorial's proxy outside of the clusters. They end with the test's namespaces."""
    shared = global_cluster.shared
    address = run_script(global_cluster, documented("GLOBAL=") + 'echo "$GLOBAL"').strip()
    dataplane = re.sub(r"address: .*", f"address: {VM_ADDRESS}", VM)
    files = {
        "global-ca.pem": torii(global_cluster, "global ca --bundle"),
        "vms.token": torii(global_cluster, "generate zone-token --zone vms"),
        "vm.yaml": dataplane,
        "vm.token": in_global(global_cluster, "generate dataplane-token --dataplane-file -", dataplane).stdout,
    }
    for name, text in files.items():
        (shared.dir / name).write_text(text)

    def start(name, arguments):
        with open(shared.dir / f"{name}.log", "ab") as log:
            command = [shared.images.parent / "torii", *arguments.split()]
            subprocess.Popen(command, cwd=shared.dir, env=global_cluster.env, stdout=log, stderr=log)

    host = f"[{address}]" if ":" in address else address
    start(
        "vm-zone",
        f"zone run --name vms --address {VM_ADDRESS} --global-address grpcs://{host}:5685"
        " --global-san torii-global-zone-sync --global-ca-file global-ca.pem --token-file vms.token --data-dir vms",
    )
    global_cluster.wait_until("the VM zone is connected", lambda: "vms" in torii(global_cluster, "get zones"))
    start(
        "vm-proxy",
        f"dp run --dns-enabled=false --concurrency 1 --cp-address https://{VM_ADDRESS}:5678 --ca-cert-file vms/ca.crt"
        f" --dataplane-file vm.yaml --dataplane-token-file vm.token --envoy {ENVOY} --work-dir vm-proxy",
    )
