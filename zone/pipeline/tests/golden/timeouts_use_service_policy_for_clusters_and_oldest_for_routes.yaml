# shows: clusters routes errors notes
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
type: Timeout
name: blue
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: blue}
conf:
  connectTimeout: 1s
  http: {requestTimeout: 2s, idleTimeout: 3s, streamIdleTimeout: 4s, maxStreamDuration: 5s}
---
type: Timeout
name: green
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: green}
conf:
  connectTimeout: 6s
  http: {requestTimeout: 0s}
