# Makes the gateway actively check the health of backend endpoints.
type: HealthCheck
mesh: default
name: edge-to-backend
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: backend
conf:
  interval: 10s
  timeout: 2s
  unhealthyThreshold: 3
  healthyThreshold: 1
  intervalJitter: 500ms
  healthyPanicThreshold: 12.5
  failTrafficOnPanic: true
  reuseConnection: true
  http:
    path: /health
    expectedStatuses: [200, 204]
    requestHeadersToAdd:
    - append: false
      header:
        key: x-probe
        value: edge
