# The cross-mesh gateway of the mesh `shops`, with its route and backend.
type: MeshGateway
mesh: shops
name: shops-gateway
selectors:
  - match:
      kuma.io/service: shops-gateway
conf:
  listeners:
    - port: 5132
      protocol: HTTP
      crossMesh: true
      hostname: catalogue.mesh
---
type: MeshGatewayRoute
mesh: shops
name: catalogue
selectors:
  - match:
      kuma.io/service: shops-gateway
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        backends:
          - destination:
              kuma.io/service: catalogue
---
type: ExternalService
mesh: shops
name: catalogue
tags:
  kuma.io/service: catalogue
  kuma.io/protocol: http
networking:
  address: 127.0.0.21:5131
