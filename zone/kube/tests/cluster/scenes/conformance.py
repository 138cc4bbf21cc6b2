"""The workloads of Gateway API's conformance suite run here as they stand, and answer through a gateway.

They are read in the suite's module, without its Gateways, which Torii does not read yet. Their pods have no proxies: ExternalServices
lead to their Services.
"""

import json
import pathlib
import socket
import ssl
import struct
import time

import seen
from chart import certificate, gateway
from visitors import answer

GATEWAY, BACKEND = pathlib.Path(__file__).with_suffix(".yaml").read_text().split("---\n# For each backend\n")
INFRA = "gateway-conformance-infra"


def play(cluster):
    parts = (cluster.programs / "conformance/base/manifests.yaml").read_text().split("\n---\n")
    workloads = "\n---\n".join(part for part in parts if "apiVersion: gateway.networking.k8s.io/" not in part)
    made = json.loads(cluster.kubectl("apply -o json -f -", workloads).stdout)["items"]
    deployments = {name_of(one): one["spec"] for one in made if one["kind"] == "Deployment"}
    services = {name_of(one): one["spec"] for one in made if one["kind"] == "Service"}
    assert services and services.keys() == deployments.keys(), (services.keys(), deployments.keys())
    give_certificates(cluster, deployments)

    cluster.until(f"the {sum(one['replicas'] for one in deployments.values())} pods are ready, and in the EndpointSlices of {len(services)} Services",
                  lambda: all(len(endpoints(cluster, *name)) == one["replicas"] for name, one in deployments.items()), every=0.5)

    web = [name for name in services if not name[1].startswith(("grpc-", "tls-", "tcp-", "coredns"))]
    backends = [BACKEND.replace("NAMESPACE", namespace).replace("NAME", name) for namespace, name in web]
    objects = "---\n".join([GATEWAY, *backends])
    cluster.kubectl("apply -f -", objects)
    for namespace, name in web:
        cluster.until(f"{name} answers through the gateway",
                      lambda: echoed(gateway(cluster, "suite"), f"/{name}").get("pod") in endpoints(cluster, namespace, name))
    address = gateway(cluster, "suite")
    cluster.until("so does gRPC", lambda: "grpc-infra-backend-v1-" in called(cluster, address))
    cluster.until("and a backend with TLS of its own, at port 443", lambda: '"pod": "tls-backend-' in secure(cluster, address))
    cluster.until("and one that speaks first", lambda: "TCP Server" in greeting(address))
    cluster.until("CoreDNS answers at its Service, by UDP", lambda: knows(services[INFRA, "coredns"]["clusterIP"], "foo.bar.com"))
    logs_begin_at_a_time(cluster, address)

    # They have no probes: one that ends at once is ready too, between its starts.
    pods = [pod for namespace in {name[0] for name in deployments} for pod in cluster.api.find(f"/api/v1/namespaces/{namespace}/pods")["items"]]
    ended = [name_of(pod) for pod in pods if any(one["restartCount"] for one in pod["status"]["containerStatuses"])]
    assert not ended, ended
    cluster.kubectl("delete -f -", objects)
    cluster.kubectl("delete -f -", workloads)


def name_of(one):
    return one["metadata"]["namespace"], one["metadata"]["name"]


def give_certificates(cluster, deployments):
    """The Secrets that the pods wait for. The suite makes them when it starts."""
    certificate(cluster, "suite")
    wanted = {(namespace, volume["secret"]["secretName"]) for (namespace, _), one in deployments.items()
              for volume in one["template"]["spec"].get("volumes", []) if "secret" in volume}
    for namespace, name in wanted:
        cluster.kubectl(f"create secret tls {name} -n {namespace} --cert=suite.crt --key=suite.key")


def logs_begin_at_a_time(cluster, address):
    """The suite finds mirrored requests so. This backend has one pod."""
    name = "infra-backend-v3"
    pod, = endpoints(cluster, INFRA, name)
    log = lambda *more: cluster.kubectl(["logs", "-n", INFRA, pod, "-c", name, *more]).stdout
    echoed(address, f"/{name}/before")
    cluster.until("a request is in the pod's log", lambda: "/before" in log())
    # Kubernetes has whole seconds there.
    since = int(time.time()) + 1
    cluster.until("the next second has begun", lambda: time.time() >= since)
    echoed(address, f"/{name}/after")
    flag = time.strftime("--since-time=%Y-%m-%dT%H:%M:%SZ", time.gmtime(since))
    cluster.until("the log since then has the next request", lambda: "/after" in log(flag))
    assert "/before" not in log(flag), log(flag)


@seen.noted
def endpoints(cluster, namespace, name):
    """The pods that are ready in the EndpointSlices of a Service."""
    path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices?labelSelector=kubernetes.io%2Fservice-name%3D{name}"
    return [one["targetRef"]["name"] for piece in cluster.api.ask("GET", path)["items"] for one in piece["endpoints"] or [] if one["conditions"]["ready"]]


def echoed(address, path):
    """What a backend says of a request and of itself; nothing when another one has answered."""
    said = answer(address, path, port=80)
    return json.loads(said) if said.startswith("{") else {}


def called(cluster, address):
    """The answer to a call with an empty message: no flags, and a length of 0."""
    (cluster.folder / "call").write_bytes(bytes(5))
    reply = cluster.folder / "reply"
    reply.write_bytes(b"")
    cluster.ask(["curl", "-sS", "--max-time", "5", "--http2-prior-knowledge", "-H", "Content-Type: application/grpc", "--data-binary", "@call",
                 "-o", reply, f"http://{address}/gateway_api_conformance.echo_basic.grpcecho.GrpcEcho/Echo"], check=False)
    return reply.read_text(errors="replace")


@seen.noted
def secure(cluster, address):
    tls = ssl.create_default_context(cafile=cluster.folder / "suite.crt")
    with tls.wrap_socket(socket.create_connection((address, 443), 5), server_hostname="foo.example.com") as connection:
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return connection.makefile().read()


@seen.noted
def greeting(address):
    with socket.create_connection((address, 3000), 5) as connection:
        return connection.makefile().readline()


@seen.noted
def knows(server, name):
    """Whether a DNS server answers a question for this name without an error."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
        asker.settimeout(2)
        asker.connect((server, 53))
        asker.send(struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, 1, 1))
        # The last four bits of the flags are the code.
        return asker.recv(512)[3] & 0xF == 0
