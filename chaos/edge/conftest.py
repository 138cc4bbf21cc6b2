"""One deployment for all tests. A test that takes `site` runs once for each route API."""

import itertools

import pytest

from chaos.edge.providers import Program, Provider
from chaos.local import services
from chaos.local.browser import open_page
from chaos.local.deployment import PROXIES, ZONES, Deployment, clear_directory
from chaos.local.resources import APIS, Site, certificate_secrets
from chaos.local.services import SERVICES, Certificate

ISSUER_PORTS = itertools.count(7000)
# It takes minutes and turns on mTLS, so it runs only if it is named, as in `make test-policies`.
collect_ignore = ["test_fields.py"]


@pytest.fixture(scope="session")
def deployment(request):
    clear_directory()
    # Every node and zone repeats the work of each write.
    is_small = all(item.get_closest_marker("one_zone") for item in request.session.items)
    nodes, zones = (1, {"east": ZONES["east"]}) if is_small else (3, ZONES)
    # `public` stands for a CA in the host's trust store, and `ca` for one that a policy must name.
    public = Certificate.create("public")
    deployment = Deployment(nodes=nodes, zones=zones, SSL_CERT_FILE=str(public.path), SSL_CERT_DIR="", TORII_GLOBAL_TENANT_NETWORKS="127.0.0.0/24")
    deployment.ca, deployment.public = Certificate.create("ca"), Certificate.create("localhost", "localhost", ca=public)
    deployment.wildcard = Certificate.create("wildcard", "*.example.com", "localhost", ca=deployment.ca)
    deployment.servers = {port: services.Server(port) for name in ("app", "blue", "green") for port in SERVICES[name][1:]}
    deployment.app = deployment.servers[SERVICES["app"][1]]
    deployment.grpc = services.start_grpc_server(SERVICES["rpc"][1])
    services.start_websocket_server(SERVICES["socket"][1])
    deployment.add_services(SERVICES, zones)
    deployment.torii("apply", "-f", "-", documents=certificate_secrets("wildcard", deployment.wildcard))
    for kind, (_, first) in PROXIES.items():
        for index, zone in enumerate(zones):
            deployment.add_proxy(kind, zone, f"127.0.0.{first + index}")
    yield deployment
    deployment.stop()


@pytest.fixture(params=APIS)
def site(request, deployment):
    deployment.app.requests.clear()
    return Site(deployment, request.param)


@pytest.fixture
def issuer(deployment):
    """An issuer that no zone knows yet."""
    issuer = services.Issuer(next(ISSUER_PORTS))
    yield issuer
    issuer.stop()


@pytest.fixture(scope="session")
def token_requests(deployment):
    """Starts the OpenID Connect provider, and returns a function that counts its requests for tokens."""
    program = Program("oidc_provider")
    provider = Provider(program, deployment.wildcard, port=9443)
    yield lambda: len(provider.logins() + provider.refreshes())
    provider.stop()
    program.stop()


@pytest.fixture
def page(site):
    """A page of Chromium, for which the hosts below example.com are the site's proxy in east."""
    arguments = [
        f"--host-resolver-rules=MAP *.example.com {site.east}",
        # Otherwise Chromium uses HTTP/3 only with a public CA.
        *("--enable-quic", "--origin-to-force-quic-on=shop.example.com:1"),
    ]
    with open_page(site.deployment.wildcard.parsed, *arguments) as page:
        yield page
