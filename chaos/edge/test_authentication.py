"""Tokens, API keys, passwords and logins."""

import base64
import concurrent.futures
import time

import bcrypt
import pytest

from chaos.harness.clients import Connection, request
from chaos.harness.wait import wait_until
from chaos.local.deployment import DIR, proxy_name
from chaos.local.resources import Site, ca_bundle, from_guide, policy, secret

CLIENT_SECRET = "a secret+with/symbols"
ROLES = "https://example.com/roles"


def basic(user, password):
    return {"authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def check_tokens(status, issuer):
    """`status` returns the status of a request with the given headers."""
    tokens = [
        issuer.bearer(),
        issuer.bearer("bearer"),
        issuer.bearer("bEAREr"),
        issuer.bearer("BEARER"),
        {},
        issuer.bearer(exp=int(time.time()) - 120),
        issuer.bearer(exp=None),
        issuer.bearer(aud="other"),
    ]
    assert [status(token) for token in tokens] == [200, 200, 200, 200, 401, 401, 401, 403]


def test_only_valid_tokens_pass(site, issuer):
    site.serve(site.route("app", "/app"), policy("AuthenticationPolicy", "api", site.on_gateway(), jwt=issuer.policy()))
    check_tokens(lambda headers: site.status("/app", headers), issuer)
    assert site.status("/no-route") == 401
    assert site.status("/no-route", issuer.bearer()) == 404


def test_route_replaces_only_overridable_authentication(site, issuer):
    documents = [site.route("app"), site.route("open", "/open"), policy("AuthenticationPolicy", "open", site.on_route("open"), none={})]
    jwt = issuer.policy(claimToHeaders=[{"claim": ["sub"], "header": "x-user"}])
    site.serve(*documents, policy("AuthenticationPolicy", "api", site.on_gateway(), jwt=jwt))
    assert site.status("/open") == 401
    wait_until(lambda: "not overridable" in site.deployment.run("status").stdout)

    site.serve(*documents, policy("AuthenticationPolicy", "api", site.on_gateway(), jwt=jwt, overridable=True))
    assert "x-user" not in site.get("/open", {"x-user": "forged"}).echo["headers"]
    assert site.status("/") == 401


def test_missing_secret_closes_only_its_routes(site):
    site.serve(site.route("app"), site.route("admin", "/admin"))
    keys = policy("AuthenticationPolicy", "admin", site.on_route("admin"), apiKey={"secretRef": {"name": "absent"}})
    result = site.try_serve(site.route("app", services=["blue"]), site.route("admin", "/admin"), keys)
    assert result.returncode == 3 and "Secret shop/absent not found" in result.stdout + result.stderr, result
    wait_until(lambda: site.get("/").echo["port"] != site.deployment.app.server_port)
    wait_until(lambda: site.status("/admin") == 500)


def test_claims_decide_and_become_headers(site, issuer):
    headers = [{"claim": [ROLES], "header": "x-roles"}, {"claim": ["sub"], "header": "x-user"}]
    site.serve(
        site.route("app"),
        policy("AuthenticationPolicy", "api", site.on_route("app"), jwt=issuer.policy(claimToHeaders=headers)),
        policy("AuthorizationPolicy", "admins", site.on_route("app"), allow=[{"claims": [{"claim": ["groups"], "anyOf": ["admin"]}]}]),
    )
    assert [site.status("/", issuer.bearer(groups=groups)) for groups in ("admin", ["admin", "x"], ["x"], None)] == [200, 200, 403, 403]
    assert site.get("/", issuer.bearer(groups="admin", **{ROLES: "editor"})).echo["headers"]["x-roles"] == "editor"
    received = site.get("/", {**issuer.bearer(groups="admin"), "x-roles": "forged", "x-user": "forged"}).echo["headers"]
    assert (received.get("x-roles"), received["x-user"]) == (None, "jo")


@pytest.mark.parametrize("api", ["HTTPRoute", "MeshGatewayRoute"])
def test_keys_rotate_and_outlive_their_issuer(deployment, issuer, api):
    site = Site(deployment, api)
    site.serve(site.route("app"), policy("AuthenticationPolicy", "api", site.on_gateway(), jwt=issuer.policy()))
    connection, old = Connection(site.east), issuer.bearer()
    assert connection.send("/", old).status == 200
    issuer.rotate()
    new = issuer.bearer()
    wait_until(lambda: connection.send("/", new).status == 200, 60)
    assert connection.send("/", old).status == 401

    issuer.stop()
    restarted = [deployment.processes[name] for name in ("east", proxy_name(site.east))]
    for process in restarted:
        process.stop()
    for process in restarted:
        process.start()
    deployment.wait_for_zone("east")
    wait_until(lambda: site.status("/", new) == 200)
    assert site.status("/") == 401
    wait_until(lambda: "stay in use, because fetching fails" in deployment.run("status").stdout)


def test_wrong_passwords_delay_nobody_else(site):
    users = "jo:" + bcrypt.hashpw(b"correct", bcrypt.gensalt(10)).decode()
    site.serve(
        *(site.route("app"), site.route("staff", "/staff"), secret("staff", users=users)),
        policy("AuthenticationPolicy", "staff", site.on_route("staff"), basic={"secretRef": {"name": "staff"}, "realm": "staff"}),
    )
    assert site.get("/staff").headers["www-authenticate"].startswith('Basic realm="staff"')
    received = site.get("/staff", {**basic("jo", "correct"), "x-user": "forged"}).echo["headers"]
    assert (received["x-user"], received.get("authorization")) == ("jo", None)

    # The known user and the other route must be served while wrong passwords are still waiting for their check.
    with concurrent.futures.ThreadPoolExecutor(40) as pool:
        guesses = [pool.submit(site.status, "/staff", basic("jo", f"guess-{number}")) for number in range(80)]
        concurrent.futures.wait(guesses, return_when=concurrent.futures.FIRST_COMPLETED)
        assert (site.status("/staff", basic("jo", "correct")), site.status("/")) == (200, 200)
        assert not all(guess.done() for guess in guesses)
    assert {guess.result() for guess in guesses} <= {401, 429, 503}


def test_exempt_backend_gets_no_credential_of_gateway(site):
    users = "jo:" + bcrypt.hashpw(b"correct", bcrypt.gensalt(4)).decode()
    places = [{"header": "x-api-key"}, {"query": "key"}, {"cookie": "key"}]
    methods = [{"basic": {"secretRef": {"name": "staff"}}}, {"apiKey": {"secretRef": {"name": "keys"}, "from": places}}]
    site.serve(
        *(site.route("app"), site.route("open", "/open"), secret("staff", users=users), secret("keys", web="a-key")),
        policy("AuthenticationPolicy", "all", site.on_gateway(), anyOf=methods, exemptRoutes=[site.on_route("open")]),
    )
    sent = {**basic("jo", "correct"), "x-api-key": "a-key", "cookie": "theme=dark; key=a-key"}
    echo = site.get("/open?page=2&key=a-key", sent).echo
    assert echo["path"] == "/open?page=2" and echo["headers"]["cookie"] == "theme=dark"
    assert not {"authorization", "x-api-key"} & set(echo["headers"])
    assert site.get("/open", {"authorization": "Bearer own"}).echo["headers"]["authorization"] == "Bearer own"


@pytest.mark.parametrize("is_on_gateway", [True, False])
def test_route_without_login_gets_none_of_its_cookies(site, token_requests, is_on_gateway):
    client_secret, login, _ = from_guide("login.md", 0, CLIENT_SECRET=CLIENT_SECRET)
    settings = {**login["spec"]["oidc"], "issuer": "https://localhost:9443", "caRef": {"name": "ca"}}
    exempt = {"exemptRoutes": [site.on_route("open")]} if is_on_gateway else {}
    target = site.on_gateway("https") if is_on_gateway else site.on_route("app")
    documents = [
        *(site.route("app", listener="https"), site.route("open", "/open", listener="https"), site.route("tools", "/tools", listener="other")),
        ca_bundle("ca", site.deployment.ca),
        policy("AuthenticationPolicy", "login", target, oidc=settings, **exempt),
    ]
    gateway = site.gateway({"https": ("HTTPS", 443, None), "other": ("HTTPS", 8443, None)})

    def assert_cookies_are_hidden():
        cookies = {"cookie": "torii-0123abcd-refresh=a; theme=dark; torii-0123abcd-id=b"}
        assert site.get("/open", cookies, tls=True).echo["headers"]["cookie"] == "theme=dark"
        # Browsers send cookies to all ports.
        assert site.get("/tools", cookies, tls=True, port=8443).echo["headers"]["cookie"] == "theme=dark"

    site.serve(*documents, client_secret, gateway=gateway)
    assert_cookies_are_hidden()
    # Sessions outlast a mistake that closes their login.
    site.try_serve(*documents, gateway=gateway)
    wait_until(lambda: site.status("/", tls=True) >= 500)
    assert_cookies_are_hidden()


def test_api_keys_name_their_client_and_are_never_shown(site):
    deployment, key = site.deployment, "key-that-no-output-has"
    documents = [site.route("app"), policy("AuthenticationPolicy", "api", site.on_route("app"), apiKey={"secretRef": {"name": "keys"}})]
    rejected = site.try_serve(*documents, secret("keys", mobile=key, web=key))
    assert rejected.returncode == 1 and "have the same key" in rejected.stderr and key not in rejected.stdout + rejected.stderr, rejected

    site.serve(*documents, secret("keys", mobile=key, web="another-key"))
    assert [site.status("/", headers) for headers in ({}, {"x-api-key": "wrong"})] == [401, 401]
    received = site.get("/", {"x-api-key": key}).echo["headers"]
    assert (received["x-client"], received.get("x-api-key")) == ("mobile", None)
    proxy = proxy_name(site.east)
    outputs = [
        deployment.run("explain", "http://shop.example.com/", site.selector, "--zone=east", "-o=json").stdout,
        deployment.torii("describe", "authenticationpolicy", "api", "-n=shop"),
        deployment.torii("inspect", "proxy", f"default/{proxy}", "-o=json"),
        deployment.torii("inspect", "proxy", f"default/{proxy}", "--type=config-dump"),
        deployment.torii("audit", "-o=json"),
        *(log.read_text() for log in DIR.glob("*.log")),
    ]
    assert "api.shop" in outputs[0]
    assert [index for index, output in enumerate(outputs) if key in output] == []


def serve_login(site, **fields):
    """Applies the policies of the guide to a route of the site."""
    client_secret, login, admins = from_guide("login.md", 0, CLIENT_SECRET=CLIENT_SECRET, HTTPRoute=site.kind)
    login["spec"]["oidc"].update(issuer="https://localhost:9443", caRef={"name": "ca"}, **fields)
    site.serve(site.route("app"), site.route("admin", "/admin", listener="https"), client_secret, ca_bundle("ca", site.deployment.ca), login, admins)


def test_login_with_large_token_needs_one_token_request(site, page, token_requests):
    serve_login(site, scopes=["large"], forwardIDToken=True, claimToHeaders=[{"claim": ["sub"], "header": "x-user"}])
    before = token_requests()
    for _ in range(10):
        received = page.goto("https://shop.example.com/admin/orders?page=2").json()
        assert (received["path"], received["headers"]["x-user"]) == ("/admin/orders?page=2", "jo")
    assert page.url == "https://shop.example.com/admin/orders?page=2"
    assert len(received["headers"]["x-id-token"]) > 11_000
    assert "torii-" not in received["headers"].get("cookie", "")
    assert token_requests() == before + 1
    assert not [own for own in site.deployment.app.requests if "code=" in own["path"]]


def test_login_ends_in_another_zone(site, token_requests):
    serve_login(site)
    cookies, url, gateways = {}, "https://shop.example.com/admin", iter([site.east, site.west, site.east])
    while url:
        authority, _, path = url.removeprefix("https://").partition("/")
        address, port = ("127.0.0.1", 9443) if authority.startswith("localhost") else (next(gateways), 443)
        headers = {"sec-fetch-mode": "navigate", "cookie": "; ".join(f"{name}={value}" for name, value in cookies.items())}
        response = request(address, f"/{path}", headers, host=authority, server_name=authority.split(":")[0], port=port)
        cookies.update(line.split(";")[0].split("=", 1) for line in response.headers.get_all("set-cookie", []))
        url = response.headers["location"]
        url = f"https://{authority}{url}" if url and url.startswith("/") else url
    assert (response.echo["path"], response.echo["headers"]["x-email"]) == ("/admin", "jo@example.com")


def test_background_requests_do_not_prevent_login(site, page, token_requests):
    serve_login(site)
    page.goto("https://shop.example.com/")
    statuses = page.evaluate("Promise.all(Array.from({length: 100}, (_, n) => fetch(`/admin/${n}`).then((own) => own.status)))")
    assert statuses == [401] * 100
    assert site.status("/admin", {"x-id-token": "forged"}, tls=True) == 401
    assert page.goto("https://shop.example.com/admin").json()["path"] == "/admin"


def test_route_opts_out_of_login_of_its_gateway(site, token_requests):
    client_secret, login, _ = from_guide("login.md", 0, CLIENT_SECRET=CLIENT_SECRET)
    login["spec"].update(targetRefs=[site.on_gateway()], overridable=True)
    login["spec"]["oidc"].update(issuer="https://localhost:9443", caRef={"name": "ca"})
    site.serve(
        *(site.route("app", listener="https"), site.route("health", "/health", listener="https")),
        *(site.route("redirect", listener="http", redirect=True), client_secret, ca_bundle("ca", site.deployment.ca)),
        *(login, policy("AuthenticationPolicy", "health", site.on_route("health"), none={})),
    )
    assert [site.status(path, tls=True) for path in ("/", "/health")] == [401, 200]
    assert site.get("/").headers["location"] == "https://shop.example.com/"


def test_login_takes_no_path_of_another_route(site, token_requests):
    # `--wait` fails only for what the command has changed, and the previous run leaves the same policy.
    serve_login(site)
    client_secret, login, _ = from_guide("login.md", 0, CLIENT_SECRET=CLIENT_SECRET, HTTPRoute=site.kind)
    login["spec"]["oidc"].update(issuer="https://localhost:9443", caRef={"name": "ca"}, logoutPath="/checkout")
    routes = [site.route("app"), site.route("admin", "/admin", listener="https")]
    result = site.try_serve(*routes, client_secret, ca_bundle("ca", site.deployment.ca), login)
    assert result.returncode == 3 and "another login or route has /checkout" in result.stderr, result
    wait_until(lambda: site.status("/admin", tls=True) == 401)
    assert site.get("/checkout", tls=True).echo["path"] == "/checkout"
