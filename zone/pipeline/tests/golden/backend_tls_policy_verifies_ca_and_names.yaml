# shows: clusters secrets errors notes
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
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
---
type: BackendTLSPolicy
name: shop.ns
spec:
  targetRefs: [{group: '', kind: Service, name: shop}]
  validation:
    hostname: shop.example
    caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]
    subjectAltNames: [{type: URI, uri: 'spiffe://example/shop'}]
