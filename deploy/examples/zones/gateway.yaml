# The gateway for external clients. It is served in every zone that has a matching gateway proxy.
type: MeshGateway
mesh: stock
name: stock-gateway
selectors:
  - match:
      kuma.io/service: stock-gateway
conf:
  listeners:
    - port: 8095
      protocol: HTTP
---
type: MeshGatewayRoute
mesh: stock
name: orders
selectors:
  - match:
      kuma.io/service: stock-gateway
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        backends:
          - destination:
              kuma.io/service: orders
