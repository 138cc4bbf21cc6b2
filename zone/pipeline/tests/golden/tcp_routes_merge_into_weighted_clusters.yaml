# shows: listeners clusters uses errors notes
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - {port: 5432, protocol: TCP}
---
type: MeshGatewayRoute
name: route
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  tcp:
    rules:
    - backends:
      - destination: {kuma.io/service: blue}
        weight: 3
      - destination: {kuma.io/service: blue}
        weight: 4
      - destination: {kuma.io/service: nothing-is-sent-here}
---
type: MeshGatewayRoute
name: another
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  tcp:
    rules:
    - backends:
      - destination: {kuma.io/service: green}
---
type: Retry
name: connects
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: green}
conf:
  tcp: {maxConnectAttempts: 7}
