# Sets the connect, request and idle timeouts from a gateway to a backend.
type: Timeout
mesh: default
name: edge-to-backend
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: backend
conf:
  connectTimeout: 3s
  tcp:
    idleTimeout: 1h
  http:
    requestTimeout: 15s
    idleTimeout: 1h
    streamIdleTimeout: 30m
    maxStreamDuration: 0s
