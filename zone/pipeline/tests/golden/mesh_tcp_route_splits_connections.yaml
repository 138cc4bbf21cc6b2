# shows: listeners errors notes
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: TCP}]}
---
type: MeshTCPRoute
name: shop
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
  - targetRef: {kind: Mesh}
    rules:
    - default:
        backendRefs: [{kind: MeshService, name: blue, weight: 9}, {kind: MeshService, name: green, weight: 1}]
