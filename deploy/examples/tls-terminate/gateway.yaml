# Terminates TLS at the gateway and forwards the decrypted stream, which can use any protocol. SNI selects the route.
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8445
      protocol: TLS
      hostname: one.example.com
      tls:
        mode: TERMINATE
        certificates:
          - secret: one
      tags:
        example: tls-terminate
        to: one
    - port: 8445
      protocol: TLS
      hostname: two.example.com
      tls:
        mode: TERMINATE
        certificates:
          - secret: two
      tags:
        example: tls-terminate
        to: two
---
type: MeshGatewayRoute
mesh: default
name: tls-terminate-one
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: tls-terminate
      to: one
conf:
  tcp:
    rules:
      - backends:
          - destination:
              kuma.io/service: backend
              version: v1
---
type: MeshGatewayRoute
mesh: default
name: tls-terminate-two
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: tls-terminate
      to: two
conf:
  tcp:
    rules:
      - backends:
          - destination:
              kuma.io/service: backend
              version: v2
