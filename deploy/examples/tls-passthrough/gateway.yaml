# Passes TLS through to the service. The gateway reads only the SNI and needs no certificate.
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8444
      protocol: TLS
      hostname: secure.example.com
      tls:
        mode: PASSTHROUGH
      tags:
        example: tls-passthrough
---
type: MeshGatewayRoute
mesh: default
name: tls-passthrough
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: tls-passthrough
conf:
  tcp:
    rules:
      - backends:
          - destination:
              kuma.io/service: secure
