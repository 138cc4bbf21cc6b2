"""Address rules, authorization services, client addresses and client certificates."""

import ssl
import time

import pytest

from chaos.edge.http3 import http3_status
from chaos.edge.test_authentication import CLIENT_SECRET, check_tokens
from chaos.harness.clients import HOST, open_socket, request
from chaos.harness.wait import wait_until
from chaos.local.deployment import Process
from chaos.local.resources import GATEWAY_API, Site, backend, ca_bundle, from_guide, kubernetes, policy
from chaos.local.services import SERVICES, AuthorizationServer, Certificate, less_common_keys

OFFICE, BALANCER, STRANGER = "127.0.0.1", "127.0.0.2", "127.0.0.3"
ADMINS = [{"claims": [{"claim": ["groups"], "anyOf": ["admin"]}]}]


def three_restrictions(site, issuer):
    return [
        *(site.route("app"), site.route("admin", "/admin")),
        policy("AuthorizationPolicy", "office", site.on_gateway(), sourceIPs={"allow": [OFFICE]}),
        policy("AuthenticationPolicy", "api", site.on_gateway(), jwt=issuer.policy()),
        policy("AuthorizationPolicy", "admins", site.on_route("admin"), allow=ADMINS),
    ]


def test_second_client_traffic_policy_keeps_certificates_and_client_address(site):
    ca = site.deployment.ca
    first = {"clientCertificate": {"caRef": {"name": "clients"}}, "clientAddress": {"trustedSources": ["127.0.0.1"]}}
    site.serve(
        site.route("app", listener="https"),
        ca_bundle("clients", ca),
        policy("ClientTrafficPolicy", "first", site.on_gateway(), **first),
        policy("ClientTrafficPolicy", "second", site.on_gateway("https"), timeouts={"request": "60s"}),
        policy("AuthorizationPolicy", "inside", site.on_gateway(), sourceIPs={"allow": ["127.0.0.0/8"]}),
    )
    with pytest.raises(OSError):
        site.get(tls=True)
    options = {"tls": True, "certificate": Certificate.create("merged", "client.example.com", ca=ca)}
    assert site.status(**options) == 200
    assert site.status("/", {"x-forwarded-for": "192.0.2.1"}, **options) == 403


def test_restrictions_of_gateway_and_route_add_up(site, issuer):
    site.serve(*three_restrictions(site, issuer))
    admin = issuer.bearer(groups=["admin"])
    assert site.status("/admin", admin) == 200
    assert site.status("/admin", admin, source=STRANGER) == 403
    assert site.status("/admin") == 401
    assert site.status("/admin", issuer.bearer()) == 403
    assert site.status("/", issuer.bearer()) == 200
    explained = site.deployment.run("explain", f"http://{HOST}/admin", site.selector, "--zone=east", f"--client-ip={STRANGER}")
    assert "403" in explained.stdout and "office" in explained.stdout, explained


def test_http3_has_the_same_restrictions(site, issuer, page):
    http3 = policy("ClientTrafficPolicy", "http3", site.on_gateway(), http3={})
    site.serve(*three_restrictions(site, issuer), http3)
    check_tokens(lambda headers: http3_status(site.east, "/", headers), issuer)
    assert [http3_status(site.east, "/admin", issuer.bearer(groups=[own])) for own in ("admin", "x")] == [200, 403]

    site.serve(site.route("app"), http3)
    protocol = "performance.getEntriesByType('navigation')[0].nextHopProtocol"
    wait_until(lambda: page.goto(f"https://{HOST}/") and page.evaluate(protocol) == "h3")
    site.serve(site.route("app"), http3, policy("AuthorizationPolicy", "office", site.on_gateway(), sourceIPs={"deny": [OFFICE]}))
    assert http3_status(site.east) == 403


