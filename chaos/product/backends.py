"""The applications. Each service has its own address in each zone, and all are on the test's host."""

import asyncio
import itertools
import multiprocessing.managers
import os
import signal
import ssl
import subprocess
import threading

from aiohttp import web

from chaos.local.deployment import DIR, Process
from chaos.local.services import CHECK_PATH
from chaos.product import credentials
from chaos.product.model import TEAMS, ZONES, plain_services

PORT, TLS_PORT = 8000, 8443
STOCK, PARTNER, TCP_SERVICE, VAULT = "shop-stock", "shop-partner", "platform-tcp", "platform-vault"
NAMES = [*(name for team in TEAMS for name in plain_services(team)), STOCK, PARTNER, TCP_SERVICE, VAULT]
ADDRESSES = {(name, zone): f"10.1.{ZONES.index(zone)}.{number}" for number, name in enumerate(NAMES, 1) for zone in ZONES}
ENDPOINTS = {address: endpoint for endpoint, address in ADDRESSES.items()}
DNS_ADDRESS, CLOSED_ADDRESS = "10.1.9.1", "10.1.9.2"
# Address rules allow the office only.
OFFICE_ADDRESS, OUTSIDE_ADDRESS = "198.51.100.1", "203.0.113.1"
CDN_ADDRESS, CDN_HEADER = "192.0.2.1", "cf-connecting-ip"
# Each authorization service also has the issuer's keys.
KEYS_PATH = "/keys"
# The first attempt of each request for this path gets 500.
FLAKY_PATH = "/open/flaky"
SLOW_PATH, SLOW_SECONDS = "/open/slow", 4
FAILING_MODES = ("refuse", "hang", "500", "503", "close", "mostly-hang", "mostly-500", "mostly-503", "mostly-close")
# A route still works with these.
HARMLESS_MODES = ("mostly-404", "five-failures")
PARTNER_MODES = ("no-record", "wrong-record", "expired-certificate")
REFUSAL_RULES = f"""table ip backends {{
  set closed {{ type ipv4_addr; elements = {{ {CLOSED_ADDRESS} }}; }}
  chain input {{ type filter hook input priority 0; ip daddr @closed meta l4proto tcp reject with tcp reset; }}
}}"""


class Applications:
    """Runs in its own process. Beside the clients' threads, it would wait for Python's lock until the proxies give up."""

    def __init__(self, certificates, key_set):
        # Real applications do not share their CPUs with the gateway.
        os.nice(-10)
        self.key_set = key_set
        self.failed_requests = set()
        self.modes, self.counters, self.tls = {}, {}, {}
        for state, paths in certificates.items():
            self.tls[state] = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self.tls[state].load_cert_chain(*paths)
        self.tls["valid"].sni_callback = self.choose_certificate
        loop = asyncio.new_event_loop()
        loop.run_until_complete(self.listen())
        threading.Thread(target=loop.run_forever, daemon=True).start()

    async def listen(self):
        # A timeout could close a connection just when a proxy reuses it.
        server = web.Server(self.respond, access_log=None, keepalive_timeout=3600)
        for port, tls in [(PORT, None), (TLS_PORT, self.tls["valid"])]:
            await asyncio.get_running_loop().create_server(server, "0.0.0.0", port, ssl=tls, backlog=4096)

    def choose_certificate(self, connection, *_):
        if self.modes.get((PARTNER, "east")) == "expired-certificate":
            connection.context = self.tls["expired"]

    async def respond(self, request):
        """Names the service and the zone in `x-backend`."""
        if not (transport := request.transport):
            return web.Response()
        endpoint = name, _ = ENDPOINTS[transport.get_extra_info("sockname")[0]]
        if name.endswith("-authz") and request.path == KEYS_PATH:
            return web.json_response(self.key_set)
        if name.endswith("-authz"):
            return web.Response(status=200 if credentials.SESSION_COOKIE in request.headers.get("cookie", "") else 403)
        if request.path == FLAKY_PATH and request.headers["x-request-id"] not in self.failed_requests:
            self.failed_requests.add(request.headers["x-request-id"])
            return web.Response(status=500)
        if request.path == SLOW_PATH:
            await asyncio.sleep(SLOW_SECONDS)
        # Checks must not use up the failures that are meant for clients.
        if request.path == CHECK_PATH and self.modes.get(endpoint, "").startswith(("five-", "mostly-")):
            return web.Response(status=404)
        mode = "404" if name.endswith("-wrong") else self.next_mode(endpoint)
        while mode == "hang" and endpoint in self.modes and not transport.is_closing():
            await asyncio.sleep(0.5)
        if mode in ("hang", "close"):
            transport.abort()
        response = web.json_response({}, status=int(mode) if mode.isdigit() else 200, headers={"x-backend": "@".join(endpoint)})
        if name == PARTNER:
            # An open connection would hide the faults of DNS and TLS.
            response.force_close()
        return response

    def set_mode(self, endpoint, mode):
        """Returns the previous mode."""
        previous = self.modes.pop(endpoint, None)
        if mode:
            self.counters[endpoint] = itertools.count()
            self.modes[endpoint] = mode
        return previous

    def next_mode(self, endpoint):
        """Returns what happens to the next request, or an empty string if it succeeds."""
        mode = self.modes.get(endpoint, "")
        if mode == "five-failures":
            return "500" if next(self.counters[endpoint]) < 5 else ""
        if mode.startswith("mostly-"):
            return mode.removeprefix("mostly-") if next(self.counters[endpoint]) % 10 else ""
        return mode


class Manager(multiprocessing.managers.BaseManager):
    pass


Manager.register("Applications", Applications)


class Backends:
    """Needs its own network namespace."""

    def __init__(self):
        for network in ("10.1.0.0/16", OFFICE_ADDRESS, OUTSIDE_ADDRESS, CDN_ADDRESS):
            subprocess.run(["ip", "route", "add", "local", network, "dev", "lo"], check=True)
        subprocess.run(["ip", "address", "add", DNS_ADDRESS, "dev", "lo"], check=True)
        subprocess.run(["nft", REFUSAL_RULES], check=True)
        self.write_record(None)
        flags = ["--no-daemon", "--conf-file=", "--no-resolv", "--no-hosts", "--local=/#/", "--local-ttl=1", "--bind-interfaces"]
        self.dns = Process("dns", "dnsmasq", *flags, f"--listen-address={DNS_ADDRESS}", f"--addn-hosts={DIR / 'records'}")
        certificates = {state: credentials.certificate(state, "partner") for state in ("valid", "expired")}
        # An abstract socket belongs to the network namespace, and leaves no file.
        manager = Manager("\0applications")
        manager.start()
        self.applications = manager.Applications({state: (own.path, own.key_path) for state, own in certificates.items()}, credentials.public_key_set())

    def write_record(self, mode):
        address = CLOSED_ADDRESS if mode == "wrong-record" else ADDRESSES[PARTNER, "east"]
        (DIR / "records").write_text("" if mode == "no-record" else f"{address} {credentials.PARTNER_HOSTNAME}\n")

    def set_mode(self, endpoint, mode):
        """Makes a pair of a service and a zone fail. Without a mode, it works again."""
        previous = self.applications.set_mode(endpoint, mode)
        if "refuse" in (mode, previous):
            subprocess.run(["nft", "add" if mode else "delete", f"element ip backends closed {{ {ADDRESSES[endpoint]} }}"], check=True)
        if endpoint[0] == PARTNER:
            self.write_record(mode)
            self.dns.child.send_signal(signal.SIGHUP)
