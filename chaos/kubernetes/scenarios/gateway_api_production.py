"""The guide's access log, disruption budget, class defaults and host ports work as printed."""

import json

import pytest

from chaos.harness.files import REPO_ROOT, code_blocks
from chaos.kubernetes.clients import http_get
from chaos.kubernetes.gateway_api import GATEWAY_API, run_after_quickstart

PAGE = "docs/guides/traffic/kubernetes-production.md"
EDGE = f"{GATEWAY_API}/namespaces/demo/gateways/edge"
PODS = "/api/v1/namespaces/demo/pods"


@pytest.mark.group("production", order=1)
def test_gateway_api_production(cluster):
    (cluster.dir / "deploy").symlink_to(REPO_ROOT / "deploy")
    parameters, request, defaults, node_class, move, clean_up = code_blocks(PAGE, "sh")
    output = run_after_quickstart(cluster, [parameters, request])
    entry = json.loads(output.splitlines()[-1])
    assert (entry["authority"], entry["path"], entry["status"]) == ("hello.example.com", "/logged", 200), entry
    print(f"  the access log has {entry}", flush=True)
    check_pods(cluster)

    cluster.run_command(["bash", "-euxc", defaults])
    cluster.kubectl(["patch", "-n", "demo", "gatewayparameters", "edge", "--type=merge", "-p", '{"spec":{"accessLog":null}}'])
    address = addresses(cluster)[0]
    cluster.wait_until(
        "the Gateway logs in the format of its class",
        lambda: http_get(address, "/text", port=80, host="hello.example.com") == "hello" and '"GET /text ' in logs(cluster),
    )

    # Only the first revision was installed without Torii's CRDs.
    cluster.helm("rollback", "torii", "1", "--namespace", "torii-system")
    cluster.wait_until(
        "the Gateway has the defaults of the first revision",
        lambda: not cluster.kubectl("get -n demo meshaccesslogs -o name").stdout and cluster.condition(EDGE, "Accepted")[0] == "True",
    )

    cluster.run_command(["bash", "-euxc", node_class + move])
    assert addresses(cluster) == [cluster.network.node_ip], addresses(cluster)
    kinds = "deployments,daemonsets,poddisruptionbudgets,meshaccesslogs -l app.kubernetes.io/managed-by=torii-kube"
    assert cluster.kubectl(f"get -n demo {kinds} -o name").stdout.split() == ["daemonset.apps/edge-torii"]
    print("  the node's port serves the Gateway", flush=True)

    cluster.kubectl(["patch", "-n", "demo", "gateway", "edge", "--type=merge", "-p", '{"spec":{"gatewayClassName":"torii"}}'])
    cluster.kubectl("wait -n demo --for=delete daemonset/edge-torii --timeout=5m")
    cluster.wait_until(
        "a load balancer serves the Gateway again",
        lambda: (
            addresses(cluster) != [cluster.network.node_ip]
            and http_get(addresses(cluster)[0], port=80, host="hello.example.com") == "hello"
        ),
    )
    cluster.run_command(["bash", "-euxc", clean_up])


def addresses(cluster):
    return [address["value"] for address in cluster.api.get(EDGE)["status"]["addresses"]]


def logs(cluster):
    return cluster.kubectl("logs -n demo -l gateway.networking.k8s.io/gateway-name=edge --tail=100").stdout


def check_pods(cluster):
    """The pods have the defaults of the chart, and only one of them can be evicted."""
    budget = "/apis/policy/v1/namespaces/demo/poddisruptionbudgets/edge-torii"
    cluster.wait_until("the budget allows one eviction", lambda: cluster.api.get(budget)["status"]["disruptionsAllowed"] == 1)
    pods = cluster.api.get(f"{PODS}?labelSelector=torii.io/deployment%3Dedge-torii")["items"]
    assert [pod["spec"]["containers"][0]["resources"]["requests"]["cpu"] for pod in pods] == ["11m", "11m"], pods
    # A cordoned node cannot run the replacement, which would allow the second eviction.
    cluster.kubectl("cordon node")
    errors = []
    for pod in pods:
        name = pod["metadata"]["name"]
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        errors.append(cluster.kubectl(f"create --raw {PODS}/{name}/eviction -f -", json.dumps(eviction), check=False).stderr)
    cluster.kubectl("uncordon node")
    assert not errors[0] and "disruption budget" in errors[1], errors
