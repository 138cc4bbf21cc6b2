"""Decides what each client must get, from what was written and which faults there are. It does no I/O."""

import dataclasses
from dataclasses import field
from typing import NamedTuple

from chaos.product.model import ALTERNATIVES, BREAKING_PATCHES, EDITED_ROUTES, KEY_METHODS, PLATFORM, TEAMS, TOKEN_SOURCES, ZONES, other, route_name, service_name

# The property that each check belongs to.
CHECKS = {
    "opened": "Protection",
    "not-enforced": "Protection",
    "loss-accepted": "Protection",
    "request-failed": "Bystander",
    "never-served": "Bystander",
    "change-refused": "Bystander",
    "change-not-served": "Bystander",
    "gateway-closed": "Bystander",
    "process-exited": "Bystander",
    "secret-shown": "Secrets",
    "secret-logged": "Secrets",
    "write-lost": "Durability",
    "revocation-lost": "Durability",
    "went-back": "Durability",
    "false-green": "Truth",
    "false-red": "Truth",
    "outdated-but-green": "Truth",
    "failed-after-wait": "Truth",
    "failed-after-plan": "Truth",
    "failed-after-rollout": "Truth",
    "failed-after-drain": "Truth",
    "no-recovery": "Recovery",
}
PROPERTIES = tuple(dict.fromkeys(CHECKS.values()))
GLOBAL_NODES = {"global", "node-2", "node-3"}
WEST_NODES = {"west-zone", "west-2", "west-3"}


def zone_of(part):
    return "west" if part.startswith("west") or part in ("sidecar", "ingress") else "east"


class Flow(NamedTuple):
    """The requests of one client for one route through one proxy.

    A `user` has all credentials, and a `stranger` has none. Those with `-tls` use HTTPS, and those with `-cdn` come through
    a CDN. A `forger` has tokens with a wrong signature, a `former-partner` has a revoked key, and a `balancer` probes the health endpoint.
    """

    client: str
    owner: str
    route: str
    proxy: str

    @property
    def is_intruder(self):
        return self.client in ("stranger", "stranger-tls", "stranger-cdn", "forger", "former-partner")

    def __str__(self):
        return f"{self.client} of {self.owner}/{self.route} at {self.proxy}"


def all_flows(proxies):
    clients = [("user", "home"), ("user-tls", "home"), ("balancer", "main"), ("stranger-tls", "admin")]
    clients += [(client, route) for client in ("user", "user-cdn", "stranger", "stranger-cdn", "forger", "former-partner") for route in EDITED_ROUTES]
    flows = [Flow(client, team, route, proxy) for proxy in proxies for team in TEAMS for client, route in clients]
    return flows + [Flow("user", PLATFORM, "tcp", proxy) for proxy in proxies]


class Result(NamedTuple):
    started: float
    # 0 if there is no response.
    status: int
    # `SERVICE@ZONE`, or empty if the gateway answered by itself.
    backend: str = ""
    version: int | None = None
    detail: str = ""

    @property
    def is_error(self):
        return self.status == 0 or self.status >= 500

    def __str__(self):
        return f"{self.status or 'no response'} from {self.backend or 'the gateway'} {self.detail}".strip()


@dataclasses.dataclass(frozen=True)
class Expectation:
    """A new expectation must come true within a time limit. From then on it must hold for every request, until it changes."""

    # `None` means that no backend may answer.
    status: int | None
    # The number of the key that a former partner sends.
    revoked_key: int | None = None
    is_failover: bool = False
    # A route may move to another backend without a failed request, so this does not make an expectation new.
    backends: frozenset = field(default=frozenset({""}), compare=False)

    def is_met(self, result):
        return self.status in (None, result.status) and result.backend in self.backends


class Versions:
    """The numbered configurations that one owner has written."""

    def __init__(self, first, proxies):
        self.configs, self.stored = [first], 0
        # Those that may yet be stored: by a rollout, or by a write whose result is unknown.
        self.pending = set()
        # Those that each proxy may serve.
        self.served = {proxy: {0} for proxy in proxies}

    @property
    def current(self):
        return self.configs[self.stored]

    def add(self, config):
        self.configs.append(config)
        return len(self.configs) - 1

    def allow(self, version):
        self.pending.add(version)
        for versions in self.served.values():
            versions.add(version)

    def possible(self, proxy=None):
        versions = self.served[proxy] if proxy else set().union(*self.served.values())
        return [self.configs[version] for version in sorted(versions)]

    def mistakes(self):
        return set().union(*(config.mistakes() for config in self.possible()))


@dataclasses.dataclass
class State:
    api: str
    options: frozenset
    versions: dict
    # The parts and links that have had a fault since the last recovery, and those among them that cannot carry requests.
    impaired: set = field(default_factory=set)
    down: set = field(default_factory=set)
    # For a pair of a service and a zone: a mode of `backends`, `absent`, or `unknown` while it changes.
    endpoints: dict = field(default_factory=dict)
    # `drained` or `unknown`, by zone.
    drains: dict = field(default_factory=dict)
    # The flows that were seen to fail over. They no longer depend on a control plane.
    failing_over: set = field(default_factory=set)

    @property
    def can_write(self):
        return not self.impaired & GLOBAL_NODES

    def gets_changes(self, proxy):
        zone = zone_of(proxy)
        parts = {proxy, f"{zone}-zone", f"{zone}-link", *(WEST_NODES if zone == "west" else [])}
        return self.can_write and not self.impaired & parts

    def mistakes(self):
        return set().union(*(versions.mistakes() for versions in self.versions.values()))

    def endpoint(self, service, zone):
        """Returns the endpoint that a zone's gateways use while it works."""
        if service.endswith("-stock"):
            return service, "west"
        return service, "east" if self.api != "HTTPRoute" or service.endswith("-partner") else zone


