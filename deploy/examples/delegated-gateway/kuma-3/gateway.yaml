# The gateway's listeners and routes. Apply this file to Torii.
type: MeshGateway
mesh: default
name: kuma-edge
selectors:
  - match:
      kuma.io/service: kuma-edge
conf:
  listeners:
    - port: 8098
      protocol: HTTP
---
type: MeshGatewayRoute
mesh: default
name: kuma-edge
selectors:
  - match:
      kuma.io/service: kuma-edge
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /orders
        backends:
          - destination:
              kuma.io/service: kuma-orders
---
# The service's hostname and port in the Kuma mesh.
type: ExternalService
mesh: default
name: kuma-orders
tags:
  kuma.io/service: kuma-orders
  kuma.io/protocol: http
networking:
  address: orders.svc.mesh.local:5123
