# shows: routes clusters endpoints secrets warnings
# with: services http
type: Mesh
name: default
mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}
routing: {zoneEgress: true}
---
type: ZoneEgress
name: egress-1
networking: {address: 10.0.0.99, port: 10002}
---
type: ExternalService
name: outside
tags: {kuma.io/service: outside, kuma.io/protocol: http2}
networking: {address: 'outside.example.org:443', tls: {enabled: true}}
---
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules: [{matches: [{path: {match: PREFIX, value: /ext}}], backends: [{destination: {kuma.io/service: outside}}]}]
