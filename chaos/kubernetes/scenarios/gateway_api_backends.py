"""A Host is a backend, either of two credentials opens a route, and a patch that Envoy rejects stops no other change."""

import base64
import json
import os

import pytest

from chaos.harness.clients import request
from chaos.kubernetes.chart import SYSTEM_NAMESPACE
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import application, apply, delete_all, gateway, programmed_address, resource, route

PASSWORD = "Basic " + base64.b64encode(b"jo:example").decode()
USERS = "jo:$2b$10$RIYf2tNPN5xzEyhHZY/lnOCxku0w3Z/z0Gs6buW9tMti.l3izLDZm"


@pytest.mark.group("production", order=4)
def test_gateway_api_backends(cluster):
    node_ip = cluster.network.node_ip
    cluster.spawn("env", os.environ["TORII_BINARY"], "demo-app", "--address", f"{node_ip}:5000", "--message", "outside")
    cluster.kubectl("label gatewayclass torii torii.io/allow-external-name=true")
    outside = route("outside", {"name": "edge"}, node_ip)
    outside["spec"]["rules"][0]["backendRefs"] = [{"group": "torii.io", "kind": "Host", "name": node_ip, "port": 5000}]
    apply(cluster, gateway("edge"), outside, *application("shop"))
    address = programmed_address(cluster, "edge")
    cluster.wait_until("the Host responds", lambda: http_get(address, port=80) == "outside")
    with BackgroundTraffic(address, "outside", port=80):
        reject_patch(cluster)
        check_alternatives(cluster, address)
        cluster.kubectl(f"delete meshproxypatch bad -n {SYSTEM_NAMESPACE}")
    cluster.kubectl("delete authenticationpolicy either")
    delete_all(cluster)


def reject_patch(cluster):
    script = {"@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua", "defaultSourceCode": {"inlineString": "not Lua"}}
    change = {"httpFilter": {"operation": "AddFirst", "value": json.dumps({"name": "script", "typedConfig": script})}}
    patch = resource("kuma.io/v1alpha1", "MeshProxyPatch", "bad", {"default": {"appendModifications": [change]}})
    patch["metadata"]["namespace"] = SYSTEM_NAMESPACE
    apply(cluster, patch)
    path = f"/apis/kuma.io/v1alpha1/namespaces/{SYSTEM_NAMESPACE}/meshproxypatches/bad"
    cluster.wait_until("the patch has Envoy's error", lambda: "script load error" in json.dumps(cluster.api.get(path)["status"]))


def check_alternatives(cluster, address):
    for name, entry in (("keys", "web=first-key"), ("staff", f"users={USERS}")):
        cluster.kubectl(["create", "secret", "generic", name, f"--from-literal={entry}"])
        cluster.kubectl(f"label secret {name} torii.io/policy-data=true")
    methods = [{"apiKey": {"secretRef": {"name": "keys"}}}, {"basic": {"secretRef": {"name": "staff"}}}]
    spec = {"targetRefs": [{"kind": "HTTPRoute", "name": "shop"}], "anyOf": methods}
    apply(cluster, resource("torii.io/v1alpha1", "AuthenticationPolicy", "either", spec), route("shop", {"name": "edge"}, "shop", "/shop"))
    credentials = {}, {"x-api-key": "wrong"}, {"x-api-key": "first-key"}, {"authorization": PASSWORD}
    statuses = lambda: [request(address, "/shop", headers, source=None).status for headers in credentials]
    cluster.wait_until("only the two credentials pass", lambda: statuses() == [401, 401, 200, 200])
