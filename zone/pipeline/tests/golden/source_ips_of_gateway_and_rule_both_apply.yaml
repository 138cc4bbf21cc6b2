# shows: routes extensions errors notes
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
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: AuthorizationPolicy
name: blocked.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  sourceIPs: {deny: [192.0.2.66]}
---
type: AuthorizationPolicy
name: office.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: api}]
  sourceIPs: {allow: [192.0.2.0/24, '2001:db8::/32']}
