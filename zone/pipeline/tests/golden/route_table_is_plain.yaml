# shows: tables listeners errors notes
# includes: gateway_api
# form: plain
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  hostnames: [shop.example, '*.shop.example']
  rules:
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: HTTPRoute
name: any.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - {matches: [{path: {type: PathPrefix, value: /status}}], backendRefs: [{name: shop, port: 80}]}
---
type: AuthorizationPolicy
name: office.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: any}]
  sourceIPs: {allow: [192.0.2.0/24]}
