"""Errors are reported in the object's conditions and as Events, and do not affect other objects."""

import json
import pathlib

import pytest

from chaos.kubernetes.chart import (
    GATEWAY,
    INSTANCE,
    KUMA_API,
    SYSTEM_NAMESPACE,
    event_reasons,
    gateway_address,
    generate_certificate,
    ready_condition,
)
from chaos.kubernetes.clients import BackgroundTraffic, http_get

OBJECTS = pathlib.Path(__file__).with_suffix(".yaml").read_text()
ROLE = "clusterrole torii-control-plane-torii-system"
WEBHOOK = "validatingwebhookconfiguration torii-control-plane-torii-system"


@pytest.mark.group("gateways", order=5)
def test_error_reporting(cluster):
    with BackgroundTraffic(gateway_address(cluster)):
        check_gateway_conditions(cluster)
        check_missing_permission(cluster)
        check_unreachable_webhook(cluster)
    cluster.kubectl("delete -f -", OBJECTS)


def check_gateway_conditions(cluster):
    generate_certificate(cluster, "site")
    cluster.kubectl(f"create secret generic site -n {SYSTEM_NAMESPACE} --from-file=site.crt --from-file=site.key")
    cluster.kubectl("apply -f -", OBJECTS)

    served = lambda: cluster.condition(f"{KUMA_API}/meshgateways/secure", "Served")
    cluster.wait_until(
        "the Served condition reports the wrong Secret type",
        lambda: served()[1] == "ConfigurationError" and "Opaque" in served()[2],
    )
    cluster.wait_until(
        "an Event reports the configuration error", lambda: "ConfigurationError" in event_reasons(cluster, "secure")
    )
    cluster.wait_until(
        "the HTTP listener still responds", lambda: http_get(gateway_address(cluster, "secure")) == "404"
    )

    shared = lambda: cluster.condition(
        "/apis/kuma.io/v1alpha1/namespaces/default/meshgatewayinstances/internal", "GatewayShared"
    )
    cluster.wait_until(
        "the second instance reports the shared MeshGateway",
        lambda: shared()[0] == "True" and "edge-gateway" in shared()[2],
    )
    cluster.wait_until(
        "the second instance responds", lambda: http_get(gateway_address(cluster, "internal")) == "first"
    )
    cluster.wait_until(
        "an instance reports that no MeshGateway matches",
        lambda: ready_condition(cluster, "legacy")[1] == "NoGatewayMatched",
    )
    # Events are written sequentially, after the status.
    cluster.wait_until(
        "an Event reports that no MeshGateway matches", lambda: "NoGatewayMatched" in event_reasons(cluster, "legacy")
    )

    cluster.kubectl(f"delete secret site -n {SYSTEM_NAMESPACE}")
    cluster.kubectl(f"create secret tls site -n {SYSTEM_NAMESPACE} --cert=site.crt --key=site.key")
    cluster.wait_until("the gateway is served with a Secret of the correct type", lambda: served()[0] == "True")


def check_missing_permission(cluster):
    """An instance reports that the controller may not write Deployments, and recovers when the permission returns."""
    role = cluster.kubectl(f"get {ROLE} -o json").stdout
    restricted = json.loads(role)
    for rule in restricted["rules"]:
        if "deployments" in rule["resources"]:
            rule["verbs"] = ["get", "list", "watch"]
    cluster.kubectl("replace -f -", json.dumps(restricted))
    cluster.kubectl("apply -f -", INSTANCE.replace("edge-gateway", "no-rbac"))
    cluster.kubectl("apply -f -", GATEWAY.replace("edge-gateway", "no-rbac"))
    cluster.wait_until(
        "the Ready condition reports the missing permission",
        lambda: (
            ready_condition(cluster, "no-rbac")[1] == "ApplyFailed"
            and "forbidden" in ready_condition(cluster, "no-rbac")[2]
        ),
    )
    cluster.wait_until("an Event reports the failure", lambda: "ApplyFailed" in event_reasons(cluster, "no-rbac"))
    original = json.loads(role)
    del original["metadata"]["resourceVersion"]
    cluster.kubectl("replace -f -", json.dumps(original))
    cluster.wait_until(
        "the instance is ready after the permission is restored",
        lambda: ready_condition(cluster, "no-rbac")[0] == "True",
    )
    cluster.kubectl("delete meshgateway,meshgatewayinstance no-rbac")


def check_unreachable_webhook(cluster):
    """While the webhook is unreachable, an invalid object is stored and then reported as invalid."""
    port_patch = lambda port: json.dumps(
        [{"op": "add", "path": "/webhooks/0/clientConfig/service/port", "value": port}]
    )
    cluster.kubectl(["patch", *WEBHOOK.split(), "--type=json", "-p", port_patch(444)])
    invalid = GATEWAY.replace("edge-gateway", "invalid").replace("8080", "0", 1)
    # The API server applies webhook configuration changes asynchronously.
    cluster.wait_until(
        "an invalid MeshGateway is stored", lambda: cluster.kubectl("apply -f -", invalid, check=False).returncode == 0
    )
    cluster.wait_until(
        "the Accepted condition reports the invalid MeshGateway",
        lambda: cluster.condition(f"{KUMA_API}/meshgateways/invalid", "Accepted")[:2] == ("False", "Invalid"),
    )
    cluster.kubectl(["patch", *WEBHOOK.split(), "--type=json", "-p", port_patch(443)])
    cluster.kubectl("delete meshgateway invalid")
