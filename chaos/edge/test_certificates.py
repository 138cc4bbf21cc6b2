"""Certificates from Pebble, the test server of Let's Encrypt."""

import datetime
import json
import os
import signal
import subprocess
import threading
import time

import pytest
from cryptography import x509

from chaos.harness.clients import HOST, open_socket
from chaos.harness.wait import wait_until
from chaos.local.deployment import Process
from chaos.local.resources import Site, ca_bundle, from_guide, policy

DIRECTORY = "https://localhost:14000/dir"
OTHER = "blog.example.com"
LISTENERS = {"http": ("HTTP", 80, None), "shop": ("HTTPS", 443, HOST), "blog": ("HTTPS", 443, OTHER)}


@pytest.fixture(scope="module")
def hosts(deployment):
    """The hosts file of this mount namespace, from which Pebble resolves names."""
    file = deployment.write("hosts", "127.0.0.1 localhost\n")
    subprocess.run(["mount", "--bind", file, "/etc/hosts"], check=True)
    return file


@pytest.fixture
def start_pebble(deployment, hosts):
    """Returns a function that starts Pebble, for which shop.example.com has `address`. Certificates last `seconds`."""
    started = []

    def start(address, seconds, certificate=deployment.wildcard):
        hosts.write_text(f"127.0.0.1 localhost\n{address} {HOST}\n")
        settings = {
            **{"listenAddress": "127.0.0.1:14000", "httpPort": 80, "tlsPort": 443},
            **{"certificate": str(certificate.path), "privateKey": str(certificate.key_path)},
            "profiles": {"default": {"description": "The only profile", "validityPeriod": seconds}},
        }
        file = deployment.write("pebble.json", json.dumps({"pebble": settings}))
        started.append(Process(f"pebble-{time.time_ns()}", "pebble", "-config", file, PEBBLE_VA_NOSLEEP="1", PEBBLE_AUTHZREUSE="0"))
        wait_until(lambda: open_socket("127.0.0.1", 14000, server_name="localhost").close() is None)
        return started[-1]

    yield start
    for process in started:
        process.stop()


def served_certificate(address, host=HOST):
    with open_socket(address, 443, server_name=host) as connection:
        return x509.load_der_x509_certificate(connection.getpeercert(binary_form=True))


def serve_other_host(site):
    listeners = {name: LISTENERS[name] for name in ("http", "blog")}
    site.serve(site.route("blog", hostnames=[OTHER], listener="blog"), gateway=site.gateway(listeners))


def order(site, *documents):
    """Serves shop.example.com with a new certificate. Each Pebble needs a new account, and so a new URL."""
    name = f"shop-{time.time_ns()}"
    spec = {"dnsNames": [HOST], "secretName": name, "directory": f"{DIRECTORY}?{name}", "acceptTerms": True, "caRef": {"name": "ca"}}
    certificate = policy("ACMECertificate", name, **spec, **({"mesh": "default"} if site.is_kuma else {}))
    routes = [site.route("app", hostnames=[HOST], listener="shop"), site.route("blog", hostnames=[OTHER], listener="blog")]
    site.serve(*routes, *documents, ca_bundle("ca", site.deployment.ca), certificate, gateway=site.gateway(LISTENERS, {"shop": name}), flags=())
    return wait_until(lambda: served_certificate(site.east), 120)


class Handshakes(threading.Thread):
    """Connects to a host in both zones until the end of a `with` block, and records the certificates and failures."""

    def __init__(self, site, host):
        super().__init__()
        self.site, self.host, self.is_done, self.serials, self.failures = site, host, threading.Event(), set(), []

    def run(self):
        while not self.is_done.wait(0.05):
            for address in (self.site.east, self.site.west):
                try:
                    now, certificate = datetime.datetime.now(datetime.timezone.utc), served_certificate(address, self.host)
                    assert certificate.not_valid_after_utc > now, "expired"
                    self.serials.add(certificate.serial_number)
                except (OSError, AssertionError) as error:
                    self.failures.append(f"{address}: {error}")

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.is_done.set()
        self.join()


def test_one_order_serves_all_zones(site, issuer, start_pebble):
    pebble = start_pebble(site.west, 90 * 86400)
    serve_other_host(site)
    with Handshakes(site, OTHER) as other:
        jwt = policy("AuthenticationPolicy", "api", site.on_gateway(), jwt=issuer.policy())
        certificate = order(site, site.route("redirect", listener="http", redirect=True), jwt)
        wait_until(lambda: served_certificate(site.west) == certificate)
    assert other.failures == [] and len(other.serials) == 1
    assert pebble.log.read_text().count("Added order") == 1
    assert site.status("/", issuer.bearer(), tls=True) == 200
    assert (site.status("/", issuer.bearer()), site.status("/.well-known/acme-challenge/a.b")) == (302, 401)


def test_listener_option_of_guide_is_enough(deployment, start_pebble):
    site = Site(deployment, "HTTPRoute")
    start_pebble(site.east, 90 * 86400, deployment.public)
    [gateway] = from_guide("automatic-certificates.md", 0, letsencrypt=DIRECTORY)
    site.serve(site.route("app"), gateway=gateway, flags=("--wait=2m",))
    assert "Pebble" in served_certificate(site.west).issuer.rfc4514_string()
    assert site.status(tls=True) == 200
    assert "torii.io/Issued" in deployment.torii("describe", "acmecertificate", "shop-tls", "-n", "shop")


def test_short_certificates_are_renewed_across_leader_failure(deployment, start_pebble):
    site, minutes = Site(deployment, "HTTPRoute"), float(os.environ.get("TORII_EDGE_MINUTES", 5))
    pebble = start_pebble(site.east, 60)
    serve_other_host(site)
    first = order(site)
    wait_until(lambda: served_certificate(site.west) == first)

    def count(event):
        return pebble.log.read_text().count(event)

    with Handshakes(site, HOST) as handshakes:
        end = time.monotonic() + 60 * minutes
        leader = deployment.processes[deployment.leader()]
        wait_until(lambda: count("Added order") > 1, 90)
        leader.stop(signal.SIGKILL)
        try:
            wait_until(lambda: len(handshakes.serials) > 1)
        finally:
            leader.start()
        wait_until(lambda: time.monotonic() > end and len(handshakes.serials) > 2 and len(handshakes.serials) == count("Issued certificate"), 60 * minutes + 90)
    assert handshakes.failures == []
    # A renewal is due after two thirds of the lifetime, or when the CA suggests it.
    assert len(handshakes.serials) <= 3 + 60 * minutes / 20
