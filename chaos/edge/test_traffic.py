"""Limits, CORS, sessions, error pages, compression and route filters."""

import collections
import gzip
import time
import zlib

import grpc
import websockets.sync.client

from chaos.harness.clients import HOST, Connection, open_socket, request
from chaos.harness.wait import wait_until
from chaos.local.resources import GATEWAY_API, backend, kubernetes, policy
from chaos.local.services import PAGE, SERVICES, Server

MIB = 1 << 20
HTML = {"accept": "text/html"}


def open_websocket(site, **options):
    return websockets.sync.client.connect(f"ws://{HOST}/socket", sock=open_socket(site.east, 80), max_size=None, **options)


def limit(target, requests, **spec):
    """Returns a RateLimitPolicy whose counters no earlier test has used."""
    return policy("RateLimitPolicy", f"limit-{time.time_ns()}", target, requests=requests, interval="10m", **spec)


def test_script_reads_refusals_of_other_origin(site, issuer, page):
    site.serve(
        *(site.route("page", hostnames=["app.example.com"]), site.route("api", "/api", method="PUT")),
        policy("AuthenticationPolicy", "api", site.on_route("api"), jwt=issuer.policy()),
        limit(site.on_route("api"), 2),
        policy("CORSPolicy", "api", site.on_route("api"), allowOrigins=["https://app.example.com"], allowMethods=["PUT"], allowHeaders=["authorization"], maxAge=0),
    )
    page.goto("https://app.example.com/")
    put = f"(headers) => fetch('https://{HOST}/api', {{method: 'PUT', headers}}).then((own) => own.status)"
    assert [page.evaluate(put, headers) for headers in (issuer.bearer(), {})] == [200, 401]
    wait_until(lambda: page.evaluate(put, issuer.bearer()) == 429)


def test_cached_response_serves_each_allowed_origin(site, page):
    origins = ["https://a.example.com", "https://b.example.com"]
    site.serve(
        *(site.route("pages", hostnames=["a.example.com", "b.example.com"]), site.route("api", "/api")),
        policy("CORSPolicy", "api", site.on_route("api"), allowOrigins=origins),
    )
    for origin in origins:
        page.goto(origin)
        assert page.evaluate(f"fetch('https://{HOST}/api/cached').then((own) => own.text())") == "1"
    assert "access-control-allow-origin" not in site.get("/api/open-to-all", {"origin": "https://other.example.com"}).headers


def test_sessions_stay_until_their_endpoint_stops(site):
    site.serve(site.route("app", services=["blue", "green"]), policy("SessionPersistencePolicy", "sticky", site.on_gateway()))
    connection, jars = Connection(site.east), [{} for _ in range(100)]

    def port_of(jar):
        response = connection.send("/", {"cookie": "; ".join(f"{name}={value}" for name, value in jar.items())})
        jar.update(line.split(";")[0].split("=", 1) for line in response.headers.get_all("set-cookie", []))
        return response.echo["port"]

    # Envoy has ejected the endpoint that the previous run stopped.
    wait_until(lambda: len({port_of({}) for _ in range(40)}) == 4, 120)
    ports = [port_of(jar) for jar in jars]
    assert len(set(ports)) == 4
    for _ in range(9):
        assert [port_of(jar) for jar in jars] == ports
    stopped, servers = SERVICES["blue"][1], site.deployment.servers
    servers[stopped].stop()
    try:
        assert [port_of(jar) != port for jar, port in zip(jars, ports)] == [port == stopped for port in ports]
    finally:
        servers[stopped] = Server(stopped)


