# shows: routes extensions clusters secrets errors notes
# includes: gateway_api certificate
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: https, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: tls}]}}
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: OpaqueSecret
name: login.ns
spec:
  data: {client: hidden-client-secret}
---
# The name is that of the policy's IssuerRequest.
type: IssuerMetadata
name: dac39690d4dba62177e8ce9ea44a960a.ns
spec:
  keys: '{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}'
  authorizationEndpoint: https://id.example/authorize
  tokenEndpoint: https://id.example/token
---
type: AuthenticationPolicy
name: login.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  oidc: {issuer: 'https://id.example', clientId: shop, clientSecretRef: {name: login, key: client}}
