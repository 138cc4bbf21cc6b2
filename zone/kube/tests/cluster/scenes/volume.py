"""A global gets another authority. Then its first node loses its volume, and the others take it in again."""

import json

from chart import KUMA, SYSTEM, install, is_ready, torii

NODES = [f"torii-control-plane-{number}" for number in range(3)]
MESH = "apiVersion: kuma.io/v1alpha1\nkind: Mesh\nmetadata: { name: %s }\n"
# The way in that every pod has, also one that has joined.
CONTEXT = "--config-file /data/.local/share/torii/global/kube.yaml"


def play(clusters):
    hub = clusters.start()
    install(hub, "mode=global", f"controlPlane.replicas={len(NODES)}")
    all_ready = lambda: all(is_ready(hub, node) for node in NODES)
    hub.until("a global of three nodes is ready", all_ready)
    # It waits for the token of each pod's `torii-kube`, and fails if one does not say that it has learnt.
    torii(hub, "global authority --rotate --patience 120")
    write(hub, "before")

    pod = hub.node.pod(SYSTEM, NODES[0])
    pod.container("global").run(["find", "/data", "-mindepth", "1", "-delete"])
    for container in ("global", "kube"):
        pod.container(container).crash()
    hub.until("the first one is away", lambda: not is_ready(hub, NODES[0]))
    invitations = lambda: hub.api.find(f"/api/v1/namespaces/{SYSTEM}/secrets/torii-invitations")["data"]
    # A step of its own, with its own deadline: the others wait for more than a minute.
    hub.until("it is invited", lambda: NODES[0] in invitations())
    hub.until("it is ready again", all_ready)
    # A node that had founded a cluster of its own would be ready too.
    members = lambda: json.loads(torii(hub, f"global members -o json {CONTEXT}"))["members"]
    hub.until("it is one of three voters", lambda: [one["voter"] and one["reachable"] for one in members()] == [True] * len(NODES))
    write(hub, "after")
    hub.until("it has what was written before and after", lambda: {"before", "after"} <= set(torii(hub, f"get meshes {CONTEXT}").split()))


def write(hub, mesh):
    hub.until("kubectl apply is taken", lambda: hub.kubectl("apply -f -", MESH % mesh, check=False).returncode == 0)
    hub.until(f"the mesh {mesh} is accepted", lambda: hub.condition(f"{KUMA}/meshes/{mesh}", "Accepted")[0] == "True")
