# Splits TCP connections between two versions of a service by weight.
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8081
      protocol: TCP
      tags:
        example: tcp
---
type: MeshGatewayRoute
mesh: default
name: tcp
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: tcp
conf:
  tcp:
    rules:
      - backends:
          - weight: 70
            destination:
              kuma.io/service: backend
              version: v1
          - weight: 30
            destination:
              kuma.io/service: backend
              version: v2
