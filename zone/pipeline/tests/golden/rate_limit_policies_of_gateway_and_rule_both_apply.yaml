# shows: routes extensions errors notes uses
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
  - {name: api, matches: [{path: {type: PathPrefix, value: /api}}], backendRefs: [{name: shop, port: 80}]}
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: RateLimitPolicy
name: clients.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  requests: 100
  interval: 1m
  key: [{clientAddress: true}]
---
type: RateLimitPolicy
name: tenants.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: api}]
  requests: 10
  interval: 1s
  key: [{header: x-tenant}]
  onError: Deny
