# shows: errors
# includes: gateway_api
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
  - {name: tcp, port: 5432, protocol: TCP}
  - {name: kept, port: 8081, protocol: HTTP}
---
type: HTTPRoute
name: web.ns
spec: {parentRefs: [{name: edge, sectionName: http}], rules: [{matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}]}
---
type: TCPRoute
name: database.ns
spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: shop, port: 80}]}]}
---
type: HTTPRoute
name: unaffected.ns
spec: {parentRefs: [{name: edge, sectionName: kept}], rules: [{matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}]}
---
type: ProxyTemplate
mesh: default
name: remove
selectors: [{match: {kuma.io/service: '*'}}]
conf:
  imports: [gateway-proxy]
  modifications:
  - listener: {operation: remove, match: {name: 'edge.ns:TCP:8080'}}
  - listener: {operation: remove, match: {name: 'edge.ns:TCP:5432'}}
