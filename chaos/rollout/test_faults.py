"""Rollouts while control planes are killed or cut off."""

import json
import signal
import threading
import time

import pytest

from chaos.local.deployment import DIR, proxy_name
from chaos.rollout.replicas import FINISHED, IGNORE_TIMING, Rollout, stage, wait
from chaos.rollout.traffic import Traffic


def cut_off(deployment, zone):
    return deployment.cut(deployment.processes[zone], "127.0.0.0/24", 5685)


def check_restart_keeps_stable_version(site, traffic, rollout, state):
    traffic.wait_for("blue")
    since, zone = time.monotonic(), site.deployment.processes["east"]
    zone.stop(signal.SIGKILL)
    zone.start()
    rollout.wait_in("east", state, ask_zone=True)
    site.wait_for_proxies("east")
    # These take twice as long as a new baseline would.
    traffic.wait_for("blue", count=1000)
    assert traffic.results(since) == {"blue"}


@pytest.mark.parametrize("api", ["MeshGatewayRoute"])
def test_case_14_cut_off_zone_rolls_back_alone(deployment, site, traffic):
    rollout = site.roll_out([site.lost_route()], stage("east", bake="5m"), stage())
    canary = rollout.canary()
    with cut_off(deployment, "east"):
        rollout.wait_in("east", "Failed", ask_zone=True)
        check_restart_keeps_stable_version(site, traffic, rollout, "Failed")
        assert rollout.status()["phase"] not in FINISHED
    assert "`noRoute`" in rollout.wait_for("Failed", stage=0)["message"]
    assert list(traffic.first(404)) == [canary] and rollout.revisions(site.kind) == []


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_abort_in_cut_off_zone_ends_rollout_everywhere(deployment, site, traffic):
    rollout = site.roll_out([site.app("green")], stage("east", bake="1h"))
    traffic.wait_for("green", [rollout.canary()])
    with cut_off(deployment, "east"):
        rollout.command("abort", zone="east")
        check_restart_keeps_stable_version(site, traffic, rollout, "Aborted")
    rollout.wait_for("Aborted")
    rollout.command("retry")
    traffic.wait_for("green", [rollout.canary()])


@pytest.mark.parametrize("api", ["MeshHTTPRoute"])
def test_zone_that_restarts_without_global_completes_own_rollout(deployment, site):
    strategy = deployment.strategy(stage())
    wait(lambda: deployment.get(f"/rolloutstrategies/{strategy}", zone="east"))
    route = {**site.route("local", "/app/local", ["green"]), "labels": {"kuma.io/origin": "zone"}}
    rollout = Rollout(deployment, json.loads(deployment.apply(route, flags=[f"--rollout={strategy}", "-o=json"], zone="east")))
    east = [address for address, zone in site.zones.items() if zone == "east"]
    with cut_off(deployment, "east"):
        deployment.processes["east"].stop(signal.SIGKILL)
        deployment.processes["east"].start()
        with Traffic(east, "/app/local") as traffic:
            rollout.wait_until(lambda status: status["phase"] == "Completed", zone="east")
            traffic.wait_for("green")
    deployment.torii("delete", "meshhttproute", "local", zone="east")


@pytest.mark.parametrize("api", ["MeshHTTPRoute"])
def test_stopped_zone_pauses_its_stage_until_it_returns(deployment, site, traffic):
    deployment.processes["west"].stop()
    rollout = site.roll_out([site.app("green")], stage())
    rollout.wait_in("east", "Passed")
    status = rollout.wait_for("Paused")
    assert status["zones"]["west"]["state"] == "Unknown" and "west" in status["message"], status
    deployment.processes["west"].start()
    assert rollout.wait_for("Completed", unverified=[])["zones"]["west"]["state"] == "Passed"


@pytest.mark.parametrize("api", ["MeshGatewayRoute"])
def test_lost_canary_is_retried_and_never_replaced(deployment, site, traffic):
    rollout = site.roll_out([site.app("green")], stage("east", bake="1h"), flags=[IGNORE_TIMING])
    first = rollout.canary()
    process = deployment.processes[proxy_name(first)]
    for state in ("RolledBack", "Failed"):
        traffic.wait_for("green", [first])
        process.stop(signal.SIGKILL)
        assert rollout.wait_in("east", state)["alarms"][-1]["signal"] == "lost"
        process.start()
    assert list(traffic.first("green")) == [first]


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_canary_restarts_on_stable_version_without_its_zone(deployment, site, traffic):
    def saved(address):
        return list((DIR / proxy_name(address)).rglob("*.config"))

    wait(lambda: all(map(saved, site.zones)))
    rollout = site.roll_out([site.app("green")], stage("east", bake="1h"), flags=[IGNORE_TIMING])
    canary = rollout.canary()
    traffic.wait_for("green", [canary], count=200)
    assert saved(canary)
    deployment.processes["east"].stop(signal.SIGKILL)
    deployment.processes[proxy_name(canary)].stop(signal.SIGKILL)
    deployment.processes[proxy_name(canary)].start()
    traffic.wait_for("blue", [canary])


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_case_15_killed_leaders_skip_and_repeat_no_stage(deployment, site, traffic):
    stages = [stage("*", replicas, "10s") for replicas in (1, 2, 3)]
    rollout = site.roll_out([site.app("green")], *stages, flags=[IGNORE_TIMING])
    # The stage and its bake time, as east reports them.
    progress = []

    def watch():
        for line in deployment.open("/torii/rollouts/watch", zone="east"):
            zones = [zone for own in json.loads(line)["items"] if own["name"] == rollout.name for zone in own["zones"]]
            if progress and not zones:
                return progress.append((len(stages), 0))
            progress.extend((zone["stage"], zone["bakedSeconds"]) for zone in zones)

    threading.Thread(target=watch, daemon=True).start()
    # One leader dies just before each verdict, and another just after the transition.
    for point in [(0, 0), (0, 9), (1, 0), (1, 9), (2, 0), (2, 9), (3, 0)]:
        name = wait(deployment.leader)
        wait(lambda: progress and progress[-1] >= point)
        deployment.processes[name].stop(signal.SIGKILL)
        wait(lambda: deployment.leader() not in (name, None))
        deployment.processes[name].start()
    status = rollout.wait_for("Completed", attempt=1, unverified=[])
    assert progress == sorted(progress) and {index for index, seconds in progress if seconds >= 5} == {0, 1, 2}, progress
    assert wait(lambda: rollout.revisions(site.kind)) == [status["revision"]]
    traffic.wait_for("green")
    assert traffic.results() == {"blue", "green"}
