# shows: routes clusters warnings
# with: services http
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /}}]
      filters: [{mirror: {percentage: 1, backend: {destination: {kuma.io/service: copy}}}}]
      backends: [{destination: {kuma.io/service: web}}]
    - matches: [{path: {match: PREFIX, value: /api}}]
      backends: [{destination: {kuma.io/service: api}}]
---
type: RateLimit
name: of-web
sources: [{match: {kuma.io/service: edge}}]
destinations: [{match: {kuma.io/service: web}}]
conf: {http: {requests: 1, interval: 10s}}
---
type: RateLimit
name: of-api
sources: [{match: {kuma.io/service: edge}}]
destinations: [{match: {kuma.io/service: api}}]
conf: {http: {requests: 2, interval: 20s, onRateLimit: {status: 428, headers: [{key: x-slow, value: down}]}}}
---
type: RateLimit
name: of-copy
sources: [{match: {kuma.io/service: edge}}]
destinations: [{match: {kuma.io/service: copy}}]
conf: {http: {requests: 3, interval: 30s}}
