# shows: routes
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - port: 8080
    protocol: HTTP
---
type: MeshGatewayRoute
name: route
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    rules:
    - matches:
      - path: {match: PREFIX, value: /api}
      - path: {match: PREFIX, value: /slash/}
      - path: {match: PREFIX, value: /}
      - path: {match: EXACT, value: /slash/}
      backends:
      - destination: {kuma.io/service: blue}
    - matches:
      - path: {match: EXACT, value: /api}
        method: GET
      backends:
      - destination: {kuma.io/service: green}
