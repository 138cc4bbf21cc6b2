# shows: listeners errors notes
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
type: ClientTrafficPolicy
name: balancer.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  clientAddress: {trustedSources: [10.0.0.0/8], forwardedForHops: 2}
