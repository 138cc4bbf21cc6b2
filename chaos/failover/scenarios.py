"""What both the tests and the benchmark run."""

import collections
import http.client
import itertools
import random

from chaos.failover import balancer
from chaos.failover.shop import GATEWAYS, ZONES, Load, get, is_alive, open_websocket, responder, zone_of_port
from chaos.harness.clients import HOST, Response, request
from chaos.harness.wait import wait_until
from chaos.local.browser import open_page

CLIENT = "127.0.0.99"
POLL = """() => {
  window.results = [];
  (async () => {
    for (;;) {
      const port = fetch("/", {cache: "no-store"}).then(async (own) => (own.ok ? (await own.json()).port : own.status));
      results.push(await port.catch(String));
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  })();
}"""


def resolve_and_get():
    """Sends a request to one of the addresses that DNS has now, and tries no other."""
    return responder(request(random.choice(sorted(balancer.resolve()))))


def scale_under_load(shop, rounds):
    """Scales `app` to 0 in eu-1 and back while orders arrive there. Returns the numbers of failed and duplicated requests."""
    shop.serve(shop.policy({"eu-1": ["eu-2"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    shop.received.clear()
    numbers = itertools.count()

    def order():
        return responder(get("eu-1", f"/orders/{next(numbers)}", method="POST", body=bytes(2000), source=CLIENT))

    with Load(*[order] * 4, pause=0.01) as load:
        for _ in range(rounds):
            load.wait_for("eu-1")
            shop.scale_down("app", "eu-1")
            load.wait_for("eu-2")
            shop.scale_up("app", "eu-1")
        load.wait_for("eu-1")
    print(f"responses: {dict(load.results)}")
    deliveries = collections.Counter(own["path"] for own in shop.received)
    return sum(result not in ZONES for result in load.history), deliveries.total() - len(deliveries)


class KeepAliveClient:
    """Resolves the hostname only when the server has asked it to close its connection."""

    def __init__(self, address):
        self.connection = http.client.HTTPConnection(address, timeout=30)
        self.connection.connect()
        self.connection.host = HOST

    def __call__(self):
        self.connection.request("GET", "/")
        response = self.connection.getresponse()
        return responder(Response(response.status, response.headers, response.read()))


def drain_under_clients(shop):
    """Drains the zone that Chromium has chosen, where a keep-alive client and a WebSocket are connected, too.

    Returns the number of failed requests, and the output of the command.
    """
    wait_until(lambda: balancer.resolve() == set(GATEWAYS.values()))
    shop.wait_for_table("healthy", "healthy", "healthy")
    with open_page(shop.certificate.parsed) as page:
        zone = zone_of_port(page.goto(f"https://{HOST}/").json()["port"])
        others = set(ZONES) - {zone}
        assert page.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol") == "h2"
        page.evaluate(POLL)
        ready = Load(lambda: request(GATEWAYS[zone], "/ready", port=9902).status, pause=0.2)
        with open_websocket(zone) as websocket, Load(KeepAliveClient(GATEWAYS[zone]), pause=0.05) as client, ready:
            client.wait_for(zone, count=100)
            result = shop.drain(zone, f"--close-connections-after={balancer.SECONDS + 2}s", "--wait=3m")
            assert result.returncode == 0, result
            client.wait_for(*others)
            wait_until(lambda: {zone_of_port(port) for port in page.evaluate("results.slice(-10)")} <= others, 120)
            assert is_alive(websocket)
        assert set(ready.results) == {200} and GATEWAYS[zone] not in shop.addresses() | balancer.resolve()
        polled = [zone_of_port(port) for port in page.evaluate("results")]
    print(f"Chromium: {dict(collections.Counter(polled))}, keep-alive client: {dict(client.results)}")
    return sum(result not in ZONES for result in polled + client.history), result.stdout + result.stderr
