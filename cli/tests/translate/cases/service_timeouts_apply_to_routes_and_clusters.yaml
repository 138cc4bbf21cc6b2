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
type: Timeout
name: of-web
sources: [{match: {kuma.io/service: edge}}]
destinations: [{match: {kuma.io/service: web}}]
conf: {connect_timeout: 10s, http: {request_timeout: 11s, idle_timeout: 12s}}
---
type: Timeout
name: of-api
sources: [{match: {kuma.io/service: edge}}]
destinations: [{match: {kuma.io/service: api}}]
conf: {connect_timeout: 20s, http: {request_timeout: 21s, idle_timeout: 22s}}
---
type: Timeout
name: of-copy
sources: [{match: {kuma.io/service: edge}}]
destinations: [{match: {kuma.io/service: copy}}]
conf: {connect_timeout: 300s}
