"""Certificates from Pebble, the test server of Let's Encrypt."""

import datetime
import http.client
import json
import os
import signal
import subprocess
import threading
import time

import pytest
from cryptography import x509

from chaos.harness.clients import HOST, open_socket
from chaos.harness.name_server import CHALLENGE, DELEGATED, NameServer
from chaos.harness.wait import wait_until
from chaos.local.deployment import Process
from chaos.local.resources import GATEWAY_API, Site, ca_bundle, from_guide, kubernetes, policy, secret

ADDRESS = "127.0.0.153"
DIRECTORY = "https://localhost:14000/dir"
OTHER = "blog.example.com"
REFUSED = "refused.test"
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

    def start(address, seconds, certificate=deployment.wildcard, flags=(), names=HOST):
        hosts.write_text(f"127.0.0.1 localhost\n{address} {names}\n")
        settings = {
            **{"listenAddress": "127.0.0.1:14000", "httpPort": 80, "tlsPort": 443},
            **{"certificate": str(certificate.path), "privateKey": str(certificate.key_path)},
            "domainBlocklist": [REFUSED],
            "profiles": {"default": {"description": "The only profile", "validityPeriod": seconds}},
        }
        file = deployment.write("pebble.json", json.dumps({"pebble": settings}))
        started.append(Process(f"pebble-{time.time_ns()}", "pebble", "-config", file, *flags, PEBBLE_VA_NOSLEEP="1", PEBBLE_AUTHZREUSE="0"))
        wait_until(lambda: open_socket("127.0.0.1", 14000, server_name="localhost").close() is None)
        return started[-1]

    yield start
    for process in started:
        process.stop()


@pytest.fixture
def name_server(deployment):
    server = NameServer(ADDRESS, lambda *command: Process("knot", *command))
    yield server
    server.close()


def names_of(certificate):
    return set(certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value.get_values_for_type(x509.DNSName))


def served_certificate(address, host=HOST):
    with open_socket(address, 443, server_name=host) as connection:
        return x509.load_der_x509_certificate(connection.getpeercert(binary_form=True))


def serve_other_host(site):
    listeners = {name: LISTENERS[name] for name in ("http", "blog")}
    site.serve(site.route("blog", hostnames=[OTHER], listener="blog"), gateway=site.gateway(listeners))


def order(site, *documents, **fields):
    """Serves shop.example.com with a new certificate. Each Pebble needs a new account, and so a new URL."""
    name = f"shop-{time.time_ns()}"
    spec = {"dnsNames": [HOST], "secretName": name, "directory": f"{DIRECTORY}?{name}", "acceptTerms": True, "caRef": {"name": "ca"}}
    certificate = policy("ACMECertificate", name, **(spec | fields), **({"mesh": "default"} if site.is_kuma else {}))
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


def states(deployment):
    return deployment.torii("get", "acmecertificates", "-n", "shop")


def dynamic_updates(name_server):
    """Returns the Secret and the `dns01` of the guide."""
    key, certificate = from_guide("automatic-certificates.md", 3, KEY_IN_BASE64=name_server.key, **{"ns.example.com": ADDRESS})
    return key, {**certificate["spec"]["dns01"], "resolver": ADDRESS}


def test_failing_names_stop_neither_order_nor_renewal(deployment, start_pebble):
    site = Site(deployment, "HTTPRoute")
    start_pebble(site.east, 60)
    serve_other_host(site)
    first = order(site, dnsNames=[HOST, "unresolved.example.com", REFUSED], contact="ops@example.com")
    assert names_of(first) == {HOST}
    assert "NamesMissing" in states(deployment)
    wait_until(lambda: f"lacks unresolved.example.com, {REFUSED}" in " ".join(deployment.run("status").stdout.split()))
    wait_until(lambda: served_certificate(site.west) == first)
    with Handshakes(site, HOST) as handshakes:
        wait_until(lambda: len(handshakes.serials) > 1, 70)
    assert handshakes.failures == []


def test_dynamic_updates_prove_wildcard(site, start_pebble, name_server):
    start_pebble(site.east, 90 * 86400, flags=("-dnsserver", f"{ADDRESS}:53"))
    serve_other_host(site)
    key, dns01 = dynamic_updates(name_server)
    certificate = order(site, key, dnsNames=["example.com", "*.example.com"], dns01=dns01)
    assert names_of(certificate) == {"example.com", "*.example.com"}
    assert name_server.texts(CHALLENGE) == []


