# shows: routes notes
type: GatewayClass
name: torii
spec: {controllerName: torii.io/gateway-controller}
---
type: Dataplane
name: gw
networking:
  address: 127.0.0.21
  gateway: {type: BUILTIN, tags: {kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge}}
---
type: BackendService
name: shop.ns
spec: {ports: [{port: 80, endpoints: [{address: 127.0.0.31, port: 9001}]}]}
---
type: Gateway
name: edge.ns
spec: {gatewayClassName: torii, listeners: [{name: http, port: 8080, protocol: HTTP}]}
---
type: HTTPRoute
name: any.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - matches: [{path: {type: PathPrefix, value: /old}}]
    filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  hostnames: [shop.example.com]
  rules:
  - matches: [{path: {type: PathPrefix, value: /}}]
    backendRefs: [{name: shop, port: 80}]
  - matches: [{path: {type: PathPrefix, value: /}}]
---
type: GRPCRoute
name: cart.ns
spec:
  parentRefs: [{name: edge}]
  hostnames: [cart.example.com]
  rules:
  - matches: [{method: {service: shop.Cart}}]
    backendRefs: [{name: shop, port: 80}]
