# shows: routes errors notes
# includes: gateway_api
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
---
type: BackendService
name: cart.sales
spec: {ports: [{port: 80, endpoints: [{address: 127.0.0.32, port: 9001}]}]}
---
type: BackendService
name: ledger.sales
spec: {ports: [{port: 80, endpoints: [{address: 127.0.0.33, port: 9001}]}]}
---
type: ReferenceGrant
name: cart.sales
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: ns}]
  to: [{group: '', kind: Service, name: cart}]
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - {matches: [{path: {type: PathPrefix, value: /granted}}], backendRefs: [{name: cart, namespace: sales, port: 80}]}
  - {matches: [{path: {type: PathPrefix, value: /denied}}], backendRefs: [{name: ledger, namespace: sales, port: 80}]}