@pytest.mark.parametrize("form", ["policy", "filter"])
def test_authorization_service_decides(site, form):
    service = {"protocol": "HTTP", "backendRef": backend("authz"), "http": {"allowedResponseHeaders": ["x-user", "x-team"]}}
    if form == "policy":
        site.serve(site.route("app"), policy("AuthorizationPolicy", "check", site.on_route("app"), external=service))
    else:
        # Only an HTTPRoute has the filter.
        site = Site(site.deployment, "HTTPRoute") if site.is_kuma else site
        site.serve(site.route("app", filters=[{"type": "ExternalAuth", "externalAuth": service}]))
    assert site.status("/", {"authorization": "200"}) == 503
    server = AuthorizationServer(SERVICES["authz"][1])
    try:
        received = wait_until(lambda: site.get("/", {"authorization": "200", "x-user": "forged", "x-team": "forged"}).echo["headers"])
        assert (received["x-user"], received.get("x-team")) == ("jo", None)
        assert site.get("/", {"authorization": "302"}).headers["location"] == "https://id.example.com/"
        assert [site.status("/", {"authorization": own}) for own in ("302", "403", "500")] == [302, 403, 503]
    finally:
        server.stop()


def test_grpc_authorization_service_decides(site):
    service = {"protocol": "GRPC", "backendRef": backend("rpc")}
    site.serve(site.route("app"), policy("AuthorizationPolicy", "check", site.on_gateway(), external=service))
    assert [site.status("/", {"x-word": word}) for word in ("sesame", "barley")] == [200, 403]


def test_oauth2_proxy_logs_in_and_refreshes_once(site, page, token_requests):
    proxy = Process(
        *("oauth2-proxy", "oauth2-proxy", "--http-address=0.0.0.0:4180", "--upstream=static://200", "--email-domain=*"),
        *("--provider=oidc", "--oidc-issuer-url=https://localhost:9443", f"--provider-ca-file={site.deployment.ca.path}"),
        *("--client-id=proxy", f"--client-secret={CLIENT_SECRET}", f"--redirect-url=https://{HOST}/oauth2/callback"),
        *("--scope=openid email", "--code-challenge-method=S256", f"--cookie-secret={'0123456789abcdef' * 2}", "--cookie-refresh=8s"),
        *("--set-xauthrequest", "--reverse-proxy", "--skip-provider-button"),
    )
    try:
        wait_until(lambda: request("127.0.0.1", "/ping", port=4180).status == 200)
        [login] = from_guide("login.md", 1, HTTPRoute=site.kind)
        site.serve(site.route("admin", "/orders"), site.route("login", "/oauth2", ["login"]), login)
        before = token_requests()
        received = page.goto(f"https://{HOST}/orders?page=2").json()
        assert (received["path"], received["headers"]["x-auth-request-email"]) == ("/orders?page=2", "jo@example.com")
        logged_in = token_requests()
        assert logged_in > before
        wait_until(lambda: page.goto(f"https://{HOST}/orders").ok and token_requests() > logged_in)
        refreshed, started = token_requests(), time.monotonic()
        assert page.evaluate("(async () => { for (let n = 0; n < 4; n++) if (!(await fetch('/orders')).ok) return n })()") is None
        assert token_requests() - refreshed <= (time.monotonic() - started) // 7
    finally:
        proxy.stop()


