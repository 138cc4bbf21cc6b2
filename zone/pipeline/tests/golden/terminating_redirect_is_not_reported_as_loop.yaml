# shows: errors notes
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - port: 8080
    protocol: HTTP
    hostname: shop.example.com
  - port: 8443
    protocol: HTTPS
    hostname: shop.example.com
    tags: {port: https}
    tls:
      mode: TERMINATE
      certificates: [{secret: cert}]
---
type: MeshGatewayRoute
name: shop
selectors:
- match: {kuma.io/service: edge-gateway, port: https}
conf:
  http:
    rules:
    - matches:
      - path: {match: PREFIX, value: /}
      backends:
      - destination: {kuma.io/service: blue}
---
# No loop: the older route shadows the first redirect, and the second matches only if a load balancer reports plain HTTP.
type: MeshGatewayRoute
name: to-https
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    rules:
    - matches:
      - path: {match: PREFIX, value: /}
      filters:
      - redirect: {scheme: https, status_code: 301}
    - matches:
      - path: {match: PREFIX, value: /account}
        headers: [{match: EXACT, name: x-forwarded-proto, value: http}]
      filters:
      - redirect: {scheme: https, status_code: 301}
