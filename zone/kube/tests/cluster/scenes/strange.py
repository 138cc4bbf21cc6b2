"""What people do to objects that nobody has planned: it is put right, or said, and the gateway serves."""

import base64
import json
import pathlib

from chart import GATEWAY, INSTANCE, KUMA, ROUTE, SYSTEM, gateway, is_ready, ready, torii
from visitors import Visitors, answer

OBJECTS = pathlib.Path(__file__).with_suffix(".yaml").read_text()
DEFINITION = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/meshgatewayinstances.kuma.io"
DEPLOYMENT = "/apis/apps/v1/namespaces/default/deployments/edge-gateway"
SERVICE = "/api/v1/namespaces/default/services/edge-gateway"
PLANE = "torii-control-plane-0"
DATA = "/data/.local/share/torii"
# An application that runs outside of the cluster.
DATAPLANE = """
apiVersion: kuma.io/v1alpha1
kind: Dataplane
mesh: default
metadata: { name: outside, namespace: default }
spec: { networking: { address: 192.0.2.1, inbound: [{ port: 80, tags: { kuma.io/service: outside } }] } }
"""


def play(cluster):
    with Visitors(gateway(cluster)):
        services(cluster)
        edited(cluster)
        finalizers(cluster)
        older(cluster)
    misled(cluster)
    types(cluster)
    lost(cluster)
    moved(cluster)
    dataplane(cluster)
    alone(cluster)
    authority(cluster)
    user_keys(cluster)
    proxy_keys(cluster)


def services(cluster):
    cluster.kubectl("apply -f -", OBJECTS)
    cluster.until("two Services may lead to one port", lambda: answer(gateway(cluster), "/again") == "first")
    started = lambda: cluster.api.find("/api/v1/namespaces/kuma-demo/pods/early")["status"]["phase"] == "Running"
    cluster.until("an init container reaches the mesh", started)
    address = lambda: cluster.api.find(f"{KUMA}/namespaces/kuma-demo/meshgatewayinstances/among")["status"]["address"]
    cluster.until("a gateway serves where pods get proxies", lambda: answer(address()) == "first")
    cluster.kubectl("delete --wait=false -f -", OBJECTS)


def edited(cluster):
    """By hand, in what belongs to an instance."""
    find, merge = cluster.api.find, cluster.api.merge
    before = find(DEPLOYMENT)["spec"]["template"]["spec"]["containers"]
    # A list is replaced as a whole.
    merge(DEPLOYMENT, {"spec": {"template": {"spec": {"containers": [{**before[0], "args": ["--help"]}]}}}})
    cluster.until("a changed container is put back", lambda: find(DEPLOYMENT)["spec"]["template"]["spec"]["containers"] == before)


def misled(cluster):
    """Its Service, which leads nowhere for a moment."""
    cluster.api.merge(SERVICE, {"spec": {"selector": {"app": "nobody"}, "ports": [{"port": 9}]}})
    spec = lambda: cluster.api.find(SERVICE)["spec"]
    cluster.until("a Service that leads elsewhere is put back", lambda: spec()["selector"] == {"app": "edge-gateway"}
                  and [port["port"] for port in spec()["ports"]] == [8080] and answer(gateway(cluster)) == "first")


def finalizers(cluster):
    """Somebody else has to let an object go first."""
    cluster.kubectl("apply -f -", INSTANCE.replace("  name: edge-gateway", "  name: held\n  finalizers: [example.com/hold]"))
    cluster.until("an instance with a finalizer serves", lambda: ready(cluster, "held")[0] == "True")
    cluster.kubectl("delete meshgatewayinstance held --wait=false")
    cluster.kubectl("delete deployment held")
    cluster.kubectl("annotate meshgatewayinstance held nothing=new")
    cluster.api.merge(f"{KUMA}/namespaces/default/meshgatewayinstances/held", {"metadata": {"finalizers": None}})
    gone = lambda: not (cluster.api.find(SERVICE.replace("edge-gateway", "held")) or cluster.api.find(DEPLOYMENT.replace("edge-gateway", "held")))
    cluster.until("and goes with what it has", gone)


