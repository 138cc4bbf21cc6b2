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
type: CompressionPolicy
name: compress.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  encodings: [gzip, br]
  minSize: 2Ki
  contentTypes: [text/html]
