# shows: listeners errors notes
# includes: gateway_api certificate
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: tls, port: 8443, protocol: TLS, tls: {mode: Terminate, certificateRefs: [{name: tls}]}}
---
type: TLSRoute
name: shop.ns
spec: {parentRefs: [{name: edge}], hostnames: [shop.example], rules: [{backendRefs: [{name: shop, port: 80}]}]}
