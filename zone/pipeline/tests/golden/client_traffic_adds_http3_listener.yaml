# shows: listeners routes errors notes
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
type: ClientTrafficPolicy
name: quic.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  http3: {advertisedPort: 443}
