"""An ACME certificate and its account survive the loss of the control plane's volume."""

import json

import pytest

from chaos.kubernetes.chart import lose_volumes, wait_until_saved
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import application, apply, delete_all, gateway, pebble, programmed_address, resource, route
from chaos.kubernetes.scenarios.gateway_api_certificate import served_certificate


@pytest.mark.group("production", order=3)
@pytest.mark.integrations
def test_acme_volume_loss(cluster):
    spec = {"dnsNames": ["foo.example.com"], "secretName": "site", "directory": start_pebble(cluster), "acceptTerms": True, "caRef": {"name": "pebble"}}
    plain = [{"name": f"http-{port}", "port": port, "protocol": "HTTP"} for port in (80, 8080)]
    secure = {"name": "https", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "site"}]}}
    apply(cluster, *application("first"), gateway("edge", *plain, secure), route("site", {"name": "edge"}, "first"))
    apply(cluster, resource("torii.io/v1alpha1", "ACMECertificate", "site", spec))
    address = programmed_address(cluster, "edge")
    cluster.wait_until("HTTP and HTTPS are served", lambda: served_certificate(address) and http_get(address) == "first")
    certificate = served_certificate(address)
    wait_until_saved(cluster, "zone", "zone-default/own.backup")

    with BackgroundTraffic(address, "first"):
        lose_volumes(cluster, "torii-control-plane-0")
        apply(cluster, *application("second"), route("new", {"name": "edge"}, "second", "/new"))
        cluster.wait_until("the gateway has reconnected", lambda: http_get(address, "/new") == "second")
    assert served_certificate(address) == certificate
    log = (cluster.dir / "env.log").read_text()
    assert (log.count("accounts in memory"), log.count("Added order")) == (1, 1), log
    cluster.kubectl("delete acmecertificate/site configmap/pebble")
    delete_all(cluster)


def start_pebble(cluster):
    """Starts a CA that accepts every challenge, and returns the URL of its directory."""
    ip, key, certificate, config = cluster.network.node_ip, *(cluster.dir / f"pebble.{suffix}" for suffix in ("key", "crt", "json"))
    extensions = f"-addext subjectAltName=IP:{ip} -addext basicConstraints=CA:FALSE"
    cluster.run_command(f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble {extensions} -keyout {key} -out {certificate}".split())
    cluster.kubectl(f"create configmap pebble --from-file=ca.crt={certificate}")
    settings = {"listenAddress": f"{ip}:14000", "certificate": str(certificate), "privateKey": str(key)}
    settings["profiles"] = {"default": {"description": "The only profile", "validityPeriod": 90 * 86400}}
    config.write_text(json.dumps({"pebble": settings}))
    cluster.spawn("env", "PEBBLE_VA_ALWAYS_VALID=1", "PEBBLE_VA_NOSLEEP=1", pebble(), "-config", config)
    return f"https://{ip}:14000/dir"
