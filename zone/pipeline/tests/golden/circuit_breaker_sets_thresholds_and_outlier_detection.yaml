# shows: clusters errors notes
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - {port: 8080, protocol: HTTP}
---
type: MeshGatewayRoute
name: route
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    rules:
    - matches:
      - path: {match: PREFIX, value: /}
      backends:
      - destination: {kuma.io/service: blue}
    - matches:
      - path: {match: EXACT, value: /green}
      filters:
      - mirror: {percentage: 10, backend: {destination: {kuma.io/service: blue}}}
      backends:
      - destination: {kuma.io/service: green}
---
type: CircuitBreaker
name: blue
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: blue}
conf:
  interval: 5s
  baseEjectionTime: 30s
  maxEjectionPercent: 20
  splitExternalAndLocalErrors: true
  thresholds: {maxConnections: 2, maxPendingRequests: 3, maxRetries: 4, maxRequests: 5}
  detectors:
    totalErrors: {consecutive: 20}
    gatewayErrors: {consecutive: 10}
    localErrors: {consecutive: 7}
    standardDeviation: {requestVolume: 10, minimumHosts: 5, factor: 1.9}
    failure: {requestVolume: 10, minimumHosts: 5, threshold: 85}
---
type: CircuitBreaker
name: green
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: green}
conf:
  detectors: {totalErrors: {}}
