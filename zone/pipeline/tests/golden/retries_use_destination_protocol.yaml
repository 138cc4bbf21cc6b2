# shows: routes errors notes
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - {port: 8080, protocol: HTTP}
---
type: Dataplane
name: orders-1
networking:
  address: 127.0.0.33
  inbound:
  - port: 9003
    tags: {kuma.io/service: orders, kuma.io/protocol: grpc, kuma.io/zone: east}
---
type: MeshGatewayRoute
name: route
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    rules:
    - matches:
      - path: {match: EXACT, value: /http}
      backends:
      - destination: {kuma.io/service: blue}
    - matches:
      - path: {match: EXACT, value: /grpc}
      backends:
      - destination: {kuma.io/service: orders, kuma.io/protocol: grpc}
    - matches:
      - path: {match: EXACT, value: /both}
      backends:
      - destination: {kuma.io/service: blue}
      - destination: {kuma.io/service: orders}
---
type: Retry
name: http
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: blue}
conf:
  http: {numRetries: 3, perTryTimeout: 2s, backOff: {baseInterval: 20ms, maxInterval: 1s}, retriableStatusCodes: [503], retriableMethods: [GET, HEAD], retryOn: [all_5xx, reset]}
---
type: Retry
name: grpc
sources:
- match: {kuma.io/service: edge-gateway}
destinations:
- match: {kuma.io/service: orders}
conf:
  grpc: {numRetries: 4, retryOn: [unavailable]}
