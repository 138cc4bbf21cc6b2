# shows: listeners errors notes
# includes: gateway_api
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: tcp, port: 5432, protocol: TCP}
---
type: TCPRoute
name: shop.ns
spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: shop, port: 80}]}]}
---
type: AuthorizationPolicy
name: office.ns
spec:
  targetRefs: [{kind: TCPRoute, name: shop}]
  sourceIPs: {allow: [192.0.2.0/24], deny: [192.0.2.66]}
