"""What an administrator does besides changing routes and policies."""

import contextlib
import re
import string
import time
from pathlib import Path

import yaml

from chaos.local.deployment import DIR
from chaos.product import checks, credentials
from chaos.product.actions import action
from chaos.product.actions.faults import reload
from chaos.product.checks import Verdict
from chaos.product.deployment import output_of
from chaos.product.session import PATIENCE_SECONDS, UNAVAILABLE, require

EXTRAS = yaml.safe_load(Path(__file__).with_name("extras.yaml").read_text())


@action("zone drain")
def drain(session, zone):
    state = session.state
    require(zone not in state.drains)
    verdict, state.drains[zone] = Verdict(session), "unknown"
    session.update()
    if session.torii("zone", "drain", zone, "--close-connections-after=5s").returncode == 0:
        state.drains[zone], session.changed_at = "drained", time.monotonic()
        verdict.environment = verdict.current_environment()
        session.update()
        checks.changes_take_effect(session)
        checks.expectations_come_true(session)
        verdict.verify("failed-after-drain", lambda flow, _: flow.client != "balancer")


@action("zone undrain")
def undrain(session, zone):
    require(zone in session.state.drains)
    session.state.drains[zone] = "unknown"
    session.update()
    session.torii("zone", "undrain", zone)


def new_user(session, at, *flags):
    """Issues a token that works, and returns its user."""
    user = f"user-{session.position}"
    with contextlib.suppress(*UNAVAILABLE):
        session.deployment.save_token(user, "user-token", f"--name={user}", "--valid-for=720h", *flags, at=at, timeout=session.timeout)
        if session.deployment.rest("/meshes", at=at, user=user).status == 200:
            return user
    if not session.state.impaired:
        session.report("change-refused", f"{at} issues no token that works")
    return require(False)


@action("generate user-token", "tokens revoke")
def revoke(session, at):
    user = new_user(session, at, "--group=mesh-system:admin")
    if session.succeeds("tokens", "revoke", f"--name={user}", at=at):
        session.revoked_users.add(user)
        session.facts[f"the revocation of {user} at {at}"] = "revocation-lost", lambda: session.deployment.rest("/meshes", at=at, user=user).status != 200


@action("delete")
def grant_and_withdraw_role(session, team):
    user = new_user(session, "global")
    path = f"/opaquesecrets/{team}-keys.{team}"
    if session.succeeds("apply", "-f", "-", documents=[session.documents.binding(user, team)]):
        assert session.state.impaired or session.deployment.rest(path, user=user).status == 200, "the binding allows nothing"
        if session.succeeds("delete", "accessrolebinding", user):
            session.facts[f"the deletion of the binding {user}"] = "revocation-lost", lambda: session.deployment.rest(path, user=user).status != 200


@action("apply")
def write_in_zone(session, zone):
    name = f"written-{session.position}.shop"
    document = {"type": "BackendService", "name": name, "spec": {"ports": [{"port": 80}]}}
    if session.succeeds("apply", "-f", "-", documents=[document], at=zone):
        session.facts[f"the write of {name} in {zone}"] = "write-lost", lambda: session.deployment.rest(f"/backendservices/{name}", at=zone).status != 404


@action("tokens rotate", "generate dataplane-token")
def rotate_signing_key(session, kind):
    """The proxies that have a token file get a new token, as the guide says, and connect with it."""
    deployment = session.deployment
    if not session.succeeds("tokens", "rotate", kind) or kind != "dataplane" or session.state.impaired:
        return
    checks.changes_take_effect(session)
    for name in deployment.proxy_files:
        deployment.save_proxy_token(name)
        if name in deployment.proxies:
            reload(session, name)


@action("generate dataplane-token")
def shorten_token(session):
    """Gives the gateway in west a token that it must renew every 15 s."""
    require("west-gateway" in session.deployment.proxy_files and not session.state.impaired)
    session.deployment.save_proxy_token("west-gateway", "--valid-for=30s")
    reload(session, "west-gateway")


@action("global mesh-ca", "global ca", "global keys")
def rotate(session, subject):
    """Rotates the `mesh-ca`, the control plane's `ca`, or the store's `keys`. A rotation that pauses is continued later."""

    def run(timeout):
        # All users share the administrator's context, which gets the new CA.
        users = set(re.findall(r"\b(?:mesh-system:admin|shop|blog|viewer|user-\d+)\b", session.torii("tokens", "list").stdout)) - session.revoked_users
        arguments = {"mesh-ca": ["default"], "ca": [f"--assume-trusted={user}" for user in users], "keys": []}[subject]
        return session.torii("global", subject, "--rotate", *arguments, timeout=timeout)

    is_calm = not (session.state.impaired or session.state.mistakes())
    if run(4 * PATIENCE_SECONDS if is_calm else 6).returncode != 0:
        session.cleanups[subject] = lambda: output_of(run(3 * PATIENCE_SECONDS))


@action("global members transfer-leader")
def transfer_leader(session, node):
    require("three-nodes" in session.state.options)
    session.torii("global", "members", "transfer-leader", node)


def substitute(session, value):
    certificate = credentials.certificate("valid", "extra")
    variables = {"DIR": DIR, "CERTIFICATE": certificate.path, "KEY": certificate.key_path, "MARKER": credentials.MARKER, "STEP": session.position}
    variables |= {"CA_PEM": credentials.ca().path.read_text()}
    if isinstance(value, dict):
        return {key: substitute(session, own) for key, own in value.items()}
    if isinstance(value, list):
        return [substitute(session, own) for own in value]
    return string.Template(value).substitute(variables) if isinstance(value, str) else value


@action("apply", "delete")
def add_resources(session, group):
    """Writes a group of extras.yaml until the next recovery."""
    entry = substitute(session, EXTRAS["resources"][group])
    options = {"documents": entry["documents"], "at": entry.get("at", "global")}
    if entry.get("refused"):
        for document in options.pop("documents"):
            assert session.torii("apply", "-f", "-", documents=[document], **options).returncode != 0, f"{document} is no longer refused"
        return
    if entry.get("stays"):
        # A write of a Zone ends its drain.
        require(not session.state.drains)
    else:
        session.cleanups[group] = lambda: output_of(session.torii("delete", "-f", "-", "--ignore-not-found", **options))
    session.succeeds("apply", "-f", "-", **options)


@action(*(entry["command"] for group in EXTRAS["commands"].values() for entry in group))
def run_commands(session, group):
    """Runs a group of extras.yaml."""
    require(session.state.can_write)
    for entry in substitute(session, EXTRAS["commands"][group]):
        arguments = [*entry["command"].split(), *entry.get("arguments", "").split()]
        if "host" in entry:
            result = session.deployment.on_host(entry["host"], *arguments)
        else:
            result = session.torii(*arguments, at=entry.get("at", "global"), **entry.get("environment", {}))
        if result.returncode not in entry.get("codes", [0]) and not session.state.impaired:
            session.report("change-refused", f"torii {' '.join(arguments)} exits with {result.returncode}: {result.stderr}")
