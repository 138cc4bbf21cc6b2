# shows: routes extensions errors notes
# includes: gateway_api
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
---
type: BackendService
name: canary.ns
spec: {ports: [{port: 80, endpoints: [{address: 127.0.0.32, port: 9001}]}]}
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80, weight: 9}, {name: canary, port: 80}]}
---
type: SessionPersistencePolicy
name: sticky.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  sessionName: cart
  absoluteTimeout: 1h
  sameSite: Strict