def test_webhook_gets_target_of_cname(deployment, start_pebble, name_server):
    site, calls = Site(deployment, "HTTPRoute"), []
    start_pebble(site.east, 90 * 86400, flags=("-dnsserver", f"{ADDRESS}:53"))
    serve_other_host(site)
    with name_server.webhook(calls) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        webhook = {"url": f"http://127.0.0.1:{server.server_port}", "secretRef": {"name": "hook"}}
        try:
            order(site, secret("hook", value="Bearer test"), dns01={"webhook": webhook, "resolver": ADDRESS})
        finally:
            server.shutdown()
    assert calls == [("/present", DELEGATED, "Bearer test"), ("/cleanup", DELEGATED, "Bearer test")]


def test_status_fails_before_expiry_while_dns_server_is_down(deployment, start_pebble, name_server):
    site = Site(deployment, "HTTPRoute")
    start_pebble(site.east, 60, flags=("-dnsserver", f"{ADDRESS}:53"))
    serve_other_host(site)
    key, dns01 = dynamic_updates(name_server)
    first = order(site, key, dns01=dns01)
    name_server.process.stop()
    wait_until(lambda: "ExpiresSoon" in deployment.run("status").stdout, 70)
    assert datetime.datetime.now(datetime.timezone.utc) < first.not_valid_after_utc
    assert served_certificate(site.east) == first
    name_server.process.start()
    # A changed credential ends the backoff.
    key["stringData"]["key"] += "\n"
    deployment.torii("apply", "-f", "-", "--owner=test", documents=[key])
    wait_until(lambda: served_certificate(site.east) != first, 60)


def test_new_domain_is_one_route(deployment, start_pebble):
    site = Site(deployment, "HTTPRoute")
    start_pebble(site.east, 90 * 86400, deployment.public, names=f"{HOST} {OTHER}")
    [gateway] = from_guide("automatic-certificates.md", 2, letsencrypt=f"{DIRECTORY}?routes")
    routes = [site.route("app"), site.route("blog", hostnames=[OTHER])]
    site.serve(routes[0], gateway=gateway, flags=("--wait=2m",))
    connection = http.client.HTTPConnection(HOST)
    connection.sock = open_socket(site.east, 443, server_name=HOST)

    def is_kept_open():
        connection.request("GET", "/")
        response = connection.getresponse()
        response.read()
        return response.status == 200 and not response.will_close

    assert is_kept_open()
    site.serve(*routes, gateway=gateway, flags=("--wait=2m",))
    for host in (HOST, OTHER):
        assert names_of(wait_until(lambda host=host: served_certificate(site.west, host))) == {host}
    assert is_kept_open()
    connection.close()
    refused = site.try_serve(routes[0], site.route("foreign", hostnames=["example.net"]), gateway=gateway)
    assert "no certificate on port 443 matches example.net" in " ".join((refused.stdout + refused.stderr).split())
    wait_until(lambda: OTHER not in states(deployment))
    assert "example.net" not in states(deployment)


def test_route_keeps_certificate_until_wildcard_is_issued(deployment, start_pebble, name_server):
    site = Site(deployment, "HTTPRoute")
    start_pebble(site.east, 90 * 86400, deployment.public, flags=("-dnsserver", f"{ADDRESS}:53"))
    key, dns01 = dynamic_updates(name_server)

    def serve(names, *documents):
        spec = {"dnsNames": names, "routeHostnames": ["*"], "dns01": dns01, "secretName": "moved", "directory": f"{DIRECTORY}?moved"}
        certificate = policy("ACMECertificate", "moved", acceptTerms=True, **spec)
        return site.try_serve(site.route("app"), certificate, *documents, gateway=site.gateway(secrets={"https": "moved"}))

    assert serve([], key).returncode == 0
    with Handshakes(site, HOST) as handshakes:
        # The order fails without the key.
        assert serve(["*.example.com"]).returncode == 3
        assert HOST in states(deployment) and names_of(served_certificate(site.east)) == {HOST}
        serve(["*.example.com"], key)
        wait_until(lambda: names_of(served_certificate(site.east)) == {"*.example.com"})
    assert handshakes.failures == []


class Tenant:
    """A user who may write routes, listeners and certificates in the namespace `team`, for shop.example.com and its subdomains."""

    def __init__(self, deployment):
        self.deployment = deployment
        self.documents = []
        types = ["HTTPRoute", "ListenerSet", "ACMECertificate", "TLSSecret", "OpaqueSecret"]
        role = {"type": "AccessRole", "name": "team", "rules": [{"types": types, "access": ["READ", "CREATE", "UPDATE", "DELETE", "USE"]}]}
        binding = {"subjects": [{"type": "User", "name": "team"}], "roles": ["team"], "scope": {"namespaces": ["team"], "hostnames": [HOST, f"*.{HOST}"]}}
        deployment.torii("apply", "-f", "-", documents=[role, {"type": "AccessRoleBinding", "name": "team", **binding}])
        self.token = deployment.torii("generate", "user-token", "--name=team")

    def try_apply(self, document):
        document = {**document, "metadata": {**document["metadata"], "namespace": "team"}}
        self.documents.append(document)
        return self.deployment.run("apply", "-f", "-", f"--token={self.token}", documents=[document])

    def apply(self, document):
        result = self.try_apply(document)
        assert result.returncode == 0, result.stdout + result.stderr

    def wait_for_problem(self, text):
        wait_until(lambda: text in " ".join(self.deployment.run("status", f"--token={self.token}").stdout.split()), 90)


