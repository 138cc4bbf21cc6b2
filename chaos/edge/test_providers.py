"""The matrix of logins: Chromium, two real providers, and each behavior in which providers differ.

`make test-login CASE='django and logout'` runs some of its cells.
"""

import contextlib
import functools
import json
import time

import pytest

from chaos.edge.providers import BASIC, COMMANDS, POST, Program, Provider, Settings, signing_key
from chaos.harness.wait import wait_until
from chaos.local.browser import open_page
from chaos.local.resources import APIS, Site, ca_bundle, from_guide, policy

# The host by which Chromium reaches each kind of proxy.
HOSTS = {"gateway": "shop.example.com", "mesh": "mesh.example.com"}
PATH = "/admin/orders?page=2&q=a%20b"
# FETCH_INTERVAL in common/issuers/src/keys.rs.
KEY_FETCH_SECONDS = 30
# The default limit of a Node.js server.
MAX_HEADER_BYTES = 16_384

# The other tests use an HTTPRoute with each provider.
each_api = pytest.mark.parametrize("provider_name, api", list(zip([*COMMANDS] * 2, APIS, strict=True)))


class User:
    """A new browser profile, and the site that it visits."""

    def __init__(self, page, site, provider):
        self.page = page
        self.site = site
        self.provider = provider
        self.host = HOSTS[site.proxy]
        self.origin = f"https://{self.host}"
        # pytest shows these lines after a failure.
        page.on("response", lambda response: print(response.status, response.url[:120]))

    def serve(self, *documents, routes=("admin",), alternative=None, **fields):
        """Applies the guide's policies, with `fields` in `oidc`. The login targets `routes`, of `admin` (/admin) and `app` (/)."""
        client_secret, login, admins = from_guide("login.md", 0, HTTPRoute=self.site.kind)
        client_secret["stringData"]["secret"] = self.provider.settings.client_secret
        spec = login["spec"]
        spec["targetRefs"] = [self.site.on_route(name) for name in routes]
        spec["oidc"].update(issuer=self.provider.settings.issuer, caRef={"name": "ca"}, **fields)
        if alternative:
            spec["anyOf"] = [{"oidc": spec.pop("oidc")}, alternative]
        route = functools.partial(self.site.route, listener="https", hostnames=[self.host] if self.site.is_kuma else None)
        ca = ca_bundle("ca", self.site.deployment.ca)
        self.site.serve(route("admin", "/admin"), route("app"), client_secret, ca, login, admins, *documents)

    def navigate(self, path=PATH):
        return self.page.goto(self.origin + path)

    def visit(self, path=PATH):
        """Navigates once, which must lead to the application. Returns the headers that it received."""
        response = self.navigate(path)
        assert response.ok or "refresh" in response.headers, f"{response.status} {response.text()[:300]}"
        return self.wait_for_application(path)

    def wait_for_application(self, path=PATH):
        received = json.loads(self.page.get_by_text('"headers"').text_content())
        assert (self.page.url, received["path"]) == (self.origin + path, path)
        assert received["headers"]["x-email"] == "jo@example.com"
        return received["headers"]

    def fetch(self, headers=None):
        """Returns the status of a script's request, which is 0 for a redirect."""
        script = "async ([path, headers]) => (await fetch(path, {headers, redirect: 'manual'})).status"
        return self.page.evaluate(script, [PATH, headers or {}])

    def cookies(self):
        return self.page.context.cookies(self.origin)

    def has_cookie(self, suffix):
        return any(cookie["name"].endswith(suffix) for cookie in self.cookies())

    def expire_access_token(self):
        """Removes the cookies that the browser would lose within the token's lifetime."""
        end = time.time() + self.provider.settings.access_token_seconds + 5
        for cookie in self.cookies():
            if 0 < cookie["expires"] < end:
                self.page.context.clear_cookies(name=cookie["name"])

    def log_out(self):
        """Logs out, and confirms that on the provider's page."""
        response = self.navigate("/oauth2/logout")
        assert response.ok and response.url.startswith(self.provider.settings.issuer), f"{response.status} {self.page.inner_text('body')}"
        with self.page.expect_navigation() as confirmation:
            self.page.click("[name=logout], [name=allow]")
        assert confirmation.value.ok


@pytest.fixture(scope="module")
def programs(deployment):
    programs = {name: Program(name) for name in COMMANDS}
    yield programs
    for program in programs.values():
        program.stop()


@pytest.fixture(scope="module")
def browser(deployment):
    sites = [Site(deployment, api) for api in APIS]
    rules = ",".join(f"MAP {HOSTS[site.proxy]} {site.east}" for site in sites)
    with open_page(deployment.wildcard.parsed, f"--host-resolver-rules={rules}") as page:
        yield page.context.browser


