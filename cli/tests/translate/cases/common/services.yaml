# A gateway and four services with one instance each.
type: Dataplane
name: edge-1
networking:
  address: 10.0.0.1
  gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}
---
type: Dataplane
name: web-1
networking:
  address: 10.0.0.11
  inbound: [{port: 9001, servicePort: 8001, tags: {kuma.io/service: web, kuma.io/protocol: http, version: v1}}]
---
type: Dataplane
name: api-1
networking:
  address: 10.0.0.12
  inbound: [{port: 9002, tags: {kuma.io/service: api, kuma.io/protocol: http}}]
---
type: Dataplane
name: pay-1
networking:
  address: 10.0.0.13
  inbound: [{port: 9003, tags: {kuma.io/service: pay, kuma.io/protocol: http}}]
---
type: Dataplane
name: copy-1
networking:
  address: 10.0.0.14
  inbound: [{port: 9004, tags: {kuma.io/service: copy, kuma.io/protocol: http}}]