@pytest.fixture
def tenant(deployment):
    tenant = Tenant(deployment)
    yield tenant
    for kind, name in {(document["kind"], document["metadata"]["name"]) for document in tenant.documents}:
        deployment.torii("delete", kind.replace("Secret", "OpaqueSecret"), name, "-n", "team", "--ignore-not-found")


def test_tenant_orders_only_its_names_with_its_key(deployment, start_pebble, name_server, tenant):
    site = Site(deployment, "HTTPRoute")
    pebble = start_pebble(site.east, 60, deployment.public, flags=("-dnsserver", f"{ADDRESS}:53"))
    key, dns01 = dynamic_updates(name_server)
    gateway = site.gateway({name: LISTENERS[name] for name in ("http", "blog")})
    gateway["spec"]["allowedListeners"] = {"namespaces": {"from": "All"}}
    site.serve(key, gateway=gateway)
    listener = {"name": "shop", "protocol": "HTTPS", "port": 443, "hostname": HOST, "tls": {"certificateRefs": [{"name": "tls"}]}}
    tenant.apply(kubernetes(GATEWAY_API, "ListenerSet", "shop", spec={"parentRef": {"name": "edge", "namespace": "shop"}, "listeners": [listener]}))

    def certificate(names=(HOST,), dns01=dns01):
        return policy("ACMECertificate", "tls", dnsNames=names, dns01=dns01, secretName="tls", directory=f"{DIRECTORY}?tenant", acceptTerms=True)

    tenant.apply(certificate())
    tenant.wait_for_problem("Secret team/tsig: not found")
    webhook = {"webhook": {"url": "https://localhost", "secretRef": {"name": "tsig"}}}
    assert "only an administrator" in tenant.try_apply(certificate(dns01=webhook)).stderr
    assert "not allowed" in tenant.try_apply(certificate([HOST, "*.example.com"])).stderr
    # The role allows this wildcard and the key could prove it, but no listener serves it.
    tenant.apply(certificate([HOST, f"*.{HOST}"]))
    tenant.apply(key)
    tenant.wait_for_problem(f"does not serve *.{HOST}")
    wait_until(lambda: "no Gateway confirms" in deployment.torii("get", "acmestatus", "tls", "-n", "team", "-o=json"), 90, interval=1)
    assert "Added order" not in pebble.log.read_text()
    tenant.apply(certificate(dns01={**dns01, "resolver": "127.0.1.1"}))
    tenant.wait_for_problem("not a public address")
    tenant.apply(certificate())
    first = wait_until(lambda: served_certificate(site.east), 120)
    assert names_of(first) == {HOST}

    # A renewal does not need the confirmation of every zone.
    deployment.processes["west"].stop()
    try:
        wait_until(lambda: served_certificate(site.east) != first, 120, interval=1)
    finally:
        deployment.processes["west"].start()
        deployment.wait_for_zone("west")


def test_route_of_tenant_gets_certificate_but_not_its_key(deployment, start_pebble, name_server, tenant):
    site = Site(deployment, "HTTPRoute")
    start_pebble(site.east, 90 * 86400, deployment.public, flags=("-dnsserver", f"{ADDRESS}:53"))
    key, dns01 = dynamic_updates(name_server)
    template = policy("ACMECertificate", "teams", routeHostnames=["*"], dns01=dns01, secretName="teams", directory=f"{DIRECTORY}?teams", acceptTerms=True)
    gateway = site.gateway(secrets={"https": "teams"})
    gateway["spec"]["listeners"][1]["allowedRoutes"] = {"namespaces": {"from": "All"}}
    site.serve(key, template, gateway=gateway, flags=())

    def route(hostname):
        document = site.route("app", hostnames=[hostname], redirect=True)
        document["spec"]["parentRefs"][0]["namespace"] = "shop"
        return document

    assert "not allowed" in tenant.try_apply(route("example.com")).stderr
    tenant.apply(route(HOST))
    wait_until(lambda: HOST in states(deployment) and names_of(served_certificate(site.east)) == {HOST}, 120)
    assert HOST in deployment.torii("get", "tlssecrets", "-n", "shop")
    assert HOST not in deployment.run("get", "tlssecrets", "-n", "shop", f"--token={tenant.token}").stdout
