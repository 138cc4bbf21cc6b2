# shows: routes clusters errors notes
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
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: BackendService
name: auth.ns
spec: {ports: [{port: 80, endpoints: [{address: 127.0.0.32, port: 9001}]}]}
---
type: AuthorizationPolicy
name: check.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  external: {protocol: GRPC, backendRef: {name: auth, port: 80}, forwardBody: {maxSize: 2000000}, timeout: 2s, onError: Allow}
