# Rewrites the Host header before forwarding a request.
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
        example: host-rewrite
---
type: MeshGatewayRoute
mesh: default
name: host-rewrite
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: host-rewrite
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /fixed
        filters:
          - requestHeader:
              set:
                - name: host
                  value: internal.example.com
        backends:
          - destination:
              kuma.io/service: echo
      - matches:
          # Use the external service's hostname, because that server may host several sites.
          - path:
              match: PREFIX
              value: /outside
        filters:
          - rewrite:
              hostToBackendHostname: true
        backends:
          - destination:
              kuma.io/service: outside
---
type: ExternalService
mesh: default
name: outside
tags:
  kuma.io/service: outside
  kuma.io/protocol: http
networking:
  address: localhost:15105
