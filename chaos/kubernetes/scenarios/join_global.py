"""The default installation becomes a zone of a global control plane in another cluster, and no request fails.

A rollback leaves no volume, from which another join would serve outdated policies.
"""

import pytest

from chaos.kubernetes.chart import SYSTEM_NAMESPACE, torii, wait_for_control_plane
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import application, apply, gateway, programmed_address, route
from chaos.kubernetes.zones import documented, run_script


@pytest.mark.group("join")
def test_join_global(cluster, clusters):
    apply(cluster, *application("shop", replicas=2, shutdown_seconds=5), gateway("edge"), route("shop", {"name": "edge"}, "shop"))
    global_cluster = clusters.start()
    run_script(global_cluster, documented("mode=global"), "controlPlane.replicas=1")
    global_address = run_script(global_cluster, documented("GLOBAL=") + 'echo "$GLOBAL"').strip()
    run_script(global_cluster, documented("global ca --bundle").replace("east", "default"))
    address = programmed_address(cluster, "edge")
    cluster.wait_until("the gateway responds", lambda: http_get(address, port=80) == "shop")
    with BackgroundTraffic(address, "shop", port=80):
        run_script(cluster, f"GLOBAL={global_address}\n" + documented("--reuse-values"))
        cluster.kubectl("rollout restart deployment shop")
        wait_for_control_plane(cluster)
        cluster.kubectl("rollout status deployment shop --timeout=5m")
        apply(cluster, *application("second"), route("new", {"name": "edge"}, "second", "/new"))
        cluster.wait_until("the zone serves a new route", lambda: http_get(address, "/new", port=80) == "second")
    events = cluster.api.get(f"/api/v1/namespaces/{SYSTEM_NAMESPACE}/events?fieldSelector=reason%3DFailedScheduling")["items"]
    assert not [event["message"] for event in events if "anti-affinity" in event["message"]], "a member waited for the previous pod"
    global_cluster.wait_until("the global control plane sees the gateway", lambda: "edge-torii" in torii(global_cluster, "get dataplanes"))
    cluster.helm("rollback", "torii", "--namespace", SYSTEM_NAMESPACE)
    claims = f"/api/v1/namespaces/{SYSTEM_NAMESPACE}/persistentvolumeclaims"
    cluster.wait_until("the zone's volumes are gone", lambda: not cluster.api.get(claims)["items"])
    wait_for_control_plane(cluster)
    assert http_get(address, "/new", port=80) == "second"
