"""Several methods of authentication on one route, and the places of tokens."""

import bcrypt

from chaos.edge.test_authentication import CLIENT_SECRET, basic
from chaos.edge.test_traffic import limit
from chaos.harness.wait import wait_until
from chaos.local.resources import ca_bundle, policy, secret

OFFICE = "127.0.0.3"
KEYS = {"apiKey": {"secretRef": {"name": "keys"}}}
LOGIN = {"issuer": "https://localhost:9443", "caRef": {"name": "ca"}, "clientId": "gateway", "clientSecretRef": {"name": "login"}}
SUBJECT = [{"claim": ["sub"], "header": "x-subject"}]
FORGED = {"x-subject": "forged", "x-client": "forged", "x-user": "forged", "x-torii-method": "none", "x-torii-credential": "forged"}


def any_of(site, *methods):
    return policy("AuthenticationPolicy", "either", site.on_route("app"), anyOf=list(methods))


def identity(headers):
    return {name: headers[name] for name in (*FORGED, "authorization", "x-api-key", "x-id-token", "cookie") if name in headers}


def test_backend_gets_only_what_one_method_verified(site, issuer):
    users = secret("staff", users="jo:" + bcrypt.hashpw(b"correct", bcrypt.gensalt(5)).decode())
    methods = [KEYS, {"jwt": issuer.policy(claimToHeaders=SUBJECT)}, {"basic": {"secretRef": {"name": "staff"}}}, {"sourceIPs": [OFFICE]}]
    site.serve(site.route("app"), users, secret("keys", mobile="a-key"), any_of(site, *methods))
    token, unverified = issuer.bearer("BEARER"), {"authorization": "Bearer unverified"}
    for sent, received in [
        (token, {**token, "x-subject": "jo"}),
        ({**unverified, "x-api-key": "a-key"}, {"x-client": "mobile"}),
        (basic("jo", "correct"), {"x-user": "jo"}),
    ]:
        assert identity(site.get("/", {**FORGED, **sent}).echo["headers"]) == received
    assert identity(site.get("/", {**FORGED, **unverified}, source=OFFICE).echo["headers"]) == {}
    for sent in (FORGED, unverified, {"x-api-key": "wrong"}, basic("jo", "wrong"), {"x-forwarded-for": OFFICE}):
        assert site.status("/", sent) == 401, sent


def test_browser_logs_in_while_script_sends_token(site, issuer, page, token_requests):
    site.serve(
        *(site.route("app", listener="https"), secret("login", secret=CLIENT_SECRET), ca_bundle("ca", site.deployment.ca)),
        any_of(site, {"oidc": {**LOGIN, "claimToHeaders": SUBJECT}}, {"jwt": issuer.policy(removeToken=True)}),
    )
    assert identity(page.goto("https://shop.example.com/").json()["headers"]) == {"x-subject": "jo"}
    assert identity(site.get("/", {**issuer.bearer(), "x-subject": "forged", "x-id-token": "forged"}, tls=True).echo["headers"]) == {}
    assert site.status("/", tls=True) == 401


def test_broken_method_admits_nobody_while_others_work(site, issuer):
    site.serve(site.route("app"))
    result = site.try_serve(site.route("app"), any_of(site, {"apiKey": {"secretRef": {"name": "absent"}}}, {"jwt": issuer.policy()}))
    assert result.returncode == 3 and "Secret shop/absent not found" in result.stdout + result.stderr, result
    key = {"x-api-key": "a-key"}
    wait_until(lambda: site.status("/", key) == 401 and site.status("/", issuer.bearer()) == 200)
    assert "x-api-key" not in site.get("/", {**key, **issuer.bearer()}).echo["headers"]


def test_token_comes_only_from_listed_places(site, issuer):
    jwt = {**issuer.policy(removeToken=True), "from": [{"header": "X-Token"}, {"query": "token"}, {"cookie": "token"}]}
    site.serve(site.route("app"), policy("AuthenticationPolicy", "api", site.on_route("app"), jwt=jwt))
    token = issuer.bearer()["authorization"].split()[1]
    assert site.get(f"/?z=1&token={token}&a").echo["path"] == "/?z=1&a"
    assert site.get("/", {"cookie": f"a=b; token={token}"}).echo["headers"]["cookie"] == "a=b"
    assert "x-token" not in site.get("/", {"x-token": token}).echo["headers"]
    aliased = site.get("/", {"x-token": token, "x_token": "unverified"})
    # A MeshGateway refuses all names with underscores.
    assert aliased.status == 400 if site.is_kuma else "x_token" not in aliased.echo["headers"]
    assert (site.status("/", issuer.bearer()), site.status("/?token=wrong")) == (401, 401)


def test_only_login_supplies_access_token(site, page, token_requests):
    site.serve(
        *(site.route("app", listener="https"), secret("login", secret=CLIENT_SECRET), ca_bundle("ca", site.deployment.ca), secret("keys", mobile="a-key")),
        any_of(site, {"oidc": {**LOGIN, "forwardAccessToken": True}}, KEYS, {"sourceIPs": [OFFICE]}),
    )
    unverified = {"authorization": "Bearer unverified"}
    assert identity(site.get("/", {**unverified, "x-api-key": "a-key"}, tls=True).echo["headers"]) == {"x-client": "mobile"}
    assert identity(site.get("/", unverified, tls=True, source=OFFICE).echo["headers"]) == {}
    assert "authorization" in page.goto("https://shop.example.com/").json()["headers"]


def test_token_needs_bearer_scheme(site, issuer):
    site.serve(site.route("app"), policy("AuthenticationPolicy", "api", site.on_route("app"), jwt=issuer.policy()))
    assert [site.status("/", issuer.bearer(scheme)) for scheme in ("Bearer", "BEARER", "Other", "Token")] == [200, 200, 401, 401]
    assert site.status("/") == 401


def test_limit_needs_only_identity_of_one_method(site, issuer):
    either = limit(site.on_route("app"), 1, key=[{"claim": "sub"}, {"client": True}])
    only_tokens = limit(site.on_gateway(), 10_000, key=[{"claim": "sub"}])
    authentication = policy("AuthenticationPolicy", "either", site.on_gateway(), anyOf=[KEYS, {"jwt": issuer.policy()}])
    site.serve(site.route("app"), secret("keys", jo="a-key"), authentication, either, only_tokens)
    for credential in (issuer.bearer(), {"x-api-key": "a-key"}):
        assert site.status("/", credential) == 200
        wait_until(lambda: site.status("/", credential) == 429)
    wait_until(lambda: only_tokens["metadata"]["name"] in site.deployment.run("status").stdout)
    assert either["metadata"]["name"] not in site.deployment.run("status").stdout
