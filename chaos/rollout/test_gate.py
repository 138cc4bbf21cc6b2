"""The health gate stops bad changes, and only those."""

import contextlib
import os
import socket
import ssl
import time

import grpc
import pytest

from chaos.harness.clients import HOST, request
from chaos.local.deployment import ZONES, proxy_name
from chaos.local.resources import certificate_secrets
from chaos.local.services import Certificate
from chaos.rollout.replicas import APIS, HTTP, IGNORE_TIMING, PAUSE, backends, stage, wait
from chaos.rollout.traffic import GrpcTraffic, Traffic, run, start_grpc_backend

OUTAGE_SECONDS = max(60 * float(os.environ.get("TORII_ROLLOUT_MINUTES", 2)), 15)
# No bad change may pass only because the host is slow.
UNTIL_VERDICT = [stage("east", bake="5m"), stage()]


def check_failure(site, rollout, signal):
    status = rollout.wait_for("Failed", stage=0)
    alarm = status["zones"]["east"]["alarms"][-1]
    assert alarm["signal"] == signal and alarm["candidate"] > max(alarm["control"], alarm["baseline"]), status
    assert f"`{signal}`" in status["message"] and "%" in status["message"], status
    assert rollout.revisions(site.kind) == []


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_case_08_lost_route_fails_on_canary_only(deployment, site, traffic):
    rollout = site.roll_out([site.lost_route()], *UNTIL_VERDICT)
    canary = rollout.canary()
    check_failure(site, rollout, "noRoute")
    traffic.wait_for("blue")
    assert list(traffic.first(404)) == [canary] and traffic.results() == {"blue", 404}

    # A pipeline that runs again does not bring the change back.
    repeated = deployment.run("apply", "-f", "-", "--owner=test", f"--rollout={rollout.strategy}", "--wait", documents=[site.lost_route()])
    assert repeated.returncode == 3 and rollout.name in repeated.stdout + repeated.stderr, repeated
    rollout.wait_for("Failed", attempt=1)


@pytest.mark.parametrize("api, stable, backend, signal", [("MeshGatewayRoute", "blue", "flaky", "failed"), ("MeshHTTPRoute", "slow", "slower", "slow")])
def test_case_09_worse_backend_fails(site, traffic, stable, backend, signal):
    site.serve(site.app(stable))
    traffic.wait_for(stable)
    check_failure(site, site.roll_out([site.app(backend)], *UNTIL_VERDICT), signal)
    traffic.wait_for(stable)
    assert len(traffic.first(backend)) == 1


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_case_09_grpc_errors_fail(deployment, site):
    servers = [run(start_grpc_backend(5111, grpc.StatusCode.OK)), run(start_grpc_backend(5112, grpc.StatusCode.INTERNAL))]
    deployment.add_services({"rpc": ("grpc", 5111), "broken-rpc": ("grpc", 5112)})
    site.serve(site.app("rpc"))
    with GrpcTraffic(site.zones, rate=20) as traffic:
        traffic.wait_for("OK")
        check_failure(site, site.roll_out([site.app("broken-rpc")], *UNTIL_VERDICT), "failed")
        traffic.wait_for("OK")
    assert len(traffic.first("INTERNAL")) == 1
    for server in servers:
        run(server.stop(None))


@pytest.mark.parametrize("api", ["MeshHTTPRoute"])
def test_case_10_outage_of_both_versions_is_not_blamed(deployment, site):
    """East has a control, and west has a single replica."""
    stopped = [address for address, zone in site.zones.items() if zone == "west"][1:]
    for address in stopped:
        deployment.processes[proxy_name(address)].stop()
    # Each request would otherwise be sent six times.
    everything = [{"match": {"kuma.io/service": "*"}}]
    no_retries = {"type": "Retry", "mesh": "default", "name": "none", "conf": {"http": {"numRetries": 0}}}
    site.serve(site.app("blue"), {**no_retries, "sources": [{"match": {"kuma.io/service": "edge"}}], "destinations": everything}, flags=())
    with Traffic(site.others(*stopped)) as traffic:
        rollout = site.roll_out([site.app("blue", "/")], stage(bake="20s"), flags=[IGNORE_TIMING])
        for zone in ZONES:
            rollout.canary(zone)
        backends()["blue"].is_down = True
        traffic.wait_for(503)
        time.sleep(OUTAGE_SECONDS)
        during = rollout.status()
        assert during["phase"] == "Progressing" and all(zone["state"] != "Passed" for zone in during["zones"].values()), during
        backends()["blue"].is_down = False
        rollout.wait_for("Completed", attempt=1, unverified=[])


