# shows: listeners routes clusters secrets warnings
# with: services mtls
type: Mesh
name: other
mtls: {enabledBackend: ca-2, backends: [{name: ca-2, type: builtin}]}
---
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners:
  - {port: 8080, protocol: HTTP, crossMesh: true}
---
type: ExternalService
name: outside
tags: {kuma.io/service: outside, kuma.io/protocol: http}
networking: {address: 'outside.example.org:80', tls: {enabled: false}}
---
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /ext}}]
      backends: [{destination: {kuma.io/service: outside}}]
    - matches: [{path: {match: PREFIX, value: /}}]
      backends: [{destination: {kuma.io/service: web}}]
---
type: MeshGatewayRoute
name: hosts
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    hostnames: [a.example.com, b.example.com]
    rules: [{matches: [{path: {match: EXACT, value: /}}], backends: [{destination: {kuma.io/service: api}}]}]