def test_only_trusted_proxies_state_the_client_address(site):
    client = "192.0.2.7"
    documents = [
        *(site.route("app"), site.route("office", "/office"), site.route("limited", "/limited")),
        policy("AuthorizationPolicy", "office", site.on_route("office"), sourceIPs={"allow": ["192.0.2.0/24"]}),
        policy("RateLimitPolicy", f"once-{time.time_ns()}", site.on_route("limited"), requests=1, interval="1h", key=[{"clientAddress": True}]),
    ]
    forged = {"x-forwarded-for": client, "x-real-ip": "192.0.2.9", "x-forwarded-host": "forged", "forwarded": "for=192.0.2.9"}
    site.serve(*documents)
    received = site.get("/", forged).echo["headers"]
    assert not {"x-real-ip", "forwarded"} & set(received)
    assert received.get("x-forwarded-host") == (None if site.is_kuma else HOST)
    assert site.get("/", forged, source=STRANGER).echo["headers"]["x-forwarded-for"] == STRANGER

    site.serve(*documents, policy("ClientTrafficPolicy", "balancer", site.on_gateway(), clientAddress={"trustedSources": [BALANCER]}))
    assert [site.status("/office", forged, source=source, tls=True) for source in (BALANCER, STRANGER)] == [200, 403]
    assert site.get("/", forged, source=BALANCER).echo["headers"]["x-real-ip"] == client
    received = site.get("/", forged, source=STRANGER).echo["headers"]
    assert [received[name] for name in ("x-real-ip", "x-forwarded-for", "x-forwarded-host", "x-forwarded-port")] == [STRANGER, STRANGER, HOST, "80"]
    for source, expected in ((BALANCER, [200, 200, 429]), (STRANGER, [200, 429, 429])):
        assert [site.status("/limited", {"x-forwarded-for": f"192.0.2.{last}"}, source=source) for last in (1, 2, 2)] == expected

    address = {"trustedSources": [BALANCER], "proxyProtocol": True}
    site.serve(*documents, policy("ClientTrafficPolicy", "balancer", site.on_gateway(), clientAddress=address))
    preamble = f"PROXY TCP4 {client} {site.east} 4711 443\r\n".encode()
    assert site.get("/office", source=BALANCER, preamble=preamble, tls=True).echo["headers"]["x-real-ip"] == client
    for options in ({"source": STRANGER, "preamble": preamble}, {"source": BALANCER}):
        with pytest.raises(OSError):
            site.get("/office", tls=True, **options)


def test_client_settings_keep_slashes_and_underscores(site):
    site.serve(site.route("app"))
    assert (site.status("/a%2Fb"), site.status("/", {"x_name": "1"})) == ((307, 400) if site.is_kuma else (200, 200))
    settings = {"escapedSlashes": "Keep", "headers": {"underscores": "Allow", "maxSize": "2Ki"}, "tls": {"maxVersion": "1.2"}}
    site.serve(site.route("app"), policy("ClientTrafficPolicy", "settings", site.on_gateway(), **settings))
    received = site.get("/a%2Fb", {"x_name": "1"}).echo
    assert (received["path"], received["headers"]["x_name"]) == ("/a%2Fb", "1")
    assert site.status("/", {"x-large": "x" * 3000}) == 431
    assert open_socket(site.east, 443, server_name=HOST).version() == "TLSv1.2"


def test_reused_connection_cannot_skip_client_certificate(site, page):
    deployment, protected = site.deployment, "ops.example.com"
    listeners = {"open": ("HTTPS", 443, site.hostname), "ops": ("HTTPS", 443, protected)}
    site.serve(
        *(site.route("app", services=["blue"], listener="open"), site.route("ops", hostnames=[protected], listener="ops")),
        ca_bundle("ca", deployment.ca),
        policy("ClientTrafficPolicy", "all", site.on_gateway(), http3={}),
        policy("ClientTrafficPolicy", "ops", site.on_gateway("ops"), http3={}, clientCertificate={"caRef": {"name": "ca"}, "forward": True}),
        policy("AuthorizationPolicy", "ops", site.on_route("ops"), allow=[{"clientCertificate": {"dnsNames": ["jo.example.com"]}}]),
        gateway=site.gateway(listeners),
    )
    assert page.goto(f"https://{HOST}/").ok
    assert page.evaluate(f"fetch('https://{protected}/', {{mode: 'no-cors', credentials: 'include', signal: AbortSignal.timeout(3000)}}).then(() => 1, () => 1)")
    assert site.status("/", host=protected, server_name=HOST, tls=True) == 421
    assert http3_status(site.east, host=protected, server_name=HOST) == 421
    assert http3_status(site.east, host=protected) is None
    with pytest.raises((ssl.SSLError, ConnectionError)):
        site.get("/", host=protected, tls=True)
    jo, kim = (Certificate.create(name, f"{name}.example.com", ca=deployment.ca) for name in ("jo", "kim"))
    assert site.status("/", host=protected, tls=True, certificate=kim) == 403
    assert deployment.app.requests == []
    assert "DNS=jo.example.com" in site.get("/", host=protected, tls=True, certificate=jo).echo["headers"]["x-forwarded-client-cert"]
    for name, key in less_common_keys().items():
        other = Certificate.create(name, "jo.example.com", ca=deployment.ca, key=key)
        assert site.status("/", host=protected, tls=True, certificate=other) == 200, name


