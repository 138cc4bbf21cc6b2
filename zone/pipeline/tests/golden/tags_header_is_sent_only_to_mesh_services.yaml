# shows: routes errors
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - port: 8080
    protocol: HTTP
---
type: ExternalService
name: partner
tags: {kuma.io/service: partner, kuma.io/protocol: http}
networking: {address: '192.0.2.1:80'}
---
type: MeshGatewayRoute
name: route
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    rules:
    - matches: [{path: {match: EXACT, value: /out}}]
      backends: [{destination: {kuma.io/service: partner}}]
    - matches: [{path: {match: EXACT, value: /both}}]
      backends: [{weight: 9, destination: {kuma.io/service: blue}}, {weight: 1, destination: {kuma.io/service: partner}}]
    - matches: [{path: {match: EXACT, value: /copied-out}}]
      filters: [{mirror: {percentage: 100, backend: {destination: {kuma.io/service: partner}}}}]
      backends: [{destination: {kuma.io/service: blue}}]
    - matches: [{path: {match: EXACT, value: /copied-in}}]
      filters: [{mirror: {percentage: 100, backend: {destination: {kuma.io/service: blue}}}}]
      backends: [{destination: {kuma.io/service: partner}}]
