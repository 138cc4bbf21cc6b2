# Allows the gateway to connect to `vault`. The destination's sidecar enforces the permission.
type: TrafficPermission
mesh: secure
name: gateway-to-vault
sources:
  - match:
      kuma.io/service: secure-gateway
destinations:
  - match:
      kuma.io/service: vault
