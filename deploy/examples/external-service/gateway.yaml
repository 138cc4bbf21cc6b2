# Routes to services outside the mesh, with and without TLS.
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
        example: external-service
---
type: MeshGatewayRoute
mesh: default
name: external-service
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: external-service
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /plain
        backends:
          - destination:
              kuma.io/service: legacy
      - matches:
          - path:
              match: PREFIX
              value: /secure
        filters:
          - rewrite:
              replacePrefixMatch: /
        backends:
          - destination:
              kuma.io/service: partner
---
type: ExternalService
mesh: default
name: legacy
tags:
  kuma.io/service: legacy
  kuma.io/protocol: http
networking:
  address: 127.0.0.21:5109
---
type: ExternalService
mesh: default
name: partner
tags:
  kuma.io/service: partner
  kuma.io/protocol: http
networking:
  address: 127.0.0.21:5110
  tls:
    enabled: true
    # The gateway sends this name as SNI and requires it in the server's certificate.
    serverName: partner.example.com
    caCert:
      secret: partner-ca
    clientCert:
      secret: client-cert
    clientKey:
      secret: client-key
