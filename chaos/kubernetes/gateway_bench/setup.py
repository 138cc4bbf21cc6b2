"""What the measurements share: the Gateway, its backend, an HTTP client and the API server's audit log."""

import collections
import concurrent.futures
import http.client
import json
import os

from chaos.kubernetes import gateway_api
from chaos.kubernetes.chart import SYSTEM_NAMESPACE
from chaos.kubernetes.gateway_api import GATEWAY_API

SCALE = float(os.environ.get("TORII_BENCH_SCALE", 1))
ALL_NAMESPACES = {"namespaces": {"from": "All"}}
AUDIT_POLICY = f"""apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
  - level: Metadata
    userGroups: ["system:serviceaccounts:{SYSTEM_NAMESPACE}"]
    verbs: [create, update, patch, delete, deletecollection]
  - level: None
"""


def scaled(count, minimum=1):
    return max(minimum, round(count * SCALE))


def audit_flags(directory):
    """Returns the API server's flags for a log of all writes by Torii."""
    (directory / "audit.yaml").write_text(AUDIT_POLICY)
    return [
        f"--audit-policy-file={directory}/audit.yaml",
        f"--audit-log-path={directory}/audit.log",
        # The counts need the whole log in one file.
        "--audit-log-maxsize=100000",
    ]


def routes_path(namespace="default"):
    return f"{GATEWAY_API}/namespaces/{namespace}/httproutes"


def http_route(name, gateway, *rules):
    """Returns a route for the host `<name>.example.com`."""
    parent = {"name": gateway, "namespace": "default"}
    spec = {"parentRefs": [parent], "hostnames": [f"{name}.example.com"], "rules": rules}
    return gateway_api.resource("gateway.networking.k8s.io/v1", "HTTPRoute", name, spec)


def rule(service, port=80, prefix="/"):
    header = {"type": "RequestHeaderModifier", "requestHeaderModifier": {"add": [{"name": "x-rule", "value": service}]}}
    return {
        "matches": [{"path": {"value": prefix}}],
        "filters": [header],
        "backendRefs": [{"name": service, "port": port}],
    }


def in_parallel(function, items):
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(function, items))


class GatewayClient:
    """Sends requests on one connection. Nothing is retried."""

    def __init__(self, address, port=80):
        self.connection = http.client.HTTPConnection(address, port, timeout=10)

    def get(self, route):
        """Returns the status, or the name of the error, and the body."""
        try:
            self.connection.request("GET", "/", headers={"Host": f"{route}.example.com"})
            response = self.connection.getresponse()
            return response.status, response.read().decode().strip()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            return type(error).__name__, ""


class Bench:
    """A cluster with the Gateway `edge`, and the Service `backend` whose ports 80 and 81 answer differently."""

    def __init__(self, cluster):
        self.cluster, self.api = cluster, cluster.api
        deployment, service = gateway_api.application("backend")
        containers = deployment["spec"]["template"]["spec"]["containers"]
        command = ["torii", "demo-app", "--address", "0.0.0.0:5001", "--message", "other"]
        probe = containers[0]["readinessProbe"] | {"tcpSocket": {"port": 5001}}
        containers.append(containers[0] | {"name": "other", "command": command, "readinessProbe": probe})
        service["spec"]["ports"] = [{"name": f"http-{n}", "port": 80 + n, "targetPort": 5000 + n} for n in (0, 1)]
        listener = {"name": "http", "port": 80, "protocol": "HTTP", "allowedRoutes": ALL_NAMESPACES}
        gateway_api.apply(cluster, deployment, service, gateway_api.gateway("edge", listener))
        self.address = gateway_api.programmed_address(cluster, "edge")
        self.serve("steady", "backend")

    def serve(self, name, service):
        """Creates a route to a Service, and waits until it is served."""
        self.api.request("POST", routes_path(), http_route(name, "edge", rule(service)))
        client = GatewayClient(self.address)
        self.cluster.wait_until(f"route {name} is served", lambda: client.get(name)[0] == 200)

    def route_count(self):
        """Returns what `attached_routes` converges to while only the namespace `default` has routes."""
        return len(self.api.get(routes_path())["items"])

    def attached_routes(self):
        return self.api.get(gateway_api.gateway_path("edge"))["status"]["listeners"][0]["attachedRoutes"]

    def writes(self):
        """Returns how often Torii has written to each type of object so far."""
        log = self.cluster.shared.dir / "audit.log"
        # The last line may be incomplete.
        targets = (json.loads(line).get("objectRef", {}) for line in log.read_text().split("\n")[:-1])
        return collections.Counter(target.get("resource") for target in targets)
