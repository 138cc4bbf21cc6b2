"""The time that status and traffic take to follow a moved route, a Namespace label and a new Secret."""

import base64
import ssl
import time

from chaos.kubernetes import gateway_api
from chaos.kubernetes.chart import generate_certificate
from chaos.kubernetes.gateway_bench.setup import GatewayClient, http_route, routes_path, rule

POLL_SECONDS = 0.01
GATEWAY = "second"


def measure_reactions(bench):
    """Returns the seconds from the return of each write. Each should be at most one."""
    cluster, api = bench.cluster, bench.api
    selected = {"namespaces": {"from": "Selector", "selector": {"matchLabels": {"routes": "yes"}}}}
    plain = {"name": "http", "port": 80, "protocol": "HTTP", "allowedRoutes": selected}
    secure = {"name": "https", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "site"}]}}
    gateway_api.apply(cluster, gateway_api.gateway(GATEWAY, plain, secure))
    address = gateway_api.programmed_address(cluster, GATEWAY)
    client, seconds = GatewayClient(address), {}

    def measure(name, predicate):
        start = time.monotonic()
        cluster.wait_until(name, predicate, POLL_SECONDS, quiet=True)
        seconds[name] = round(time.monotonic() - start, 2)

    def set_label(value):
        api.merge_patch("/api/v1/namespaces/default", {"metadata": {"labels": {"routes": value}}})

    def move(gateway):
        api.merge_patch(path, {"spec": {"parentRefs": [{"name": gateway}]}})

    def parents():
        return [entry["parentRef"]["name"] for entry in api.get(path)["status"]["parents"]]

    path = f"{routes_path()}/moved"
    route = http_route("moved", GATEWAY, rule("backend"))
    route["spec"]["parentRefs"][0]["sectionName"] = "http"
    api.request("POST", routes_path(), route)
    cluster.wait_until("the route has a status", lambda: parents() == [GATEWAY])
    cluster.wait_until("the route is not served", lambda: client.get("moved")[0] == 404)
    set_label("yes")
    measure("label_added", lambda: client.get("moved")[0] == 200)
    set_label(None)
    measure("label_removed", lambda: client.get("moved")[0] == 404)
    move("edge")
    measure("route_moved", lambda: parents() == ["edge"])
    move("missing")
    measure("parent_missing", lambda: parents() == [])

    generate_certificate(cluster, "site")
    data = {f"tls.{part}": base64.b64encode((cluster.dir / f"site.{part}").read_bytes()).decode() for part in ("crt", "key")}
    secret = {"metadata": {"name": "site"}, "type": "kubernetes.io/tls", "data": data}
    api.request("POST", "/api/v1/namespaces/default/secrets", secret)
    measure("secret_created", lambda: ssl.get_server_certificate((address, 443), timeout=0.2))
    return {"reaction_s": seconds}