def older(cluster):
    """An older definition has let in what this one does not."""
    definition = cluster.api.find(DEFINITION)
    version = definition["spec"]["versions"][0]
    anything = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    judge = "validatingwebhookconfiguration torii-control-plane-torii-system"
    rules = cluster.kubectl(f"get {judge} -o json").stdout
    cluster.kubectl(f"delete {judge}")
    cluster.api.merge(DEFINITION, {"spec": {"versions": [{**version, "schema": anything}]}})
    wrong = INSTANCE.replace("  name: edge-gateway", "  name: older").replace("LoadBalancer", "Balancer")
    cluster.until("an older definition takes anything", lambda: cluster.kubectl("apply -f -", wrong, check=False).returncode == 0)
    cluster.api.merge(DEFINITION, {"spec": {"versions": [version]}})
    # Whoever starts now reads it with all others.
    cluster.node.pod(SYSTEM, PLANE).container("kube").crash()
    cluster.until("the newer one comes, and what is wrong is said",
                  lambda: ready(cluster, "older")[1] == "Invalid" and "spec.serviceType" in ready(cluster, "older")[2])
    cluster.kubectl("delete meshgatewayinstance older")
    rules = json.loads(rules)
    del rules["metadata"]["resourceVersion"]
    cluster.kubectl("create -f -", json.dumps(rules))


def types(cluster):
    """The Service of an instance becomes another one, and a port of the nodes that cannot be is said."""
    kind = lambda: cluster.api.find(SERVICE)["spec"]["type"]
    change = lambda name: cluster.api.merge(f"{KUMA}/namespaces/default/meshgatewayinstances/edge-gateway", {"spec": {"serviceType": name}})
    change("NodePort")
    cluster.until("8080 is no port of the nodes", lambda: ready(cluster)[1] == "Refused" and "8080" in ready(cluster)[2])
    for name in ("ClusterIP", "LoadBalancer"):
        change(name)
        cluster.until(f"its Service is a {name}", lambda: kind() == name and ready(cluster)[0] == "True" and answer(gateway(cluster)) == "first")


def lost(cluster):
    """A pod that is gone without a word is not missed for ever."""
    names = lambda: cluster.kubectl("get pods -l app=edge-gateway -o name").stdout.split()
    cluster.until("those that others have replaced are gone", lambda: len(names()) == 1)
    pod, = names()
    cluster.kubectl(f"delete {pod} --force --grace-period=0")
    cluster.until("another pod serves", lambda: ready(cluster)[0] == "True" and answer(gateway(cluster)) == "first")
    cluster.until("and nobody misses the first one", lambda: pod.removeprefix("pod/") not in torii(cluster, "get dataplanes"))


def moved(cluster):
    """A gateway goes to a mesh that is not there, and comes back."""
    cluster.kubectl("apply -f -", GATEWAY.replace("mesh: default", "mesh: nowhere"))
    said = lambda: cluster.condition(f"{KUMA}/meshgateways/edge-gateway", "Accepted")[:2]
    cluster.until("a mesh that is not there is said", lambda: said() == ("False", "NoMesh"))
    cluster.kubectl("apply -f -", GATEWAY)
    cluster.until("back in its mesh the gateway answers", lambda: said()[0] == "True" and answer(gateway(cluster)) == "first")


def dataplane(cluster):
    """A kind that the global does not take goes to the zone beside it."""
    cluster.kubectl("apply -f -", DATAPLANE)
    accepted = lambda: cluster.condition(f"{KUMA}/namespaces/default/dataplanes/outside", "Accepted")[0] == "True"
    is_there = lambda: "outside.default" in in_zone(cluster, "get dataplanes")
    cluster.until("a Dataplane of kubectl's is the zone's", lambda: accepted() and is_there())
    cluster.kubectl("delete -f -", DATAPLANE)
    cluster.until("and goes with its object", lambda: not is_there())


