# shows: clusters endpoints notes errors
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
      - path: {match: PREFIX, value: /}
      filters:
      - mirror: {percentage: 1, backend: {destination: {kuma.io/service: nobody-mirror}}}
      backends:
      - destination: {kuma.io/service: nobody}
      - destination: {kuma.io/service: blue, version: v9}
      - destination: {kuma.io/service: not-ready}
---
type: Dataplane
name: not-ready-1
networking:
  address: 127.0.0.40
  inbound:
  - port: 9003
    health: {ready: false}
    tags: {kuma.io/service: not-ready, kuma.io/protocol: http}
