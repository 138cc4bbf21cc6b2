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
type: ConfigMapData
name: pages.ns
spec: {data: {error.html: '<p>Sorry, 100% our fault</p>'}}
---
type: ErrorPagePolicy
name: pages.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  pages: [{statuses: [502, 503], body: {configMapRef: {name: pages, key: error.html}}}]
