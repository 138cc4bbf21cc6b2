# shows: endpoints errors notes
# includes: gateway_api
# zone: east
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: Gateway
name: edge.ns_global
labels: {kuma.io/origin: global, kuma.io/display-name: edge, k8s.kuma.io/namespace: ns}
spec: {gatewayClassName: torii-global, listeners: [{name: http, port: 8080, protocol: HTTP}]}
---
type: HTTPRoute
name: shop.ns_global
labels: {kuma.io/origin: global, kuma.io/display-name: shop, k8s.kuma.io/namespace: ns}
spec:
  parentRefs: [{name: edge}]
  rules:
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: GlobalTrafficPolicy
name: edge.ns_global
labels: {kuma.io/origin: global, kuma.io/display-name: edge, k8s.kuma.io/namespace: ns}
spec: {targetRefs: [{kind: Gateway, name: edge}], failover: {zones: [{from: [east], to: [north, west]}]}}
---
type: FailoverPort
mesh: default
name: edge-north
labels: {kuma.io/origin: global, kuma.io/zone: north}
spec: {gateway: ns/edge, addresses: [10.2.0.1], port: 15443, services: [{name: ns/shop, port: 80, ready: true}]}
---
type: FailoverPort
mesh: default
name: edge-west
labels: {kuma.io/origin: global, kuma.io/zone: west}
spec: {gateway: ns/edge, addresses: [10.3.0.1], port: 15443, services: [{name: ns/shop, port: 80, ready: true}]}
---
type: Config
name: torii-drain-north
config: '{"reason": "upgrade", "closeConnectionsAfter": 60}'
