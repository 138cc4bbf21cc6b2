"""What happens to connections and requests while policies change."""

import itertools
import os
import random
import threading
import time

import bcrypt

from chaos.edge.test_authentication import CLIENT_SECRET
from chaos.edge.test_traffic import HTML, open_websocket
from chaos.harness.clients import HOST, Connection
from chaos.local.deployment import DRAIN_SECONDS
from chaos.local.resources import backend, ca_bundle, policy, secret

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


def test_no_request_without_credentials_reaches_protected_backend(site, issuer, token_requests):
    """Every generated state protects /secret/N in some way, and leaves /open alone. Clients never have credentials."""
    seed = int(os.environ.get("TORII_EDGE_SEED", time.time()))
    print(f"TORII_EDGE_SEED={seed}")
    generator, app = random.Random(seed), site.deployment.app
    oidc = {"issuer": "https://localhost:9443", "clientId": "gateway", "clientSecretRef": {"name": "login"}, "caRef": {"name": "ca"}}
    restrictions = [
        *(("AuthenticationPolicy", spec) for spec in ({"jwt": issuer.policy()}, {"oidc": oidc}, {"basic": {"secretRef": {"name": "staff"}}})),
        *(("AuthenticationPolicy", {"apiKey": {"secretRef": {"name": name}}}) for name in ("keys", "absent")),
        ("AuthenticationPolicy", {"jwt": {"providers": [{"issuer": "http://127.0.0.1:9"}]}}),
        ("AuthorizationPolicy", {"sourceIPs": {"allow": ["192.0.2.0/24"]}}),
        ("AuthorizationPolicy", {"allow": [{"claims": [{"claim": ["sub"], "anyOf": ["jo"]}]}]}),
        *(("AuthorizationPolicy", {"external": {"protocol": "GRPC", "backendRef": backend(name)}}) for name in ("rpc", "absent")),
    ]
    others = [(kind, spec) for kind, versions in http_policies(issuer).items() for spec, _ in versions if kind.startswith(("B", "C", "E", "R", "S"))]
    data = [secret("staff", users=USERS), secret("keys", web="key"), secret("login", secret=CLIENT_SECRET), ca_bundle("ca", site.deployment.ca)]
    names = (f"generated-{number}" for number in itertools.count())

    def state():
        routes = {next(names): f"/secret/{number}" for number in generator.sample(range(3), generator.randint(1, 3))}
        hosts = generator.choice([[HOST], ["*.example.com"], [HOST, "blog.example.com"]])
        documents = [site.route(name, path, hostnames=hosts) for name, path in routes.items()]
        # From 50 hosts, a MeshGateway has a route table for each.
        for group in range(generator.choice([0, 0, 4])):
            documents.append(site.route(f"filler-{group}", "/filler", hostnames=[f"host-{group}-{n}.example.com" for n in range(15)]))
        all_routes = [[site.on_route(name)] for name in routes]
        for targets in generator.choice([all_routes, [[site.on_gateway()]], [[site.on_gateway("http"), site.on_gateway("https")]]]):
            kind, spec = generator.choice(restrictions)
            documents.append(policy(kind, next(names), *targets, **spec))
            # A route cannot opt out of what its gateway demands.
            if targets not in all_routes and generator.random() < 0.3:
                documents.append(policy("AuthenticationPolicy", next(names), *generator.choice(all_routes), none={}))
        for kind, spec in generator.sample(others, generator.randint(0, 3)):
            documents.append(policy(kind, next(names), *generator.choice([*all_routes, [site.on_gateway()]]), **spec))
        if generator.random() < 0.15:
            documents.append(policy("ClientTrafficPolicy", next(names), site.on_gateway(), headers={"maxSize": generator.choice(["50Ki", "70Ki"])}))
        generator.shuffle(documents)
        return [*documents, *data, site.route("open", "/open", ["blue"])]

    site.serve(site.route("open", "/open", ["blue"]))
    is_done, statuses = threading.Event(), []

    def send(tls):
        connection = None
        for number in range(200_000):
            if is_done.wait(0.002):
                return
            try:
                connection = connection or Connection(site.east, tls=tls)
                statuses.append(connection.send(f"/secret/{number % 3}").status)
            except Exception:
                # A ClientTrafficPolicy drains connections.
                connection = None

    senders = [threading.Thread(target=send, args=(tls,)) for tls in (False, True)]
    for sender in senders:
        sender.start()
    try:
        for _ in range(int(os.environ.get("TORII_EDGE_CHANGES", 40))):
            result = site.try_serve(*state(), flags=generator.choice([(), (), ("--wait=30s",)]))
            assert result.returncode in (0, 3), (seed, result.stderr)
        site.serve(site.route("open", "/open", ["blue"]))
    finally:
        is_done.set()
        for sender in senders:
            sender.join()
    assert app.requests == [] and 200 not in statuses, f"TORII_EDGE_SEED={seed}"
    assert {401, 403, 500} & set(statuses) and site.status("/open") == 200, f"TORII_EDGE_SEED={seed}"
