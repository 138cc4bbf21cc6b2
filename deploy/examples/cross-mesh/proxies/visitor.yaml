# The sidecar of a client in the mesh `visitors`. The `kuma.io/mesh` tag names the mesh of the destination service.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: visitors
name: visitor-1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5134
      servicePort: 5135
      serviceAddress: 127.0.0.21
      tags:
        kuma.io/service: visitor
  outbound:
    - address: 127.0.0.21
      port: 5133
      tags:
        kuma.io/service: shops-gateway
        kuma.io/mesh: shops
