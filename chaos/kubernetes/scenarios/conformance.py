"""The workloads of the Gateway API conformance suite run unmodified and are reachable through a gateway.

The manifests come from the suite's Go module. Its Gateways are left out, because Torii does not support them yet. The
pods have no sidecars, so ExternalServices point to their Services.
"""

import json
import pathlib
import socket
import ssl
import struct
import time

import observations
from chart import gateway_address, generate_certificate
from clients import http_get

GATEWAY, BACKEND = pathlib.Path(__file__).with_suffix(".yaml").read_text().split("---\n# For each backend\n")
INFRA_NAMESPACE = "gateway-conformance-infra"


def run(cluster):
    documents = (cluster.programs / "conformance.yaml").read_text().split("\n---\n")
    workloads = "\n---\n".join(
        document for document in documents if "apiVersion: gateway.networking.k8s.io/" not in document
    )
    created = json.loads(cluster.kubectl("apply -o json -f -", workloads).stdout)["items"]
    deployments = {namespaced_name(item): item["spec"] for item in created if item["kind"] == "Deployment"}
    services = {namespaced_name(item): item["spec"] for item in created if item["kind"] == "Service"}
    assert services and services.keys() == deployments.keys(), (services.keys(), deployments.keys())
    create_tls_secrets(cluster, deployments)

    cluster.wait_until(
        f"{sum(spec['replicas'] for spec in deployments.values())} pods of {len(services)} Services are ready",
        lambda: all(len(ready_pods(cluster, *name)) == spec["replicas"] for name, spec in deployments.items()),
        interval=0.5,
    )

    http_services = [name for name in services if not name[1].startswith(("grpc-", "tls-", "tcp-", "coredns"))]
    backends = [BACKEND.replace("NAMESPACE", namespace).replace("NAME", name) for namespace, name in http_services]
    objects = "---\n".join([GATEWAY, *backends])
    cluster.kubectl("apply -f -", objects)
    for namespace, name in http_services:
        cluster.wait_until(
            f"{name} responds through the gateway",
            lambda: (
                get_echo(gateway_address(cluster, "suite"), f"/{name}").get("pod")
                in ready_pods(cluster, namespace, name)
            ),
        )
    address = gateway_address(cluster, "suite")
    cluster.wait_until("the gRPC backend responds", lambda: "grpc-infra-backend-v1-" in call_grpc(cluster, address))
    cluster.wait_until(
        "the TLS passthrough backend responds on port 443",
        lambda: '"pod": "tls-backend-' in https_get(cluster, address),
    )
    cluster.wait_until(
        "the server-first TCP backend sends its greeting", lambda: "TCP Server" in read_greeting(address)
    )
    cluster.wait_until(
        "CoreDNS responds over UDP through its Service",
        lambda: resolves(services[INFRA_NAMESPACE, "coredns"]["clusterIP"], "foo.bar.com"),
    )
    check_logs_since_time(cluster, address)

    # These pods have no probes, so a crash-looping pod would also be ready between restarts.
    pods = [
        pod
        for namespace in {name[0] for name in deployments}
        for pod in cluster.api.get(f"/api/v1/namespaces/{namespace}/pods")["items"]
    ]
    restarted = [
        namespaced_name(pod)
        for pod in pods
        if any(status["restartCount"] for status in pod["status"]["containerStatuses"])
    ]
    assert not restarted, restarted
    cluster.kubectl("delete -f -", objects)
    cluster.kubectl("delete -f -", workloads)


def namespaced_name(resource):
    return resource["metadata"]["namespace"], resource["metadata"]["name"]


def create_tls_secrets(cluster, deployments):
    """Creates the Secrets that the pods mount. The conformance suite normally creates them during setup."""
    generate_certificate(cluster, "suite")
    secrets = {
        (namespace, volume["secret"]["secretName"])
        for (namespace, _), spec in deployments.items()
        for volume in spec["template"]["spec"].get("volumes", [])
        if "secret" in volume
    }
    for namespace, name in secrets:
        cluster.kubectl(f"create secret tls {name} -n {namespace} --cert=suite.crt --key=suite.key")


def check_logs_since_time(cluster, address):
    """Checks `kubectl logs --since-time` on a single-pod backend. The suite uses it to detect mirrored requests."""
    name = "infra-backend-v3"
    (pod,) = ready_pods(cluster, INFRA_NAMESPACE, name)
    log = lambda *flags: cluster.kubectl(["logs", "-n", INFRA_NAMESPACE, pod, "-c", name, *flags]).stdout
    get_echo(address, f"/{name}/before")
    cluster.wait_until("the pod logs the first request", lambda: "/before" in log())
    # `--since-time` has a resolution of one second.
    since = int(time.time()) + 1
    cluster.wait_until("the next second starts", lambda: time.time() >= since)
    get_echo(address, f"/{name}/after")
    flag = time.strftime("--since-time=%Y-%m-%dT%H:%M:%SZ", time.gmtime(since))
    cluster.wait_until("the filtered log contains the second request", lambda: "/after" in log(flag))
    assert "/before" not in log(flag), log(flag)


@observations.recorded
def ready_pods(cluster, namespace, name):
    """Returns the names of the ready pods in a Service's EndpointSlices."""
    path = (
        f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
        f"?labelSelector=kubernetes.io%2Fservice-name%3D{name}"
    )
    return [
        endpoint["targetRef"]["name"]
        for endpoint_slice in cluster.api.request("GET", path)["items"]
        for endpoint in endpoint_slice["endpoints"] or []
        if endpoint["conditions"]["ready"]
    ]


def get_echo(address, path):
    """Returns the echo backend's JSON response, or an empty dict if the response came from elsewhere."""
    response = http_get(address, path, port=80)
    return json.loads(response) if response.startswith("{") else {}


def call_grpc(cluster, address):
    """Calls the gRPC echo method with an empty message (a five-byte frame of zeros) and returns the raw response."""
    (cluster.dir / "call").write_bytes(bytes(5))
    reply = cluster.dir / "reply"
    reply.write_bytes(b"")
    cluster.run_command(
        [
            "curl",
            "-sS",
            "--max-time",
            "5",
            "--http2-prior-knowledge",
            "-H",
            "Content-Type: application/grpc",
            "--data-binary",
            "@call",
            "-o",
            reply,
            f"http://{address}/gateway_api_conformance.echo_basic.grpcecho.GrpcEcho/Echo",
        ],
        check=False,
    )
    return reply.read_text(errors="replace")


@observations.recorded
def https_get(cluster, address):
    tls = ssl.create_default_context(cafile=cluster.dir / "suite.crt")
    with tls.wrap_socket(socket.create_connection((address, 443), 5), server_hostname="foo.example.com") as connection:
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return connection.makefile().read()


@observations.recorded
def read_greeting(address):
    with socket.create_connection((address, 3000), 5) as connection:
        return connection.makefile().readline()


@observations.recorded
def resolves(server, name):
    """Returns whether the DNS server responds to a query for `name` with NOERROR."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(2)
        client.connect((server, 53))
        client.send(struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, 1, 1))
        # The low four bits of the flags are the RCODE.
        return client.recv(512)[3] & 0xF == 0
