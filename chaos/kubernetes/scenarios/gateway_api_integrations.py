"""The guide to cert-manager and external-dns works as printed, with both programs running on the node."""

import json
import re
import socket
import ssl
import subprocess

import pytest

from chaos.harness.files import code_blocks
from chaos.kubernetes.gateway_api import GATEWAY_API, integrations, resource, run_after_quickstart

PAGE = "docs/guides/traffic/cert-manager-and-external-dns.md"
HOST = "hello.example.com"


@pytest.mark.group("production", order=2)
@pytest.mark.integrations
def test_gateway_api_integrations(cluster):
    issuer, certificate, target, clean_up = code_blocks(PAGE, "sh")
    (flags,) = code_blocks(PAGE, "text")
    cluster.kubectl(["apply", "--server-side", "-f", integrations() / "crds"])
    cluster.kubectl("wait --for=condition=Established crds --all --timeout=5m")
    programs = [start(cluster, "cert-manager"), start_external_dns(cluster, flags)]
    try:
        output = run_after_quickstart(cluster, [issuer, certificate])
        assert output.endswith("hello\n"), output
        print("  the Gateway serves cert-manager's certificate", flush=True)
        address = cluster.api.get(f"{GATEWAY_API}/namespaces/demo/gateways/edge")["status"]["addresses"][0]["value"]
        check_renewal(cluster, address)
        check_listener_set(cluster, address)

        cluster.wait_until("the record has the Gateway's address", lambda: last_change(cluster) == ("CREATE", address))
        cluster.run_command(["bash", "-euxc", target])
        cluster.wait_until(
            "the record has the annotation's address", lambda: last_change(cluster) == ("UPDATE (new)", "203.0.113.10")
        )
        cluster.run_command(["bash", "-euxc", clean_up])
        cluster.wait_until("the record is deleted", lambda: last_change(cluster)[0] == "DELETE")
    finally:
        for program in programs:
            program.kill()
            program.wait()


def start(cluster, program, *flags):
    with open(cluster.dir / f"{program}.log", "ab") as log:
        return subprocess.Popen(cluster.node.command(integrations() / program, *flags), env=cluster.env, stdout=log, stderr=log)


def start_external_dns(cluster, flags):
    provider = ["--provider=inmemory", "--inmemory-zone=example.com", "--interval=2s"]
    return start(cluster, "external-dns", f"--kubeconfig={cluster.env['KUBECONFIG']}", *provider, *flags.split())


def last_change(cluster):
    """Returns the last action of external-dns's provider on the host's A record, and the address."""
    log = (cluster.dir / "external-dns.log").read_text()
    return re.findall(rf'msg="([^:"]+): {HOST} \d+ IN A +([\d.]+)', log)[-1]


def verified_certificate(cluster, address, host):
    """Returns the certificate that the Gateway serves. Raises `OSError` unless the guide's CA has signed it."""
    context = ssl.create_default_context(cafile=cluster.dir / "ca.crt")
    # cert-manager's default certificates lack extensions that the strict checks of Python 3.13 require.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    with context.wrap_socket(socket.create_connection((address, 443), timeout=10), server_hostname=host) as connection:
        return connection.getpeercert(binary_form=True)


def check_renewal(cluster, address):
    first = verified_certificate(cluster, address, HOST)
    # As `cmctl renew` does.
    issuing = {"op": "add", "path": "/status/conditions/-", "value": {"type": "Issuing", "status": "True"}}
    cluster.kubectl("wait -n demo --for=condition=Ready certificate/hello-tls --timeout=5m")
    patch = "patch -n demo certificate hello-tls --subresource=status --type=json -p".split()
    cluster.kubectl([*patch, json.dumps([issuing])])
    cluster.wait_until("the renewed certificate is served", lambda: verified_certificate(cluster, address, HOST) != first)


def check_listener_set(cluster, address):
    """The guide's warning holds: the Gateway's issuer replaces the certificate of a ListenerSet without annotations."""
    # cert-manager would keep a certificate with its default type of key, RSA, until its renewal.
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout own.key"
    names = "-subj /CN=foo.example.com -addext subjectAltName=DNS:foo.example.com"
    cluster.run_command(f"openssl req -x509 {key} {names} -out own.crt".split())
    cluster.kubectl("create secret tls own -n demo --cert=own.crt --key=own.key")
    allowed = {"spec": {"allowedListeners": {"namespaces": {"from": "Same"}}}}
    cluster.kubectl(["patch", "-n", "demo", "gateway", "edge", "--type=merge", "-p", json.dumps(allowed)])
    listener = {"name": "own", "hostname": "foo.example.com", "port": 443, "protocol": "HTTPS"}
    spec = {"parentRef": {"name": "edge"}, "listeners": [listener | {"tls": {"certificateRefs": [{"name": "own"}]}}]}
    cluster.kubectl("apply -n demo -f -", json.dumps(resource("gateway.networking.k8s.io/v1", "ListenerSet", "team", spec)))
    cluster.wait_until(
        "the ListenerSet has a certificate of the Gateway's issuer",
        lambda: verified_certificate(cluster, address, "foo.example.com"),
    )
