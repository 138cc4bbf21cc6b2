# Redirects HTTP to HTTPS, and an old path to its new location.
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
        example: redirect
---
type: MeshGatewayRoute
mesh: default
name: redirect
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: redirect
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        filters:
          - redirect:
              scheme: https
              status_code: 301
      - matches:
          - path:
              match: PREFIX
              value: /old
        filters:
          - redirect:
              scheme: https
              hostname: new.example.com
              port: 443
              status_code: 308
              path:
                replacePrefixMatch: /new
