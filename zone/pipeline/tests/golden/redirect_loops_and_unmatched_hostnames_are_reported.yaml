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
    tls:
      mode: TERMINATE
      certificates: [{secret: cert}]
---
type: MeshGatewayRoute
name: to-https
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    hostnames: [shop.example.com, shpo.example.com]
    rules:
    - matches:
      - path: {match: PREFIX, value: /}
      filters:
      - redirect: {scheme: https, status_code: 301}
    - matches:
      - path: {match: PREFIX, value: /elsewhere}
      filters:
      - redirect: {scheme: https, status_code: 301, path: {replaceFull: /}}
