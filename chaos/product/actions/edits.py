"""Changes to an owner's files. Nothing happens until a step of `writes` follows, so several can be written together."""

import dataclasses

from chaos.product.actions import action
from chaos.product.model import PLATFORM, Restriction, route_name
from chaos.product.session import require


def configs_of(session, owner):
    """Returns all that an owner has written, and the edits that are not written yet."""
    versions = session.state.versions[owner]
    return [*versions.configs, session.edited.get(owner, versions.current)]


@action()
def set_backend(session, team, route, service):
    require(team == "shop" or service not in ("stock", "partner"))
    require(service != "stock" or "mesh" in session.state.options)
    require(service != "partner" or "cluster" not in session.state.options)
    session.edit(team).routes[route].service = service


@action()
def set_match(session, team, route, match):
    # In Kuma's routes, every prefix comes before a regular expression.
    is_shadowed = match == "regex" and session.documents.is_kuma
    # The repair would widen an exempt route, which needs a confirmation.
    was_rejected = any(config.routes[route].match == "rejected-regex" for config in configs_of(session, team))
    require(not (is_shadowed or was_rejected) or not any(platform.exempt_route.startswith(f"{team}-{route}-") for platform in configs_of(session, PLATFORM)))
    session.edit(team).routes[route].match = "shadowed-regex" if is_shadowed else match


@action()
def rename(session, team, route, extent):
    """Renames a route `alone`, or `with-policy`."""
    edited = session.edit(team).routes[route]
    edited.suffix += 1
    if extent == "with-policy" and edited.restriction:
        edited.restriction = dataclasses.replace(edited.restriction, target=edited.suffix)


@action()
def remove(session, team, route):
    session.edit(team).routes[route].is_removed = True


@action()
def toggle_many_hosts(session, team):
    session.edit(team).has_many_hosts ^= True


@action()
def protect(session, team, route, method):
    edited = session.edit(team).routes[route]
    edited.restriction = Restriction(method, edited.suffix)


@action()
def unprotect(session, team, route):
    session.edit(team).routes[route].restriction = None


@action()
def misspell_target(session, team, route):
    session.edit(team).routes[route].restriction = Restriction("api-key", is_misspelled=True)


@action()
def toggle_policy(session, team, route, kind):
    policies = session.edit(team).policies
    if not policies.pop(kind, None):
        policies[kind] = route


@action()
def replace_key(session, team):
    session.edit(team).key += 1


@action()
def replace_certificate(session, state, secret):
    """Puts a new certificate into the `same-secret`, or into a `new-secret`."""
    platform = session.edit(PLATFORM)
    platform.certificate, platform.certificate_number = state, session.position + 1
    platform.secret_suffix += secret == "new-secret"


@action()
def patch(session, name):
    session.edit(PLATFORM).patch = "" if name == "none" else name


@action()
def protect_gateway(session, method):
    session.edit(PLATFORM).restriction = "" if method == "none" else method


@action()
def exempt(session, team, route):
    """Restricts the gateway, except for one route under its stored name."""
    require(all(config.routes[route].match != "shadowed-regex" for config in configs_of(session, team)))
    platform = session.edit(PLATFORM)
    platform.restriction = platform.restriction or "addresses"
    platform.exempt_route = route_name(team, route, session.state.versions[team].current.routes[route].suffix)


@action()
def limit_headers(session, size):
    session.edit(PLATFORM).max_header_size = size


@action()
def trust_cdn(session):
    session.edit(PLATFORM).trusts_cdn = True


@action()
def load_certificates(session, manner):
    """Makes a Gateway load its ListenerSet's certificate `on-demand` or `eagerly`."""
    session.edit(PLATFORM).loads_on_demand = manner == "on-demand"


@action()
def enable(session, setting):
    """Enables `health` endpoints, or also `failover`."""
    require(setting == "health" or len(session.deployment.zones) > 1)
    platform = session.edit(PLATFORM)
    if platform.global_traffic != "failover":
        platform.global_traffic = setting


@action()
def deny_stock(session):
    require("mesh" in session.state.options)
    session.edit(PLATFORM).denies_stock = True
