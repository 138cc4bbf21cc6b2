"""Traefik, as a delegated gateway, serves an Ingress for a Service and one for an ExternalName Service."""

import pytest

from chaos.kubernetes.chart import torii
from chaos.kubernetes.traefik import TRAEFIK, through_traefik

# By default, Traefik connects to the pods of a Service.
INGRESS = """
apiVersion: v1
kind: Service
metadata:
  name: cluster-ip
  namespace: kuma-demo
  annotations: { traefik.ingress.kubernetes.io/service.nativelb: "true" }
spec:
  selector: { app: demo-app }
  ports: [{ port: 80, targetPort: http, appProtocol: http }]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: demo-app, namespace: kuma-demo }
spec:
  rules:
    - host: demo-app.example.com
      http:
        paths: [{ path: /, pathType: Prefix, backend: { service: { name: demo-app, port: { number: 5000 } } } }]
    - host: cluster-ip.example.com
      http:
        paths: [{ path: /, pathType: Prefix, backend: { service: { name: cluster-ip, port: { number: 80 } } } }]
"""


@pytest.mark.group("mesh", order=3)
@pytest.mark.main
def test_delegated_gateway(cluster):
    objects = f"{TRAEFIK}---{INGRESS}"
    cluster.kubectl("apply -f -", objects)
    cluster.wait_until("an Ingress reaches a Service's pods", lambda: through_traefik(cluster, "demo-app") == "first")
    cluster.wait_until("an Ingress reaches a cluster IP", lambda: through_traefik(cluster, "cluster-ip") == "first")
    cluster.wait_until(
        "an Ingress reaches a .mesh hostname through an ExternalName Service",
        lambda: through_traefik(cluster, "any-zone") == "first",
    )
    (pod,) = cluster.node.pods("traefik", "traefik")
    dataplane = torii(cluster, f"get dataplane {pod.name}.traefik -o yaml", container="zone")
    assert "gateway:" in dataplane and "inbound:" not in dataplane, dataplane

    annotations = lambda: cluster.api.get("/api/v1/namespaces/kuma-demo/services/demo-app")["metadata"]["annotations"]
    cluster.wait_until(
        "the Service has the service-upstream annotation",
        lambda: annotations()["ingress.kubernetes.io/service-upstream"] == "true",
    )
    cluster.kubectl("delete --wait=false -f -", objects)
