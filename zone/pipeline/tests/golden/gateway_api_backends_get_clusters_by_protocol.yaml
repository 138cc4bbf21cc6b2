# shows: clusters endpoints errors notes
type: GatewayClass
name: torii
spec: {controllerName: torii.io/gateway-controller}
---
type: Dataplane
name: gw
networking:
  address: 127.0.0.21
  gateway: {type: BUILTIN, tags: {kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge}}
---
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners: [{name: http, port: 8080, protocol: HTTP}]
---
type: BackendService
name: shop.ns
spec:
  ports:
  - {name: h2c, port: 80, appProtocol: kubernetes.io/h2c, endpoints: [{address: 10.0.0.1, port: 8080}, {address: 10.0.0.2, port: 8080, mesh: default}]}
  - {name: https, port: 443, endpoints: []}
---
type: BackendTLSPolicy
name: shop.ns
spec:
  targetRefs: [{group: '', kind: Service, name: shop, sectionName: https}]
  validation: {hostname: shop.example.com, wellKnownCACertificates: System}
---
type: Dataplane
name: cart-1
networking:
  address: 127.0.0.33
  inbound: [{port: 9003, tags: {kuma.io/service: cart_ns_svc_80, kuma.io/protocol: http}}]
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - matches: [{path: {type: PathPrefix, value: /}}]
    backendRefs:
    - {name: shop, port: 80}
    - {name: shop, port: 443}
    - {group: kuma.io, kind: MeshService, name: cart_ns_svc_80}
