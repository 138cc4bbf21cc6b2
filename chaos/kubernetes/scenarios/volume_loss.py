"""After a CA rotation, the first node of a global control plane loses its volume and rejoins. Then all nodes lose theirs."""

import json

import pytest

from chaos.kubernetes.chart import SHARED_NODES,  KUMA_API, SYSTEM_NAMESPACE, install, is_pod_ready, lose_volumes, torii, wait_until_saved

NODES = [f"torii-control-plane-{number}" for number in range(3)]
MESH = "apiVersion: kuma.io/v1alpha1\nkind: Mesh\nmetadata: { name: %s }\n"


@pytest.mark.group("volumes")
def test_volume_loss(cluster):
    install(cluster, "mode=global", f"controlPlane.replicas={len(NODES)}", SHARED_NODES)
    all_ready = lambda: all(is_pod_ready(cluster, node) for node in NODES)
    cluster.wait_until("all three global nodes are ready", all_ready)
    # The rotation waits for each pod's `torii-kube` token, and fails unless all of them acknowledge the new CA.
    torii(cluster, "global ca --rotate --timeout 120")
    for node in NODES:
        cluster.wait_until(f"the CLI in {node} trusts the new CA", lambda: torii(cluster, "status", pod=node))
    create_mesh(cluster, "before")

    pod = cluster.node.pod(SYSTEM_NAMESPACE, NODES[0])
    pod.container("global").exec(["find", "/data", "-mindepth", "1", "-delete"])
    for container in ("global", "kube"):
        pod.container(container).crash()
    cluster.wait_until("the first node is down", lambda: not is_pod_ready(cluster, NODES[0]))
    join_tokens = lambda: cluster.api.get(f"/api/v1/namespaces/{SYSTEM_NAMESPACE}/secrets/torii-join-tokens").get("data", {})
    # This step needs its own timeout, because the other nodes wait for more than a minute before issuing the token.
    cluster.wait_until("the first node has a join token", lambda: NODES[0] in join_tokens() or all_ready())
    cluster.wait_until("all nodes are ready again", all_ready)
    # Check the membership, because a node that bootstrapped a new cluster would also be ready.
    members = lambda: json.loads(torii(cluster, "global members -o json"))["members"]
    cluster.wait_until(
        "the first node is one of three voters",
        lambda: [member["voter"] and member["reachable"] for member in members()] == [True] * len(NODES),
    )
    create_mesh(cluster, "after")
    cluster.wait_until(
        "the first node has the meshes from before and after the loss",
        lambda: {"before", "after"} <= set(torii(cluster, "get meshes").split()),
    )

    def identity():
        key = json.loads(torii(cluster, "get secret dataplane-token-signing-key-before-1 --mesh before -o json"))
        return torii(cluster, "global ca --bundle"), key["creationTime"]

    before = identity()
    wait_until_saved(cluster, "global", "global/recovery/state.backup")
    lose_volumes(cluster, *NODES)
    assert identity() == before
    assert len(members()) == len(NODES)

    # Like a rollback to fewer replicas, this removes the nodes' Services from the release.
    cluster.helm("uninstall", "torii", "--namespace", SYSTEM_NAMESPACE)
    cluster.wait_until("the nodes are gone", lambda: not cluster.api.get(f"/api/v1/namespaces/{SYSTEM_NAMESPACE}/pods")["items"])
    install(cluster, "mode=global", f"controlPlane.replicas={len(NODES)}", SHARED_NODES)
    cluster.wait_until("the reinstalled nodes have a quorum", all_ready)
    assert identity() == before


def create_mesh(cluster, mesh):
    cluster.wait_until(
        "kubectl apply succeeds", lambda: cluster.kubectl("apply -f -", MESH % mesh, check=False).returncode == 0
    )
    cluster.wait_until(
        f"mesh {mesh} is accepted", lambda: cluster.condition(f"{KUMA_API}/meshes/{mesh}", "Accepted")[0] == "True"
    )
