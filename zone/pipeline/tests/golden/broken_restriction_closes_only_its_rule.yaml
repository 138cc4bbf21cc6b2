# shows: routes errors notes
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
  - {name: api, matches: [{path: {type: PathPrefix, value: /api}}], backendRefs: [{name: shop, port: 80}]}
  - {name: staff, matches: [{path: {type: PathPrefix, value: /staff}}], backendRefs: [{name: shop, port: 80}]}
  - matches: [{path: {type: PathPrefix, value: /admin}}]
    filters: [{type: ExtensionRef, extensionRef: {group: torii.io, kind: AuthenticationPolicy, name: missing}}]
    backendRefs: [{name: shop, port: 80}]
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: OpaqueSecret
name: users.ns
spec:
  data: {other: value}
---
# The Secret lacks this key.
type: AuthenticationPolicy
name: users.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: api}]
  basic: {secretRef: {name: users, key: users}}
---
# No AuthenticationPolicy provides claims.
type: AuthorizationPolicy
name: staff.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: staff}]
  allow: [{claims: [{claim: [groups], anyOf: [staff]}]}]
