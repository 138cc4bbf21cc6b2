# shows: routes uses errors notes
# includes: gateway_api
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  allowedListeners: {namespaces: {from: Same}}
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
---
type: ListenerSet
name: team.ns
spec:
  parentRef: {name: edge}
  listeners: [{name: team, port: 8081, protocol: HTTP, hostname: team.example}]
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{kind: ListenerSet, name: team}]
  rules:
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
