# Terminates HTTPS at the gateway. SNI selects the listener and its certificates.
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8443
      protocol: HTTPS
      hostname: shop.example.com
      tls:
        mode: TERMINATE
        certificates:
          # One RSA and one ECDSA certificate. Envoy presents one that the client supports.
          - secret: shop-rsa
          - secret: shop-ecdsa
      tags:
        example: https
    - port: 8443
      protocol: HTTPS
      hostname: blog.example.com
      tls:
        mode: TERMINATE
        certificates:
          - secret: blog
      tags:
        example: https
    - port: 8443
      protocol: HTTPS
      hostname: "*.example.com"
      tls:
        mode: TERMINATE
        certificates:
          - secret: wildcard
      tags:
        example: https
---
type: MeshGatewayRoute
mesh: default
name: https
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: https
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
