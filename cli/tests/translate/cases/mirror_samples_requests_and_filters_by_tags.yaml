# shows: routes clusters endpoints warnings
# with: services http
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules:
    - matches: [{path: {match: EXACT, value: /}}]
      filters: [{mirror: {percentage: 0.001, backend: {destination: {kuma.io/service: copy, kuma.io/zone: lab}}}}]
      backends: [{destination: {kuma.io/service: web}}]
    - matches: [{path: {match: EXACT, value: /half}}]
      filters: [{mirror: {percentage: 50.5, backend: {destination: {kuma.io/service: copy}}}}]
      backends: [{destination: {kuma.io/service: web, version: v1}}]
