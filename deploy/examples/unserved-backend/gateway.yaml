# A backend without endpoints fails only its own share of the requests.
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
        example: unserved-backend
---
type: MeshGatewayRoute
mesh: default
name: unserved-backend
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: unserved-backend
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
      - matches:
          # Half of these requests fail with 503.
          - path:
              match: PREFIX
              value: /half
        backends:
          - destination:
              kuma.io/service: echo
          - destination:
              kuma.io/service: missing-service
      - matches:
          - path:
              match: PREFIX
              value: /none
        backends:
          - destination:
              kuma.io/service: missing-service
      - matches:
          # Gateway API conversion uses this service name for a reference that it cannot resolve.
          - path:
              match: PREFIX
              value: /unresolved
        backends:
          - destination:
              kuma.io/service: kuma.io/unresolved-backend
