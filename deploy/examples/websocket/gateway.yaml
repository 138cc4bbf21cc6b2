# Every HTTP listener allows WebSocket upgrades.
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8080
      protocol: HTTP
      tags:
        example: websocket
---
type: MeshGatewayRoute
mesh: default
name: websocket
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: websocket
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /chat
        backends:
          - destination:
              kuma.io/service: chat
      - matches:
          - path:
              match: PREFIX
              value: /news
        backends:
          - destination:
              kuma.io/service: news
---
# The request timeout does not apply to WebSocket connections.
type: Timeout
mesh: default
name: chat
sources:
  - match:
      kuma.io/service: edge-gateway
destinations:
  - match:
      kuma.io/service: chat
conf:
  http:
    requestTimeout: 1s
---
# Closes WebSocket connections that are idle for 5 seconds.
type: Timeout
mesh: default
name: news
sources:
  - match:
      kuma.io/service: edge-gateway
destinations:
  - match:
      kuma.io/service: news
conf:
  http:
    streamIdleTimeout: 5s
