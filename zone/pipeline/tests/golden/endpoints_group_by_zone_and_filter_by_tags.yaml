# shows: endpoints errors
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
      backends:
      - destination: {kuma.io/service: many}
      - destination: {kuma.io/service: many, version: v2}
---
type: Dataplane
name: many-1
networking:
  address: 127.0.0.40
  advertisedAddress: 10.1.1.1
  inbound:
  - port: 9003
    tags: {kuma.io/service: many, kuma.io/zone: west, version: v1}
  - port: 9002
    tags: {kuma.io/service: many, kuma.io/zone: west, version: v2}
---
type: Dataplane
name: many-2
networking:
  address: 127.0.0.41
  inbound:
  - port: 9003
    address: 127.0.0.42
    tags: {kuma.io/service: many}
  - port: 9004
    health: {ready: false}
    tags: {kuma.io/service: many}
---
type: Dataplane
name: many-3
networking:
  address: not.an.address
  inbound:
  - port: 9003
    tags: {kuma.io/service: many}
