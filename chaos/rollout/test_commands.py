"""Commands, roles and invalid input."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from chaos.harness.clients import HOST
from chaos.local.resources import secret
from chaos.rollout.replicas import APIS, NUMBERS, PAUSE, Rollout, stage, wait

COMMANDS = ["promote", "pause", "abort", "retry"]
# The phase, stage and attempt after each of COMMANDS. None means that the command is refused.
OUTCOMES = {
    "Queued": [("Queued", 0, 1), ("Paused", 0, 1), ("Aborted", 0, 1), ("Queued", 0, 2)],
    "Progressing": [("Paused", 1, 1), ("Paused", 0, 1), ("Aborted", 0, 1), ("Progressing", 0, 2)],
    "Paused": [("Completed", 1, 1), ("Paused", 1, 1), ("Aborted", 1, 1), ("Progressing", 0, 2)],
    "Completed": [("Completed", 1, 1), None, None, None],
    "Failed": [None, ("Failed", 0, 1), ("Failed", 0, 1), ("Failed", 0, 2)],
    "Aborted": [None, ("Aborted", 0, 1), ("Aborted", 0, 1), ("Progressing", 0, 2)],
    "Superseded": [None, ("Superseded", 0, 1), ("Superseded", 0, 1), ("Progressing", 0, 2)],
}
STAGES = [stage("east", bake="1h"), PAUSE]


def refused(deployment, *arguments, **options):
    """Returns the error of a command that must fail."""
    result = deployment.run(*arguments, **options)
    assert result.returncode == 1, result
    return result.stderr


def rollout_in(site, phase):
    site.deployment.abort_all()
    if phase == "Queued":
        site.roll_out([site.route("first", "/first", ["blue"])], *STAGES).wait_for("Progressing")
    rollout = site.roll_out([site.rejected_gateway() if phase == "Failed" else site.app("green", f"/{next(NUMBERS)}")], *STAGES)
    if phase not in ("Queued", "Failed"):
        rollout.wait_for("Progressing")
    for command in {"Paused": ["promote"], "Completed": ["promote"] * 2, "Aborted": ["abort"]}.get(phase, []):
        rollout.command(command)
    if phase == "Superseded":
        site.serve(site.app("blue"), flags=())
    rollout.wait_for(phase)
    return rollout


@pytest.mark.parametrize("phase, api", list(zip(OUTCOMES, APIS * 3)))
def test_every_command_in_phase(deployment, site, phase):
    def state():
        status = rollout.status()
        return status["phase"], status["stage"], status["attempt"]

    rollout = rollout_in(site, phase)
    assert phase in rollout.command("status") and rollout.name in deployment.torii("rollout", "list")
    before = state()
    for command, expected in zip(COMMANDS, OUTCOMES[phase]):
        if state() != before:
            rollout = rollout_in(site, phase)
        if expected:
            rollout.command(command)
            rollout.wait_for(expected[0], stage=expected[1], attempt=expected[2])
        else:
            assert ("undo" if phase == "Completed" else "retry") in refused(deployment, "rollout", command, rollout.name)
            assert state() == before


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_paused_rollout_does_not_block_queue_forever(site):
    first = site.roll_out([site.app("green")], PAUSE, maxBlockingPause="1s")
    first.wait_for("Paused")
    site.roll_out([site.route("next", "/next", ["blue"])], *STAGES).wait_for("Progressing")
    first.wait_for("Aborted")


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_concurrent_starts_are_deduplicated_and_limited(deployment, site):
    start = ["apply", "-f", "-", "--owner=test", f"--rollout={deployment.strategy(PAUSE)}", "-o=json"]

    def start_all(documents):
        with ThreadPoolExecutor(len(documents)) as pool:
            return list(pool.map(lambda document: deployment.run(*start, documents=[document]), documents))

    results = start_all([site.app("green")] * 12)
    assert all(own.returncode == 0 for own in results), results
    assert len({json.loads(own.stdout)["rollout"]["name"] for own in results}) == 1
    deployment.abort_all()

    results = start_all([site.route(f"parallel-{index}", f"/{index}", ["blue"]) for index in range(12)])
    assert sum(own.returncode == 0 for own in results) == 8, results


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_retry_does_not_prune_resource_of_another_owner(deployment, site):
    moved = site.route("moved", "/moved", ["blue"])
    site.serve(site.app("blue"), moved, flags=())
    rollout = site.roll_out([site.gateway()], PAUSE, flags=["--prune"])
    try:
        deployment.apply(moved, flags=["--owner=other", "--take-over"])
        rollout.wait_for("Superseded")
        rollout.command("retry")
        assert [own["resource"]["name"] for own in rollout.status()["resources"]] == ["app.shop"]
    finally:
        deployment.torii("delete", "httproute", "moved.shop")


@pytest.mark.parametrize("api", APIS)
def test_case_18_required_rollout_refuses_plain_writes(deployment, site):
    strategy = deployment.strategy(*STAGES, requiredFor={"meshes": ["default"]} if site.is_kuma else {"namespaces": ["shop"]})
    try:
        before = deployment.get("/torii/status")["revision"]
        error = refused(deployment, "apply", "-f", "-", "--owner=test", documents=[site.app("green")])
        assert "--rollout" in error and "--emergency" in error, error
        assert "--emergency" in refused(deployment, "delete", site.kind.lower(), "app" if site.is_kuma else "app.shop")
        assert "--emergency" in refused(deployment, "apply", "-f", "-", "--owner=test", "--prune", documents=[site.gateway()])
        assert strategy in refused(deployment, "apply", "-f", "-", "--owner=test", f"--rollout={deployment.strategy(stage())}", documents=[site.app("green")])

        site.serve(site.app("green"), flags=["--emergency=incident 42"])
        [record] = deployment.writes(site.kind, before)
        assert "(emergency: incident 42)" in record["by"] and "incident 42" in deployment.torii("audit")
        assert "--emergency" in refused(deployment, "undo", record["revision"])

        start = ["--owner=test", "--rollout", "-o=json"]
        for expected in ("failed", "noRoute=100%", "unhealthy=100%", "refused=99%"):
            assert "--emergency" in refused(deployment, "apply", "-f", "-", *start, f"--expect={expected}", documents=[site.app("blue")])
        rollout = Rollout(deployment, json.loads(deployment.apply(site.app("blue"), flags=[*start, "--expect=slow"])))
        rollout.wait_for("Progressing", strategy=strategy)
        assert "--emergency" in refused(deployment, "rollout", "promote", rollout.name)
        rollout.command("pause")
        rollout.command("promote")
        assert "--emergency" in refused(deployment, "rollout", "promote", rollout.name)
        rollout.command("promote", "--emergency=incident 43")
        rollout.wait_for("Paused", stage=1)
        assert "incident 43" in deployment.torii("audit")
        rollout.command("promote")
        assert "Expected signals: slow" in rollout.wait_for("Completed")["message"]
    finally:
        deployment.torii("delete", "rolloutstrategy", strategy)


@pytest.mark.parametrize("field", ["replicas: 0", "replicas: 101%", "bake: 1s", "bake: soon", "pause: true", "replica: 1"])
def test_invalid_strategy_is_rejected_with_field_and_line(deployment, field):
    file = deployment.write("invalid.yaml", f"type: RolloutStrategy\nname: invalid\nspec:\n  stages:\n    - zones: [east]\n      {field}\n")
    error = refused(deployment, "apply", "-f", file)
    assert "invalid.yaml, line 6" in error and f"stages[0].{field.split(':')[0]}" in error, error


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_invalid_rollout_stores_nothing(deployment, site):
    before = deployment.get("/torii/rollouts")
    for flag, document, cause in [
        ("--rollout=absent", site.app("green"), "absent"),
        ("--rollout", site.app("green", "no-slash"), "path"),
        ("--rollout", {"type": "Mesh", "name": "new"}, "Mesh"),
    ]:
        assert cause in refused(deployment, "apply", "-f", "-", "--owner=test", flag, documents=[secret("unused", key="value"), document])
    assert deployment.get("/torii/rollouts") == before
    assert "unused" not in deployment.torii("audit")


def add_tenant(deployment, namespace, hostname, *token_flags):
    """Returns the name and the token of a new user who may only edit the routes of a namespace."""
    name = f"tenant-{next(NUMBERS)}"
    binding = {"subjects": [{"type": "User", "name": name}], "roles": ["route-editor"], "scope": {"namespaces": [namespace], "hostnames": [hostname]}}
    deployment.apply({"type": "AccessRoleBinding", "name": "default"}, {"type": "AccessRoleBinding", "name": name, **binding})
    return name, deployment.torii("generate", "user-token", "--name", name, *token_flags)


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_tenant_rolls_out_only_own_routes(deployment, site):
    (owner, token), (_, other) = add_tenant(deployment, "shop", HOST), add_tenant(deployment, "blog", "blog.example.com")
    start = ["apply", "-f", "-", "--owner=test", "--rollout"]
    for user, document in [(other, site.app("green")), (token, site.rejected_gateway()), (token, site.route("app", hostnames=["blog.example.com"]))]:
        assert "not allowed" in refused(deployment, *start, f"--token={user}", documents=[document])

    # The tenant's retry does not run with the rights of the admin, nor does the admin's retry add them.
    retried = site.roll_out([site.route("retried", "/retried", ["blue"])], PAUSE)
    for flags in ([f"--token={token}"], []):
        retried.command("retry", *flags)
        assert retried.status()["author"] == owner
    retried.command("abort")

    rollout = site.roll_out([site.app("green")], STAGES[0], flags=[f"--token={token}"])
    rollout.canary()
    assert owner in rollout.command("status", f"--token={token}")
    for zone in (None, "east"):
        assert deployment.get("/torii/rollouts", zone=zone, token=other) == {"items": []}
        assert json.loads(deployment.open("/torii/rollouts/watch", zone=zone, token=other).readline()) == {"items": []}
        assert "app.shop" not in str(deployment.get("/torii/status", zone=zone, token=other))
        for method, path in [("GET", ""), ("GET", "/changes"), *(("POST", f"/{command}") for command in COMMANDS)]:
            assert deployment.open(rollout.path + path, method, zone, other).status == 404, (zone, path)
    # A write that is denied supersedes nothing.
    for flags in (start, start[:-1]):
        refused(deployment, *flags, f"--token={other}", documents=[site.app("blue")])
    rollout.wait_for("Progressing", attempt=1)

    rollout.command("promote", f"--token={token}")
    rollout.wait_for("Completed")
    [record] = deployment.writes(site.kind, rollout.started_at_revision)
    assert owner in record["by"]


@pytest.mark.parametrize("api", ["HTTPRoute"])
@pytest.mark.parametrize("revoke", ["delete accessrolebinding", "tokens revoke --name"], ids=["role", "token"])
def test_revoked_author_cannot_complete(deployment, site, revoke):
    name, token = add_tenant(deployment, "shop", HOST)
    # It cannot pass before it has requests.
    rollout = site.roll_out([site.app("green")], stage("east"), flags=[f"--token={token}"])
    rollout.canary()
    deployment.torii(*revoke.split(), name)
    with site.traffic() as traffic:
        status = rollout.wait_until(lambda status: status["phase"] in ("Failed", "Aborted"))
        traffic.wait_for("blue")
    assert re.search("not allowed|revoked", status["message"]) and rollout.revisions(site.kind) == [], status


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_author_is_revoked_by_name_after_token_expiry(deployment, site):
    name, token = add_tenant(deployment, "shop", HOST, "--valid-for=20s")
    rollout = site.roll_out([site.app("green")], PAUSE, flags=[f"--token={token}"])
    wait(lambda: deployment.open("/torii/rollouts", token=token).status == 401)
    rollout.wait_for("Paused")
    deployment.torii("tokens", "revoke", "--name", name)
    assert "revoked" in rollout.wait_for("Failed")["message"]
    assert "revoked" in refused(deployment, "rollout", "retry", rollout.name)


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_other_user_does_not_restart_rolled_back_change(deployment, site):
    (author, first), (_, second) = (add_tenant(deployment, "shop", HOST) for _ in range(2))
    flags = ["--owner=test", f"--rollout={deployment.strategy(PAUSE)}", "-o=json"]

    def start(token):
        result = deployment.run("apply", "-f", "-", *flags, f"--token={token}", documents=[site.app("green")])
        return json.loads(result.stdout)["rollout"]["name"]

    name = start(first)
    deployment.abort_all()
    assert start(second) == name
    deployment.torii("delete", "accessrolebinding", author)
    assert start(second) != name


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_wait_ends_and_tells_paused_from_rolled_back(deployment, site):
    command = ["apply", "-f", "-", "--owner=test", f"--rollout={deployment.strategy(PAUSE)}", "--wait"]
    paused = deployment.run(*command, documents=[site.app("green")])
    assert paused.returncode == 5 and "is paused" in paused.stderr, paused
    assert "has not confirmed" not in deployment.torii("rollout", "abort")
    assert deployment.run(*command, documents=[site.app("green")]).returncode == 3
