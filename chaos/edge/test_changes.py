"""What happens to connections and requests while policies change."""

import time

import bcrypt

from chaos.edge.test_traffic import HTML, open_websocket
from chaos.harness.clients import Connection
from chaos.local.deployment import DRAIN_SECONDS
from chaos.local.resources import backend, policy, secret

USERS = "jo:" + bcrypt.hashpw(b"correct", bcrypt.gensalt(4)).decode()


def http_policies(issuer):
    """Returns each kind with two specs. Each spec has a request, and a test of the response that fails without the policy."""

    def status(expected, path="/", **options):
        return lambda connection: connection.send(path, **options).status == expected

    def header(name, value, path="/", headers=None):
        return lambda connection: value in connection.send(path, headers).headers.get(name, "")

    def page(text):
        spec = {"pages": [{"statuses": [503], "from": "Any", "body": {"inline": text}}]}
        return spec, lambda connection: connection.send("/unavailable", HTML).body == text.encode()

    def cors(origin):
        return {"allowOrigins": [origin]}, header("access-control-allow-origin", origin, headers={"origin": origin})

    def each(make, *values):
        return [make(value) for value in values]

    return {
        "AuthenticationPolicy": [({"jwt": issuer.policy()}, status(401)), ({"basic": {"secretRef": {"name": "staff"}}}, header("www-authenticate", "Basic"))],
        "AuthorizationPolicy": [({"sourceIPs": {"deny": ["127.0.0.1"]}}, status(403)), ({"external": {"backendRef": backend("authz")}}, status(503))],
        "BodyLimitPolicy": each(lambda size: ({"maxRequestSize": size}, status(413, method="POST", body=bytes(size + 1))), 100, 10),
        "CompressionPolicy": each(lambda own: ({"encodings": [own]}, header("content-encoding", own, "/large", {"accept-encoding": own})), "br", "zstd"),
        "CORSPolicy": each(cors, "https://a.example.com", "https://b.example.com"),
        "ErrorPagePolicy": each(page, "first", "second"),
        "HTTPRouteFilter": each(lambda code: ({"directResponse": {"statusCode": code}}, status(code)), 201, 202),
        "RateLimitPolicy": each(lambda count: ({"requests": count, "interval": "1s"}, header("x-ratelimit-limit", str(count))), 1000, 2000),
        "SessionPersistencePolicy": each(lambda name: ({"sessionName": name}, header("set-cookie", name)), "first", "second"),
    }


def change_each_policy(site, issuer):
    """Adds, changes and deletes each kind of HTTP policy. Returns the number of connections that this closed."""
    base = [site.route("app"), site.route("socket", "/socket", ["socket"]), secret("staff", users=USERS)]
    site.serve(*base)
    idle, closed = Connection(site.east), 0
    with open_websocket(site) as websocket:
        for kind, versions in http_policies(issuer).items():
            target = site.on_route("app") if kind == "HTTPRouteFilter" else site.on_gateway()
            connection = Connection(site.east)
            assert connection.send().status == 200
            for spec, is_obeyed in versions:
                site.serve(*base, policy(kind, "changing", target, **spec))
                # Envoy closes a connection whose request it has not read to the end.
                assert is_obeyed(Connection(site.east) if kind == "BodyLimitPolicy" else connection), (kind, spec)
            site.serve(*base)
            assert not is_obeyed(connection), kind
        # Nothing marks the end of a drain that must not happen.
        time.sleep(DRAIN_SECONDS + 1)
        for use in (idle.send, lambda: (websocket.send("ping"), websocket.recv(30))):
            try:
                use()
            except Exception:
                closed += 1
    return closed


def test_policy_changes_close_no_connection(site, issuer):
    assert change_each_policy(site, issuer) == 0
