# Mirrors every request to a second service without waiting for its response.
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8080
      protocol: HTTP
      tags:
        example: mirror
---
type: MeshGatewayRoute
mesh: default
name: mirror
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: mirror
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        filters:
          - mirror:
              percentage: 100
              backend:
                destination:
                  kuma.io/service: shadow
        backends:
          - destination:
              kuma.io/service: echo
