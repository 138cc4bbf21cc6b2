# shows: routes clusters errors notes
# includes: gateway_api
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
---
type: GRPCRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - matches:
    - {method: {service: shop.Cart}}
    - {method: {service: shop.Orders, method: Get}, headers: [{name: x-version, value: '2'}]}
    - {method: {method: Check}}
    backendRefs: [{name: shop, port: 80}]
