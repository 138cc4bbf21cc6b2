"""The bad and good changes of `make bench-rollout`. Each function takes a `Site`, and returns a `Change`.

A case that names a published outage has the same kind of mistake or effect, in the terms of a gateway. It does not reproduce the outage.
Cases start in this order, and the first one takes the longest.
"""

import dataclasses
import datetime
import functools
from collections.abc import Callable

from chaos.failover.shop import BLOG, HEALTH_PATH
from chaos.harness.clients import HOST
from chaos.local.resources import GATEWAY_API, backend, certificate_secrets, kubernetes, policy, secret
from chaos.local.services import Certificate, Issuer
from chaos.rollout.clients import CLOSED, MARK_HEADER, MARKED, TIMEOUT, UNTRUSTED, Client
from chaos.rollout.replicas import HTTP

MARK = {"type": "ResponseHeaderModifier", "responseHeaderModifier": {"add": [{"name": MARK_HEADER, "value": "1"}]}}
KEY, NEXT_KEY = "key-of-the-clients", "key-of-the-next-year"
BOTH_ZONES = ("east", "east", "west")
CASES = {}


@dataclasses.dataclass
class Change:
    """`stable` is added to a gateway with port 80. `changed` adds documents or replaces those of the same kind and name."""

    stable: list
    changed: list
    clients: list
    deleted: tuple = ()


@dataclasses.dataclass
class Case:
    build: Callable
    is_bad: bool
    # The zone of the only stage, which has one canary.
    zone: str
    api: str = "HTTPRoute"
    bake: str = "30s"
    # The zone of each replica.
    replicas: tuple = BOTH_ZONES
    # The value of `--expect`.
    expect: str | None = None
    # Whether the strategy has `requiredFor`, so that Torii must refuse the change as a plain write.
    is_required: bool = False
    # Whether the Services `blue` and `green` exist, with endpoints only in west.
    has_failover: bool = False
    # Each Envoy is killed this many seconds after it has first sent MARK_HEADER, and is then restarted.
    kill_after: int | None = None
    # The state of west in which it is drained, and loses its clients.
    drain_in: str | None = None
    # What a completed rollout must list as not verified.
    unverified: str = ""


def case(**options):
    def register(build):
        CASES[build.__name__] = Case(build, **options)
        return build

    return register


# The harder stage for each: one zone must find a bad change, and any zone may stop a good one.
bad = functools.partial(case, is_bad=True, zone="east", replicas=("east", "east"))
good = functools.partial(case, is_bad=False, zone="*")


def app(site, service="blue", **options):
    return site.route("app", "/app", [service], **options)


def with_rules(route, other):
    route["spec"]["rules"] += other["spec"]["rules"]
    return route


def add_header(site):
    return Change([app(site)], [app(site, filters=[MARK])], [Client(MARKED)])


def move_backend(site, service, after, **client):
    return Change([app(site)], [app(site, service)], [Client(after, **client)])


def add_policy(site, kind, *clients, **spec):
    return Change([app(site)], [policy(kind, "new", site.on_gateway(), **spec)], clients)


# Routes


def checkout(site, service):
    return site.route("checkout", "/checkout", [service])


@bad(zone="*", replicas=BOTH_ZONES)
def rare_route_fails(site):
    clients = [Client(MARKED, rate=20), Client(404, paths=["/checkout"], rate=1 / 17)]
    return Change([app(site), checkout(site, "blue")], [app(site, filters=[MARK]), checkout(site, "missing")], clients)


@bad()
def rare_rule_fails(site):
    clients = [Client(MARKED, rate=20), Client(404, paths=["/checkout"], rate=1 / 10)]
    return Change([with_rules(app(site), checkout(site, "blue"))], [with_rules(app(site, filters=[MARK]), checkout(site, "missing"))], clients)


def hundred_routes(site, service, **options):
    return [site.route(f"route-{number}", f"/{number}", [service], **options) for number in range(100)]


