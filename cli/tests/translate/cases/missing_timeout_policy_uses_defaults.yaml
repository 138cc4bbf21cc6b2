# shows: routes clusters warnings
# with: services http
type: Mesh
name: default
skipCreatingInitialPolicies: [Timeout]
---
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: web}}]}]