def test_replicas_routes_and_hosts_share_one_limit(site):
    deployment, hosts = site.deployment, [HOST, "blog.example.com"]
    replicas = [site.east, "127.0.0.51", "127.0.0.52"]
    for address in replicas[1:]:
        deployment.add_proxy(site.proxy, "east", address)
    try:
        routes = [site.route(name, f"/{name}", hostnames=hosts) for name in "ab"]
        site.serve(*routes)
        for address in replicas:
            wait_until(lambda: request(address, "/a").status == 200)
        site.serve(*routes, limit(site.on_gateway(), 100, onError="Deny"))
        responses = [request(replicas[n % 3], "/" + "ab"[n // 3 % 2], host=hosts[n // 6 % 2]) for n in range(300)]
        # On a busy host, the zone's answer can be late. Such a request gets 503, and may have been counted.
        statuses = collections.Counter(response.status for response in responses)
        assert set(statuses) - {503} == {200, 429} and 100 - statuses[503] <= statuses[200] <= 100, statuses
        assert all(0 < int(response.headers["retry-after"]) <= 600 for response in responses if response.status == 429)
        wait_until(lambda: request(site.west, "/a").status == 200)

        site.serve(*routes, limit(site.on_gateway(), 1))
        wait_until(lambda: site.status("/a") == 429)
        deployment.processes["east"].stop()
        wait_until(lambda: site.status("/a") == 200)
        assert {request(address, "/a").status for address in replicas * 10} == {200}
    finally:
        if deployment.processes["east"].child.poll() is not None:
            deployment.processes["east"].start()
            deployment.wait_for_zone("east")
        for address in replicas[1:]:
            deployment.remove_proxy("east", address)


def test_body_limit_spares_streams(site):
    rpc = site.route("rpc", "/shop.Upload", ["rpc"])
    if not site.is_kuma:
        rules = [{"matches": [{"method": {"service": "shop.Upload"}}], "backendRefs": [backend("rpc")]}]
        rpc = kubernetes(GATEWAY_API, "GRPCRoute", "rpc", spec={"parentRefs": [{"name": "edge", "sectionName": "http"}], "hostnames": ["rpc.example.org"], "rules": rules})
    site.serve(site.route("app"), site.route("socket", "/socket", ["socket"]), rpc, policy("BodyLimitPolicy", "small", site.on_gateway(), maxRequestSize="1Mi"))
    assert site.get("/", method="POST", body=bytes(MIB)).echo["size"] == MIB
    assert site.status("/", {"content-length": str(MIB + 1)}, method="POST") == 413
    assert site.status("/", method="POST", body=iter([bytes(MIB), b"x"])) == 413
    with open_websocket(site) as connection:
        for _ in range(10):
            connection.send(bytes(MIB))
            assert len(connection.recv(30)) == MIB
    authority = HOST if site.is_kuma else "rpc.example.org"
    with grpc.insecure_channel(f"{site.east}:80", [("grpc.default_authority", authority)]) as channel:
        assert int(channel.stream_unary("/shop.Upload/Count")(iter([bytes(MIB)] * 10), timeout=30)) == 10 * MIB


def test_pages_replace_only_errors_of_gateway(site):
    text = "<p>Sorry: 100% of %REQ(:PATH)%</p>" + " " * 20_000
    pages = [{"statuses": [404, 503], "body": {"configMapRef": {"name": "pages", "key": "error.html"}}}]
    documents = [site.route("app", "/app"), kubernetes("v1", "ConfigMap", "pages", data={"error.html": text})]
    error_pages = policy("ErrorPagePolicy", "pages", site.on_gateway(), pages=pages)
    site.serve(*documents, error_pages)
    # Nothing listens on the port of the service `authz`. If an earlier test has revealed that, --wait would report it.
    site.serve(*documents, error_pages, site.route("down", "/down", ["authz"]), flags=())
    wait_until(lambda: site.status("/down") == 503)
    answers = [(own.status, own.body.decode() == text) for own in (site.get(path, HTML) for path in ("/none", "/down", "/app/unavailable"))]
    assert answers == [(404, True), (503, True), (503, False)]
    assert site.get("/none", {"accept": "application/json"}).body.decode() != text

    maintenance = {"retryAfter": "10m", "exceptSourceIPs": ["127.0.0.2"]}
    site.serve(*documents, policy("ErrorPagePolicy", "pages", site.on_gateway(), pages=pages, maintenance=maintenance))
    closed = site.get("/app", HTML)
    assert (closed.status, closed.headers["retry-after"], closed.body.decode()) == (503, "600", text)
    assert site.get("/app").headers["retry-after"] == "600"
    assert site.status("/app", source="127.0.0.2") == 200


def test_compression_keeps_ranges_and_streams(site):
    site.serve(
        *(site.route("app"), site.route("plain", "/plain")),
        policy("CompressionPolicy", "all", site.on_gateway(), encodings=["br", "gzip"]),
        policy("CompressionPolicy", "off", site.on_route("plain"), encodings=[]),
    )
    browser = {"accept-encoding": "gzip, deflate, br, zstd"}
    assert site.get("/large", browser).headers["content-encoding"] == "br"
    assert gzip.decompress(site.get("/large", {"accept-encoding": "gzip"}).body) == PAGE
    assert site.get("/plain/large", browser).body == PAGE
    partial = site.get("/large", {**browser, "range": "bytes=0-1999"})
    assert (partial.status, partial.body) == (206, PAGE[:2000])

    # The application sends a part only when the client has the one before.
    response, decoder, received = Connection(site.east).start("/parts", {"accept-encoding": "gzip"}), zlib.decompressobj(31), b""
    for count in (1, 2, 3):
        while len(received) < count * len(PAGE):
            received += decoder.decompress(response.read1())
        site.deployment.app.next_part.release()
    assert received == PAGE * 3


def test_route_filters_answer_and_rewrite(site):
    content_type = "text/plain; literal=%PROTOCOL%"
    site.serve(
        *(site.route("robots", "/robots.txt"), site.route("users", "/users")),
        policy("HTTPRouteFilter", "robots", site.on_route("robots"), directResponse={"contentType": content_type, "body": {"inline": "User-agent: *"}}),
        policy("HTTPRouteFilter", "users", site.on_route("users"), pathRewrite={"pattern": "^/users/([0-9]+)/(.*)$", "substitution": r"/\2/\1"}),
    )
    robots = site.get("/robots.txt")
    assert (robots.status, robots.headers["content-type"], robots.body) == (200, content_type, b"User-agent: *")
    assert site.get("/users/7/orders?page=2").echo["path"] == "/orders/7?page=2"


def test_pages_keep_the_headers_of_their_status(site, issuer):
    site.serve(
        *(site.route("api", "/api"), site.route("limited", "/limited"), limit(site.on_route("limited"), 1)),
        policy("AuthenticationPolicy", "api", site.on_route("api"), jwt=issuer.policy()),
        policy("ErrorPagePolicy", "pages", site.on_gateway(), pages=[{"statuses": [401, 429], "body": {"inline": "Sorry"}}]),
    )
    refused = site.get("/api", HTML)
    assert (refused.body, refused.headers["www-authenticate"][:6], refused.headers["retry-after"]) == (b"Sorry", "Bearer", None)
    wait_until(lambda: site.status("/limited") == 429)
    limited = site.get("/limited", HTML)
    assert limited.body == b"Sorry" and int(limited.headers["retry-after"]) > 0


def test_sessions_outlast_the_start_and_end_of_a_split(site):
    def serve(*services):
        site.serve(site.route("app", services=services), policy("SessionPersistencePolicy", "sticky", site.on_gateway()))

    def port_of(jar):
        response = site.get("/", {"cookie": "; ".join(f"{name}={value}" for name, value in jar.items())})
        jar.update(line.split(";")[0].split("=", 1) for line in response.headers.get_all("set-cookie", []))
        return response.echo["port"]

    clients = []
    for services in (["green"], ["app", "green"], ["green"]):
        serve(*services)
        # In another order than at first, which round robin would repeat.
        for port, jar in sorted(clients, key=lambda client: client[0]):
            assert port_of(jar) == port or port not in SERVICES["green"]
        clients += [(port_of(jar), jar) for jar in [{} for _ in range(30)]]
    assert len({port for port, _ in clients}) == 3


def test_limit_counts_each_client_and_warns_of_missing_key(site, issuer):
    claim = "https://example.com/tenant"
    site.serve(
        *(site.route("api", "/api"), site.route("app")),
        policy("AuthenticationPolicy", "api", site.on_route("api"), jwt=issuer.policy()),
        policy("ClientTrafficPolicy", "balancer", site.on_gateway(), clientAddress={"trustedSources": ["127.0.0.2"]}),
        limit(site.on_route("api"), 1, key=[{"claim": [claim]}]),
        limit(site.on_route("app"), 1, key=[{"header": "X-Real-IP"}]),
    )
    for address in ("::ffff:192.0.2.1", "::ffff:192.0.2.2"):
        assert site.status("/", {"x-forwarded-for": address}, source="127.0.0.2") == 200
        wait_until(lambda: site.status("/", {"x-forwarded-for": address[7:]}, source="127.0.0.2") == 429)
    for tenant in (123456781, 123456782, True, ["a"], ["b"], "a", None):
        assert site.status("/api", issuer.bearer(**{claim: tenant})) == 200
        wait_until(lambda: site.status("/api", issuer.bearer(**{claim: tenant})) == 429)
    wait_until(lambda: "RateLimitKeyMissing" in site.deployment.run("status", "-o", "json").stdout)


def test_default_compression_covers_wasm_and_json_suffix(site):
    types = {"wasm": "application/wasm", "problem": "application/problem+json; charset=utf-8", "png": "image/png"}
    answers = [policy("HTTPRouteFilter", name, site.on_route(name), directResponse={"contentType": value, "body": {"inline": "a" * 2000}}) for name, value in types.items()]
    site.serve(*(site.route(name, f"/{name}") for name in types), *answers, policy("CompressionPolicy", "all", site.on_gateway(), encodings=["br"]))
    assert [site.get(f"/{name}", {"accept-encoding": "br"}).headers["content-encoding"] for name in types] == ["br", "br", None]
