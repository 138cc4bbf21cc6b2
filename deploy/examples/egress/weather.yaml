# An external service and the permission to use it. The zone egress enforces the permission.
type: ExternalService
mesh: guarded
name: weather
tags:
  kuma.io/service: weather
  kuma.io/protocol: http
networking:
  address: 127.0.0.21:5152
---
type: TrafficPermission
mesh: guarded
name: gateway-to-weather
sources:
  - match:
      kuma.io/service: guarded-gateway
destinations:
  - match:
      kuma.io/service: weather
---
type: MeshGateway
mesh: guarded
name: guarded-gateway
selectors:
  - match:
      kuma.io/service: guarded-gateway
conf:
  listeners:
    - port: 8096
      protocol: HTTP
---
type: MeshGatewayRoute
mesh: guarded
name: weather
selectors:
  - match:
      kuma.io/service: guarded-gateway
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        backends:
          - destination:
              kuma.io/service: weather
