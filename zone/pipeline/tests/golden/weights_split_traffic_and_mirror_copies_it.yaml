# shows: routes uses errors notes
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
      - path: {match: EXACT, value: /absent-is-one-each}
      backends:
      - destination: {kuma.io/service: blue}
      - destination: {kuma.io/service: green}
    - matches:
      - path: {match: EXACT, value: /zero-among-others-is-none}
      backends:
      - destination: {kuma.io/service: blue}
        weight: 3
      - destination: {kuma.io/service: green}
    - matches:
      - path: {match: EXACT, value: /the-same-twice-is-the-sum}
      backends:
      - destination: {kuma.io/service: blue}
        weight: 3
      - destination: {kuma.io/service: blue}
        weight: 4
    - matches:
      - path: {match: EXACT, value: /unresolved}
      filters:
      - mirror: {percentage: 0.5, backend: {destination: {kuma.io/service: green}}}
      backends:
      - destination: {kuma.io/service: kuma.io/unresolved-backend}
