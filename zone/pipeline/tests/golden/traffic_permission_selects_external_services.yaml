# shows: clusters errors notes
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: ExternalService
name: allowed
tags: {kuma.io/service: allowed, kuma.io/protocol: http}
networking: {address: '192.0.2.1:80'}
---
type: ExternalService
name: denied
tags: {kuma.io/service: denied, kuma.io/protocol: http}
networking: {address: '192.0.2.2:80'}
---
type: TrafficPermission
name: allow-all-default
sources: [{match: {kuma.io/service: edge-gateway}}]
destinations: [{match: {kuma.io/service: allowed}}]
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
        - {kind: MeshService, name: allowed}
        - {kind: MeshService, name: denied}