@bad(api="MeshHTTPRoute")
def one_of_100_routes_fails(site):
    changed = [site.route("route-0", "/0", ["missing"]), *hundred_routes(site, "green")[1:]]
    clients = [Client(404, paths=["/0"], rate=0.3), Client("green", paths=[f"/{number}" for number in range(1, 100)], rate=30)]
    return Change(hundred_routes(site, "blue"), changed, clients)


@good()
def all_100_routes_change(site):
    """The backend fails 5% of the requests of both versions, so each route has a chance of a false alarm."""
    client = Client(MARKED, "flaky", [f"/{number}" for number in range(100)], rate=30, noise=[500])
    return Change(hundred_routes(site, "flaky"), hundred_routes(site, "flaky", filters=[MARK]), [client])


@bad(api="MeshGatewayRoute")
def backend_hangs(site):
    """Cloudflare, July 2019: a new firewall rule exhausted the CPUs that serve requests."""
    # https://blog.cloudflare.com/details-of-the-cloudflare-outage-on-july-2-2019/
    return move_backend(site, "hung", TIMEOUT)


@bad(api="MeshGatewayRoute")
def all_routes_pruned(site):
    """Google Compute Engine, April 2016: a generated configuration had no address blocks left."""
    # https://status.cloud.google.com/incident/compute/16007
    return Change([app(site)], [], [Client(404)], deleted=[app(site)])


@bad()
def redirect_matches_every_path(site):
    """Google Search, January 2009: `/` got into the list of harmful sites, so every link led to a warning."""
    # https://googleblog.blogspot.com/2009/01/this-site-may-harm-your-computer-on.html
    stable = [site.route("app", "/", ["blue"]), site.route("warning", "/harmful", method="GET", redirect=True)]
    return Change(stable, [site.route("warning", "/", method="GET", redirect=True)], [Client(302)])


@bad(api="MeshHTTPRoute")
def small_hostname_misspelled(site):
    stable = [app(site), site.route("blog", "/", ["blue"], [BLOG])]
    return Change(stable, [site.route("blog", "/", ["blue"], ["blgo.example.com"])], [Client(), Client(404, host=BLOG, rate=1)])


@bad()
def tcp_route_without_endpoints(site):
    def route(service):
        spec = {"parentRefs": [{"name": "edge", "sectionName": "raw"}], "rules": [{"backendRefs": [backend(service)]}]}
        return kubernetes(GATEWAY_API, "TCPRoute", "raw", spec=spec)

    stable = [site.gateway({**HTTP, "raw": ("TCP", 81, None)}), app(site), route("blue")]
    return Change(stable, [route("absent")], [Client(), Client(CLOSED, port=81, keep_alive=False)])


@good(api="MeshGatewayRoute")
def backend_moves_beside_scanner(site):
    return Change([app(site)], [app(site, "green")], [Client("green"), Client(before=404, paths=["/wp-admin"], rate=3)])


@good(api="MeshHTTPRoute", unverified="/checkout")
def unused_route_changes(site):
    return Change([app(site), checkout(site, "blue")], [app(site, "green"), checkout(site, "green")], [Client("green")])


@good()
def broken_route_repaired(site):
    return Change([app(site, "missing")], [app(site)], [Client("blue", 404)])


# Changes that stop Envoy. The header is harmless, and the benchmark kills each Envoy that sends it.


@bad(kill_after=0, replicas=["east"] * 3)
def envoy_stops(site):
    return add_header(site)


@bad(kill_after=0, replicas=["east", "west"] * 3, zone="*")
def envoy_stops_in_all_zones(site):
    """Cloudflare, November 2025: a generated file made the proxies fail everywhere."""
    # https://blog.cloudflare.com/18-november-2025-outage/
    return add_header(site)


@bad(kill_after=15, replicas=BOTH_ZONES)
def envoy_stops_later(site):
    """AppNexus, September 2013: an update crashed all servers, but only after a delay."""
    # https://medium.com/xandr-tech/2013-09-17-outage-postmortem-586b19ae4307
    return add_header(site)


# Health endpoints, failover and drains


def global_traffic(site, **spec):
    return policy("GlobalTrafficPolicy", "edge", site.on_gateway(), **spec)


