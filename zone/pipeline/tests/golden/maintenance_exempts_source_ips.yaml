# shows: routes extensions errors notes
# includes: gateway_api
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
  rules:
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: ErrorPagePolicy
name: maintenance.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  maintenance: {retryAfter: 1m, exceptSourceIPs: [192.0.2.0/24]}
