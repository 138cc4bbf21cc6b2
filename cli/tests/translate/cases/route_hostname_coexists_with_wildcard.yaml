# shows: routes
# with: services
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 8080, protocol: HTTP, tags: {port: http/8080}}]}
---
type: MeshGatewayRoute
name: everywhere
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules: [{matches: [{path: {match: EXACT, value: /}}], backends: [{destination: {kuma.io/service: web}}]}]
---
type: MeshGatewayRoute
name: extra
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    hostnames: [extra.example.com]
    rules: [{matches: [{path: {match: EXACT, value: /}}], backends: [{destination: {kuma.io/service: api}}]}]
