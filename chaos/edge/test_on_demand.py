"""Domains whose certificates Envoy loads from the agent during their first handshake."""

import pytest
from cryptography import x509

from chaos.harness.clients import Connection, open_socket
from chaos.harness.wait import wait_until
from chaos.local.resources import GATEWAY_API, Site, ca_bundle, certificate_secrets, kubernetes, policy
from chaos.local.services import Certificate


class Domains(Site):
    """A Gateway with a ListenerSet, a Secret and a route for each NAME.test."""

    def __init__(self, deployment):
        super().__init__(deployment, "HTTPRoute")
        self.documents = {}

    def add(self, name):
        host = f"{name}.test"
        certificate = Certificate.create(host, host, ca=self.deployment.ca)
        listener = {"name": "https", "protocol": "HTTPS", "port": 443, "hostname": host, "tls": {"certificateRefs": [{"name": name}]}}
        listeners = kubernetes(GATEWAY_API, "ListenerSet", name, spec={"parentRef": {"name": "edge"}, "listeners": [listener]})
        route = self.route(name, hostnames=[host])
        route["spec"]["parentRefs"] = [{"kind": "ListenerSet", "name": name}]
        self.documents[name] = [listeners, route, certificate_secrets(name, certificate)[0]]
        return certificate

    def apply(self, *others, flags=("--wait=60s",), **settings):
        gateway = self.gateway({"https": ("HTTPS", 443, "*.example.com")})
        gateway["spec"]["allowedListeners"] = {"namespaces": {"from": "Same"}}
        loading = policy("ClientTrafficPolicy", "domains", self.on_gateway(), tls={"certificateLoading": "OnDemand"}, **settings)
        self.serve(loading, *(document for domain in self.documents.values() for document in domain), *others, gateway=gateway, flags=flags)

    def answer(self, server_name, host=None, **options):
        """Returns the status, or `None` if the handshake fails."""
        try:
            return self.status(tls=True, server_name=server_name, host=host or server_name, ca=self.deployment.ca, **options)
        except TimeoutError:
            raise
        except OSError:
            return None

    def presented(self, server_name):
        with open_socket(self.east, 443, server_name=server_name) as connection:
            return x509.load_der_x509_certificate(connection.getpeercert(binary_form=True))


@pytest.fixture
def domains(deployment):
    domains = Domains(deployment)
    domains.add("a")
    domains.add("b")
    domains.apply()
    return domains


def test_host_must_be_server_name(domains):
    for server_name, host, status in [
        ("a.test", "a.test", 200),
        ("A.Test", "a.test", 200),
        ("a.test", "A.TEST:443", 200),
        ("a.test", "b.test", 421),
        ("a.test", "shop.example.com", 421),
        ("shop.example.com", "a.test", 421),
        ("unknown.test", "a.test", None),
    ]:
        assert domains.answer(server_name, host) == status, (server_name, host)


def test_changes_close_no_connection(domains):
    connection = Connection(domains.east, "a.test", tls=True)
    assert (connection.send().status, domains.answer("b.test"), domains.answer("c.test")) == (200, 200, None)
    renewed = domains.add("a")
    domains.add("c")
    del domains.documents["b"]
    domains.apply()
    assert domains.answer("c.test") == 200
    wait_until(lambda: domains.presented("a.test") == renewed.parsed and domains.answer("b.test") is None)
    response = connection.send()
    assert (response.status, response.headers["connection"]) == (200, None)


def test_missing_certificate_affects_only_its_domain(domains):
    domains.add("waiting")
    domains.documents["waiting"].pop()
    domains.add("later")
    domains.apply(flags=())
    wait_until(lambda: domains.answer("later.test") == 200)
    assert (domains.answer("waiting.test"), domains.answer("a.test")) == (None, 200)


def test_policy_of_listener_set_applies_only_to_its_domain(domains):
    domains.apply(policy("AuthorizationPolicy", "office", {"kind": "ListenerSet", "name": "b"}, sourceIPs={"allow": ["192.0.2.0/24"]}))
    assert [domains.answer(name) for name in ("a.test", "b.test", "B.TEST")] == [200, 403, 403]
    assert domains.answer("a.test", "b.test") == 421


def test_client_certificate_is_verified(domains, deployment):
    domains.apply(ca_bundle("clients", deployment.ca), clientCertificate={"caRef": {"name": "clients"}})
    wait_until(lambda: domains.answer("a.test") is None)
    assert domains.answer("a.test", certificate=deployment.public) is None
    assert domains.answer("a.test", certificate=deployment.wildcard) == 200


def test_first_handshake_needs_no_zone(domains, deployment):
    domains.add("unused")
    domains.apply()
    zone = deployment.processes["east"]
    zone.stop()
    try:
        assert domains.answer("unused.test") == 200
    finally:
        zone.start()
        deployment.wait_for_zone("east")
