# shows: routes errors notes
# includes: gateway_api
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - name: http
    port: 8080
    protocol: HTTP
    allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {edge: allowed}}}}
---
type: KubernetesNamespace
name: sales
spec: {labels: {edge: allowed}}
---
type: BackendService
name: shop.sales
spec: {ports: [{port: 80, endpoints: [{address: 127.0.0.32, port: 9001}]}]}
---
type: HTTPRoute
name: shop.sales
spec:
  parentRefs: [{name: edge, namespace: ns}]
  rules:
  - {matches: [{path: {type: PathPrefix, value: /selected}}], backendRefs: [{name: shop, port: 80}]}
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - {matches: [{path: {type: PathPrefix, value: /not-selected}}], backendRefs: [{name: shop, port: 80}]}