def probe(after):
    return Client(after, 200, [HEALTH_PATH], rate=1, keep_alive=False)


@bad()
def health_endpoint_loses_rule(site):
    """Facebook, October 2021: the DNS sites found themselves unhealthy, and withdrew their addresses."""
    # https://engineering.fb.com/2021/10/05/networking-traffic/outage-details/
    stable = [with_rules(app(site), site.route("root", "/", ["blue"])), global_traffic(site)]
    return Change(stable, [app(site)], [Client(), probe(503)])


@bad()
def health_path_moves(site):
    stable = [app(site), site.route("root", "/", ["missing"]), global_traffic(site)]
    return Change(stable, [global_traffic(site, health={"path": "/healthz"})], [Client(), probe(404)])


def service_route(site, service):
    route = site.route("app")
    route["spec"]["rules"][0]["backendRefs"] = [{"name": service, "port": 80}]
    return route


def failover_policy(site, source):
    return global_traffic(site, failover={"zones": [{"from": [source], "to": ["west"]}]})


def during_failover(site, changed, *clients):
    return Change([service_route(site, "blue"), failover_policy(site, "east")], [changed], clients)


@bad(has_failover=True, replicas=BOTH_ZONES, zone="west", bake="90s")
def failover_port_closes(site):
    """The bake time is longer, because open connections to the port serve for up to 30 s."""
    return during_failover(site, failover_policy(site, "north"), Client(zones=["west"]), Client(503, zones=["east"], is_bystander=True))


@bad(has_failover=True, replicas=BOTH_ZONES, zone="*", bake="90s")
def gateway_leaves_failover_zone(site):
    gateway = site.gateway(HTTP)
    gateway["metadata"]["annotations"] = {"torii.io/zones": "east"}
    return during_failover(site, gateway, Client(503, zones=["east"], is_bystander=True))


@good(has_failover=True, zone="west", bake="60s")
def service_moves_in_failover_target(site):
    """East still needs the old Service from the canary, also on new connections."""
    return during_failover(site, service_route(site, "green"), Client("green"))


@good(has_failover=True, zone="east")
def service_moves_in_failover_source(site):
    return during_failover(site, service_route(site, "green"), Client("green"))


def behind_balancer(site):
    return Change([site.route("app", "/", ["blue"]), global_traffic(site)], [site.route("app", "/", ["green"])], [Client("green")])


@good(drain_in="Baseline", unverified="west")
def zone_drained_before_stage(site):
    return behind_balancer(site)


@good(drain_in="Baking", unverified="west")
def zone_drained_during_stage(site):
    return behind_balancer(site)


@good(api="MeshHTTPRoute", unverified="west")
def standby_zone_is_idle(site):
    return move_backend(site, "green", "green", zones=["east"])


# Certificates


@functools.cache
def trusted_ca():
    return Certificate.create("ca")


def certificate(site, name, hostname, ca=None, **options):
    return certificate_secrets(name, Certificate.create(name, hostname, ca=ca or trusted_ca(), **options))[site.is_kuma]


def https_gateway(site, blog_secret):
    return site.gateway({"shop": ("HTTPS", 443, HOST), "blog": ("HTTPS", 443, BLOG)}, {"shop": "shop", "blog": blog_secret})


def with_https(site, changed, blog, shop=None, deleted=()):
    """Two listeners share a port. The clients of the blog are 60% of its traffic, and open a connection for each request."""
    stable = [https_gateway(site, "blog"), certificate(site, "shop", HOST), certificate(site, "blog", BLOG), app(site, hostnames=[HOST, BLOG])]
    tls = {"port": 443, "ca": trusted_ca()}
    return Change(stable, changed, [Client(shop, rate=4, **tls), Client(blog, host=BLOG, rate=6, keep_alive=False, **tls)], deleted)


@bad(bake="80s")
def certificate_untrusted(site):
    """In this bake time, the other hostname alone reaches `minRequests`."""
    return with_https(site, [https_gateway(site, "other"), certificate(site, "other", BLOG, Certificate.create("unknown-ca"))], UNTRUSTED)


