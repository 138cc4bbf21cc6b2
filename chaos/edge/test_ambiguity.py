"""Paths and header names that backends read in different ways (decision 052)."""

import itertools
import random
import re
import urllib.parse

import pytest

from chaos.harness.clients import HOST
from chaos.local.resources import Site, policy

NOBODY = {"allow": ["192.0.2.1"]}
WORDS = ["admin", "admin", "api", "keys", "open", "%61dmin", "admin;v=1", "admin%3Bv", "Admin", "KEYS", ".", "..", "%2e%2E"]
SEPARATORS = ["/"] * 5 + ["//", "%2F", "%2f", "%5C", "\\"]


def resolve_dots(path):
    kept = []
    for segment in path.split("/")[1:]:
        if segment == "..":
            kept = kept[:-1]
        elif segment != ".":
            kept.append(segment)
    return "/" + "/".join(kept)


STEPS = [
    urllib.parse.unquote,
    resolve_dots,
    lambda path: path.replace("\\", "/"),
    lambda path: re.sub("/+", "/", path),
    lambda path: re.sub(";[^/]*", "", path),
]


def readings(path):
    """Returns what a path means to the backends that take any of the steps, in any order."""
    found = {path}
    for steps in itertools.permutations(STEPS):
        found.update(itertools.accumulate(steps, lambda text, step: step(text), initial=path))
    return found | {reading.lower() for reading in found}


def paths():
    for first, second, third in itertools.product(sorted(set(SEPARATORS)), repeat=3):
        yield f"/{first.removeprefix('/')}api{second}keys{third}a"
        yield f"/open{first}a{second}..{third}..{first}admin"
    generator = random.Random(1)
    for _ in range(500):
        parts = [generator.choice(SEPARATORS) + generator.choice(WORDS) for _ in range(generator.randint(1, 5))]
        yield "/" + "".join(parts).removeprefix("/")


def leaks(site, is_protected):
    """Returns the paths that reach the application, and that some backend reads as a protected one."""
    responses = {path: site.get(path) for path in paths()}
    assert {200, 403} <= {response.status for response in responses.values()} <= {200, 400, 403}
    return [path for path, response in responses.items() if response.status == 200 and any(map(is_protected, readings(response.echo["path"])))]


def transparent(site, **fields):
    """Returns the policy that gives a MeshGateway the defaults of a Gateway, and either one the `fields`."""
    if site.is_kuma:
        fields.update(escapedSlashes="Keep", mergeSlashes=False, headers={"underscores": "Allow"})
    return [policy("ClientTrafficPolicy", "settings", site.on_gateway(), **fields)] if fields else []


@pytest.mark.parametrize(
    ("restricted", "others", "protected"),
    [("/admin", "/", "/admin(/|$)"), ("/api/keys", "/", "/api/keys(/|$)"), ("/", "/open", "(?!/open(/|$))")],
)
def test_no_reading_of_forwarded_path_is_protected(site, restricted, others, protected):
    restriction = policy("AuthorizationPolicy", "nobody", site.on_route("admin"), sourceIPs=NOBODY)
    documents = [site.route("app", others), site.route("admin", restricted), restriction]
    site.serve(*documents, *transparent(site))
    assert leaks(site, re.compile(protected).match) == []
    assert site.get("/open/queues/%2F//jobs").echo["path"] == "/open/queues/%2F//jobs"
    assert b"ambiguousPaths" in site.get("/open/..%2Fadmin").body
    # The same requests find the leaks of a gateway without the guard.
    site.serve(*documents, *transparent(site, ambiguousPaths="Allow"))
    assert leaks(site, re.compile(protected).match)


def test_other_escapes_of_protected_path_are_refused(site):
    restriction = policy("AuthorizationPolicy", "nobody", site.on_route("admin"), sourceIPs=NOBODY)
    site.serve(site.route("app"), site.route("admin", "/@caf%C3%A9"), restriction, *transparent(site))
    expected = {"/@caf%C3%A9": 403, "/%40caf%C3%A9": 400, "/@caf%c3%a9": 400, "/@caf%C3%A9%3Bv": 400, "/users/jo%40example.com": 200}
    assert {path: site.status(path) for path in expected} == expected


def test_only_other_readings_of_protected_path_are_refused(site):
    restriction = policy("AuthorizationPolicy", "nobody", site.on_route("admin"), sourceIPs=NOBODY)
    documents = [site.route("app"), site.route("admin", "/admin"), restriction]
    site.serve(*documents)
    expected = {"/admin/Users": 403, "/Admin/users": 400, "/ADMIN?/admin": 400, "/admin;v": 400, "/Administrator": 200}
    assert {path: site.status(path) for path in expected} == expected
    site.serve(*documents, *transparent(site))
    for path in ("/@scope%2fpkg", "/page;jsessionid=1", "//lead"):
        assert site.get(path).echo["path"] == path


