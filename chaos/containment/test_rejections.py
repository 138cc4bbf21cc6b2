"""What a real Envoy rejects harms only its owner. Torii's own checks are off, so that many kinds of input reach Envoy."""

import collections
import contextlib
import json
import signal
import threading

import pytest

from chaos.harness.wait import wait_until
from chaos.local import services
from chaos.local.deployment import DIR, PROXIES, ZONES, Deployment, clear_directory, proxy_name
from chaos.local.resources import APIS, LISTENERS, Site, certificate_secrets, policy, secret
from chaos.local.services import SERVICES, Certificate

EAST = {"east": ZONES["east"]}
NOT_SERVED = 3
UNKNOWN_SCRIPT = r"/bad(/\p{Garay})?"


@pytest.fixture(scope="module")
def deployment():
    clear_directory()
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("TORII_TEST_WITHOUT_ENVOY_CHECKS", "1")
        deployment = Deployment(nodes=1, zones=EAST)
        services.Server(SERVICES["app"][1])
        deployment.add_services(SERVICES, EAST)
        deployment.ca = Certificate.create("ca")
        wildcard = Certificate.create("wildcard", "*.example.com", ca=deployment.ca)
        deployment.torii("apply", "-f", "-", documents=certificate_secrets("wildcard", wildcard))
        for kind, (_, host) in PROXIES.items():
            deployment.add_proxy(kind, "east", f"127.0.0.{host}")
        yield deployment
        deployment.stop()


@pytest.fixture(params=APIS)
def site(request, deployment):
    site = Site(deployment, request.param)
    site.serve(*bystanders(site))
    return site


def api_keys(site, route, **keys):
    return [policy("AuthenticationPolicy", route, site.on_route(route), apiKey={"secretRef": {"name": route}}), secret(route, **keys)]


def bystanders(site, key="first-key"):
    """Returns an open route and a protected one, which share their virtual host with the culprit."""
    # In Kuma's APIs, a prefix would win over the culprit's regular expression.
    catch_all = with_expression(site, "/.*", "open") if site.is_kuma else site.route("open")
    return [catch_all, site.route("bank", "/bank"), *api_keys(site, "bank", web=key)]


def with_key(site, key, **options):
    return site.status("/bank", {"x-api-key": key}, **options)


def rule_of(route):
    if "conf" in route:
        return route["conf"]["http"]["rules"][0]
    return route["spec"].get("to", [route["spec"]])[0]["rules"][0]


def with_expression(site, pattern, name="bad"):
    route = site.route(name)
    kind = {"match": "REGEX"} if site.kind == "MeshGatewayRoute" else {"type": "RegularExpression"}
    rule_of(route)["matches"] = [{"path": {**kind, "value": pattern}}]
    return route


def with_invalid_action(site):
    route = site.route("bad", "/bad")
    if not site.is_kuma:
        return [route, policy("HTTPRouteFilter", "bad", site.on_route("bad"), pathRewrite={"pattern": UNKNOWN_SCRIPT, "substitution": "/"})]
    edit = {"set": [{"name": "x-bad", "value": "%NO_SUCH_OPERATOR%"}]}
    modifier = {"requestHeader": edit} if site.kind == "MeshGatewayRoute" else {"type": "RequestHeaderModifier", "requestHeaderModifier": edit}
    rule = rule_of(route)
    rule.get("default", rule)["filters"] = [modifier]
    return [route]


def patch(*modifications):
    return {"type": "MeshProxyPatch", "mesh": "default", "name": "bad", "spec": {"default": {"appendModifications": modifications}}}


def merge(kind, value):
    return {kind: {"operation": "Patch", "match": {}, "value": json.dumps(value)}}


def script(source):
    config = {"@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua", "defaultSourceCode": source}
    return {"httpFilter": {"operation": "AddFirst", "value": json.dumps({"name": "script", "typedConfig": config})}}


INVALID_HOSTS = merge("virtualHost", {"rateLimits": [{"actions": []}]})
MARKING_SCRIPT = "function envoy_on_response(r) r:headers():add('x-patched', 'yes') end"

# The documents of each case, all named `bad`, and the status of a request for /bad.
CASES = {
    "unknown script": (lambda site: [with_expression(site, UNKNOWN_SCRIPT)], 500),
    "protected match": (lambda site: [with_expression(site, UNKNOWN_SCRIPT), *api_keys(site, "bad", web="key")], 500),
    "lookahead": (lambda site: [with_expression(site, "/bad(?!x)")], 200),
    "action": (with_invalid_action, 500),
    "equal keys": (lambda site: [site.route("bad", "/bad"), *api_keys(site, "bad", a="same-key", b="same-key")], 500),
    "host patch": (lambda _: [patch(INVALID_HOSTS)], 200),
    "patch that changes the form": (lambda _: [patch(script({"inlineString": MARKING_SCRIPT}), INVALID_HOSTS)], 200),
    "filter patch": (lambda _: [patch(script({"inlineString": "not Lua"}))], 200),
    "cluster patch": (lambda _: [patch(merge("cluster", {"lbPolicy": "CLUSTER_PROVIDED"}))], 200),
}


