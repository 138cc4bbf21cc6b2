# shows: routes errors notes
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - {port: 8080, protocol: HTTP}
---
type: MeshGatewayRoute
name: route
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    rules:
    - matches:
      - path: {match: PREFIX, value: /}
      backends:
      - destination: {kuma.io/service: blue}
    - matches:
      - path: {match: EXACT, value: /green}
      filters:
      - mirror: {percentage: 10, backend: {destination: {kuma.io/service: blue}}}
      backends:
      - destination: {kuma.io/service: green}
---
type: RateLimit
name: blue
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: blue}
conf:
  http: {requests: 10, interval: 1s, onRateLimit: {status: 423, headers: [{key: x-slow, value: down, append: true}]}}
---
type: RateLimit
name: green
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: green}
conf:
  http: {requests: 1, interval: 60s}
