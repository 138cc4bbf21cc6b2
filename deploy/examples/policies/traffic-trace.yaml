# Traces requests. `backend` names a tracing backend of the Mesh. If omitted, the default backend is used.
type: TrafficTrace
mesh: default
name: edge
selectors:
- match:
    kuma.io/service: edge-gateway
conf:
  backend: zipkin
