# shows: endpoints errors notes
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
  - {matches: [{path: {value: /}}], backendRefs: [{name: hinted, port: 80}, {name: partly, port: 80}]}
---
# A hint for a node comes before one for its zone. No endpoint is for the zone of node-c.
type: BackendService
name: hinted.ns
spec:
  gatewayZones: {node-a1: a, node-a2: a, node-b: b, node-c: c}
  ports:
  - port: 80
    endpoints:
    - {address: 10.0.1.1, port: 80, hints: {forZones: [a], forNodes: [node-a1]}}
    - {address: 10.0.1.2, port: 80, hints: {forZones: [a], forNodes: [node-a3]}}
    - {address: 10.0.2.1, port: 80, hints: {forZones: [b], forNodes: [node-b2]}}
---
# As for kube-proxy, hints count only if every endpoint has them.
type: BackendService
name: partly.ns
spec:
  gatewayZones: {node-a1: a}
  ports:
  - port: 80
    endpoints:
    - {address: 10.0.1.3, port: 80, hints: {forZones: [a]}}
    - {address: 10.0.2.2, port: 80}
