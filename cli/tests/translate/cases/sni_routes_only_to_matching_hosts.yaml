# shows: listeners routes
# with: services secrets
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners:
  - port: 9443
    protocol: HTTPS
    hostname: one.example.com
    tags: {host: one}
    tls: {mode: TERMINATE, certificates: [{secret: shop}]}
  - port: 9443
    protocol: HTTPS
    hostname: two.example.com
    tags: {host: two}
    tls: {mode: TERMINATE, certificates: [{secret: shop}]}
  - port: 9443
    protocol: HTTPS
    hostname: three.example.com
    tags: {host: three}
    tls: {mode: TERMINATE, certificates: [{secret: shop}]}
---
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge, host: one}}, {match: {kuma.io/service: edge, host: two}}]
conf:
  http:
    rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: web}}]}]
