# What the zone has of its own. The test adds the Dataplane of the shared Gateway.
SHARED_GATEWAY
---
type: Dataplane
mesh: default
name: rival-app
networking:
  address: 10.0.0.2
  inbound: [{ port: 80, tags: { kuma.io/service: classified-backend, k8s.kuma.io/namespace: rival } }]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: { name: rival-local, namespace: rival, labels: { project: classified } }
spec:
  parentRefs: [{ name: shared, namespace: infra }]
  hostnames: [theirhost.example.com]
  rules:
    - backendRefs: [{ name: classified-backend, port: 80 }]