@contextlib.contextmanager
def bystander_requests(site):
    """Fails unless all requests for the other routes get their usual answer during the block."""
    answers, done = collections.Counter(), threading.Event()

    def send():
        while not done.wait(0.005):
            try:
                answers[site.status("/"), with_key(site, "first-key"), site.status("/bank")] += 1
            except OSError as error:
                answers[repr(error)] += 1

    sender = threading.Thread(target=send)
    sender.start()
    try:
        yield
    finally:
        done.set()
        sender.join()
    assert set(answers) == {(200, 200, 401)}, answers


def blamed(site):
    """Returns the names of the resources for which status reports a rejection."""
    problems = json.loads(site.deployment.run("status", "-o", "json").stdout)["problems"]
    return {problem["resource"]["name"].split(".")[0] for problem in problems if "Envoy" in problem["reason"] and "rejected" in problem["reason"]}


def add_culprit(site, *documents, **options):
    with bystander_requests(site):
        result = site.try_serve(*bystanders(site), *documents, **options)
        assert result.returncode == NOT_SERVED and "Envoy rejected it" in result.stdout + result.stderr, repr(result.stdout[-600:] + result.stderr)
    return result.stdout + result.stderr


def revoke_key(site):
    site.deployment.torii("apply", "-f", "-", "--wait=60s", documents=bystanders(site, "second-key"))
    assert (with_key(site, "first-key"), with_key(site, "second-key")) == (401, 200)


def restart_zone_and_proxy(site):
    zone, proxy = (site.deployment.processes[name] for name in ("east", proxy_name(site.east)))
    proxy.stop()
    zone.stop(signal.SIGKILL)
    zone.start()
    site.deployment.wait_for_zone("east")
    proxy.start()
    assert wait_until(site.status) == 200
    wait_until(lambda: site.deployment.run("apply", "-f", "-", "--wait=60s", documents=bystanders(site)).returncode == 0)


@pytest.mark.parametrize("case", CASES)
def test_rejected_input_harms_only_its_owner(site, case):
    documents, status = CASES[case]
    output = add_culprit(site, *documents(site))
    revoke_key(site)
    assert site.status("/bad") == status
    assert blamed(site) == {"bad"}
    logs = "".join(process.log.read_text() for process in site.deployment.processes.values())
    assert "first-key" not in output + logs and "same-key" not in output + logs


@pytest.mark.parametrize("site", ["HTTPRoute-wildcard"], indirect=True)
def test_valid_route_among_many_errors_returns_once_they_are_gone(site):
    invalid = [with_expression(site, f"{UNKNOWN_SCRIPT}{n}?", f"bad.{n}") for n in range(200)]
    valid = site.route("bad.150-valid", "/valid")
    result = site.try_serve(*bystanders(site), *invalid, valid)
    assert "were tried together" in site.deployment.run("describe", "httproute", "bad.150-valid.shop").stdout, result
    assert site.status("/valid") == 500
    site.try_serve(*bystanders(site), valid)
    wait_until(lambda: site.status("/valid") == 200 and not blamed(site))


@pytest.mark.parametrize("site", ["HTTPRoute"], indirect=True)
def test_error_of_a_patch_has_the_reason_although_the_table_is_long(site):
    assert "Actions" in add_culprit(site, patch(INVALID_HOSTS), *(site.route(f"route-{n}", f"/{n}") for n in range(20)))


def test_explain_names_the_rejection(site):
    add_culprit(site, *with_invalid_action(site))
    explained = [site.deployment.run("explain", site.selector, f"http://shop.example.com{path}").stdout for path in ("/bad", "/")]
    assert ["Envoy rejected it" in text for text in explained] == [True, False], explained


def test_rejected_route_comes_with_the_switch_to_tables_per_host(site):
    hosts = [site.route(f"host-{n}", hostnames=[f"host-{n}.example.com"]) for n in range(60)]
    add_culprit(site, *hosts, *(with_expression(site, f"{UNKNOWN_SCRIPT}{n}?", f"bad.{n}") for n in range(10)))
    revoke_key(site)
    assert (site.status("/bad"), site.status(host="host-7.example.com")) == (500, 200)


