# shows: listeners routes secrets errors notes
# includes: gateway_api certificate ca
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
type: ClientTrafficPolicy
name: partners.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  clientCertificate: {caRef: {name: ca}, forward: true}
  tls: {minVersion: '1.3'}
---
type: AuthorizationPolicy
name: partner.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  allow: [{clientCertificate: {dnsNames: [partner.example]}}]
