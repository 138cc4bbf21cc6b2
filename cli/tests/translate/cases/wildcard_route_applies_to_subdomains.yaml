# shows: routes clusters warnings
# with: services
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners:
  - {port: 8080, protocol: HTTP, hostname: example.com, tags: {host: one}}
  - {port: 8080, protocol: HTTP, tags: {host: all}}
---
type: MeshGatewayRoute
name: one
selectors: [{match: {kuma.io/service: edge, host: one}}]
conf:
  http:
    rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: web}}]}]
---
type: MeshGatewayRoute
name: com
selectors: [{match: {kuma.io/service: edge, host: all}}]
conf:
  http:
    hostnames: ['*.com']
    rules: [{matches: [{path: {match: PREFIX, value: /v2}}], backends: [{destination: {kuma.io/service: api}}]}]
