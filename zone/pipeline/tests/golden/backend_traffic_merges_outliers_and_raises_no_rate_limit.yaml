# shows: clusters routes errors notes
# includes: gateway_api
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners: [{name: http, port: 8080, protocol: HTTP}]
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - {name: raises, matches: [{path: {value: /raises}}], backendRefs: [{name: shop, port: 80}]}
  - {name: lowers, matches: [{path: {value: /lowers}}], backendRefs: [{name: shop, port: 80}]}
---
type: MeshRateLimit
name: owner
spec:
  targetRef: {kind: Mesh}
  to:
  - {targetRef: {kind: Mesh}, default: {local: {http: {requestRate: {num: 600, interval: 1m}}}}}
---
type: BackendTrafficPolicy
name: gateway.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  outlierDetection: {consecutiveErrors: 2}
---
type: BackendTrafficPolicy
name: raises.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: raises}]
  limits: {maxRequestsPerSecond: 11}
  outlierDetection: {ejectionTime: 40s}
---
type: BackendTrafficPolicy
name: lowers.ns
spec:
  targetRefs: [{kind: HTTPRoute, name: shop, sectionName: lowers}]
  limits: {maxRequestsPerSecond: 9}
