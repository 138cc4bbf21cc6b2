# shows: endpoints errors notes
# zone: east
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: ZoneIngress
name: west
zone: west
networking: {address: 10.1.0.1, port: 10001, advertisedAddress: 192.0.2.8, advertisedPort: 10001}
availableServices: [{mesh: default, instances: 2, tags: {kuma.io/service: blue, kuma.io/zone: west}}]
---
type: MeshHTTPRoute
name: shop
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
  - targetRef: {kind: Mesh}
    rules:
    - matches: [{path: {type: PathPrefix, value: /}}]
      default:
        backendRefs:
        - {kind: MeshService, name: blue}
