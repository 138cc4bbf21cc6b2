"""The random sites and edits of chaos/edge, written with kubectl, open no protected request unreported.

TORII_POLICY_CLUSTER_SITES sets the number of sites.
"""

import json
import os
import re

import pytest

from chaos.edge import backends, results, sites
from chaos.edge.shared_gateway import SharedGateway
from chaos.harness.clients import request
from chaos.harness.wait import wait_until
from chaos.kubernetes.chart import torii
from chaos.kubernetes.cluster import WAIT_TIMEOUT_SECONDS
from chaos.kubernetes.gateway_api import GATEWAY_API, apply
from chaos.local.deployment import DIR
from chaos.local.resources import certificate_secrets, kubernetes
from chaos.local.services import Certificate

SITES = int(os.environ.get("TORII_POLICY_CLUSTER_SITES", "6"))
ALLOW_UNPROTECTED = "torii.io/allow-unprotected"
GATEWAY_PATH = f"{GATEWAY_API}/namespaces/shop/gateways/edge"


def identity(document):
    return document["kind"], document["metadata"]["name"]


def service_on_node(cluster, name, port):
    endpoints = {"addressType": "IPv4", "ports": [{"name": "http", "port": port}], "endpoints": [{"addresses": [cluster.network.node_ip]}]}
    endpoint_slice = kubernetes("discovery.k8s.io/v1", "EndpointSlice", name, **endpoints)
    endpoint_slice["metadata"]["labels"] = {"kubernetes.io/service-name": name}
    return [kubernetes("v1", "Service", name, spec={"ports": [{"name": "http", "port": 80}]}), endpoint_slice]


class ClusterGateway(SharedGateway):
    source = None

    def __init__(self, cluster, count):
        super().__init__(count)
        self.cluster = cluster
        DIR.mkdir(parents=True, exist_ok=True)
        certificate, _ = certificate_secrets("wildcard", Certificate.create("cluster-wildcard", "*.example.com"))
        services = [each for name, program in self.services().items() for each in service_on_node(cluster, name, backends.PORTS[program])]
        cluster.kubectl("create namespace shop")
        self.apply([certificate, *sites.secrets(), *services, self.gateway("torii")])
        # Later, its route could take the requests of a site before its policy exists.
        self.apply(self.marker("first-marker"))
        cluster.wait_until("the Gateway is programmed", lambda: cluster.condition(GATEWAY_PATH, "Programmed")[0] == "True")
        self.address = cluster.api.get(GATEWAY_PATH)["status"]["addresses"][0]["value"]

    def write(self, command, documents):
        """Writes one document after the other, until the admission webhook denies one. Returns its message."""
        for document in documents:
            result = self.cluster.kubectl(f"{command} -f -", json.dumps(document), check=False)
            if result.returncode:
                assert "Nothing was stored" in result.stderr, result.stderr
                return result.stderr
        return None

    def replace(self, old, new):
        """Stores a site that was denied, and confirms what each denial names."""
        self.delete(old)
        for document in new:
            if refusal := self.write("apply", [document]):
                annotations = {ALLOW_UNPROTECTED: re.search(rf"{ALLOW_UNPROTECTED}=(\S+)", refusal)[1]}
                refusal = self.write("apply", [document | {"metadata": document["metadata"] | {"annotations": annotations}}])
            assert not refusal, refusal

    def backend(self, service):
        return {"name": service, "port": 80}

    def create(self, round_sites):
        for site in round_sites:
            if self.write("apply", site.documents):
                self.replace(site.documents, site.documents)

    def edit(self, site, documents):
        removed = [each for each in self.documents(site.rules, site.slot)[::-1] if identity(each) not in map(identity, documents)]
        refusal = self.write("apply", [each for each in documents if each not in site.documents]) or self.write("delete", removed)
        if refusal:
            self.replace([*site.documents, *documents], documents)
        return refusal

    def apply(self, documents):
        apply(self.cluster, *documents)

    def delete(self, documents):
        policies_first = sorted(documents, key=identity)
        self.cluster.kubectl("delete --ignore-not-found -f -", json.dumps({"apiVersion": "v1", "kind": "List", "items": policies_first}))

    def status(self, version):
        return wait_until(lambda: version in (output := torii(self.cluster, "status -o json")) and output, WAIT_TIMEOUT_SECONDS, 0.5)


@pytest.mark.group("policies")
def test_generated_sites(cluster):
    for name, command in backends.commands(cluster.dir, sites.PATHS).items():
        cluster.spawn(*command)
        cluster.wait_until(f"{name} responds", lambda: request(cluster.network.node_ip, port=backends.PORTS[name], source=None).status == 200)
    report = ClusterGateway(cluster, SITES).run()
    results.record(kubectl=report.counts())
    report.check()
