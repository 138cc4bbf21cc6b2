"""A Gateway serves HTTP before its certificate exists, then HTTPS, and a new certificate closes no connection."""

import http.client
import ssl

import pytest

from chaos.kubernetes.chart import generate_certificate
from chaos.kubernetes.clients import http_get
from chaos.kubernetes.gateway_api import (
    application,
    apply,
    delete_all,
    gateway,
    gateway_path,
    programmed_address,
    route,
)

CHALLENGE = "/.well-known/acme-challenge/token"


@pytest.mark.group("ingress", order=4)
def test_gateway_api_certificate(cluster):
    plain = {"name": "http", "port": 80, "protocol": "HTTP"}
    secure = {"name": "https", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "site"}]}}
    apply(
        cluster,
        *application("solver"),
        gateway("edge", plain, secure),
        route("challenge", {"name": "edge", "sectionName": "http"}, "solver", CHALLENGE),
        route("site", {"name": "edge", "sectionName": "https"}, "solver"),
    )
    address = programmed_address(cluster, "edge")
    cluster.wait_until("the challenge is served", lambda: http_get(address, CHALLENGE, port=80) == "solver")
    listeners = {listener["name"]: listener for listener in cluster.api.get(gateway_path("edge"))["status"]["listeners"]}
    assert "InvalidCertificateRef" in [condition["reason"] for condition in listeners["https"]["conditions"]], listeners

    first = store_certificate(cluster, "first")
    cluster.wait_until("HTTPS is served", lambda: served_certificate(address) == first, interval=0.02)
    connection = connect(address)
    assert get(connection) == "solver"
    second = store_certificate(cluster, "second")
    cluster.wait_until("the new certificate is served", lambda: served_certificate(address) == second, interval=0.02)
    for _ in range(20):
        assert get(connection) == "solver"
    delete_all(cluster)


def store_certificate(cluster, name):
    """Writes a new certificate to the listener's Secret, and returns it as DER."""
    generate_certificate(cluster, name)
    secret = cluster.kubectl(f"create secret tls site --cert={name}.crt --key={name}.key --dry-run=client -o yaml")
    cluster.kubectl("apply -f -", secret.stdout)
    return ssl.PEM_cert_to_DER_cert((cluster.dir / f"{name}.crt").read_text())


def connect(address):
    connection = http.client.HTTPSConnection(address, timeout=60, context=ssl._create_unverified_context())
    connection.connect()
    # A closed connection must fail the next request.
    connection.auto_open = False
    return connection


def served_certificate(address):
    with connect(address).sock as socket:
        return socket.getpeercert(binary_form=True)


def get(connection):
    connection.request("GET", "/")
    return connection.getresponse().read().decode().strip()
