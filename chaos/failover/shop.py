"""A shop whose Gateway runs in three zones, with Services that have no sidecars."""

import collections
import contextlib
import http.client
import itertools
import json
import re
import signal
import socket
import tempfile
import threading
import time

import websockets.sync.client

from chaos.harness.clients import HOST, open_socket, request
from chaos.harness.wait import wait_until
from chaos.local import services
from chaos.local.deployment import Deployment, clear_directory, proxy_name
from chaos.local.resources import Site, certificate_secrets, policy
from chaos.local.services import Certificate

ZONES = {"eu-1": "127.0.0.21", "eu-2": "127.0.0.22", "us-1": "127.0.0.23"}
GATEWAYS = {"eu-1": "127.0.0.31", "eu-2": "127.0.0.32", "us-1": "127.0.0.33"}
BLOG = "blog.example.com"
HEALTH_PATH = "/.well-known/torii/health"
FAILOVER_PORT = 15443
# The port of the pod of each Service and zone. No route names `private`.
PODS = {pod: 5001 + index for index, pod in enumerate(itertools.product(["app", "blog", "reviews", "private"], ZONES))}
SOCKET_PORT = 5100
MESH = {"type": "Mesh", "name": "default", "mtls": {"enabledBackend": "ca", "backends": [{"name": "ca", "type": "builtin"}]}}
REWRITE = {"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/orders/v2"}}}


def get(zone, *arguments, **options):
    return request(GATEWAYS[zone], *arguments, **options)


def health(zone, **options):
    return get(zone, HEALTH_PATH, **options).status


def health_of_zones(**options):
    return [health(zone, **options) for zone in ZONES]


def zone_of_port(port):
    """Returns the zone of the pod with this port. Any other value is returned as it is."""
    return next((zone for (_, zone), own in PODS.items() if own == port), port)


def responder(response):
    """Returns the zone of the pod that responded, or the status of an error."""
    return zone_of_port(response.echo["port"]) if response.status == 200 else response.status


def open_websocket(zone):
    return websockets.sync.client.connect(f"ws://{HOST}/socket", sock=open_socket(GATEWAYS[zone], 80))


def is_alive(websocket):
    websocket.send("ping")
    return websocket.recv(30) == "ping"


class Load:
    """Calls each of `senders` again and again while the context is open. `results` counts what they return or raise."""

    def __init__(self, *senders, pause=0.02):
        self.history, self.pause, self.is_done = [], pause, threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(send,)) for send in senders]

    def run(self, send):
        while not self.is_done.wait(self.pause):
            try:
                self.history.append(send())
            except (OSError, http.client.HTTPException) as error:
                self.history.append(type(error).__name__)

    @property
    def results(self):
        return collections.Counter(list(self.history))

    def wait_for(self, *expected, count=20, seconds=60):
        """Waits until `count` new results in a row are among `expected`."""
        start = len(self.history)

        def check():
            last = self.history[start:][-count:]
            assert len(last) == count and set(last) <= set(expected), f"expected {expected}, got {last}"
            return True

        wait_until(check, seconds)

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_done.set()
        for thread in self.threads:
            thread.join()


