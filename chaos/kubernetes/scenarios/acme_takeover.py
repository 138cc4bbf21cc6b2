"""An ACME certificate that was proven by DNS-01 and its account survive a takeover by the standby."""

import json

import pytest

from chaos.harness.name_server import NameServer
from chaos.kubernetes.chart import replace_control_plane
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import application, apply, delete_all, gateway, pebble, programmed_address, resource, route
from chaos.kubernetes.scenarios.gateway_api_certificate import served_certificate

# A second address of the node, because the cluster's DNS has port 53 of the first.
DNS_ADDRESS = "10.40.0.53"


@pytest.mark.group("production", order=3)
@pytest.mark.acme
def test_acme_takeover(cluster):
    cluster.run_command(cluster.node.command("ip", "address", "add", DNS_ADDRESS, "dev", "lo"))
    name_server = NameServer(DNS_ADDRESS, lambda *command: cluster.spawn("nice", *command))
    cluster.kubectl(f"create secret generic tsig --from-literal=key={name_server.key}")
    cluster.kubectl("label secret tsig torii.io/policy-data=true")
    spec = {"dnsNames": ["*.example.com"], "secretName": "site", "directory": start_pebble(cluster), "acceptTerms": True, "caRef": {"name": "pebble"}}
    spec["dns01"] = {"resolver": DNS_ADDRESS, "rfc2136": {"server": DNS_ADDRESS, "keyName": "torii", "secretRef": {"name": "tsig"}}}
    plain = [{"name": f"http-{port}", "port": port, "protocol": "HTTP"} for port in (80, 8080)]
    secure = {"name": "https", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "site"}]}}
    apply(cluster, *application("first"), gateway("edge", *plain, secure), route("site", {"name": "edge"}, "first"))
    apply(cluster, resource("torii.io/v1alpha1", "ACMECertificate", "site", spec))
    address = programmed_address(cluster, "edge")
    cluster.wait_until("HTTP and HTTPS are served", lambda: served_certificate(address) and http_get(address) == "first")
    certificate = served_certificate(address)

    with BackgroundTraffic(address, "first"):
        replace_control_plane(cluster)
        apply(cluster, *application("second"), route("new", {"name": "edge"}, "second", "/new"))
        cluster.wait_until("the gateway has reconnected", lambda: http_get(address, "/new") == "second")
    assert served_certificate(address) == certificate
    log = (cluster.dir / "env.log").read_text()
    assert (log.count("accounts in memory"), log.count("Added order")) == (1, 1), log
    cluster.kubectl("delete acmecertificate/site configmap/pebble")
    delete_all(cluster)


def start_pebble(cluster):
    """Starts a CA, and returns the URL of its directory."""
    ip, key, certificate, config = cluster.network.node_ip, *(cluster.dir / f"pebble.{suffix}" for suffix in ("key", "crt", "json"))
    extensions = f"-addext subjectAltName=IP:{ip} -addext basicConstraints=CA:FALSE"
    cluster.run_command(f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble {extensions} -keyout {key} -out {certificate}".split())
    cluster.kubectl(f"create configmap pebble --from-file=ca.crt={certificate}")
    settings = {"listenAddress": f"{ip}:14000", "certificate": str(certificate), "privateKey": str(key)}
    settings["profiles"] = {"default": {"description": "The only profile", "validityPeriod": 90 * 86400}}
    config.write_text(json.dumps({"pebble": settings}))
    cluster.spawn("env", "PEBBLE_VA_NOSLEEP=1", pebble(), "-config", config, "-dnsserver", f"{DNS_ADDRESS}:53")
    return f"https://{ip}:14000/dir"
