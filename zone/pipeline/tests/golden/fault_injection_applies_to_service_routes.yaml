# shows: listeners routes errors notes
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
type: FaultInjection
name: all
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: blue, kuma.io/protocol: http}
conf:
  abort: {httpStatus: 500, percentage: 50}
  delay: {value: 2s, percentage: 12.5}
  responseBandwidth: {limit: 50 mbps, percentage: 30}
