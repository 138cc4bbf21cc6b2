"""Two tenants share a Gateway as in the guide, and neither can change or stop the other's hosts.

The control plane watches only their namespaces. This cluster's network does not enforce the NetworkPolicy.
"""

import json
import re

import pytest

from chaos.harness.files import REPO_ROOT, code_blocks
from chaos.kubernetes.chart import KUMA_API, SYSTEM_NAMESPACE, replace_control_plane, torii
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import GATEWAY_API
from chaos.kubernetes.registry import PUBLIC

PAGE = "docs/guides/security/share-a-gateway.md"
SHOP, BANK = "www.shop.example.com", "www.bank.example.com"
CONTROL_PLANE = f"system:serviceaccount:{SYSTEM_NAMESPACE}:torii-control-plane"
EDGE = {"name": "edge", "namespace": "infra"}
ABORT = {"http": [{"abort": {"httpStatus": 418, "percentage": 100}}]}
NO_TIME = {"http": {"requestTimeout": "1ms"}}


@pytest.mark.group("tenants", order=2)
@pytest.mark.main
def test_shared_gateway(cluster):
    (cluster.dir / "deploy").symlink_to(REPO_ROOT / "deploy")
    *steps, clean_up = code_blocks(PAGE, "sh")
    output = cluster.run_command(["bash", "-euxc", f"REGISTRY={PUBLIC}/test\n{''.join(steps)}"]).stdout
    (responses,) = code_blocks(PAGE, "text")
    assert output.endswith(responses), output
    print("  the guide's commands work as printed", flush=True)
    address = cluster.api.get(f"{GATEWAY_API}/namespaces/infra/gateways/edge")["status"]["addresses"][0]["value"]
    check_policies_are_shown(cluster)
    cluster.kubectl("delete --as shop-dev -n shop meshratelimit app")

    with BackgroundTraffic(address, "bank", port=80, host=BANK):
        check_forbidden_writes(cluster)
        check_hostnames(cluster, address)
        check_policies_without_effect(cluster, address)
        check_slow_health_check(cluster)
        check_unwatched_namespace(cluster)
        check_revoked_namespace(cluster, address)
    cluster.run_command(["bash", "-euxc", clean_up])


