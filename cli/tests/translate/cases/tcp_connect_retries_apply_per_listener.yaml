# shows: listeners warnings
# with: services
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners:
  - {port: 9000, protocol: TCP, hostname: a.example.com, tags: {host: a}}
  - {port: 9000, protocol: TCP, hostname: b.example.com, tags: {host: b}}
---
type: MeshGatewayRoute
name: to-web
selectors: [{match: {kuma.io/service: edge, host: a}}]
conf: {tcp: {rules: [{backends: [{destination: {kuma.io/service: web}}]}]}}
---
type: MeshGatewayRoute
name: to-api
selectors: [{match: {kuma.io/service: edge, host: b}}]
conf: {tcp: {rules: [{backends: [{destination: {kuma.io/service: api}}]}]}}
---
type: Retry
name: of-b
sources: [{match: {kuma.io/service: edge, host: b}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {tcp: {maxConnectAttempts: 7}}
---
type: Retry
name: retry-all-default
sources: [{match: {kuma.io/service: nobody}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {tcp: {maxConnectAttempts: 3}}
