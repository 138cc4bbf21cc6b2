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
type: OpaqueSecret
name: keys.ns
spec:
  data: {mobile: hidden-api-key}
---
type: AuthenticationPolicy
name: keys.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: api}]
  apiKey: {secretRef: {name: keys}, from: [{header: x-key}, {query: key}]}
