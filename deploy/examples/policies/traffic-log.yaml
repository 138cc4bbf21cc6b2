# Writes an access log entry for each request. `backend` names a logging backend of the Mesh.
# On a gateway, only a TrafficLog that matches all destinations takes effect.
type: TrafficLog
mesh: default
name: edge
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: '*'
conf:
  backend: file
