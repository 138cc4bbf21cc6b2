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
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: OpaqueSecret
name: issuer.ns
spec:
  data: {jwks: '{"keys": [{"kty": "oct", "k": "c3ltbWV0cmljLWtleS1vZi1hdC1sZWFzdC0zMi1ieXRlcw"}]}'}
---
type: AuthenticationPolicy
name: tokens.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  jwt:
    providers: [{issuer: 'https://id.example', audiences: [api], jwks: {secretRef: {name: issuer, key: jwks}}}]
---
type: AuthorizationPolicy
name: admins.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  allow: [{claims: [{claim: [groups], anyOf: [admin]}]}]
---
type: RateLimitPolicy
name: users.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  requests: 100
  interval: 1m
  key: [{claim: [sub]}]
