"""Three clusters: a global of three nodes, and two zones whose services are one mesh."""

import pathlib

from chart import APPLICATION, GATEWAY, INSTANCE, ROUTE, SYSTEM, gateway, install, is_ready, is_refused, torii
from container import Failed
from place import PlaceOfBoth
from visitors import Visitors, answer

MESH = pathlib.Path(__file__).with_suffix(".yaml").read_text()
API_GATEWAY = pathlib.Path(__file__).with_name("applications.yaml").read_text().split("---\n")[1:]
# An application that nobody in the cluster knows of.
BY_HAND = ("{type: Dataplane, mesh: default, name: %s, networking: {address: 192.0.2.1,"
           " inbound: [{port: 80, tags: {kuma.io/service: by-hand}}]}}")
NODES = [f"torii-control-plane-{number}" for number in range(3)]


def play(clusters):
    hub, east = (clusters.start(place=PlaceOfBoth) for _ in range(2))
    west = clusters.start()
    entrance = hub.place.balancer(1)
    install(hub, "mode=global", "controlPlane.replicas=3", f"controlPlane.san={{{entrance}}}")
    all_ready = lambda: all(is_ready(hub, node) for node in NODES)
    hub.until("a global of three nodes is ready", all_ready)
    hub.until("kubectl apply is taken", lambda: hub.kubectl("apply -f -", MESH, check=False).returncode == 0)
    hub.kubectl("apply -f -", f"{GATEWAY}---\n{ROUTE}")
    for zone, name in ((east, "east"), (west, "west")):
        join(hub, zone, name, entrance)
    for zone in (east, west):
        zone.until("a zone and its proxies are ready", lambda: all(is_ready(zone, node) for node in NODES[:2]) and all(
            zone.condition(f"/apis/apps/v1/namespaces/{SYSTEM}/deployments/torii-{kind}", "Available")[0] == "True"
            for kind in ("ingress", "egress")))

    west.kubectl("apply -f -", "---\n".join(APPLICATION))
    east.kubectl("apply -f -", "---\n".join([INSTANCE, *API_GATEWAY]))
    east.until("a gateway in one zone answers from the other", lambda: answer(gateway(east)) == "first")
    address = lambda: east.api.find("/api/v1/namespaces/default/services/api-gateway")["status"]["loadBalancer"]["ingress"][0]["ip"]
    east.until("so does an API gateway, by an ExternalName Service", lambda: answer(address(), port=80) == "first")
    east.until("what is the global's is refused in a zone", lambda: is_refused(east, MESH, "at the global control plane"))
    desertion(west)

    with Visitors(gateway(east), "first", "second"):
        hub.kubectl(["apply", "-f", "-"], MESH + "  routing: { zoneEgress: true }\n")
        hub.until("the egress is in the way", lambda: "zoneEgress: true" in torii(hub, "get mesh default -o yaml"))
        change(hub, east, "leader")
        lease = lambda: hub.api.find(f"/apis/coordination.k8s.io/v1/namespaces/{SYSTEM}/leases/torii-kube")["spec"]
        before = lease()
        hub.kubectl(f"delete pod {before['holderIdentity']} -n {SYSTEM} --wait=false")
        # The next pod of that name may be the first to ask for it.
        hub.until("another replica takes over", lambda: lease()["leaseTransitions"] > before["leaseTransitions"])
        change(hub, east, "successor")
        hub.until("all nodes are ready", all_ready)
        succession(hub, east)
        isolation(hub, east)
        hub.until("all nodes are ready after all were started anew at once", all_ready)
        change(hub, east, "anew")
        hub.until("what went while the global was away does not come back", lambda: sum(
            "edge-gateway-" in line for line in torii(hub, "get dataplanes").splitlines()) == 1)


def desertion(zone):
    """An egress whose pod is gone without a word is not missed for ever, nor sent to."""
    pod = zone.kubectl(f"get pods -n {SYSTEM} -l app=torii-egress -o name").stdout.split()[0]
    zone.kubectl(f"delete {pod} -n {SYSTEM} --force --grace-period=0")
    known = lambda: zone.node.pod(SYSTEM, leaders(zone)[0][0]).container("zone").run(["torii", "get", "zoneegresses"])
    zone.until("nobody misses an egress that was lost", lambda: pod.removeprefix("pod/") not in known())


def leaders(zone):
    """Names and ids of the pods that run a zone's control plane: one, but for moments."""
    found = zone.api.find(f"/api/v1/namespaces/{SYSTEM}/pods?labelSelector=torii.io%2Fleads")
    return [(pod["metadata"]["name"], pod["metadata"]["uid"]) for pod in found["items"]]


def succession(hub, zone):
    """Whoever runs a zone's control plane goes, and another pod goes on as the same zone."""
    (first, uid), = leaders(zone)
    zone.kubectl(f"delete pod {first} -n {SYSTEM} --wait=false")
    # Until it has ended it may serve the change itself. Which one is next is open: a new pod with its name may be there at once.
    zone.until("another pod leads", lambda: leaders(zone) and uid not in [other for _, other in leaders(zone)])
    change(hub, zone, "drained")
    (second, _), = leaders(zone)
    standby, = (pod for pod in NODES[:2] if pod != second)
    zone.until("both pods are ready", lambda: all(is_ready(zone, pod) for pod in NODES[:2]))
    zone.node.pod(SYSTEM, second).lose()
    change(hub, zone, "machine-lost")
    assert [name for name, _ in leaders(zone)] == [standby]
    # New proxies, with tokens of the one that was lost or of its successor.
    zone.kubectl("scale meshgatewayinstance edge-gateway --replicas=3")
    zone.until("new gateways come to the successor", lambda: zone.api.find(
        "/apis/apps/v1/namespaces/default/deployments/edge-gateway")["status"].get("readyReplicas") == 3)
    zone.kubectl(f"delete pod {second} -n {SYSTEM} --force --grace-period=0")


