"""What people do to objects that nobody has planned: it is put right, or said, and the gateway serves."""

import json
import pathlib

from chart import GATEWAY, INSTANCE, KUMA, ROUTE, SYSTEM, gateway, ready, torii
from visitors import Visitors, answer

OBJECTS = pathlib.Path(__file__).with_suffix(".yaml").read_text()
DEFINITION = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/meshgatewayinstances.kuma.io"
DEPLOYMENT = "/apis/apps/v1/namespaces/default/deployments/edge-gateway"
SERVICE = "/api/v1/namespaces/default/services/edge-gateway"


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
    keys(cluster)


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
    cluster.node.pod(SYSTEM, "torii-control-plane-0").container("kube").crash()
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
    pods = lambda: cluster.kubectl("get pods -l app=edge-gateway -o name").stdout.split()
    cluster.until("those that others have replaced are gone", lambda: len(pods()) == 1)
    pod, = pods()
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


def keys(cluster):
    """The keys that sign tokens are changed, as people do it by the book. Whoever runs in the cluster has tokens of the old ones."""
    torii(cluster, "tokens rotate user")
    torii(cluster, "delete globalsecret user-token-signing-key-1")
    cluster.kubectl("apply -f -", ROUTE.replace("edge-gateway-route", "new-key").replace("value: /", "value: /new-key"))
    cluster.until("what kubectl writes is taken as before", lambda: answer(gateway(cluster), "/new-key") == "first")
    cluster.kubectl("delete meshgatewayroute new-key")

    mark = lambda: cluster.api.find(DEPLOYMENT)["metadata"]["annotations"]["torii.io/proxy-token"]
    before, context = mark(), "--config-file /data/.local/share/torii/zone-default/context.yaml"
    torii(cluster, f"tokens rotate dataplane --mesh default {context}", container="zone")
    cluster.until("gateways have tokens of the new key", lambda: mark() != before)
