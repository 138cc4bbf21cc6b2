# A listener that allows at most two concurrent connections.
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8082
      protocol: HTTP
      resources:
        connectionLimit: 2
      tags:
        example: connection-limit
---
type: MeshGatewayRoute
mesh: default
name: connection-limit
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: connection-limit
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        backends:
          - destination:
              kuma.io/service: echo