def isolation(hub, zone):
    """The global is away when the machine of a zone's control plane is lost: what changes in the zone is served all the same."""
    (lost, _), = leaders(zone)
    standby, = (pod for pod in NODES[:2] if pod != lost)
    inside = lambda *words: zone.node.pod(SYSTEM, standby).container("zone").run(list(words))
    zone.until("both pods are ready", lambda: all(is_ready(zone, pod) for pod in NODES[:2]))
    zone.until("the other pod has a copy of what the leader has", lambda: inside("ls", "/data/.local/share/torii/zone-east/standby.backup"))
    scale = f"scale statefulset torii-control-plane -n {SYSTEM} --replicas="
    hub.kubectl(f"{scale}0")
    hub.until("the global is away", lambda: not any(hub.api.find(f"/api/v1/namespaces/{SYSTEM}/pods/{node}") for node in NODES))
    zone.until("something is written on two machines", lambda: write(zone, lost, "written-last") is None)
    zone.node.pod(SYSTEM, lost).lose()
    zone.kubectl("apply -f -", "---\n".join(APPLICATION).replace("first", "second"))
    zone.kubectl("scale meshgatewayinstance edge-gateway --replicas=1")
    zone.until("a new pod is served by a new leader", lambda: answer(gateway(zone)) == "second")
    assert "until a global is followed" in inside("torii", "status")
    assert "written-last" in inside("torii", "get", "dataplanes")
    zone.kubectl("delete deployment demo-app -n kuma-demo")
    zone.until("one that goes is not served any more", lambda: {answer(gateway(zone)) for _ in range(20)} == {"first"})
    zone.kubectl(f"delete pod {lost} -n {SYSTEM} --force --grace-period=0")
    severance(zone)
    hub.kubectl(f"{scale}3")


def severance(zone):
    """The leader lives, and is cut off from the API server alone: its proxies must not stay with it."""
    (severed, _), = leaders(zone)
    successor, = (pod for pod in NODES[:2] if pod != severed)
    zone.until("both pods are ready", lambda: all(is_ready(zone, pod) for pod in NODES[:2]))
    command = lambda pod, *words: zone.node.pod(SYSTEM, pod).container("zone").run(["torii", *words])
    # Whoever leads waits for its standby before it answers.
    zone.until("the other pod stands by", lambda: write(zone, severed, "before-severance") is None)
    zone.node.pod(SYSTEM, severed).sever()
    write(zone, severed, "after-severance")
    zone.until("the other pod leads", lambda: [name for name, _ in leaders(zone)] == [successor])
    zone.kubectl("apply -f -", "---\n".join(APPLICATION).replace("first", "second"))
    zone.until("its proxies have a new pod from the successor", lambda: answer(gateway(zone)) == "second")
    for name in ("before-severance", "after-severance"):
        assert name in command(successor, "get", "dataplanes"), f"{name} was stored, and is lost"
    zone.until("nobody serves there any more", lambda: has_ended(lambda: command(severed, "status")))
    zone.node.pod(SYSTEM, severed).sever(False)
    zone.until("it stands by", lambda: write(zone, successor, "after-return") is None)
    assert [name for name, _ in leaders(zone)] == [successor]
    zone.kubectl("delete deployment demo-app -n kuma-demo")


def has_ended(command):
    try:
        return not command()
    except Failed:
        return True


def write(zone, pod, name):
    """Writes something by REST that only the zone has, and returns what is wrong although it is stored; `None`: nothing."""
    document = BY_HAND % name
    said = zone.node.pod(SYSTEM, pod).container("zone").run(["sh", "-c", f"echo '{document}' | torii apply -f - 2>&1"])
    return said if "not yet at the global" in said else None


def join(hub, zone, name, entrance):
    """Installs a zone of the global, with its ingress and egress."""
    authority = hub.node.pod(SYSTEM, NODES[0]).container("global").run(["cat", "/data/.local/share/torii/global/node/ca.crt"])
    zone.kubectl(f"create namespace {SYSTEM}")
    secrets = {"global": ("ca.crt", authority)}
    for scope in ("cp", "ingress", "egress"):
        secrets[scope] = ("token", torii(hub, f"generate zone-token --zone {name} --scope {scope}"))
    for secret, (key, text) in secrets.items():
        zone.kubectl(["create", "secret", "generic", secret, "-n", SYSTEM, f"--from-literal={key}={text}"])
    install(zone, "mode=zone", f"controlPlane.zone={name}", f"controlPlane.kdsGlobalAddress=grpcs://{entrance}:5685",
            "controlPlane.zoneToken.secretName=cp", "controlPlane.tls.kdsZoneClient.secretName=global",
            "ingress.enabled=true", "ingress.tokenSecretName=ingress", f"ingress.advertisedAddress={zone.place.balancer(1)}",
            "egress.enabled=true", "egress.tokenSecretName=egress", "controlPlane.replicas=2")


def change(hub, zone, path):
    """A route that is written at the global reaches a gateway."""
    route = ROUTE.replace("edge-gateway-route", path).replace("value: /", f"value: /{path}")
    hub.kubectl("apply -f -", route)
    hub.until(f"the route /{path} is served in the zone", lambda: answer(gateway(zone), f"/{path}") == "first")