def policy(kind, name, conf, target=None, to=None):
    spec = {"targetRef": target or {"kind": "Mesh"}, "to": [{"targetRef": to or {"kind": "Mesh"}, "default": conf}]}
    return {"apiVersion": "kuma.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def api_object(kind, name, spec):
    return {"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def route(name, hostnames, listener=None, path="/", backend=None):
    rule = {"matches": [{"path": {"value": path}}], "backendRefs": [backend or {"name": "app", "port": 80}]}
    parent = EDGE | ({"sectionName": listener} if listener else {})
    return api_object("HTTPRoute", name, {"parentRefs": [parent], "hostnames": hostnames, "rules": [rule]})


def write(cluster, manifest, team="shop", flags="", check=True):
    return cluster.kubectl(f"apply --as {team}-dev -n {team} {flags} -f -", json.dumps(manifest), check)


def route_condition(cluster, name, condition_type, namespace="shop"):
    """Returns the status, reason and message of a condition of a route's only parent."""
    parent = cluster.api.get(f"{GATEWAY_API}/namespaces/{namespace}/httproutes/{name}")["status"]["parents"][0]
    found = {one["type"]: one for one in parent["conditions"]}[condition_type]
    return found["status"], found["reason"], found["message"]


def served(cluster, plural, name):
    return cluster.condition(f"{KUMA_API}/namespaces/shop/{plural}/{name}", "Served")


def check_policies_are_shown(cluster):
    explanation = torii(cluster, f"explain http://{SHOP}/")
    assert "MeshRateLimit default/app.shop" in explanation, explanation
    assert "MeshTimeout default/app.shop" in explanation, explanation
    write(cluster, policy("MeshTimeout", "typo", NO_TIME, {"kind": "HTTPRoute", "name": "ap"}))
    cluster.wait_until(
        "a policy reports that its route does not exist",
        lambda: served(cluster, "meshtimeouts", "typo")[:2] == ("False", "TargetNotFound"),
    )
    assert "HTTPRoute shop/ap not found" in torii(cluster, "status")
    cluster.kubectl("delete -n shop meshtimeout typo")


def check_forbidden_writes(cluster):
    """RBAC or the webhook rejects what would reach beyond the namespace."""
    for verb, resource, namespace in [
        ("create", "httproutes", "bank"),
        ("patch", "gateways", "infra"),
        ("create", "meshtimeouts", SYSTEM_NAMESPACE),
        ("patch", "namespaces", "shop"),
        ("create", "meshgateways", "shop"),
        ("create", "dataplanes", "shop"),
        ("create", "zoneingresses", "shop"),
        ("create", "meshexternalservices", "shop"),
        ("create", "meshgatewayinstances", "shop"),
        ("patch", "httproutes --subresource=status", "shop"),
    ]:
        answer = cluster.kubectl(f"auth can-i {verb} {resource} -n {namespace} --as shop-dev", check=False).stdout
        assert answer.strip() == "no", (verb, resource, namespace, answer)
    own_route = {"kind": "HTTPRoute", "name": "app"}
    for manifest, field in [
        (policy("MeshFaultInjection", "x", ABORT, {"kind": "Gateway"} | EDGE), "spec.targetRef.namespace"),
        (policy("MeshFaultInjection", "x", ABORT, {"kind": "MeshGateway", "name": "edge.infra"}), "spec.targetRef.kind"),
        (policy("MeshTimeout", "x", NO_TIME, own_route | {"namespace": "bank"}), "spec.targetRef.namespace"),
        (policy("MeshRateLimit", "x", {"local": {"tcp": {"disabled": True}}}, own_route), "local.tcp"),
    ]:
        # The API server skips a webhook that times out.
        cluster.wait_until(
            f"a {manifest['kind']} is rejected for its {field}",
            lambda: field in write(cluster, manifest, flags="--dry-run=server", check=False).stderr,
        )


def check_hostnames(cluster, address):
    """No route or ListenerSet gets the requests for the other tenant's hostnames."""
    listener = {"name": "www", "hostname": BANK, "port": 80, "protocol": "HTTP"}
    write(cluster, api_object("ListenerSet", "bank", {"parentRef": EDGE, "listeners": [listener]}))
    cluster.wait_until(
        "a ListenerSet is not accepted",
        lambda: cluster.condition(f"{GATEWAY_API}/namespaces/shop/listenersets/bank", "Accepted")[0] == "False",
    )
    for name, hostnames, section, accepted in [
        ("their-listener", [BANK], "bank", "False"),
        ("their-hostname", [BANK], None, "False"),
        ("wildcard", ["*.example.com"], None, "True"),
        ("no-hostname", [], None, "True"),
    ]:
        write(cluster, route(name, hostnames, section, "/login"))
        cluster.wait_until(
            f"the route {name} has Accepted={accepted}",
            lambda: route_condition(cluster, name, "Accepted")[0] == accepted,
        )
    cluster.wait_until(
        "the accepted routes are served", lambda: http_get(address, "/login", port=80, host="a.shop.example.com") == "shop"
    )
    assert http_get(address, "/login", timeout=20, port=80, host=BANK) == "bank"
    assert http_get(address, "/login", timeout=20, port=80, host="unused.bank.example.com") == "404"

    write(cluster, route("their-service", [SHOP], "shop", "/bank", {"name": "app", "namespace": "bank", "port": 80}))
    cluster.wait_until(
        "a route to the other tenant's Service fails", lambda: http_get(address, "/bank", port=80, host=SHOP) == "500"
    )


def check_policies_without_effect(cluster, address):
    """Policies that are valid for the tenant's own proxies do not reach the shared Gateway."""
    their_service = {"kind": "Service", "name": "app", "namespace": "bank"}
    write(cluster, policy("MeshFaultInjection", "all", ABORT, {"kind": "Mesh", "proxyTypes": ["Gateway"]}))
    write(cluster, policy("MeshTimeout", "their-service", NO_TIME, to=their_service))
    marker = {"local": {"http": {"requestRate": {"num": 1, "interval": "1h"}}}}
    write(cluster, policy("MeshRateLimit", "marker", marker, {"kind": "HTTPRoute", "name": "app"}))
    cluster.wait_until("a later policy is in effect", lambda: http_get(address, port=80, host=SHOP) == "429")
    explanation = torii(cluster, f"explain http://{BANK}/")
    assert not re.search(r"default/[\w-]+\.shop", explanation), explanation
    cluster.kubectl("delete -n shop meshratelimit marker")


def check_slow_health_check(cluster):
    """Envoy opens no listener until the first health check of every cluster has ended."""
    check = {"initialJitter": "1000h", "timeout": "1h", "http": {"path": "/"}}
    write(cluster, policy("MeshHealthCheck", "slow", check, to={"kind": "Service", "name": "app"}))
    cluster.wait_until(
        "the health check is served with a limit",
        lambda: "is shortened to" in served(cluster, "meshhealthchecks", "slow")[2],
    )
    cluster.kubectl("rollout restart -n infra deployment edge-torii")
    cluster.kubectl("rollout status -n infra deployment edge-torii --timeout=5m")


def check_unwatched_namespace(cluster):
    for permission in ("list secrets -A", "get secrets -n default", "create deployments -n default", "list pods -A"):
        answer = cluster.kubectl(f"auth can-i {permission} --as {CONTROL_PLANE}", check=False).stdout
        assert answer.strip() == "no", (permission, answer)
    backend = {"name": "kubernetes", "namespace": "default", "port": 443}
    write(cluster, route("unwatched", [SHOP], "shop", "/unwatched", backend))
    cluster.wait_until(
        "a route reports that a namespace is not watched",
        lambda: "does not watch namespace default" in route_condition(cluster, "unwatched", "ResolvedRefs")[2],
    )
    cluster.kubectl("apply -n default -f -", json.dumps(policy("MeshTimeout", "ignored", NO_TIME)))
    write(cluster, policy("MeshTimeout", "later", {"idleTimeout": "1h"}))
    cluster.wait_until("a later policy is stored", lambda: "later" in torii(cluster, "get meshtimeouts"))
    assert "ignored" not in torii(cluster, "get meshtimeouts")
    cluster.kubectl("delete -n default meshtimeout ignored")
    pod = cluster.kubectl("run probe -n default --image=web -l kuma.io/sidecar-injection=enabled --dry-run=server -o yaml")
    assert "kuma-sidecar" not in pod.stdout, pod.stdout


def check_revoked_namespace(cluster, address):
    """The admin of a namespace can delete the control plane's RoleBinding there, which stops no other namespace."""
    cluster.kubectl(f"delete rolebinding -n shop torii-control-plane-{SYSTEM_NAMESPACE}")
    replace_control_plane(cluster)
    write(cluster, route("new", ["new.bank.example.com"], "bank"), team="bank")
    cluster.wait_until(
        "a new route of the other tenant is served",
        lambda: http_get(address, port=80, host="new.bank.example.com") == "bank",
    )
