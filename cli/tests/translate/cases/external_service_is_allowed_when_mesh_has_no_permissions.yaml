# shows: routes clusters endpoints warnings
# with: services http
type: Mesh
name: default
skipCreatingInitialPolicies: [TrafficPermission]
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
    rules: [{matches: [{path: {match: PREFIX, value: /ext}}], backends: [{destination: {kuma.io/service: outside}}]}]
