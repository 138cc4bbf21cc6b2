# A change of the second team that stays in a rollout.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: { name: rival-staged, namespace: rival }
spec:
  parentRefs: [{ name: shared, namespace: infra }]
  hostnames: [theirhost.example.com]
---
type: ExternalService
mesh: default
name: rival-staged
tags: { kuma.io/service: classified-staged }
networking:
  address: 192.0.2.2:443
  tls: { clientKey: { inlineString: topsecret }, clientCert: { secret: rival-key } }
