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
  - {name: api, matches: [{path: {type: PathPrefix, value: /api}}], backendRefs: [{name: shop, port: 80}]}
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: BodyLimitPolicy
name: default.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  maxRequestSize: 1Mi
---
type: BodyLimitPolicy
name: uploads.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: api}]
  maxRequestSize: 10Mi
