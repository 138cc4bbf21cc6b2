# shows: listeners routes notes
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
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - matches: [{path: {type: PathPrefix, value: /api}, method: POST}]
    filters:
    - {type: CORS, cors: {allowOrigins: ["https://*.example.com"], allowHeaders: ["*"]}}
    timeouts: {request: 10s, backendRequest: 2s}
    retry: {codes: [503], attempts: 2, backoff: 100ms}
    backendRefs:
    - name: shop
      port: 80
      weight: 9
      filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-share, value: 90%}]}}]
    - {name: missing, port: 80}