def test_host_with_one_route_forwards_path_as_sent(site):
    site.serve(site.route("app"), *transparent(site))
    for path in ("//lead", "/%2F/jobs", "/a%5C..%5Cb", "/x/https://example.com/y", "/a;v=1"):
        assert site.get(path).echo["path"] == path
    assert b"%00" in site.get("/a%00").body


@pytest.mark.parametrize("tls", [False, True])
def test_only_well_formed_authority_is_routed(site, tls):
    site.serve(site.route("app"))
    options = {"tls": True, "server_name": HOST} if tls else {}
    for host in (HOST, HOST.upper(), f"{HOST}.", f"{HOST}:8080", f"{HOST}.:80"):
        assert site.status(host=host, **options) == 200, host
    for host in ("a_b.test", "192.0.2.1:80", "[2001:db8::1]", "[2001:db8::1]:80"):
        assert site.status(host=host, **options) == 404, host
    for host in (f"{HOST}:http", f"{HOST}:", f".{HOST}", "a..test", "a,b.test", "a!b.test", "[name]", "*.test"):
        response = site.get(host=host, **options)
        assert response.status == 400 and (site.is_kuma or b"Host header" in response.body), host


def forged(*names):
    """Returns a header for each spelling of the names that has an underscore."""
    spellings = ("".join(letters) for name in names for letters in itertools.product(*("-_" if letter == "-" else letter for letter in name)))
    return {spelling: "forged" for spelling in spellings if "_" in spelling}


def test_no_alias_of_trusted_header_is_forwarded(site, issuer):
    jwt = issuer.policy(claimToHeaders=[{"claim": ["sub"], "header": "x-user-id"}])
    site.serve(site.route("app"), policy("AuthenticationPolicy", "api", site.on_gateway(), jwt=jwt), *transparent(site))
    sent = forged("X-User-ID", "x-forwarded-for", "x-forwarded-client-cert", "x-real-ip", "x-kuma-tags", "transfer-encoding")
    received = site.get("/", {**sent, **issuer.bearer(), "api_key": "1"}).echo["headers"]
    assert "forged" not in received.values()
    assert (received["x-user-id"], received["api_key"]) == ("jo", "1")


def test_no_alias_of_edited_or_matched_header_is_forwarded(deployment):
    site = Site(deployment, "HTTPRoute")
    edits = {"set": [{"name": "X-Team-Name", "value": "shop"}], "remove": ["x-is-internal"]}
    app = site.route("app", filters=[{"type": "RequestHeaderModifier", "requestHeaderModifier": edits}])
    admin = site.route("admin")
    admin["spec"]["rules"][0]["matches"][0]["headers"] = [{"name": "x-admin-mode", "value": "forged"}]
    site.serve(app, admin, policy("AuthorizationPolicy", "nobody", site.on_route("admin"), sourceIPs=NOBODY))
    received = site.get("/", forged("x-team-name", "x-is-internal", "x-admin-mode")).echo["headers"]
    assert "forged" not in received.values() and received["x-team-name"] == "shop"


def test_no_other_reading_of_protected_query_or_header_is_forwarded(deployment):
    site = Site(deployment, "HTTPRoute")
    routes = {"app": site.route("app"), "open": site.route("open", "/admin"), "protected": site.route("protected", "/admin")}
    for name, value in (("open", "view"), ("protected", "del")):
        matches = routes[name]["spec"]["rules"][0]["matches"]
        matches[:] = [{**matches[0], field: [{"name": "do", "value": value}]} for field in ("queryParams", "headers")]
    site.serve(*routes.values(), policy("AuthorizationPolicy", "nobody", site.on_route("protected"), sourceIPs=NOBODY))
    expected = {"do=del": 403, "do=%64el": 400, "%64o=del": 400, "do=x&do=del": 400, "do=view&do=del": 400, "do=view": 200, "do=a%20b&to=del": 200}
    assert {query: site.status(f"/admin?{query}") for query in expected} == expected
    # The keys differ in case, so that the client sends both.
    assert site.status("/admin", {"do": "view", "Do": "del"}) == 400
    assert [site.status("/admin", {"do": value}) for value in ("view", "del")] == [200, 403]


def test_refusal_names_its_field(site):
    settings = {"escapedSlashes": "Reject", "headers": {"underscores": "Reject"}}
    site.serve(site.route("app"), policy("ClientTrafficPolicy", "settings", site.on_gateway(), **settings))
    assert b"escapedSlashes" in site.get("/a%2Fb").body
    assert b"headers.underscores" in site.get("/", {"a_b": "1"}).body
    assert b"upgrades" in site.get("/", {"connection": "upgrade", "upgrade": "foo"}).body
