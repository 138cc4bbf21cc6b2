# shows: endpoints errors notes
# zone: east
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
routing: {zoneEgress: true}
---
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: ZoneEgress
name: egress
networking: {address: 10.0.0.9, port: 10002}
---
type: ExternalService
name: partner
tags: {kuma.io/service: partner, kuma.io/protocol: http}
networking: {address: '192.0.2.1:80'}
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
        - {kind: MeshService, name: partner}