def alone(cluster):
    """The global cannot start. The pod says so, and its zone serves on, also when it starts anew."""
    plane = cluster.node.pod(SYSTEM, PLANE)
    permit = lambda mode: plane.container("global").run(["chmod", mode, f"{DATA}/global/node/cluster.yaml"])
    permit("u-r")
    plane.container("global").crash()
    cluster.until("torii-kube is not ready without its plane",
                  lambda: answer(plane.address, "/ready", port=5690) == "503" and not is_ready(cluster, PLANE))
    crash(cluster, plane.container("zone"))
    proxy, = pods(cluster, "default", "edge-gateway")
    crash(cluster, proxy.container(proxy.spec["containers"][0]["name"]))
    cluster.until("a gateway that starts meanwhile finds its zone", lambda: answer(gateway(cluster)) == "first")
    permit("u+r")
    cluster.until("with the global the pod is ready again", lambda: is_ready(cluster, PLANE))


def authority(cluster):
    """The global proves itself by another CA than the one in the context of its first start."""
    torii(cluster, "global authority --rotate")
    # Connections that are open ask for no certificate.
    crash(cluster, cluster.node.pod(SYSTEM, PLANE).container("global"))
    served(cluster, "new-authority", "torii-kube trusts the new authority")
    token = lambda: cluster.node.pod(SYSTEM, PLANE).container("zone").run(["sha256sum", f"{DATA}/zone.token"])
    before = token()
    cluster.kubectl(f"delete pod {PLANE} -n {SYSTEM}")
    cluster.until("the next pod is ready", lambda: is_ready(cluster, PLANE))
    served(cluster, "next-pod", "and serves")
    cluster.until("its zone has got a new token", lambda: token() != before)


def user_keys(cluster):
    """The key that has signed the token of `torii-kube` is changed, as people do it by the book."""
    torii(cluster, "tokens rotate user")
    torii(cluster, "delete globalsecret user-token-signing-key-1")
    served(cluster, "new-user-key", "what kubectl writes is taken as before")


def proxy_keys(cluster):
    """So is the key that has signed the tokens of proxies."""
    old, = (word for word in in_zone(cluster, "get secrets").split() if word.startswith("dataplane-token-signing-key-default-"))
    proxies = pods(cluster, "default", "edge-gateway") + pods(cluster, "kuma-demo", "demo-app")
    in_zone(cluster, "tokens rotate dataplane --mesh default")
    new = int(old.rpartition("-")[2]) + 1
    cluster.until("a gateway and a sidecar have tokens of the new key", lambda: [signer(pod) for pod in proxies] == [new, new])
    in_zone(cluster, f"delete secret {old} --mesh default")
    crash(cluster, cluster.node.pod(SYSTEM, PLANE).container("zone"))
    served(cluster, "new-proxy-key", "without the old key both come back to their zone")


def in_zone(cluster, words):
    return torii(cluster, f"{words} --config-file {DATA}/zone-default/context.yaml", container="zone")


def pods(cluster, namespace, app):
    """Those that stay, as the node has them."""
    found = cluster.api.find(f"/api/v1/namespaces/{namespace}/pods?labelSelector=app%3D{app}")["items"]
    return [cluster.node.pod(namespace, pod["metadata"]["name"]) for pod in found if "deletionTimestamp" not in pod["metadata"]]


def crash(cluster, container):
    """Returns when it has ended: until then it may still answer."""
    before = container.restarts
    container.crash()
    cluster.until(f"container {container.name} is killed", lambda: container.restarts > before)


def signer(pod):
    """The serial of the key that has signed the token in a pod's volume."""
    volume, = (volume for volume in pod.spec["volumes"] if "secret" in volume)
    header = (pod.folder / "volumes" / volume["name"] / "token").read_text().partition(".")[0]
    return int(json.loads(base64.urlsafe_b64decode(header + "=="))["kid"])


def served(cluster, name, what):
    """A new route answers, and both the gateway and the application's proxy have acknowledged its revision."""
    cluster.kubectl("apply -f -", ROUTE.replace("edge-gateway-route", name).replace("value: /", f"value: /{name}"))
    proxies = lambda: cluster.api.find(f"{KUMA}/meshgatewayroutes/{name}")["status"]["served"]
    cluster.until(what, lambda: answer(gateway(cluster), f"/{name}") == "first" and proxies() == "2/2")
    cluster.kubectl(f"delete meshgatewayroute {name}")