class Shop(Deployment):
    def __init__(self):
        clear_directory()
        # A killed agent leaves its directory behind.
        self.temporary = tempfile.TemporaryDirectory()
        super().__init__(nodes=1, zones=ZONES, TMPDIR=self.temporary.name)
        self.site, self.certificate = Site(self, "HTTPRoute"), Certificate.create("wildcard", "*.example.com", ca=Certificate.create("ca"))
        # `received` has the requests of all pods, including those that are gone.
        self.pods, self.received, self.changed, self.drained = {}, [], set(), set()
        self.torii("apply", "-f", "-", documents=[MESH, *certificate_secrets("wildcard", self.certificate)])
        services.start_websocket_server(SOCKET_PORT)
        for service, zone in PODS:
            self.start_pod(service, zone)
        for zone, address in GATEWAYS.items():
            documents = [self.service(service, {"port": port}) for (service, own), port in PODS.items() if own == zone]
            self.torii("apply", "-f", "-", documents=[*documents, self.service("socket", {"port": SOCKET_PORT})], zone=zone)
            self.add_proxy("gateway", zone, address, f"--readiness-address={address}:9902")

    def route(self, name, path, service, **options):
        route = self.site.route(name, path, **options)
        if not options.get("redirect"):
            route["spec"]["rules"][0]["backendRefs"] = [{"name": service, "port": 80}]
        return route

    def policy(self, failover=None, **health):
        """`failover` has the list of zones that each zone may use."""
        zones = [{"from": [source], "to": to} for source, to in (failover or {}).items()]
        return policy("GlobalTrafficPolicy", "edge", self.site.on_gateway(), health=health, **({"failover": {"zones": zones}} if zones else {}))

    def routes(self):
        return [
            *(self.route("app", "/", "app"), self.route("blog", "/", "blog", hostnames=[BLOG])),
            *(self.route("reviews", "/reviews", "reviews"), self.route("socket", "/socket", "socket")),
            self.route("orders", "/orders", "app", filters=[REWRITE]),
        ]

    def serve(self, *documents):
        self.site.serve(*self.routes(), *documents)

    def service(self, name, *endpoints):
        """Returns what `torii-kube` makes of a Service and its EndpointSlices."""
        ports = [{"port": 80, "endpoints": [{"address": "127.0.0.1", **endpoint} for endpoint in endpoints]}]
        return {"type": "BackendService", "name": f"{name}.shop", "spec": {"ports": ports}}

    def set_endpoints(self, service, zone, *endpoints):
        self.changed.add((service, zone))
        self.torii("apply", "-f", "-", documents=[self.service(service, *endpoints)], zone=zone)

    def priorities(self, service, zone):
        """Returns the priority of each endpoint that a zone's Envoy has for a Service, by `ADDRESS:PORT`."""
        return dict(re.findall(rf"(?m)^{service}_shop_svc_80::(\S+)::priority::(\d+)", self.admin(zone, "/clusters")))

    def prefers_pod(self, service, zone):
        return self.priorities(service, zone).get(f"127.0.0.1:{PODS[service, zone]}") == "0"

    def wait_for_failover(self, zone, *targets):
        """Waits until a zone's Envoy knows that exactly `targets` can serve `app`."""
        expected = {f"{GATEWAYS[target]}:{FAILOVER_PORT}" for target in targets}
        wait_until(lambda: {own for own in self.priorities("app", zone) if own.endswith(f":{FAILOVER_PORT}")} == expected)

    def start_pod(self, service, zone):
        self.pods[service, zone] = services.Server(PODS[service, zone])
        self.pods[service, zone].requests = self.received

    def kill_pod(self, service, zone):
        """The endpoint stays, as when its node is lost."""
        self.changed.add((service, zone))
        self.pods.pop((service, zone)).stop()

    def remove_endpoint(self, service, zone):
        self.set_endpoints(service, zone)
        wait_until(lambda: not self.prefers_pod(service, zone))

    def scale_down(self, service, zone):
        """As on Kubernetes: the pod serves for a moment while it terminates, and its endpoint goes only after it has exited."""
        self.set_endpoints(service, zone, {"port": PODS[service, zone], "isTerminating": True})
        wait_until(lambda: not self.prefers_pod(service, zone))
        time.sleep(0.3)
        wait_until(lambda: not re.search(rf":{PODS[service, zone]}::rq_active::[1-9]", self.admin(zone, "/clusters")))
        self.kill_pod(service, zone)
        self.set_endpoints(service, zone)

    def scale_up(self, service, zone):
        if (service, zone) not in self.pods:
            self.start_pod(service, zone)
        self.set_endpoints(service, zone, {"port": PODS[service, zone]})
        self.changed.remove((service, zone))

    def drain(self, zone, *flags):
        self.drained.add(zone)
        return self.run("zone", "drain", zone, "--reason=test", *flags)

    def proxy(self, zone):
        return self.processes[proxy_name(GATEWAYS[zone])]

    def kill(self, *processes):
        """An Envoy ends with its agent."""
        for process in processes:
            process.stop(signal.SIGKILL)

    def admin(self, zone, path):
        """Returns a page of the admin API of a zone's Envoy."""
        with contextlib.closing(http.client.HTTPConnection("envoy")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.connect(re.findall(r'/[^" ]*/admin\.sock', self.proxy(zone).log.read_text())[-1])
            connection.request("GET", path)
            return connection.getresponse().read().decode()

    def count(self, zone, pattern):
        """Returns the sum of the statistics of a zone's Envoy whose names match."""
        return sum(map(int, re.findall(rf"(?m)^{pattern}: (\d+)$", self.admin(zone, "/stats?usedonly"))))

    def status(self):
        return json.loads(self.torii("status", "-o=json"))

    def addresses(self):
        """Returns those in the Gateway's status."""
        return set(re.search(r"Addresses: (.*)", self.torii("describe", "gateway", "edge.shop"))[1].split(", "))

    def wait_for_table(self, *states, host=HOST):
        """Waits until `torii status` has these states for a hostname, in the order of ZONES."""

        def check():
            rows = {row["zone"]: row["state"] for row in self.status().get("hostnames", []) if row["hostname"] == host}
            assert tuple(rows.get(zone) for zone in ZONES) == states, rows
            return True

        wait_until(check)

    def repair(self):
        """Undoes what the previous test did to processes, pods and zones."""
        for process in self.processes.values():
            if process.child.poll() is not None:
                process.start()
        for zone in ZONES:
            self.wait_for_zone(zone)
        wait_until(lambda: [zone.get("connected") for zone in self.status()["zones"]] == [True] * len(ZONES))
        while self.drained:
            self.torii("zone", "undrain", self.drained.pop())
        for service, zone in list(self.changed):
            # Envoy forgets that it has ejected an endpoint only when that is removed.
            self.remove_endpoint(service, zone)
            self.scale_up(service, zone)
            wait_until(lambda: self.prefers_pod(service, zone))
        self.received.clear()
