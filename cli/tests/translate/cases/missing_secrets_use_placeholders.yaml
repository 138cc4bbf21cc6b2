# shows: clusters secrets warnings
# with: services https
type: ExternalService
name: outside
tags: {kuma.io/service: outside, kuma.io/protocol: http}
networking:
  address: outside.example.org:443
  tls:
    enabled: true
    caCert: {secret: ca}
    clientCert: {secret: client}
    clientKey: {secret: client-key}
---
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: outside}}]}]
