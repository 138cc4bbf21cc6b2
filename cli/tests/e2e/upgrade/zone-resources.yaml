type: Dataplane
mesh: default
name: edge-1
networking:
  address: 192.0.2.1
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: edge
---
type: Dataplane
mesh: default
name: shop-1
networking:
  address: 192.0.2.2
  inbound:
    - port: 5000
      tags:
        kuma.io/service: shop
        kuma.io/protocol: http
---
type: ZoneIngress
name: ingress-1
labels:
  torii.io/tunnel-port: "9000"
networking:
  address: 192.0.2.3
  port: 10001
  advertisedAddress: 192.0.2.3
  advertisedPort: 10001
