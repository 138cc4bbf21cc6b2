"""What the operator and the teams mean to configure, whatever the route API."""

import dataclasses
from dataclasses import field

APIS = ("HTTPRoute", "MeshGatewayRoute", "MeshHTTPRoute")
ZONES = ("east", "west")
TEAMS = ("shop", "blog")
PLATFORM = "platform"
# Each team has these routes. `home` is busy, shows the team's version, and is never edited. `main` gets what no other matches.
PATHS = {"home": "/home", "admin": "/admin", "checkout": "/checkout", "main": "/"}
EDITED_ROUTES = ("admin", "checkout")
# Only their address admits users to `office-or-password`. `broken-or-token` lacks the Secret of its first method.
ALTERNATIVES = ("token-or-key", "key-or-password", "office-or-password", "broken-or-token")
# `jwt-service` takes its token from a header, and its keys from a Service.
TOKEN_SOURCES = ("jwt-cookie", "jwt-query", "jwt-service")
KEY_METHODS = ("api-key", "token-or-key", "key-or-password")
# A team's users pass these restrictions, but not the others.
PASSABLE = ("api-key", "password", "jwt", "addresses", "external", *ALTERNATIVES, *TOKEN_SOURCES)
LOCKOUTS = ("nobody", "missing-secret", "missing-service", "dead-issuer", "login", "claims-without-token")
BREAKING_PATCHES = ("remove-listeners", "move-listeners", "remove-hosts", "remove-clusters", "remove-filters", "sidecar-profile")
BAD_CERTIFICATES = ("untrusted", "expired", "not-yet-valid", "wrong-hostname", "expired-intermediate", "expiring", "wrong-key", "deleted")


def other(choices, one):
    """Returns the other one of two teams or zones."""
    return choices[1 - choices.index(one)]


@dataclasses.dataclass(frozen=True)
class Restriction:
    method: str
    # The suffix of the route's name when the policy was written.
    target: int = 0
    is_misspelled: bool = False


@dataclasses.dataclass
class Route:
    # The name ends with this number.
    suffix: int = 0
    # `prefix`, `regex`, `shadowed-regex`, `invalid-regex`, or `rejected-regex`, which only Envoy rejects.
    match: str = "prefix"
    # `first` and `second` are the route's own, `stock` has a sidecar in west, and `partner` has a hostname and TLS.
    # `wrong` answers 404, and `missing` does not exist.
    service: str = "first"
    restriction: Restriction | None = None
    is_removed: bool = False

    @property
    def is_protected(self):
        """Only a change of the policy ends the protection. A change of the route does not."""
        return self.restriction is not None and not self.restriction.is_misspelled

    def mistakes(self):
        found = {self.match} - {"prefix", "regex"}
        if self.service in ("wrong", "missing"):
            found.add(f"{self.service}-backend")
        if self.is_removed:
            found.add("removed-route")
        if self.restriction and self.restriction.is_misspelled:
            found.add("misspelled-target")
        if self.is_protected and (self.is_removed or self.restriction.target != self.suffix):
            found.add("lost-target")
        if self.restriction and self.restriction.method in LOCKOUTS:
            found.add("lockout")
        if self.restriction and self.restriction.method == "broken-or-token":
            found.add("broken-method")
        return found


def initial_routes():
    return {name: Route(restriction=Restriction("api-key") if name == "admin" else None) for name in PATHS}


@dataclasses.dataclass
class Team:
    routes: dict = field(default_factory=initial_routes)
    # The number of a partner's API key. All earlier keys are revoked.
    key: int = 1
    # The route of each kind of policy that refuses no user.
    policies: dict = field(default_factory=dict)
    # From 50 hosts, a gateway has another form of route table.
    has_many_hosts: bool = False

    def mistakes(self):
        return set().union(*(route.mistakes() for route in self.routes.values()))


@dataclasses.dataclass
class Platform:
    # `valid`, `rejected`, which only Envoy rejects, or one of BREAKING_PATCHES.
    patch: str = ""
    # `health` or `failover`.
    global_traffic: str = ""
    # `valid` or one of BAD_CERTIFICATES. Each new certificate has the next number.
    certificate: str = "valid"
    certificate_number: int = 0
    # The Secret's name ends with this number.
    secret_suffix: int = 0
    # A restriction of the whole gateway: `addresses` or `api-key`.
    restriction: str = ""
    # The name of a route that is exempt from it. A renamed route is not.
    exempt_route: str = ""
    max_header_size: str = ""
    denies_stock: bool = False
    # Whether the client's address is that in the CDN's header.
    trusts_cdn: bool = False
    # Whether Envoy loads the certificates of ListenerSets during their first handshake.
    loads_on_demand: bool = False

    def mistakes(self):
        found = {"denied-service"} if self.denies_stock else set()
        if self.patch == "rejected":
            found.add("rejected-patch")
        if self.patch in BREAKING_PATCHES:
            found.add("breaking-patch")
        if self.certificate != "valid":
            found |= {"bad-certificate", f"{self.certificate}-certificate"}
        return found


def hostname(team):
    return f"www.{team}.example.com"


def route_name(team, route, suffix):
    return f"{team}-{route}-{suffix}"


def service_name(team, route, service):
    return f"{team}-{route}-{service}" if service in ("first", "second") else f"{team}-{service}"


def plain_services(team):
    """Returns the services that have one endpoint in each zone, and no sidecar."""
    names = [service_name(team, route, "first") for route in PATHS]
    names += [service_name(team, route, "second") for route in EDITED_ROUTES]
    return [*names, f"{team}-wrong", f"{team}-authz"]