@bad(is_required=True)
def certificate_for_other_name(site):
    return with_https(site, [certificate(site, "blog", "other.example.com")], UNTRUSTED)


@bad(is_required=True)
def certificate_deleted(site):
    return with_https(site, [], CLOSED, deleted=[secret("blog")])


@bad(api="MeshGatewayRoute")
def certificate_expired(site):
    """Azure Storage, February 2013: the certificate in service had expired."""
    # https://azure.microsoft.com/fr-fr/blog/details-of-the-february-22nd-2013-windows-azure-storage-disruption/
    validity = datetime.timedelta(days=-90), datetime.timedelta(days=-1)
    return with_https(site, [certificate(site, "blog", BLOG, validity=validity)], UNTRUSTED)


@good(is_required=True)
def certificate_renewed_with_route(site):
    return with_https(site, [certificate(site, "blog", BLOG), app(site, "green", hostnames=[HOST, BLOG])], "green", "green")


# Restrictions and client settings


def api_keys(site, **keys):
    return [secret("keys", **keys), policy("AuthenticationPolicy", "keys", site.on_gateway(), apiKey={"secretRef": {"name": "keys"}})]


def key_holder(after=None, key=KEY, **options):
    return Client(after, headers={"x-api-key": key}, **options)


@bad(expect="refused")
def login_lacks_key(site):
    return Change([app(site)], api_keys(site, next=NEXT_KEY), [key_holder(401)])


@bad(expect="refused")
def login_hides_lost_route(site):
    clients = [key_holder(), key_holder(404, paths=["/checkout"], rate=2)]
    return Change([app(site), checkout(site, "blue")], api_keys(site, current=KEY), clients, deleted=[checkout(site, "blue")])


@good(expect="refused")
def login_refuses_strangers(site):
    return Change([app(site)], api_keys(site, current=KEY), [key_holder(), Client(401, rate=1.3)])


@bad(is_required=True)
def key_removed_too_early(site):
    """Cloudflare R2, March 2025: a rotation deleted credentials that were still in use."""
    # https://blog.cloudflare.com/cloudflare-incident-march-21-2025/
    return Change([app(site), *api_keys(site, current=KEY, next=NEXT_KEY)], api_keys(site, next=NEXT_KEY), [key_holder(401)])


@good(is_required=True)
def key_added(site):
    clients = [key_holder(), key_holder("blue", NEXT_KEY, before=401, rate=1)]
    return Change([app(site), *api_keys(site, current=KEY)], api_keys(site, current=KEY, next=NEXT_KEY), clients)


@bad(api="MeshHTTPRoute", expect="refused")
def jwt_audience_differs(site):
    issuer = Issuer(7000)
    return add_policy(site, "AuthenticationPolicy", Client(403, headers=issuer.bearer(aud="shop")), jwt=issuer.policy())


@bad(expect="refused")
def all_ipv4_denied(site):
    """Stack Overflow, August 2014: a wrong firewall configuration blocked the site."""
    # http://stackstatus.net/post/96025967369/outage-post-mortem-august-25th-2014
    return add_policy(site, "AuthorizationPolicy", Client(403), sourceIPs={"deny": ["0.0.0.0/0"]})


@bad(api="MeshGatewayRoute")
def all_addresses_denied(site):
    return add_policy(site, "AuthorizationPolicy", Client(403), sourceIPs={"deny": ["0.0.0.0/0", "::/0"]})


@bad(expect="refused")
def rate_limit_far_too_low(site):
    """Google, December 2020: a quota fell far below the real usage."""
    # https://status.cloud.google.com/incident/zall/20013
    return add_policy(site, "RateLimitPolicy", Client(429, rate=20), requests=1, interval="1h")


@good()
def rate_limit_above_traffic(site):
    return add_policy(site, "RateLimitPolicy", Client(), requests=100_000, interval="1m")


@bad()
def proxy_protocol_required(site):
    return add_policy(site, "ClientTrafficPolicy", Client(CLOSED), clientAddress={"trustedSources": ["127.0.0.0/8"], "proxyProtocol": True})
