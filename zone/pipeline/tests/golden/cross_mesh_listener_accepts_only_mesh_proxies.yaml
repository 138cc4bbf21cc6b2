# shows: listeners routes secrets uses errors notes
type: Mesh
name: default
mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}
---
type: Mesh
name: other
mtls: {enabledBackend: ca-2, backends: [{name: ca-2, type: builtin}]}
---
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - {port: 8080, protocol: HTTP, crossMesh: true, hostname: edge.mesh}
---
type: MeshGatewayRoute
name: route
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    hostnames: [edge.mesh, other.mesh]
    rules:
    - matches:
      - path: {match: EXACT, value: /}
      backends:
      - destination: {kuma.io/service: blue}
