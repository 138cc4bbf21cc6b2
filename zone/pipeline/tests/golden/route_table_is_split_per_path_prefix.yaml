# shows: tables listeners errors notes
# includes: gateway_api
# form: per-prefix
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
---
# This form splits a host with 10 routes. Rules without backends keep the snapshot short.
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  hostnames: [shop.example]
  rules:
  - matches:
    - path: {type: Exact, value: /cart/0}
    - path: {type: Exact, value: /cart/1}
    - path: {type: Exact, value: /cart/2}
    - path: {type: Exact, value: /cart/3}
    - path: {type: Exact, value: /cart/4}
    - path: {type: Exact, value: /orders/0}
    - path: {type: Exact, value: /orders/1}
    - path: {type: Exact, value: /orders/2}
    - path: {type: Exact, value: /orders/3}
    - path: {type: Exact, value: /orders/4}
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
