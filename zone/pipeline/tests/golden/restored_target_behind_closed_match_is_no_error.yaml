# shows: errors notes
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
  - {name: help, matches: [{path: {type: PathPrefix, value: /admin/help}}], backendRefs: [{name: shop, port: 80}]}
  - {matches: [{path: {type: PathPrefix, value: /admin}}], backendRefs: [{name: shop, port: 80}]}
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: AuthorizationPolicy
name: office.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  sourceIPs: {allow: [10.0.0.0/8]}
---
type: RetainedMatches
name: office.ns
spec:
  policyKind: AuthorizationPolicy
  policyName: office.ns
  matches:
  - requests:
      port: {gateway: {kind: Gateway, mesh: '', name: edge.ns}, number: 8080, protocol: HTTP}
      hostname: '*'
      routeHostname: '*'
      kind: HttpRoute
      match: {path: {prefix: /admin}}
    closedOn: {kind: Gateway, mesh: '', name: edge.ns}
    since: 0
    awaitsTarget: false