@pytest.mark.parametrize("site", ["HTTPRoute", "MeshGatewayRoute"], indirect=True)
def test_last_accepted_patch_and_stand_ins_survive_restarts(site):
    site.serve(*bystanders(site), patch(script({"inlineString": MARKING_SCRIPT})))
    # A listener that still drains would keep the earlier tables, and hide a switch to rejected ones.
    proxy = site.deployment.processes[proxy_name(site.east)]
    proxy.stop()
    proxy.start()
    assert wait_until(site.status) == 200
    add_culprit(site, patch(INVALID_HOSTS), *with_invalid_action(site))
    revoke_key(site)
    restart_zone_and_proxy(site)
    revoke_key(site)
    assert (site.get().headers.get("x-patched"), site.status("/bad")) == ("yes", 500)


@pytest.mark.parametrize("site", ["HTTPRoute"], indirect=True)
def test_patch_takes_effect_once_its_file_exists(site):
    add_culprit(site, patch(script({"filename": str(DIR / "late.lua")})))
    (DIR / "late.lua").write_text(MARKING_SCRIPT)
    wait_until(lambda: site.get().headers.get("x-patched") and not blamed(site))


@pytest.mark.parametrize("site", ["HTTPRoute", "MeshGatewayRoute"], indirect=True)
def test_rejected_certificate_leaves_the_port_to_the_others(site):
    certificate = Certificate.create("mismatched", "bad.example.org", ca=site.deployment.ca)
    certificate.key_path.write_text(Certificate.create("other").key_path.read_text())
    gateway = site.gateway({**LISTENERS, "bad": ("HTTPS", 443, "bad.example.org")}, {"bad": "bad"})
    add_culprit(site, *certificate_secrets("bad", certificate), gateway=gateway)
    revoke_key(site)
    assert with_key(site, "second-key", tls=True) == 200


@pytest.mark.parametrize("site", ["HTTPRoute", "MeshGatewayRoute"], indirect=True)
def test_rejected_filter_chain_leaves_the_port_to_the_others(site):
    listeners = {name: ("HTTPS", 443, f"{name}.example.com") for name in ("bad", "new")}
    limits = policy("ClientTrafficPolicy", "bad", site.on_gateway("bad"), headers={"maxSize": "9Mi"})
    routes = [site.route(name, hostnames=[f"{name}.example.com"], listener=name) for name in listeners]
    add_culprit(site, limits, *routes, gateway=site.gateway({**LISTENERS, **listeners}))
    assert site.status(host="new.example.com", tls=True) == 200
    with pytest.raises(OSError):
        site.status(host="bad.example.com", tls=True)


@pytest.mark.parametrize("site", ["HTTPRoute", "MeshGatewayRoute"], indirect=True)
def test_zone_does_not_render_a_costly_plan_of_a_viewer(site):
    deployment = site.deployment
    token = deployment.write("viewer.token", deployment.torii("generate", "user-token", "--name=viewer", "--valid-for=1h"))
    pages = [{"statuses": [500 + n], "body": {"inline": str(n) * 60_000}} for n in range(8)]
    documents = [policy("ErrorPagePolicy", "large", site.on_gateway(), pages=pages)]
    hosts = [site.route(f"host-{n}", hostnames=[f"host-{n}.example.com"]) for n in range(100)]
    results = [deployment.run("plan", "--no-replay", "-f", "-", "--token-file", token, documents=documents + added) for added in ([], hosts)]
    assert ["adds more than 32 MiB" in result.stdout + result.stderr for result in results] == [False, True], results


class Provider(services.Issuer):
    """An issuer whose login page has a hostname that Envoy does not accept."""

    def respond(self, request, body):
        status, headers, document = super().respond(request, body)
        endpoints = {"authorization_endpoint": "https://log_in.example.com/start", "token_endpoint": f"{self.url}/token"}
        return status, headers, json.dumps({**json.loads(document), **endpoints}).encode()


@pytest.mark.parametrize("site", ["HTTPRoute"], indirect=True)
def test_rejected_document_of_a_provider_closes_only_its_routes(site):
    oidc = {"issuer": Provider(7000).url, "clientId": "gateway", "clientSecretRef": {"name": "bad"}}
    login = policy("AuthenticationPolicy", "bad", site.on_route("bad"), oidc=oidc)
    add_culprit(site, site.route("bad", "/bad", listener="https"), login, secret("bad", **{"client-secret": "of-the-client"}))
    revoke_key(site)
    assert (site.status("/bad", tls=True), with_key(site, "second-key", tls=True)) == (500, 200)
