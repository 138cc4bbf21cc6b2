"""The chart in a cluster, and what the scenes have in common there: a gateway, its route, and the application behind it."""

import pathlib

import seen
from visitors import answer

OBJECTS = (pathlib.Path(__file__).with_name("objects.yaml")).read_text()
INSTANCE, GATEWAY, ROUTE, *APPLICATION = OBJECTS.split("---\n")
SYSTEM = "torii-system"
KUMA = "/apis/kuma.io/v1alpha1"
INSTANCES = f"{KUMA}/namespaces/default/meshgatewayinstances"


def install(cluster, *values, action="install", chart=None):
    chart = chart or cluster.shared.top / "deploy/helm/torii"
    settings = [word for value in values for word in ("--set", value)]
    cluster.helm(action, "torii", chart, "--namespace", SYSTEM, "--create-namespace", *settings)


def is_ready(cluster, pod, namespace=SYSTEM):
    return cluster.condition(f"/api/v1/namespaces/{namespace}/pods/{pod}", "Ready")[0] == "True"


@seen.noted
def torii(cluster, words, container="global", pod="torii-control-plane-0"):
    """What a command says in a pod of the control plane, as `kubectl exec` has it."""
    return cluster.node.pod(SYSTEM, pod).container(container).run(["torii", *words.split()])


def install_standalone(cluster, chart=None):
    install(cluster, "mode=standalone", chart=chart)
    cluster.until("the control plane is ready", lambda: is_ready(cluster, "torii-control-plane-0"))
    # The definitions and the webhook are there a moment later.
    cluster.until("kubectl apply is taken", lambda: cluster.kubectl("apply -f -", OBJECTS, check=False).returncode == 0)
    cluster.until("the gateway answers", lambda: answer(gateway(cluster)) == "first")


def is_refused(cluster, wrong, reason):
    """Whether the webhook keeps an object out, and why. An API server that has waited too long for the answer stores it."""
    said = cluster.kubectl("apply -f -", wrong, check=False)
    if not said.returncode:
        cluster.kubectl("delete -f -", wrong)
    return reason in said.stderr


def certificate(cluster, name):
    """Makes NAME.key and NAME.crt for foo.example.com in the cluster's folder. Returns both."""
    cluster.ask(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=foo.example.com", "-addext",
                 "subjectAltName=DNS:foo.example.com", "-keyout", f"{name}.key", "-out", f"{name}.crt"])
    return "".join((cluster.folder / f"{name}.{part}").read_text() for part in ("key", "crt"))


def gateway(cluster, name="edge-gateway"):
    """Where clients reach it."""
    return cluster.api.find(f"{INSTANCES}/{name}")["status"]["address"]


def ready(cluster, name="edge-gateway"):
    """Truth, reason and message of an instance's condition `Ready`."""
    return cluster.condition(f"{INSTANCES}/{name}", "Ready")


@seen.noted
def events(cluster, name, namespace="default"):
    """The reasons of what has happened to an object."""
    found = cluster.api.find(f"/api/v1/namespaces/{namespace}/events?fieldSelector=involvedObject.name={name}")
    return {one["reason"] for one in found["items"]}
