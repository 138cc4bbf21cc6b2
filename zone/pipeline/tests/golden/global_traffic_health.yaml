# shows: routes clusters endpoints extensions errors notes
type: GatewayClass
name: torii
spec: {controllerName: torii.io/gateway-controller}
---
type: Dataplane
name: gw
networking:
  address: 127.0.0.21
  gateway: {type: BUILTIN, tags: {kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge}}
---
type: Gateway
name: edge.ns
spec: {gatewayClassName: torii, listeners: [{name: http, port: 8080, protocol: HTTP, hostname: '*.example.com'}]}
---
type: BackendService
name: blue.ns
spec: {ports: [{port: 80, endpoints: [{address: 10.0.0.1, port: 80}]}]}
---
# Its last pod is stopping, so the probe cluster does not have it.
type: BackendService
name: green.ns
spec: {ports: [{port: 80, endpoints: [{address: 10.0.0.2, port: 80, isTerminating: true}]}]}
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - matches: [{path: {type: RegularExpression, value: '/a.i'}}]
    backendRefs: [{name: blue, port: 80}, {name: green, port: 80}]
---
type: GlobalTrafficPolicy
name: edge.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  health: {path: /healthz, minHealthyPercent: 50, hosts: [{hostname: Shop.example.com, requires: [/api]}]}
---
# The Gateway's policy allows no failover.
type: GlobalTrafficPolicy
name: shop.ns
spec: {targetRefs: [{kind: HTTPRoute, name: shop}], failover: {zones: [{from: [east], to: [west]}]}}
