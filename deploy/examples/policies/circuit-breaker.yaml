# Limits connections and requests to a backend, and ejects failing endpoints.
type: CircuitBreaker
mesh: default
name: edge-to-backend
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: backend
conf:
  interval: 5s
  baseEjectionTime: 30s
  maxEjectionPercent: 50
  splitExternalAndLocalErrors: false
  detectors:
    totalErrors:
      consecutive: 20
    gatewayErrors:
      consecutive: 10
    localErrors:
      consecutive: 7
    standardDeviation:
      requestVolume: 10
      minimumHosts: 5
      factor: 1.9
    failure:
      requestVolume: 10
      minimumHosts: 5
      threshold: 85
  thresholds:
    maxConnections: 1024
    maxPendingRequests: 1024
    maxRetries: 3
    maxRequests: 1024
