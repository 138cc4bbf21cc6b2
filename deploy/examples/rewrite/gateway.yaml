# Rewrites the path before forwarding a request.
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
        example: rewrite
---
type: MeshGatewayRoute
mesh: default
name: rewrite
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: rewrite
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /api/v1
        filters:
          - rewrite:
              replacePrefixMatch: /
        backends:
          - destination:
              kuma.io/service: echo
      - matches:
          - path:
              match: PREFIX
              value: /shop
        filters:
          - rewrite:
              replacePrefixMatch: /store
        backends:
          - destination:
              kuma.io/service: echo
      - matches:
          - path:
              match: PREFIX
              value: /any
        filters:
          - rewrite:
              replaceFull: /one
        backends:
          - destination:
              kuma.io/service: echo
