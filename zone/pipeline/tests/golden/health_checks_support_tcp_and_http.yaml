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
type: HealthCheck
name: blue
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: blue}
conf:
  interval: 10s
  timeout: 2s
  unhealthyThreshold: 3
  healthyThreshold: 1
  initialJitter: 5s
  intervalJitter: 6s
  intervalJitterPercent: 10
  healthyPanicThreshold: 60
  failTrafficOnPanic: true
  noTrafficInterval: 10s
  alwaysLogHealthCheckFailures: true
  reuseConnection: false
  http: {path: /health, requestHeadersToAdd: [{append: false, header: {key: x-check, value: a}}], expectedStatuses: [200, 201]}
---
type: HealthCheck
name: green
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: green}
conf:
  interval: 1s
  timeout: 1s
  unhealthyThreshold: 1
  healthyThreshold: 1
  tcp: {send: Zm9v, receive: [YmFy]}
