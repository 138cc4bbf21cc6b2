"""Runs Traefik as a delegated gateway."""

import pathlib

from chaos.kubernetes.chart import load_balancer_address
from chaos.kubernetes.clients import http_get

TRAEFIK = pathlib.Path(__file__).with_suffix(".yaml").read_text()


def through_traefik(cluster, name):
    """Sends a request to the Ingress for `<name>.example.com`, and returns the result like `http_get`."""
    return http_get(load_balancer_address(cluster, "traefik", "traefik"), port=80, host=f"{name}.example.com")
