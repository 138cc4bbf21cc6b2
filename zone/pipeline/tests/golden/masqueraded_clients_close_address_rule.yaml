# shows: routes errors notes
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
  - {name: tcp, port: 5432, protocol: TCP}
---
type: TCPRoute
name: db.ns
spec:
  parentRefs: [{name: edge, sectionName: tcp}]
  rules: [{backendRefs: [{name: shop, port: 80}]}]
---
type: AuthorizationPolicy
name: db.ns
spec:
  targetRefs: [{kind: TCPRoute, name: db}]
  sourceIPs: {allow: [10.0.0.0/16]}
---
type: AuthorizationPolicy
name: tcp.ns
spec:
  targetRefs: [{kind: Gateway, name: edge, sectionName: tcp}]
  sourceIPs: {allow: [10.0.0.0/8]}
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - {name: help, matches: [{path: {type: PathPrefix, value: /admin/help}}], backendRefs: [{name: shop, port: 80}]}
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: AuthorizationPolicy
name: office.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: help}]
  sourceIPs: {allow: [10.0.0.0/8]}
---
type: Dataplane
name: gw
networking:
  address: 127.0.0.21
  gateway: {type: BUILTIN, tags: {kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge, torii.io/masqueraded-clients: "true"}}
---
type: BackendService
name: shop.ns
spec: {ports: [{port: 80, endpoints: [{address: 127.0.0.31, port: 9001}]}]}
