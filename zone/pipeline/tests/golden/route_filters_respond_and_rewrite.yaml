# shows: routes errors notes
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
  - matches: [{path: {type: PathPrefix, value: /gone}}]
    filters: [{type: ExtensionRef, extensionRef: {group: torii.io, kind: HTTPRouteFilter, name: gone}}]
  - matches: [{path: {type: PathPrefix, value: /v1}}]
    filters: [{type: ExtensionRef, extensionRef: {group: torii.io, kind: HTTPRouteFilter, name: rewrite}}]
    backendRefs: [{name: shop, port: 80}]
---
type: HTTPRouteFilter
name: gone.ns
spec:
  directResponse: {statusCode: 410, contentType: application/json, body: {inline: '{"gone": true}'}}
---
type: HTTPRouteFilter
name: rewrite.ns
spec:
  pathRewrite: {pattern: '^/v1/(.*)', substitution: '/v2/\1'}
