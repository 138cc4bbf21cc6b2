type: CircuitBreaker
mesh: default
name: demo-app
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: demo-app_kuma-demo_svc_5000
conf:
  # Allow one connection and one pending request. Further requests fail immediately with 503.
  thresholds:
    maxConnections: 1
    maxPendingRequests: 1
  # Eject an endpoint for 30 seconds after three consecutive 5xx responses. Eject at most half of the endpoints.
  detectors:
    totalErrors:
      consecutive: 3
  interval: 1s
  baseEjectionTime: 30s
  maxEjectionPercent: 50
