# shows: errors notes
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - {port: 8080, protocol: HTTP, hostname: shop.example.com}
---
type: MeshGatewayRoute
name: shop
selectors:
- match: {kuma.io/service: edge-gateway}
- match: {kuma.io/service: inner-gateway}
conf:
  http:
    hostnames: [shop.example.com, shop.internal]
    rules:
    - matches:
      - path: {match: PREFIX, value: /}
      backends:
      - destination: {kuma.io/service: blue}
