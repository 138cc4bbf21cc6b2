# shows: listeners routes secrets extensions errors notes uses
type: GatewayClass
name: torii
spec: {controllerName: torii.io/gateway-controller}
---
type: Dataplane
name: gw
networking:
  address: 127.0.0.21
  gateway: {type: BUILTIN, tags: {kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge}}
---
type: BackendService
name: shop.ns
spec: {ports: [{port: 80, endpoints: [{address: 127.0.0.31, port: 9001}]}]}
---
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
  - {name: https, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: tls}]}}
  - {name: tcp, port: 5432, protocol: TCP}
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge, sectionName: https}]
  rules:
  - {name: api, matches: [{path: {type: PathPrefix, value: /api}}], backendRefs: [{name: shop, port: 80}]}
  - {name: keys, matches: [{path: {type: PathPrefix, value: /keys}}], backendRefs: [{name: shop, port: 80}]}
  - {name: staff, matches: [{path: {type: PathPrefix, value: /staff}}], backendRefs: [{name: shop, port: 80}]}
  - {name: robots, matches: [{path: {type: PathPrefix, value: /robots}}], backendRefs: [{name: shop, port: 80}]}
---
type: TCPRoute
name: shop.ns
spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: shop, port: 80}]}]}
---
type: OpaqueSecret
name: credentials.ns
spec:
  data:
    client: hidden-client-secret
    jwks: '{"keys": [{"kty": "oct", "k": "c3ltbWV0cmljLWtleS1vZi1hdC1sZWFzdC0zMi1ieXRlcw"}]}'
    users: 'jo:$2y$05$abcdefghijklmnopqrstuvABCDEFGHIJKLMNOPQRSTUVWXYZ01234'
---
type: OpaqueSecret
name: keys.ns
spec: {data: {shop: hidden-api-key}}
---
# The name is that of the policy's IssuerRequest.
type: IssuerMetadata
name: dac39690d4dba62177e8ce9ea44a960a.ns
spec:
  keys: '{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}'
  authorizationEndpoint: https://id.example/authorize
  tokenEndpoint: https://id.example/token
---
type: TLSSecret
name: tls.ns
spec:
  certificate: |
    -----BEGIN CERTIFICATE-----
    MIIBpTCCAUqgAwIBAgIUOZzR3J5Qqn2YBOZFaaPEJ5f14AcwCgYIKoZIzj0EAwIw
    FTETMBEGA1UEAwwKcHJpbWUyNTZ2MTAgFw0yNjExMjQyMDQxNDNaGA8yMTI2MTAz
    MTIwNDE0M1owFTETMBEGA1UEAwwKcHJpbWUyNTZ2MTBZMBMGByqGSM49AgEGCCqG
    SM49AwEHA0IABCLMKClNAZfNmDe9oQVO93htZ4JN8wjdgOk0dG3jda0ISaMmguF6
    fq0hhJQytjr4T49O5It+szLMzHWLMrT0/6SjdjB0MB0GA1UdDgQWBBRnie65x8YL
    jArILJhSUT0kF1fRwDAfBgNVHSMEGDAWgBRnie65x8YLjArILJhSUT0kF1fRwDAP
    BgNVHRMBAf8EBTADAQH/MCEGA1UdEQQaMBiCFnByaW1lMjU2djEuZXhhbXBsZS5j
    b20wCgYIKoZIzj0EAwIDSQAwRgIhAIPfolYlTDTmMM1hcriJm1efnyPxwB8DsA3K
    t0qZmHAoAiEA9tCjSINTuRd33CnGz9m97todpIdwFrDj4ONkKVAnlZA=
    -----END CERTIFICATE-----
  key: |
    -----BEGIN EC PRIVATE KEY-----
    MHcCAQEEIINFe9ERh8ZozRpdSoEw/3HErlcrTO39QuXXo/oosV62oAoGCCqGSM49
    AwEHoUQDQgAEIswoKU0Bl82YN72hBU73eG1ngk3zCN2A6TR0beN1rQhJoyaC4Xp+
    rSGElDK2OvhPj07ki36zMszMdYsytPT/pA==
    -----END EC PRIVATE KEY-----
---
type: ACMECertificate
name: tls.ns
spec: {dnsNames: [shop.example], secretName: tls, acceptTerms: true}
---
type: ACMEStatus
name: tls.ns
spec: {requestId: '1142d778fec587c7661c3ca771fd86f3', thumbprint: thumbprint}
---
type: ClientTrafficPolicy
name: balancer.ns
spec:
  targetRefs: [{kind: Gateway, name: edge, sectionName: https}]
  clientAddress: {trustedSources: [10.0.0.0/8]}
  http3: {advertisedPort: 443}
  escapedSlashes: Keep
---
type: AuthenticationPolicy
name: login.ns
spec:
  targetRefs: [{kind: Gateway, name: edge, sectionName: https}]
  oidc: {issuer: 'https://id.example', clientId: shop, clientSecretRef: {name: credentials, key: client}}
  overridable: true
---
type: CompressionPolicy
name: compress.ns
spec:
  targetRefs: [{kind: Gateway, name: edge, sectionName: https}]
  encodings: [br, gzip, zstd]
---
type: ErrorPagePolicy
name: pages.ns
spec:
  targetRefs: [{kind: Gateway, name: edge, sectionName: https}]
  pages: [{statuses: [404, 503], body: {inline: Sorry}}]
  maintenance: {retryAfter: 1m, exceptSourceIPs: [192.0.2.0/24]}
---
type: AuthorizationPolicy
name: office.ns
spec:
  targetRefs: [{kind: TCPRoute, name: shop}]
  sourceIPs: {allow: [192.0.2.0/24]}
---
type: AuthenticationPolicy
name: tokens.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: api}]
  jwt:
    providers: [{issuer: test, audiences: [api], jwks: {secretRef: {name: credentials, key: jwks}}}]
    claimToHeaders: [{claim: [sub], header: x-user}]
---
type: AuthorizationPolicy
name: admins.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: api}]
  sourceIPs: {deny: [192.0.2.66]}
  allow: [{claims: [{claim: [groups], anyOf: [admin]}]}]
  external: {backendRef: {name: shop, port: 80}, http: {fixedPath: /check}}
---
type: CORSPolicy
name: web.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: api}]
  allowOrigins: ['https://*.example']
---
type: RateLimitPolicy
name: users.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: api}]
  requests: 100
  interval: 1m
  key: [{claim: [sub]}, {clientAddress: true}]
---
type: AuthenticationPolicy
name: keys.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: keys}]
  apiKey: {secretRef: {name: keys}}
---
type: BodyLimitPolicy
name: small.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: keys}]
  maxRequestSize: 1Mi
---
type: HTTPRouteFilter
name: rewrite.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: keys}]
  pathRewrite: {pattern: '^/keys/(.*)', substitution: '/v2/\1'}
---
type: AuthenticationPolicy
name: staff.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: staff}]
  basic: {secretRef: {name: credentials, key: users}}
---
type: SessionPersistencePolicy
name: sticky.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: staff}]
  absoluteTimeout: 1h
---
type: AuthenticationPolicy
name: public.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: robots}]
  none: {}
---
type: HTTPRouteFilter
name: robots.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: robots}]
  directResponse: {body: {inline: 'User-agent: *'}}
