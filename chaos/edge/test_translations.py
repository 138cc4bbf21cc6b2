"""Sends requests through the policies of translations.yaml, which people wrote for Envoy Gateway and Traefik."""

import fnmatch
import http.server
import itertools
import string
import threading
import urllib.parse
from pathlib import Path

import bcrypt
import pytest
import yaml

from chaos.edge.test_authentication import CLIENT_SECRET, basic
from chaos.harness.clients import HOST, request
from chaos.local.resources import Site, ca_bundle, policy, secret
from chaos.local.services import Server, start_grpc_server

TABLE = Path(__file__).with_name("translations.yaml").read_text()
# `htpasswd -B` writes the prefix 2y.
USERS = "jo:" + bcrypt.hashpw(b"correct", bcrypt.gensalt(5)).decode().replace("$2b$", "$2y$")
# Status remembers that a service was stopped, so no port is used twice.
PORTS = itertools.count(7700)
MAX_REDIRECTS = 10


class Portal(Server):
    """An authorization service that needs a session, and names its user."""

    def respond(self, received, size):
        super().respond(received, size)
        if received.headers["cookie"] != "session=valid":
            return 302, {"location": "https://id.example.com/"}, b""
        return 200, {"authorization": "Bearer of-the-portal", "x-authentik-username": "jo", "remote-user": "jo", "set-cookie": "seen=1"}, b""


class ProviderService(http.server.BaseHTTPRequestHandler):
    """Leads to the provider without TLS, like its Service, and records the paths."""

    def relay(self):
        self.server.paths.add(self.path)
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        headers = {name: self.headers[name] for name in ("authorization", "content-type") if name in self.headers}
        answer = request("127.0.0.1", self.path, headers, self.command, body or None, host=self.headers["host"], server_name="localhost", port=9443)
        self.send_response_only(answer.status)
        self.send_header("content-length", len(answer.body))
        self.send_header("connection", "close")
        self.end_headers()
        self.wfile.write(answer.body)

    protocol_version = "HTTP/1.1"
    do_GET = do_POST = relay


def check_headers(headers, expected):
    """`expected` has a shell pattern for each header, or `None` if it must be absent."""
    for name, pattern in expected.items():
        assert name not in headers if pattern is None else fnmatch.fnmatchcase(headers.get(name, ""), pattern), (name, dict(headers))


class Scenario:
    """The services of one case, and a client that keeps its cookies."""

    def __init__(self, site, issuer):
        self.site, self.issuer, self.cookies = site, issuer, {}
        self.portal, self.grpc_port = Portal(next(PORTS)), next(PORTS)
        self.grpc = start_grpc_server(self.grpc_port)
        self.provider = http.server.ThreadingHTTPServer(("127.0.0.1", next(PORTS)), ProviderService)
        self.provider.paths = set()
        threading.Thread(target=self.provider.serve_forever, args=(0.05,), daemon=True).start()

    def stop_services(self):
        if self.portal:
            self.portal.stop()
            self.grpc.stop(None).wait()
        self.portal = None

    def load(self, source):
        ports = {"HTTP_PORT": self.portal.server_port, "GRPC_PORT": self.grpc_port, "ISSUER_PORT": self.issuer.server_port}
        cases = yaml.safe_load(string.Template(TABLE).substitute(ports, ISSUER=self.issuer.url, PROVIDER_PORT=self.provider.server_port))
        return next(case for case in cases if case["source"] == source)

    def send(self, url, headers, **options):
        parts = urllib.parse.urlsplit(url)
        address, jar = self.site.east if parts.hostname == HOST else "127.0.0.1", self.cookies.setdefault(parts.hostname, {})
        if jar:
            headers = {"cookie": "; ".join(f"{name}={value}" for name, value in jar.items()), **headers}
        path = url.removeprefix(f"https://{parts.netloc}")
        answer = request(address, path, headers, host=parts.netloc, server_name=parts.hostname, port=parts.port or 443, **options)
        jar.update(line.split(";")[0].split("=", 1) for line in answer.headers.get_all("set-cookie", []))
        return answer

    def log_in(self):
        url = f"https://{HOST}/"
        for _ in range(MAX_REDIRECTS):
            if not (location := self.send(url, {"sec-fetch-mode": "navigate"}).headers["location"]):
                return
            url = urllib.parse.urljoin(url, location)
        pytest.fail(f"the login does not end: {url}")

    def check_request(self, path="/", headers=(), token=None, password=None, log_in=False, stop_services=False, status=200, response=None, backend=None, service=None, provider=None, **options):
        """Sends a request, after `log_in` or `stop_services`. `token` has the claims of its bearer token.

        `response`, `backend` and `service` are the headers that the client, the application and the authorization service must get.
        `provider` has all paths that the provider's Service must have got.
        """
        if log_in:
            self.log_in()
        if stop_services:
            self.stop_services()
        sent = dict(headers) | (self.issuer.bearer(**token) if token else {}) | (basic("jo", password) if password else {})
        answer = self.send(f"https://{HOST}{path}", sent, **options)
        assert answer.status == status, answer
        check_headers(answer.headers, response or {})
        if backend:
            check_headers(answer.echo["headers"], backend)
        if provider:
            assert self.provider.paths == set(provider)
        if service:
            # Health checks have no cookie.
            asked = [entry for entry in self.portal.requests if "cookie" in entry["headers"]][-1]
            check_headers({":path": asked["path"], **asked["headers"]}, service)


@pytest.fixture
def scenario(deployment, issuer, token_requests):
    scenario = Scenario(Site(deployment, "HTTPRoute"), issuer)
    yield scenario
    scenario.stop_services()
    scenario.provider.shutdown()
    scenario.provider.server_close()


@pytest.mark.parametrize("source", [case["source"] for case in yaml.safe_load(TABLE)])
def test_translated_policy_admits_and_refuses(scenario, source):
    site, case = scenario.site, scenario.load(source)
    # Status remembers the failed requests of a route.
    name = source.split("/")[0].lower()
    target = site.on_gateway() if case.get("onGateway") else site.on_route(name)
    filters = [{"type": "ResponseHeaderModifier", "responseHeaderModifier": case["responseHeaders"]}] if "responseHeaders" in case else []
    documents = [
        site.route(name, listener="https", filters=filters),
        *(secret("staff", users=USERS), secret("login", secret=CLIENT_SECRET), ca_bundle("ca", site.deployment.ca)),
        *(policy(kind, name, target, **spec) for kind, spec in case.get("policies", {}).items()),
    ]
    if "rejected" in case:
        result = site.try_serve(*documents)
        assert result.returncode == 1 and case["rejected"] in result.stderr, result
        return
    site.serve(*documents)
    for entry in case["requests"]:
        scenario.check_request(**entry)
