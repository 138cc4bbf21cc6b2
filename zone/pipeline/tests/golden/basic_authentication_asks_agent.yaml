# shows: routes extensions errors notes uses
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
type: OpaqueSecret
name: users.ns
spec:
  data: {users: 'jo:$2y$05$abcdefghijklmnopqrstuvABCDEFGHIJKLMNOPQRSTUVWXYZ01234'}
---
type: AuthenticationPolicy
name: staff.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  basic: {secretRef: {name: users, key: users}, realm: Staff}