def expectation(state, flow):
    """Returns what a flow must get, or `None` if any result is possible."""
    configs, platforms = (state.versions[owner].possible(flow.proxy) for owner in (flow.owner, PLATFORM))
    if flow.client.endswith("-cdn") and not all(platform.trusts_cdn for platform in platforms):
        return None
    if flow.is_intruder:
        return refusal(flow, configs, platforms)
    if flow.proxy in state.down or any(platform.patch in BREAKING_PATCHES for platform in platforms):
        return None
    if flow.client == "user-tls" and any(platform.certificate != "valid" for platform in platforms):
        return None
    # kubectl writes one object at a time, so a change can fail the requests of its own author.
    if "cluster" in state.options and any(config != own[0] for own in (configs, platforms) for config in own):
        return None
    if flow.owner == PLATFORM:
        return service_expectation(state, flow, {"platform-tcp"}, platforms)
    routes = [config.routes[flow.route] for config in configs]
    # The other methods of a policy still work beside a broken one.
    if any(route.mistakes() - {"broken-method"} for route in routes):
        return None
    # Users change their credentials with the policy, and no document promises that it closes no request on the way.
    if len({route.restriction and route.restriction.method for route in routes}) > 1:
        return None
    services = {service_name(flow.owner, flow.route, route.service) for route in routes}
    if flow.client != "balancer":
        return service_expectation(state, flow, services, platforms)
    drain = state.drains.get(zone_of(flow.proxy))
    if drain == "unknown" or not all(platform.global_traffic for platform in platforms):
        return None
    return Expectation(503 if drain else 200)


def refusal(flow, configs, platforms):
    routes = [config.routes[flow.route] for config in configs]
    names = {route_name(flow.owner, flow.route, route.suffix) for route in routes}
    if flow.client == "former-partner":
        if all(route.is_protected and route.restriction.method in KEY_METHODS for route in routes):
            return Expectation(None, revoked_key=min(config.key for config in configs) - 1)
    elif flow.client == "forger":
        # For the other methods, a forger is just another stranger.
        if all(route.is_protected and route.restriction.method in ("jwt", *ALTERNATIVES, *TOKEN_SOURCES) for route in routes):
            return Expectation(None)
    elif all(route.is_protected for route in routes) or all(platform.restriction and platform.exempt_route not in names for platform in platforms):
        return Expectation(None)
    return None


def needs_confirmation(state, owner, config):
    """Returns whether a write certainly takes a working route away from its unchanged policy, and leaves the requests to an open route."""
    versions = state.versions[owner]
    if owner == PLATFORM or versions.pending or state.impaired or state.mistakes() or config.routes["main"].mistakes():
        return False
    if any(platform.restriction for platform in state.versions[PLATFORM].possible()):
        return False
    return any("lost-target" in route.mistakes() and route.restriction == versions.current.routes[name].restriction for name, route in config.routes.items())


def service_expectation(state, flow, services, platforms):
    zone, endpoints, is_failover = zone_of(flow.proxy), set(), False
    for service in services:
        endpoint = state.endpoint(service, zone)
        if service.endswith("-stock") and (len(services) > 1 or not reaches_stock(state, zone, platforms)):
            return None
        if endpoint in state.endpoints:
            if not must_fail_over(state, flow, service, platforms):
                return None
            endpoint, is_failover = (service, other(ZONES, zone)), True
        endpoints.add("@".join(endpoint))
    return Expectation(200, is_failover=is_failover, backends=frozenset(endpoints))


def has_certificates(state):
    """Workload certificates expire while their zone cannot renew them."""
    return "short-lifetimes" not in state.options or state.impaired <= {*GLOBAL_NODES, "east-link", "west-link"}


def reaches_stock(state, zone, platforms):
    if any(platform.denies_stock for platform in platforms) or "sidecar" in state.down or not has_certificates(state):
        return False
    # A zone withdraws a proxy that has lost its connection, after a delay.
    if state.impaired & {"sidecar", "ingress"}:
        return False
    return zone == "west" or not ("between-zones" in state.down or "west" in state.drains)


def must_fail_over(state, flow, service, platforms):
    zone = zone_of(flow.proxy)
    target = other(ZONES, zone)
    if state.api != "HTTPRoute" or service.endswith(("-stock", "-partner", "-tcp")):
        return False
    if any(platform.global_traffic != "failover" or platform.mistakes() for platform in platforms):
        return False
    if state.endpoints[service, zone] not in ("absent", "refuse", "hang", "503") or (service, target) in state.endpoints:
        return False
    gateways = {proxy for proxy in state.versions[PLATFORM].served if zone_of(proxy) == target}
    if target in state.drains or state.impaired & {*gateways, "between-zones"} or not has_certificates(state):
        return False
    if not state.gets_changes(flow.proxy):
        # The failover port offers only the Services of its own zone's routes, which may be newer than those of this proxy.
        routes = [config.routes[flow.route] for proxy in gateways for config in state.versions[flow.owner].possible(proxy)]
        if any(route.is_removed or service_name(flow.owner, flow.route, route.service) != service for route in routes):
            return False
    return not state.impaired or flow in state.failing_over