@pytest.fixture(params=COMMANDS)
def provider_name(request):
    return request.param


@pytest.fixture
def api():
    return "HTTPRoute"


@pytest.fixture
def site(deployment, api):
    deployment.app.requests.clear()
    return Site(deployment, api)


@pytest.fixture
def provider(programs, provider_name, site):
    provider = Provider(programs[provider_name], site.deployment.wildcard, callback_url=f"https://{HOSTS[site.proxy]}/oauth2/callback")
    yield provider
    provider.stop()
    for exchange in provider.logins() + provider.refreshes():
        if exchange.response.status != 200:
            print("the provider refused", exchange.form, exchange.response.body)


@pytest.fixture
def user(provider, browser, site):
    with contextlib.closing(browser.new_context()) as context:
        context.set_default_timeout(60_000)
        yield User(context.new_page(), site, provider)


@pytest.mark.parametrize("method, is_listed", [(POST, True), (BASIC, True), (BASIC, False)], ids=["post", "basic", "unlisted"])
def test_client_authenticates_with_symbols_in_secret(user, provider, method, is_listed):
    provider.switch(client_authentication=[method], lists_client_authentication=is_listed, client_secret="abc+def/g h:i&j%41=")
    user.serve()
    user.visit()
    user.expire_access_token()
    user.visit()
    [login] = provider.logins()
    [refresh] = provider.refreshes()
    for exchange in (login, refresh):
        assert (exchange.has_authorization, "client_secret" in exchange.form) == (method == BASIC, method == POST)


@pytest.mark.parametrize("rotates", [False, True], ids=["reusable", "rotating"])
def test_refresh_with_id_token_keeps_session(user, provider, rotates):
    provider.switch(rotates_refresh_tokens=rotates)
    user.serve()
    user.visit()
    user.expire_access_token()
    assert user.fetch() == 200
    user.expire_access_token()
    user.visit()
    user.visit()
    first, second = provider.refreshes()
    assert (first.form["refresh_token"] != second.form["refresh_token"]) == rotates
    assert len(provider.logins()) == 1


@each_api
def test_refresh_cookie_starts_session_only_on_its_host(user, provider):
    other = "bank.example.com"
    user.serve(user.site.route("bank", "/admin", listener="https", hostnames=[other]), routes=("admin", "bank"))
    user.visit()
    user.expire_access_token()
    cookie = {"cookie": "; ".join(f"{cookie['name']}={cookie['value']}" for cookie in user.cookies())}
    assert user.site.get(PATH, cookie, tls=True, host=other).status == 401
    assert user.site.get(PATH, cookie, tls=True, host=user.host).status == 200


def test_refresh_without_id_token_recovers(user, provider):
    provider.switch(refreshes_id_token=False)
    user.serve()
    user.visit()
    user.expire_access_token()
    user.visit()
    # This time, a script causes the refresh.
    user.expire_access_token()
    assert user.fetch() == 401
    user.visit()
    assert user.fetch() == 200
    assert {"id_token" in refresh.tokens for refresh in provider.refreshes()} == {False}
    assert (len(provider.logins()), len(provider.prompts())) == (3, 1)


def test_reused_rotating_refresh_token_starts_new_login(user, provider):
    provider.switch(rotates_refresh_tokens=True)
    user.serve()
    user.visit()
    user.expire_access_token()
    # Parallel requests have the same cookies.
    cookies = user.cookies()
    assert user.fetch() == 200
    user.page.context.clear_cookies(domain=user.host)
    user.page.context.add_cookies(cookies)
    user.visit()
    assert [refresh.response.status for refresh in provider.refreshes()] == [200, 400]
    assert len(provider.logins()) == 2


@pytest.mark.parametrize("provider_name", ["oidc_provider"])
def test_authorization_parameter_obtains_refresh_token(user, provider):
    provider.switch(refresh_needs_consent=True)
    user.serve(scopes=["email", "offline_access"], authorizationParameters={"prompt": "consent"})
    user.visit()
    user.expire_access_token()
    assert user.fetch() == 200


def test_id_token_that_expires_first_is_replaced(user, provider):
    provider.switch(id_token_seconds=4)
    user.serve()
    user.visit()
    provider.switch(id_token_seconds=Settings.id_token_seconds)
    wait_until(lambda: not user.has_cookie("-id"), interval=0.2)
    user.visit()
    assert len(provider.logins() + provider.refreshes()) == 2


