type: Dataplane
name: gw
networking:
  address: 127.0.0.21
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: edge-gateway
      kuma.io/zone: east
---
type: Dataplane
name: blue-1
networking:
  address: 127.0.0.31
  inbound:
  - port: 9001
    tags: {kuma.io/service: blue, kuma.io/protocol: http, kuma.io/zone: east}
---
type: Dataplane
name: green-1
networking:
  address: 127.0.0.32
  inbound:
  - port: 9002
    tags: {kuma.io/service: green, kuma.io/protocol: http, kuma.io/zone: east}
