type: Mesh
name: default
mtls:
  enabledBackend: builtin
  backends:
    - name: builtin
      type: builtin
      conf:
        caCert:
          expiration: 30y
---
type: Secret
mesh: default
name: password
data: dGVzdC1vbmx5
---
type: MeshGateway
mesh: default
name: edge
selectors:
  - match:
      kuma.io/service: edge
conf:
  listeners:
    - port: 8443
      protocol: HTTPS
      hostname: shop.example.com
      tls:
        mode: TERMINATE
        certificates:
          - secret: shop-cert
---
type: MeshGatewayRoute
mesh: default
name: shop
selectors:
  - match:
      kuma.io/service: edge
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        backends:
          - destination:
              kuma.io/service: shop
