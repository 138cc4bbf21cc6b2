# Allows sources to connect to destinations. A gateway needs permission for each ExternalService that it connects to directly.
type: TrafficPermission
mesh: default
name: edge-to-everything
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: '*'
