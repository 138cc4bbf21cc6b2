# shows: listeners errors notes
# includes: gateway_api
type: GatewayClass
name: other
spec: {controllerName: example.com/controller}
---
type: Gateway
name: edge.ns
spec:
  gatewayClassName: other
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