def test_large_token_is_sent_once_and_recovers(user, provider):
    user.serve(scopes=["email", "large"], forwardIDToken=True)
    after_login = user.visit()
    user.expire_access_token()
    after_refresh = user.visit()
    provider.switch(refreshes_id_token=False)
    user.expire_access_token()
    for headers in (after_login, after_refresh, user.visit()):
        assert 11_000 < len(headers["x-id-token"]) < len(json.dumps(headers)) < MAX_HEADER_BYTES
    assert (len(provider.logins()), len(provider.refreshes())) == (2, 2)
    user.log_out()
    user.navigate("/")
    assert user.fetch() == 401


@pytest.mark.parametrize("fields", [{}, {"forwardAccessToken": True}], ids=["default", "access"])
def test_backend_gets_only_requested_tokens(user, provider, fields):
    user.serve(**fields)
    user.page.context.add_cookies([{"name": "cart", "value": "7", "url": user.origin}])
    after_login = user.visit()
    user.expire_access_token()
    received = [after_login, user.visit()]
    for headers, exchange in zip(received, provider.logins() + provider.refreshes(), strict=True):
        kinds = ("access_token", "id_token", "refresh_token")
        found = [(kind, name) for kind in kinds for name, value in headers.items() if exchange.tokens[kind] in value]
        assert found == ([("access_token", "authorization")] if fields else [])
        assert headers["cookie"].strip("; ") == "cart=7"


def test_key_rotation_triggers_fetch_and_replaces_old_session(user, provider):
    user.serve()
    user.visit()
    old_session = user.cookies()
    user.page.context.clear_cookies(domain=user.host)
    provider.switch(keys=[signing_key("new")])
    before = provider.key_fetches()
    user.visit()
    fetch = provider.key_fetches()[len(before)]
    assert fetch.seconds - before[0].seconds < KEY_FETCH_SECONDS, "only the periodic fetch found the key"

    logins = len(provider.logins())
    user.page.context.clear_cookies(domain=user.host)
    user.page.context.add_cookies(old_session)
    assert user.fetch() == 401
    user.visit()
    assert len(provider.logins()) == logins + 1


def test_key_rotation_with_published_keys_keeps_session(user, provider):
    keys = [signing_key("old"), signing_key("new")]
    provider.switch(keys=keys)
    user.serve()
    user.visit()
    provider.switch(keys=keys[::-1])
    user.expire_access_token()
    user.visit()
    [login] = provider.logins()
    [refresh] = provider.refreshes()
    assert login.tokens["id_token"].split(".")[0] != refresh.tokens["id_token"].split(".")[0]


def test_token_that_stays_refused_causes_no_loop(user, provider, site):
    user.serve()
    provider.switch(keys=[signing_key("new")], caches_key_set=True)
    assert user.navigate().status == 401
    assert len(provider.logins()) <= 2
    assert PATH not in [request["path"] for request in site.deployment.app.requests]
    provider.switch(caches_key_set=False)
    user.visit()


@each_api
def test_callback_and_logout_ignore_rules_of_other_routes(user, provider, site):
    office = policy("AuthorizationPolicy", "office", site.on_route("admin"), sourceIPs={"allow": ["192.0.2.0/24"]})
    user.serve(office, routes=["admin", "app"])
    user.visit("/cart")
    assert user.navigate().status == 403
    user.log_out()


@pytest.mark.parametrize("returns", [False, True], ids=["default", "redirect"])
def test_logout_ends_session_at_provider(user, provider, returns):
    if returns:
        end = f"{user.origin}/goodbye"
        provider.switch(post_logout_urls=[end])
        user.serve(postLogoutRedirectURL=end)
    else:
        end = provider.settings.issuer
        user.serve()
    user.visit()
    user.log_out()
    assert user.page.url.startswith(end)
    user.visit()
    assert (len(provider.prompts()), provider.refreshes()) == (2, [])


def test_logout_works_after_tokens_expire(user, provider):
    user.serve()
    user.visit()
    user.expire_access_token()
    user.log_out()
    user.visit()
    assert len(provider.prompts()) == 2


def test_logout_without_endpoint_ends_session_at_gateway(user, provider):
    provider.switch(has_logout=False)
    user.serve()
    user.visit()
    assert user.navigate("/oauth2/logout").ok
    assert (user.page.url, user.fetch()) == (f"{user.origin}/", 401)


@each_api
def test_route_accepts_login_or_bearer_token(user, provider, issuer):
    provider.switch(refreshes_id_token=False)
    user.serve(alternative={"jwt": issuer.policy()})
    user.navigate("/")
    credentials = [issuer.bearer(groups="admin"), issuer.bearer(groups="guest"), issuer.bearer(groups="admin", exp=1000), {}]
    assert [user.fetch(headers) for headers in credentials] == [200, 403, 401, 401]
    assert provider.logins() == []
    user.visit()
    assert user.fetch() == 200
    user.expire_access_token()
    user.visit()
