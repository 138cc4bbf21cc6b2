# Sets, adds and removes request and response headers.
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
        example: headers
---
type: MeshGatewayRoute
mesh: default
name: headers
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: headers
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        filters:
          - requestHeader:
              set:
                - name: x-tenant
                  value: blue
              add:
                - name: x-via
                  value: edge
              remove:
                - x-internal
          - responseHeader:
              set:
                - name: cache-control
                  value: no-store
              add:
                - name: x-served-by
                  value: edge
              remove:
                - content-type
        backends:
          - destination:
              kuma.io/service: echo