@pytest.mark.parametrize("api", ["MeshGatewayRoute"])
def test_case_11_client_that_gets_404_is_not_blamed(site, traffic):
    rollout = site.roll_out([site.app("green")], stage(bake="15s"), flags=[IGNORE_TIMING])
    with Traffic([rollout.canary()], "/no-route", rate=50) as scanner:
        scanner.wait_for(404, count=500)
    rollout.wait_for("Completed", attempt=1, unverified=[])
    traffic.wait_for("green")
    assert traffic.results() == {"blue", "green"}


@pytest.mark.parametrize("api", ["MeshHTTPRoute"])
def test_case_12_idle_zones_are_skipped_but_one_must_verify(deployment, site):
    def recent_requests():
        return sum(sum(row["recent"].values()) for row in deployment.get("/torii/traffic")["rows"])

    # The fixture has just sent requests. If they were reported during the baseline, the zones would not be idle.
    wait(recent_requests)
    wait(lambda: recent_requests() == 0)
    rollout = site.roll_out([site.app("green")], stage("east"), stage("west"))
    zones = rollout.wait_for("Paused", stage=1)["zones"]
    assert {zone["state"] for zone in zones.values()} == {"Skipped"}, zones
    with site.traffic():
        assert {gap.split(":")[0] for gap in rollout.wait_for("Completed")["unverified"]} == {"zone east"}


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_case_12_no_traffic_proceeds_as_unverified(deployment, site):
    strategy = deployment.strategy(stage("east"), onInsufficientTraffic="Proceed")
    site.serve(site.app("green"), flags=[f"--rollout={strategy}", "--wait=5m"])
    status = deployment.get("/torii/rollouts")["items"][0]
    assert status["phase"] == "Completed" and "east" in str(status["unverified"]), status


@pytest.mark.parametrize("api", ["HTTPRoute", "MeshGatewayRoute"])
def test_case_13_rejected_candidate_reaches_no_other_proxy(site, traffic):
    before = site.xds_responses()
    rollout = site.roll_out([site.rejected_gateway()], *UNTIL_VERDICT)
    east = rollout.wait_for("Failed", stage=0)["zones"]["east"]
    assert "Address already in use" in east["detail"], east
    traffic.wait_for("blue")
    assert [site.zones[address] for address, count in site.xds_responses().items() if count != before[address]] == ["east"]
    assert traffic.results() == {"blue"}


@pytest.mark.parametrize("api", ["MeshHTTPRoute"])
def test_gate_runs_while_rollout_waits_for_promotion(site, traffic):
    rollout = site.roll_out([site.app("green")], stage("east"), PAUSE, flags=[IGNORE_TIMING])
    rollout.wait_for("Paused", stage=1)
    backends()["green"].is_down = True
    rollout.wait_in("east", "RolledBack")
    traffic.wait_for("blue")


def first_alarm(rollout, send):
    """Calls `send` a few times per second until east has an alarm."""

    def alarms():
        send()
        return rollout.status()["zones"]["east"]["alarms"]

    return wait(alarms)[0]


@pytest.mark.parametrize("api", APIS)
def test_alarm_names_small_route(site, traffic):
    site.serve(site.app("blue"), site.route("checkout", "/checkout", ["blue"]))
    change = [site.app("green"), site.route("checkout", "/checkout", redirect=True)]
    rollout = site.roll_out(change, *UNTIL_VERDICT, flags=[IGNORE_TIMING])
    alarm = first_alarm(rollout, lambda: [request(address, "/checkout") for address in site.zones])
    assert (alarm["signal"], alarm["scope"]["part"]["rule"]["path"]) == ("redirects", "/checkout"), alarm


@pytest.mark.parametrize("api", ["MeshHTTPRoute"])
def test_route_without_requests_is_named_as_unverified(site, traffic):
    rollout = site.roll_out([site.app("green"), site.route("checkout", "/checkout", ["green"])], stage(), flags=[IGNORE_TIMING])
    gaps = rollout.wait_for("Completed")["unverified"]
    assert gaps and all("/checkout" in gap for gap in gaps), gaps


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_untrusted_certificate_raises_alarm(site, traffic):
    secret = certificate_secrets("untrusted", Certificate.create("untrusted", HOST, ca=Certificate.create("unknown-ca")))[site.is_kuma]
    gateway = site.gateway({**HTTP, "https": ("HTTPS", 443, None)}, {"https": "untrusted"})
    rollout = site.roll_out([secret, gateway], *UNTIL_VERDICT, flags=[IGNORE_TIMING])
    canary, context = rollout.canary(), ssl.create_default_context()

    def connect():
        with contextlib.suppress(OSError), socket.create_connection((canary, 443), 5) as connection:
            context.wrap_socket(connection, server_hostname=HOST).close()

    assert first_alarm(rollout, connect)["signal"] == "handshakes"
