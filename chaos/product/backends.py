"""The applications. Each service has its own address in each zone, and all are on the test's host."""

import itertools
import signal
import ssl
import subprocess
import threading

from chaos.local import services
from chaos.local.deployment import DIR, Process
from chaos.product import credentials
from chaos.product.model import TEAMS, ZONES, plain_services

PORT, TLS_PORT = 5000, 5443
STOCK, PARTNER, TCP_SERVICE = "shop-stock", "shop-partner", "platform-tcp"
NAMES = [*(name for team in TEAMS for name in plain_services(team)), STOCK, PARTNER, TCP_SERVICE]
ADDRESSES = {(name, zone): f"10.1.{ZONES.index(zone)}.{number}" for number, name in enumerate(NAMES, 1) for zone in ZONES}
ENDPOINTS = {address: endpoint for endpoint, address in ADDRESSES.items()}
DNS_ADDRESS, CLOSED_ADDRESS = "10.1.9.1", "10.1.9.2"
# Address rules allow the office only.
OFFICE_ADDRESS, OUTSIDE_ADDRESS = "198.51.100.1", "203.0.113.1"
FAILING_MODES = ("refuse", "hang", "500", "503", "close", "mostly-hang", "mostly-500", "mostly-503", "mostly-close")
# A route still works with these.
HARMLESS_MODES = ("mostly-404", "five-failures")
PARTNER_MODES = ("no-record", "wrong-record", "expired-certificate")
REFUSAL_RULES = f"""table ip backends {{
  set closed {{ type ipv4_addr; elements = {{ {CLOSED_ADDRESS} }}; }}
  chain input {{ type filter hook input priority 0; ip daddr @closed meta l4proto tcp reject with tcp reset; }}
}}"""


class Application(services.Server):
    """Names its service and zone in `x-backend`."""

    def __init__(self, port, backends):
        self.backends = backends
        super().__init__(port)

    def finish_request(self, request, client_address):
        if self.server_port != TLS_PORT:
            return super().finish_request(request, client_address)
        is_expired = self.backends.modes.get((PARTNER, "east")) == "expired-certificate"
        with self.backends.tls["expired" if is_expired else "valid"].wrap_socket(request, server_side=True) as connection:
            return super().finish_request(connection, client_address)

    def respond(self, request, _):
        endpoint = ENDPOINTS[request.connection.getsockname()[0]]
        name, headers = endpoint[0], {"x-backend": "@".join(endpoint)}
        if name.endswith("-authz"):
            return 200 if request.headers["cookie"] == credentials.SESSION_COOKIE else 403, {}, b""
        if name == PARTNER:
            # An open connection would hide the faults of DNS and TLS.
            headers["connection"] = "close"
        mode = self.backends.next_mode(endpoint)
        if mode == "hang":
            with self.backends.changed:
                self.backends.changed.wait_for(lambda: endpoint not in self.backends.modes, 30)
        if mode in ("hang", "close"):
            raise ConnectionAbortedError
        if name.endswith("-wrong"):
            return 404, headers, b""
        return int(mode) if mode.isdigit() else 200, headers, b"{}"


class Backends:
    """Needs its own network namespace."""

    def __init__(self):
        self.modes, self.counters, self.changed, self.tls = {}, {}, threading.Condition(), {}
        for network in ("10.1.0.0/16", OFFICE_ADDRESS, OUTSIDE_ADDRESS):
            subprocess.run(["ip", "route", "add", "local", network, "dev", "lo"], check=True)
        subprocess.run(["ip", "address", "add", DNS_ADDRESS, "dev", "lo"], check=True)
        subprocess.run(["nft", REFUSAL_RULES], check=True)
        for state in ("valid", "expired"):
            certificate = credentials.certificate(state, "partner")
            self.tls[state] = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self.tls[state].load_cert_chain(certificate.path, certificate.key_path)
        self.write_record()
        flags = ["--no-daemon", "--conf-file=", "--no-resolv", "--no-hosts", "--local=/#/", "--local-ttl=1", "--bind-interfaces"]
        self.dns = Process("dns", "dnsmasq", *flags, f"--listen-address={DNS_ADDRESS}", f"--addn-hosts={DIR / 'records'}")
        for port in (PORT, TLS_PORT):
            Application(port, self)

    def write_record(self):
        mode = self.modes.get((PARTNER, "east"))
        address = CLOSED_ADDRESS if mode == "wrong-record" else ADDRESSES[PARTNER, "east"]
        (DIR / "records").write_text("" if mode == "no-record" else f"{address} {credentials.PARTNER_HOSTNAME}\n")

    def set_mode(self, endpoint, mode):
        """Makes a pair of a service and a zone fail. Without a mode, it works again."""
        with self.changed:
            previous = self.modes.pop(endpoint, None)
            if mode:
                self.counters[endpoint] = itertools.count()
                self.modes[endpoint] = mode
            self.changed.notify_all()
        if "refuse" in (mode, previous):
            subprocess.run(["nft", "add" if mode else "delete", f"element ip backends closed {{ {ADDRESSES[endpoint]} }}"], check=True)
        if endpoint[0] == PARTNER:
            self.write_record()
            self.dns.child.send_signal(signal.SIGHUP)

    def next_mode(self, endpoint):
        """Returns what happens to the next request, or an empty string if it succeeds."""
        mode = self.modes.get(endpoint, "")
        if mode == "five-failures":
            return "500" if next(self.counters[endpoint]) < 5 else ""
        if mode.startswith("mostly-"):
            return mode.removeprefix("mostly-") if next(self.counters[endpoint]) % 10 else ""
        return mode
