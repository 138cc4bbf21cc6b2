"""The first node of a global loses its volume, and the others take it in again."""

from chart import SYSTEM, install, is_ready

NODES = [f"torii-control-plane-{number}" for number in range(3)]
MESH = "apiVersion: kuma.io/v1alpha1\nkind: Mesh\nmetadata: { name: after }\n"


def play(clusters):
    hub = clusters.start()
    install(hub, "mode=global", "controlPlane.replicas=3")
    all_ready = lambda: all(is_ready(hub, node) for node in NODES)
    hub.until("a global of three nodes is ready", all_ready)
    container = hub.node.pod(SYSTEM, NODES[0]).container("global")
    container.run(["find", "/data/.local/share/torii/global", "-delete"])
    container.crash()
    hub.until("the first one is away", lambda: not is_ready(hub, NODES[0]))
    hub.until("it is one of them again", all_ready)
    hub.until("what kubectl writes is taken", lambda: hub.kubectl("apply -f -", MESH, check=False).returncode == 0)
