# shows: routes extensions errors notes
# includes: gateway_api
# zone: east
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
type: GlobalTrafficPolicy
name: edge.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  health: {path: /healthz}
---
type: Zone
name: east
drain: {reason: upgrade}
