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
  - {name: public, matches: [{path: {type: PathPrefix, value: /public}}], backendRefs: [{name: shop, port: 80}]}
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: OpaqueSecret
name: keys.ns
spec:
  data: {mobile: hidden-api-key}
---
type: AuthenticationPolicy
name: keys.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  apiKey: {secretRef: {name: keys}}
---
type: AuthenticationPolicy
name: public.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: public}]
  none: {}
