# shows: listeners routes errors notes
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
type: ClientTrafficPolicy
name: requests.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  timeouts: {request: 60s, streamIdle: 70s, connectionIdle: 80s, requestHeaders: 7s}
  retry: {attempts: 2, codes: [503], backoff: 1s}
  accessLog: {}
