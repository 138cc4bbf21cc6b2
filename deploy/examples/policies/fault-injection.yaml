# Injects delays, errors and bandwidth limits. Destinations must specify the service's protocol.
type: FaultInjection
mesh: default
name: slow-backend
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: backend
    kuma.io/protocol: http
conf:
  delay:
    percentage: 50.5
    value: 2s
  abort:
    percentage: 10
    httpStatus: 503
  responseBandwidth:
    percentage: 100
    limit: 50 mbps
