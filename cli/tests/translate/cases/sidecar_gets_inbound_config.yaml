# shows: listeners clusters secrets runtimes
# with: services mtls
# proxy: default/web-1
type: TrafficPermission
name: edge-only
sources: [{match: {kuma.io/service: edge}}]
destinations: [{match: {kuma.io/service: web}}]
---
type: RateLimit
name: edge
sources: [{match: {kuma.io/service: edge}}]
destinations: [{match: {kuma.io/service: web}}]
conf: {http: {requests: 5, interval: 10s}}
