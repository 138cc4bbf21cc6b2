"""`torii zone drain`."""

import concurrent.futures
import re
import shutil

from chaos.failover.scenarios import drain_under_clients
from chaos.failover.shop import BLOG, GATEWAYS, Load, get, health, health_of_zones, responder
from chaos.harness.wait import wait_until
from chaos.local.deployment import DIR, proxy_name


def test_06_drain_moves_chromium_and_a_keep_alive_client(shop):
    failed, output = drain_under_clients(shop)
    assert failed == 0 and re.search(r"\b1 open WebSocket", output), output


def test_07_wait_fails_without_a_balancer(shop):
    shop.wait_for_table("healthy", "healthy", "healthy")
    with Load(lambda: responder(get("eu-1"))) as load:
        load.wait_for("eu-1", count=200)
        result = shop.drain("eu-1", "--close-connections-after=1s", "--wait=20s")
        assert result.returncode == 3 and "did not fall" in result.stderr, result
        wait_until(lambda: get("eu-1").headers["connection"] == "close")
    assert set(load.results) == {"eu-1"} and health_of_zones() == [503, 200, 200]
    shop.wait_for_table("drained", "healthy", "healthy")
    shop.torii("zone", "undrain", shop.drained.pop())
    wait_until(lambda: health("eu-1") == 200 and "connection" not in get("eu-1").headers)


def test_08_only_one_of_the_last_two_zones_can_be_drained(shop):
    shop.remove_endpoint("blog", "us-1")
    for _ in range(5):
        shop.wait_for_table("healthy", "healthy", "unhealthy", host=BLOG)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            results = dict(zip(["eu-1", "eu-2"], threads.map(shop.drain, ["eu-1", "eu-2"])))
        drained, refused = sorted(results, key=lambda zone: results[zone].returncode)
        assert results[drained].returncode == 0 and results[refused].returncode != 0 and BLOG in results[refused].stderr, results
        shop.drained.remove(refused)
        wait_until(lambda: health(drained, host=BLOG) == 503)
        assert health(refused, host=BLOG) == 200
        shop.torii("zone", "undrain", shop.drained.pop())


def test_09_drain_survives_restarts_without_the_global(shop):
    shop.wait_for_table("healthy", "healthy", "healthy")
    assert shop.drain("eu-1", "--close-connections-after=1s").returncode == 0
    wait_until(lambda: health("eu-1") == 503 and get("eu-1").headers["connection"] == "close")
    zone, proxy = shop.processes["eu-1"], shop.proxy("eu-1")

    def stop_proxy():
        proxy.stop()
        probes.wait_for("ConnectionRefusedError", count=1)

    def wait_until_drained():
        wait_until(lambda: responder(get("eu-1")) == "eu-1" and get("eu-1").headers["connection"] == "close")
        probes.wait_for(503)

    with Load(lambda: health("eu-1"), pause=0.005) as probes:
        shop.kill(shop.processes["global-1"], zone)
        # The proxy starts from its own disk, then meets the restarted zone, and then starts from the zone alone.
        stop_proxy()
        proxy.start()
        probes.wait_for(503)
        zone.start()
        shop.wait_for_zone("eu-1")
        wait_until_drained()
        stop_proxy()
        shutil.rmtree(DIR / proxy_name(GATEWAYS["eu-1"]))
        proxy.start()
        wait_until_drained()
    assert 200 not in probes.results, probes.results
