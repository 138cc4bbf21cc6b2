# Two teams share a Gateway. The names of the second team contain `rival`, its hostname `theirhost`, its other values
# `classified`, and its secrets `topsecret`.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: { name: shared, namespace: infra }
spec:
  gatewayClassName: torii-global
  listeners:
    - { name: http, port: 8080, protocol: HTTP, allowedRoutes: { namespaces: { from: All } } }
    - { name: rival, port: 8080, protocol: HTTP, hostname: www.theirhost.example.com, allowedRoutes: { namespaces: { from: All } } }
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: { name: www, namespace: blog }
spec:
  parentRefs: [{ name: shared, namespace: infra }]
  hostnames: [blog.example.com]
  rules:
    - matches: [{ path: { type: PathPrefix, value: /posts } }]
      backendRefs: [{ name: missing, port: 80 }]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: { name: rival-route, namespace: rival, labels: { project: classified, torii.io/owner: other-pipeline } }
spec:
  parentRefs: [{ name: shared, namespace: infra }]
  hostnames: [theirhost.example.com]
  rules:
    - matches: [{ path: { type: PathPrefix, value: /classified } }]
      backendRefs: [{ name: classified-backend, port: 80 }]
    - filters: [{ type: RequestHeaderModifier, requestHeaderModifier: { set: [{ name: x-project, value: classified }] } }]
      backendRefs: [{ name: classified-backend, port: 80 }]
---
# Without hostnames, this route is also a candidate for the first team's requests.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: { name: rival-fallback, namespace: rival }
spec:
  parentRefs: [{ name: shared, namespace: infra }]
  rules:
    - matches: [{ path: { type: PathPrefix, value: /classified } }]
      backendRefs: [{ name: classified-backend, port: 80 }]
---
type: MeshGateway
mesh: default
name: rival-gateway
selectors: [{ match: { kuma.io/service: rival-gateway } }]
conf:
  listeners:
    - port: 8443
      protocol: HTTPS
      hostname: theirhost.example.com
      tls: { mode: TERMINATE, certificates: [{ secret: rival-key }] }
---
type: MeshGatewayRoute
mesh: default
name: rival-route
selectors: [{ match: { kuma.io/service: rival-gateway } }]
conf:
  http:
    hostnames: [theirhost.example.com]
    rules:
      - matches: [{ path: { match: PREFIX, value: /classified } }]
        backends: [{ destination: { kuma.io/service: classified-backend } }]
---
{ type: Secret, mesh: default, name: rival-key, data: dG9wc2VjcmV0 }
---
type: ExternalService
mesh: default
name: rival-psp
tags: { kuma.io/service: classified-psp }
networking:
  address: 192.0.2.1:443
  tls: { clientKey: { inlineString: topsecret }, clientCert: { secret: rival-key } }
