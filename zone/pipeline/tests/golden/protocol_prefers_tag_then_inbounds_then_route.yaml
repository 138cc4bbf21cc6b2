# shows: clusters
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
      - mirror: {percentage: 1, backend: {destination: {kuma.io/service: nobody}}}
      backends:
      - destination: {kuma.io/service: grpc.svc}
      - destination: {kuma.io/service: mixed}
      - destination: {kuma.io/service: of-kubernetes}
      - destination: {kuma.io/service: blue, kuma.io/protocol: http2}
---
type: Dataplane
name: backends
networking:
  address: 127.0.0.40
  inbound:
  - port: 9003
    tags: {kuma.io/service: grpc.svc, kuma.io/protocol: grpc}
  - port: 9004
    tags: {kuma.io/service: mixed, kuma.io/protocol: http}
  - port: 9005
    tags: {kuma.io/service: mixed, kuma.io/protocol: http2}
  - port: 9006
    tags: {kuma.io/service: of-kubernetes, kuma.io/protocol: tcp}
