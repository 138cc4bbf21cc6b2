# shows: clusters warnings
# with: services http
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /}}]
      filters: [{mirror: {percentage: 1, backend: {destination: {kuma.io/service: copy}}}}]
      backends: [{destination: {kuma.io/service: web}}]
    - matches: [{path: {match: PREFIX, value: /api}}]
      backends: [{destination: {kuma.io/service: api}}]
---
type: HealthCheck
name: of-web
sources: [{match: {kuma.io/service: edge}}]
destinations: [{match: {kuma.io/service: web}}]
conf: {interval: 10s, timeout: 2s, unhealthy_threshold: 3, healthy_threshold: 1}
---
type: HealthCheck
name: of-api
sources: [{match: {kuma.io/service: edge}}]
destinations: [{match: {kuma.io/service: api}}]
conf: {interval: 20s, timeout: 4s, unhealthyThreshold: 6, healthyThreshold: 2, http: {path: /health, expectedStatuses: [200, 204]}}
