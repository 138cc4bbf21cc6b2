# shows: routes clusters endpoints secrets warnings
# with: services http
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
