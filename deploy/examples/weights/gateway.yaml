# Sends 90% of requests to one version of a service and 10% to another.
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
        example: weights
---
type: MeshGatewayRoute
mesh: default
name: weights
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: weights
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        backends:
          - weight: 90
            destination:
              kuma.io/service: backend
              version: v1
          - weight: 10
            destination:
              kuma.io/service: backend
              version: v2
      - matches:
          # A backend with weight 0 receives no requests.
          - path:
              match: PREFIX
              value: /old
        backends:
          - weight: 1
            destination:
              kuma.io/service: backend
              version: v1
          - weight: 0
            destination:
              kuma.io/service: backend
              version: v2
      - matches:
          # Without weights, backends receive equal shares.
          - path:
              match: PREFIX
              value: /even
        backends:
          - destination:
              kuma.io/service: backend
              version: v1
          - destination:
              kuma.io/service: backend
              version: v2
