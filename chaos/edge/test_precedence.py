"""Routes that have precedence over a protected one, and other ways to its backend (decision 058)."""

import pytest

from chaos.harness.clients import HOST
from chaos.harness.wait import wait_until
from chaos.local.resources import Site, policy, secret
from chaos.local.services import SERVICES

KEY = {"x-api-key": "staff-key"}


@pytest.fixture
def site(deployment):
    return Site(deployment, "HTTPRoute")


def protected(site, filters=(), **fields):
    """Returns a route for /admin without hostnames, and its policy."""
    admin = site.route("admin", "/admin", filters=filters)
    del admin["spec"]["hostnames"]
    keys = policy("AuthenticationPolicy", "staff", site.on_route("admin"), apiKey={"secretRef": {"name": "staff"}}, **fields)
    return [admin, keys, secret("staff", jo=KEY["x-api-key"])]


def test_route_with_hostname_does_not_take_protected_requests(site):
    site.serve(site.route("app"), *protected(site))
    assert [site.status("/admin/users"), site.status("/admin/users", KEY), site.status("/users")] == [401, 200, 200]


@pytest.mark.parametrize("alias", ["localhost", "::1"])
def test_other_name_of_own_host_does_not_take_protected_requests(site, alias):
    app, (admin, *others) = site.route("app"), protected(site)
    for route, name in ((app, alias), (admin, "127.0.0.1")):
        route["spec"]["rules"][0]["backendRefs"] = [{"group": "torii.io", "kind": "Host", "name": name, "port": SERVICES["app"][1]}]
    site.serve(app, admin, *others)
    assert [site.status("/admin/users"), site.status("/admin/users", KEY)] == [401, 200]


@pytest.mark.parametrize(("replacement", "received"), [("/", "/a.php?b"), ("/staff", "/staff/a.php?b")])
def test_expression_does_not_take_protected_requests(site, replacement, received):
    scripts = site.route("app")
    scripts["spec"]["rules"][0]["matches"] = [{"path": {"type": "RegularExpression", "value": r"^.*\.php$"}}]
    rewrite = {"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": replacement}}}
    site.serve(scripts, *protected(site, [rewrite]))
    expected = {"/admin/a.php": 401, "/admin/a.php?b": 401, "/Admin/a.php": 400, "/a.php?/admin": 200, "/administrator/a.php": 200}
    assert {path: site.status(path) for path in expected} == expected
    assert site.get("/admin/a.php?b", KEY).echo["path"] == received


def test_protected_expression_is_refused_in_another_letter_case(site):
    admin, *others = protected(site)
    admin["spec"]["rules"][0]["matches"] = [{"path": {"type": "RegularExpression", "value": r".*\.php"}}]
    site.serve(site.route("app"), admin, *others)
    expected = {"/a.php": 401, "/a.PHP": 400, "/a.PHP?.php": 400, "/a.php/": 400, "/A.html": 200}
    assert {path: site.status(path) for path in expected} == expected


def test_second_hostname_is_reported_until_it_is_intended(site):
    def serve(**fields):
        admin, *others = protected(site, **fields)
        admin["spec"]["hostnames"] = [HOST]
        site.serve(site.route("app", hostnames=[HOST, "www.example.com"]), admin, *others)

    def is_reported():
        return "is bypassed on host www.example.com" in site.deployment.run("status").stdout

    serve()
    wait_until(is_reported)
    serve(intendedBypasses=[{"hostname": "www.example.com"}])
    wait_until(lambda: not is_reported())
