# shows: clusters errors notes
# includes: gateway_api ca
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
  - name: pool
    matches: [{path: {value: /}}]
    backendRefs:
    - {group: torii.io, kind: Host, name: a.internal, port: 443}
    - {group: torii.io, kind: Host, name: 192.0.2.1, port: 443}
  - matches: [{path: {value: /plain}}]
    backendRefs: [{group: torii.io, kind: Host, name: a.internal, port: 80}]
---
type: BackendTLSPolicy
name: shop.ns
spec:
  targetRefs:
  - {group: torii.io, kind: Host, name: a.internal, sectionName: '443'}
  - {group: torii.io, kind: Host, name: 192.0.2.1}
  validation: {hostname: shop.example, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}
---
type: BackendTrafficPolicy
name: all.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  timeouts: {connect: 3s}
  limits: {maxRequests: 10}
---
type: BackendTrafficPolicy
name: pool.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: pool}]
  timeouts: {connect: 4s}
  healthCheck: {path: /healthy}