@pytest.mark.parametrize("api", ["HTTPRoute", "MeshGatewayRoute"])
def test_address_rule_closes_tcp_connections(deployment, api):
    site = Site(deployment, api)
    if site.is_kuma:
        route = {**site.route("raw"), "conf": {"tcp": {"rules": [{"backends": [{"destination": {"kuma.io/service": backend("app")["name"]}}]}]}}}
    else:
        route = kubernetes(GATEWAY_API, "TCPRoute", "raw", spec={"parentRefs": [{"name": "edge"}], "rules": [{"backendRefs": [backend("app")]}]})
    ranges = {"allow": ["127.0.0.0/30"], "deny": [BALANCER]}
    site.serve(route, policy("AuthorizationPolicy", "office", site.on_gateway(), sourceIPs=ranges), gateway=site.gateway({"raw": ("TCP", 81, None)}))
    assert site.status("/", port=81) == 200
    for source in (BALANCER, "127.0.0.4"):
        with pytest.raises(OSError):
            site.get("/", port=81, source=source)


def test_extension_ref_closes_rule_until_its_policy_exists(deployment):
    site = Site(deployment, "HTTPRoute")
    route = site.route("app", filters=[{"type": "ExtensionRef", "extensionRef": {"group": "torii.io", "kind": "AuthorizationPolicy", "name": "office"}}])
    assert site.try_serve(route).returncode == 3
    wait_until(lambda: site.status("/") == 500)
    site.serve(route, policy("AuthorizationPolicy", "office", sourceIPs={"allow": [OFFICE]}))
    assert [site.status("/", source=source) for source in (OFFICE, STRANGER)] == [200, 403]


def test_claim_rule_matches_numbers(site, issuer):
    site.serve(
        site.route("app"),
        policy("AuthenticationPolicy", "api", site.on_gateway(), jwt=issuer.policy()),
        policy("AuthorizationPolicy", "tenant", site.on_gateway(), allow=[{"claims": [{"claim": ["tenant"], "anyOf": ["42", "007"]}]}]),
    )
    assert [site.status("/", issuer.bearer(tenant=tenant)) for tenant in (42, "42", [1, 42], 43, 7)] == [200, 200, 200, 403, 403]


def test_only_trusted_cdn_states_the_address_in_its_header(site):
    name, client = "cf-connecting-ip", "192.0.2.7"
    site.serve(
        *(site.route("app"), site.route("office", "/office")),
        policy("AuthorizationPolicy", "office", site.on_route("office"), sourceIPs={"allow": [client]}),
        policy("ClientTrafficPolicy", "cdn", site.on_gateway(), clientAddress={"trustedSources": [BALANCER], "header": name.upper()}),
    )
    assert [site.status("/office", {name: client}, source=source) for source in (BALANCER, STRANGER)] == [200, 403]
    assert site.status("/office", {"x-forwarded-for": client}, source=BALANCER) == 403
    assert name not in site.get("/", {name: client}, source=STRANGER).echo["headers"]
    for value, expected in ((f"192.0.2.1, {client}:4711", client), ("[2001:db8::1]:4711", "2001:db8::1"), ("unknown", BALANCER)):
        assert site.get("/", {name: value}, source=BALANCER).echo["headers"]["x-real-ip"] == expected


def test_keys_come_from_a_backend(site, issuer):
    host = {"group": "torii.io", "kind": "Host", "name": "127.0.0.1", "port": int(issuer.url.rsplit(":", 1)[1])}
    provider = {"issuer": issuer.url, "jwks": {"url": "http://id.auth.svc/keys", "backendRef": host}}
    site.serve(site.route("app"), policy("AuthenticationPolicy", "api", site.on_gateway(), jwt={"providers": [provider]}))
    assert [site.status("/", headers) for headers in (issuer.bearer(), {})] == [200, 401]
    listing = site.deployment.run("get", "authenticationpolicies")
    assert "Served" in listing.stdout.split(), listing
