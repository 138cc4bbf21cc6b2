# A gateway that accepts plain HTTP and connects to the service's sidecar over mTLS.
type: MeshGateway
mesh: secure
name: secure-gateway
selectors:
  - match:
      kuma.io/service: secure-gateway
conf:
  listeners:
    - port: 8090
      protocol: HTTP
---
type: MeshGatewayRoute
mesh: secure
name: vault
selectors:
  - match:
      kuma.io/service: secure-gateway
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        backends:
          - destination:
              kuma.io/service: vault
